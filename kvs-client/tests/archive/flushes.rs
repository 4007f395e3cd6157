//! A flush has one moment in an archive, although the removals of its keys follow in many entries.

use kvs_objects::archive::changes::{Event, Line};
use kvs_objects::archive::{Until, time};

use super::{Scene, content};
use crate::support::Server;

/// A sweep needs several steps for this many keys.
const KEYS: usize = 2_000;

fn filled(scene: &Scene) -> Server {
    let server = scene.member("data");
    let fill = format!("for key = 1, {KEYS} do redis.call('SET', 'old:' .. key, 1) end");
    assert_eq!(server.run(["redis", "EVAL", &fill, "0"]).code, Some(0));
    server
}

#[test]
fn a_restore_to_a_time_during_a_flush_has_all_keys_or_none() {
    const STEPS: u64 = 4;
    let scene = Scene::new(None);
    let server = filled(&scene);
    let _archiver = scene.archive(&server, "1d");

    let began = time::now();
    server.succeed("redis FLUSHALL");
    let took = time::now() + 1 - began;
    scene.wait_until_archived();
    let keys_at = |step| scene.restored(&Until::Time(began + took * step / STEPS).to_string()).len();
    let mut counts: Vec<usize> = (0..=STEPS).map(keys_at).collect();
    counts.dedup();
    assert_eq!(counts, [KEYS, 0]);
}

#[test]
fn the_command_that_history_prints_undoes_a_whole_flush() {
    let scene = Scene::new(None);
    let server = filled(&scene);
    let _archiver = scene.archive(&server, "1d");
    let before = content(&server);

    for flush in ["redis FLUSHDB", "clear --prefix old: --yes"] {
        scene.wait_until_archived();
        let since = Until::Time(time::now());
        server.succeed(flush);
        scene.wait_until_archived();

        let lines = scene.history(&format!("--prefix old: --since {since}"));
        let Some(Line { at_ms, event: Event::Keys(burst) }) = lines.iter().find(|line| line.event.is_change()) else {
            panic!("{flush}: {lines:?}")
        };
        assert_eq!((burst.count, burst.until_ms), (KEYS as u64, *at_ms), "{flush}");

        let advice = scene.run(&format!("kvs-client history --from TARGET --prefix old: --since {since}")).errors;
        let (_, flags) = advice.lines().last().unwrap().split_once(" restore ").unwrap();
        scene.succeed(&format!("kvs-client --addr {} restore {} --yes", server.addr, flags.replace('\'', "")));
        assert!(content(&server) == before, "{flush}: {flags}");
    }
}
