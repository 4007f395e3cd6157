//! Follows the steps of the changelog's "Before you upgrade" that concern archives, from the client of the previous
//! release.

use super::{Scene, moment, spawn};
use crate::support::{previous_client, programs, run};

impl Scene {
    /// Like [`Scene::command`], with the arguments of the previous client.
    fn previous_command(&self, arguments: &str) -> std::process::Command {
        let mut command = previous_client();
        command.args(arguments.replace("TARGET", "target").split(' ')).current_dir(self.here.path());
        // A restore of some keys starts a scratch server.
        command.env("PATH", programs());
        command
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn an_archiver_continues_with_its_step_during_an_upgrade() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let arguments = format!("--addr {} archive TARGET --interval 50ms --keep", server.addr);
    let former = spawn(&mut scene.previous_command(&format!("{arguments} 30m")));
    server.succeed("set before 1");
    scene.wait_until_archived();
    drop(former);

    assert!(scene.run(&format!("kvs-client {arguments} 30m")).errors.contains("30min"));
    let _archiver = scene.archive(&server, "30min");
    server.succeed("set after 2");
    scene.wait_until_archived();
    assert_eq!(scene.restored("latest").len(), 2);
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_restore_undoes_later_writes_with_its_step_during_an_upgrade() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    server.succeed("set cart old");
    let before = moment();
    server.succeed("set cart bad");
    let after = moment();

    let arguments = format!(
        "--addr {} restore --from TARGET --key cart --until {before} --changed-until {after} --replace --yes",
        server.addr
    );
    for (mut command, code, value) in [
        (scene.previous_command(&arguments), 0, "old\n"),
        (scene.command(&format!("kvs-client {arguments}")), 1, "good\n"),
        (scene.command(&format!("kvs-client {arguments} --undo-later-writes")), 0, "old\n"),
    ] {
        server.succeed("set cart good");
        scene.wait_until_archived();
        let outcome = run(&mut command);
        assert_eq!((outcome.code, server.print("get cart").as_str()), (Some(code), value), "{outcome:?}");
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_time_from_a_log_is_read_with_its_step_during_an_upgrade() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    server.succeed("set cart book");
    scene.wait_until_archived();

    let history = "history cart --from TARGET --values --since";
    let current = || scene.command(&format!("kvs-client {history}"));
    for (mut command, time, lists_the_change) in [
        (scene.previous_command(history), "2020/01/05 14:30:00", true),
        (current(), "2020/01/05 14:30:00", false),
        (current(), "2020-01-05 14:30:00", true),
    ] {
        let outcome = run(command.arg(time));
        assert_eq!(outcome.text().contains("book"), lists_the_change, "{outcome:?}");
    }
}
