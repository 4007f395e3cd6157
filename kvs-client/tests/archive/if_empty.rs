//! Runs `restore --if-empty`, as the operator does before each start of a store.

use std::fs;

use super::{Scene, content};
use crate::support::{Outcome, Server, until};

const STORE: &str = "shop/orders";

impl Scene {
    /// Returns the outcome and the termination message.
    fn restore_if_empty(&self, directory: &str, store: &str) -> (Outcome, Option<String>) {
        let _ = fs::remove_file(self.path("message"));
        let outcome = self.run(&format!(
            "kvs-server restore --from TARGET --until latest --if-empty --store {store} --data-dir {directory} \
             --termination-log message"
        ));
        (outcome, fs::read_to_string(self.path("message")).ok())
    }

    /// Asserts that a restore into a new directory is refused as ambiguous, and creates no store.
    #[track_caller]
    fn assert_ambiguous(&self, store: &str, words: &str) {
        let (outcome, message) = self.restore_if_empty("new", store);
        assert_ne!(outcome.code, Some(0));
        let message = message.unwrap();
        assert!(message.contains("BackupAmbiguous") && message.contains(words), "{message}");
        assert!(!self.path("new/MANIFEST").exists());
    }
}

#[test]
fn one_command_serves_the_first_day_each_restart_and_a_lost_store() {
    let scene = Scene::new(None);
    let (first_day, message) = scene.restore_if_empty("data", STORE);
    assert!(first_day.code == Some(0) && first_day.text().contains("starts empty"), "{first_day:?}");
    assert!(message.is_none() && !scene.path("data").exists());
    let server = scene.named_member("data", STORE);
    server.succeed("set order 1");
    drop(scene.archive(&server, "1d"));
    let expected = content(&server);
    server.kill();

    let (lost, point) = scene.restore_if_empty("second", STORE);
    assert!(lost.code == Some(0) && point.as_ref().unwrap().contains("until"), "{lost:?}");
    // A crash has left the last two files in the scratch directory.
    fs::create_dir(scene.path("second/.restoring")).unwrap();
    for name in ["MANIFEST", "restored.json"] {
        fs::rename(scene.path("second").join(name), scene.path("second/.restoring").join(name)).unwrap();
    }
    // From here on, each listing fails.
    fs::remove_dir_all(scene.path("target")).unwrap();
    fs::write(scene.path("target"), "").unwrap();
    assert_eq!(scene.restore_if_empty("second", STORE).1, point);
    assert_eq!(content(&scene.named_member("second", STORE)), expected);
    Server::start(&scene.path("single")).kill();
    for (directory, expected) in [("data", None), ("single", None), ("second", point)] {
        let (restart, message) = scene.restore_if_empty(directory, STORE);
        assert_eq!((restart.code, message), (Some(0), expected), "{directory}: {}", restart.errors);
    }
    assert_ne!(scene.restore_if_empty("new", STORE).0.code, Some(0), "an unreadable archive is not empty");
}

#[test]
fn an_archive_that_another_store_owns_or_writes_is_refused() {
    let scene = Scene::new(None);
    let server = scene.named_member("data", STORE);
    // The restore waits 36 s for an upload.
    let _archiver = scene.start_archiver(server.addr, "--interval 1s");
    scene.wait_until_archived();
    scene.assert_ambiguous("shop/carts", "only of shop/orders");
    std::thread::scope(|scope| {
        let restore = scope.spawn(|| scene.assert_ambiguous(STORE, "another store is writing"));
        until("the restore ends", || {
            server.succeed("set order 1");
            restore.is_finished().then_some(())
        });
    });
    super::hand_over::seal(&server, "west");
    server.succeed("hand-over --to west");
    scene.assert_ambiguous(STORE, "handed over to west");
}

#[test]
fn an_archive_with_former_data_is_refused() {
    let scene = Scene::new(None);
    for directory in ["former", "empty"] {
        drop(scene.archive(&scene.named_member(directory, STORE), "1d"));
    }
    scene.assert_ambiguous(STORE, "the store started empty");
}

#[test]
fn a_copy_that_has_seen_the_archive_grow_waits_for_a_user_and_is_then_archived_at_once() {
    let scene = Scene::new(None);
    let server = scene.named_member("data", STORE);
    // The silence of this archive is 18 s.
    let archiver = scene.start_archiver(server.addr, "--interval 500ms");
    scene.wait_until_archived();
    scene.assert_ambiguous(STORE, "another store is writing");
    drop((archiver, server));
    scene.assert_ambiguous(STORE, "delete new/other-writer.json");
    let elsewhere = format!("kvs-server restore --from own --until latest --if-empty --store {STORE} --data-dir new");
    assert!(scene.succeed(&elsewhere).contains("starts empty"));
    scene.copy("new", "empty");
    scene.named_member("empty", STORE).succeed("set order 1");

    fs::remove_file(scene.path("new/other-writer.json")).unwrap();
    assert_eq!(scene.restore_if_empty("new", STORE).0.code, Some(0));
    let restored = scene.named_member("new", STORE);
    let mut archiver = scene.command(&format!("kvs-client --addr {} archive TARGET --interval 500ms", restored.addr));
    let _archiver =
        kvs_testing::Running(archiver.stderr(fs::File::create(scene.path("log")).unwrap()).spawn().unwrap());
    let log =
        until("a timeline begins", || fs::read_to_string(scene.path("log")).ok().filter(|it| it.contains("began")));
    assert!(!log.contains("without an upload"), "{log}");
}
