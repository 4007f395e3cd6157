//! Archives one store with the client of the previous release and with the current one.

use super::{Scene, spawn};
use crate::support::{client, previous_client};

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn each_archiver_continues_the_archive_of_the_other_during_an_upgrade() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let arguments = format!("--addr {} archive target --interval 50ms", server.addr);

    for (number, mut program) in [previous_client(), client::<&str>([]), previous_client()].into_iter().enumerate() {
        let _archiver = spawn(program.args(arguments.split(' ')).current_dir(scene.here.path()));
        server.succeed(&format!("set key-{number} value"));
        scene.wait_until_archived();
    }
    assert_eq!(scene.restored("latest").len(), 3);
    assert_eq!(scene.ranges().len(), 1, "the archive has no gap");
}
