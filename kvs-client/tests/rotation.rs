//! Tests which older backups `backup --remove` deletes.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;

use serde_json::{Value, json};
use support::{Outcome, Server, run};
use tempfile::TempDir;

/// The backup `monday` of a lost store, and a server that has started empty since then.
struct Scene {
    server: Server,
    here: TempDir,
}

impl Scene {
    fn new() -> Self {
        let here = tempfile::tempdir().unwrap();
        let lost = Server::start(&here.path().join("lost"));
        lost.succeed("set order paid");
        assert_eq!(run(lost.client(["backup", "monday"]).current_dir(&here)).code, Some(0));
        lost.kill();
        Self { server: Server::start(&here.path().join("empty")), here }
    }

    fn backup(&self, arguments: &str, variables: &[(&str, &str)]) -> Outcome {
        let mut command = self.server.client(["-o", "json", "backup"]);
        run(command.args(arguments.split(' ')).envs(variables.iter().copied()).current_dir(&self.here))
    }

    fn has(&self, backup: &str) -> bool {
        [backup.to_owned(), format!("{backup}.sha256")].iter().all(|name| self.here.path().join(name).exists())
    }
}

fn kept(outcome: &Outcome) -> Value {
    serde_json::from_str::<Value>(outcome.text()).unwrap()["kept"].take()
}

#[test]
fn a_rotation_keeps_the_backup_of_another_store_and_fails() {
    let scene = Scene::new();
    assert_eq!(scene.backup("tuesday", &[]).code, Some(0));

    let outcome = scene.backup("wednesday --remove monday,tuesday", &[]);
    assert_eq!((outcome.code, kept(&outcome)), (Some(1), json!(["monday"])), "{outcome:?}");
    assert!(outcome.errors.contains("kept monday"), "{outcome:?}");
    assert_eq!(["monday", "tuesday", "wednesday"].map(|name| scene.has(name)), [true, false, true]);
}

#[test]
fn a_rotation_within_one_store_succeeds_and_refuses_other_directories() {
    let scene = Scene::new();
    assert_eq!(scene.backup("tuesday --remove missing", &[]).code, Some(0));
    assert_eq!(scene.backup("wednesday --remove tuesday", &[]).code, Some(0));
    assert!(!scene.has("tuesday"));

    fs::create_dir(scene.here.path().join("photos")).unwrap();
    scene.backup("thursday --remove photos", &[]).assert_fails_naming(7, &["not a backup"]);
}

#[test]
fn a_scheduled_job_keeps_the_backup_of_another_store_and_a_kvs_backup_replaces_it() {
    let scene = Scene::new();
    let scheduled = scene.backup("tuesday --remove monday", &[("KVS_BACKUP_REMOVE_SAME_STORE", "true")]);
    assert_eq!((scheduled.code, kept(&scheduled)), (Some(0), json!(["monday"])), "{scheduled:?}");
    assert!(scene.has("monday"));

    let replacing = scene.backup("clean-up --remove monday", &[("KVS_BACKUP_REPORT_EXISTING", "true")]);
    assert_eq!((replacing.code, kept(&replacing)), (Some(0), Value::Null), "{replacing:?}");
    assert!(!scene.has("monday"));
}

#[test]
fn only_a_job_reuses_the_backup_of_another_store() {
    let scene = Scene::new();
    for _ in 0..2 {
        assert_eq!(scene.backup("tuesday --reuse", &[]).code, Some(0));
    }
    scene.backup("monday --reuse --remove tuesday", &[]).assert_fails_naming(1, &["a backup of another store"]);
    assert!(scene.has("tuesday"));
    assert_eq!(scene.backup("monday --reuse", &[("KVS_BACKUP_REMOVE_SAME_STORE", "true")]).code, Some(0));
}
