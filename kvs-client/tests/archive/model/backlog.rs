//! Compares each command that asks `Backlog::decide` with the model, while the archive lacks nothing, writes, or a flush.
//!
//! Invariant: a command that neither warns nor refuses restores exactly the keys that the client has recorded.

use std::{fs, thread};

use kvs_objects::archive::Until;
use serde_json::json;

use super::{Flush, Keys, KillArchiver, Restore, World, progress, until_slowly};
use crate::support::Outcome;
use crate::support::cluster::{Cluster, condition, pod};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Proceeds,
    Warns,
    Refuses,
}
use Verdict::{Proceeds, Refuses, Warns};

impl Verdict {
    fn of(outcome: &Outcome, warning: &str, refusal: &str) -> Self {
        eprint!("{}{}", outcome.text(), outcome.errors);
        if outcome.errors.contains(refusal) {
            assert_ne!(outcome.code, Some(0));
            Refuses
        } else if outcome.errors.contains(warning) {
            Warns
        } else {
            Proceeds
        }
    }
}

/// A value of `--until`, and its keys in the model.
type Point = (Until, Keys);

/// A time that the archive has, `latest`, and `before-flush`.
fn points(world: &World) -> [Point; 3] {
    let (at, keys) = world.moments[1].clone();
    let flushed = world.flushes.last().unwrap().keys.clone();
    [(Until::Time(at), keys), (Until::Latest, world.keys.clone()), (Until::BeforeFlush(None), flushed)]
}

/// Reads the plan of `kvs-client restore`.
fn restore_keys(world: &World, (until, expected): &Point) -> Verdict {
    let flags = format!("--from TARGET --until {until} --db 0 --as old: --scratch-dir .");
    let outcome = world.scene.run(&format!("kvs-client --addr {} restore {flags}", world.addresses[0]));
    let verdict = Verdict::of(&outcome, "is not current", "may lack");
    let planned = outcome.text().split_whitespace().filter_map(|word| word.strip_prefix("old:"));
    let keys: Keys = planned.map(str::to_owned).collect();
    match verdict {
        Proceeds => assert_eq!(keys, *expected, "{until}"),
        Warns => assert!(!keys.is_empty() && world.moments.iter().any(|(_, had)| *had == keys), "{until}: {keys:?}"),
        Refuses => assert_eq!(outcome.text(), ""),
    }
    verdict
}

/// Runs `kubectl kvs restore` up to its first Job. The operator has not noticed a dead archiver yet.
fn restore_with_plugin(world: &World, (until, _): &Point) -> Verdict {
    let cluster = Cluster::start(world.server.as_ref().and_then(|server| server.admin_addr));
    {
        let mut state = cluster.state();
        let store = state.store.as_mut().unwrap();
        let bucket = json!({"bucket": "shop", "credentialsSecretRef": {"name": "keys"}});
        store["spec"] = json!({"image": "server", "archive": {"target": {"objectStorage": bucket}}});
        store["status"]["conditions"] = json!([condition("Archiving", "True", "Archiving", "")]);
        state.objects.push(("archiver", 200, json!({"metadata": {}, "items": [pod(world.archiver.is_some())]})));
        state.forbidden = Some("/jobs");
    }
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    cluster.write_kubeconfig(kubeconfig.path());
    let flags = format!("--until {until} --db 0 --namespace shop --kubeconfig {}", kubeconfig.path().display());
    let outcome = world.scene.run(&format!("kvs-client kubectl restore orders {flags}"));
    let verdict = Verdict::of(&outcome, "the archive ", "may lack");
    assert_eq!(outcome.errors.contains("jobs"), verdict != Refuses, "{outcome:?}");
    verdict
}

/// The verdicts of the client and of the plugin. The commands run at once, because each waits 15 s for a dead archiver.
fn while_serving(world: &World) -> [[Verdict; 3]; 2] {
    let points = points(world);
    thread::scope(|scope| {
        let of_client = points.each_ref().map(|point| scope.spawn(move || restore_keys(world, point)));
        let of_plugin = points.each_ref().map(|point| scope.spawn(move || restore_with_plugin(world, point)));
        [of_client, of_plugin].map(|threads| threads.map(|thread| thread.join().unwrap()))
    })
}

/// Stops the store, and runs `kvs-server restore --replace` on copies of its directory and its archive.
fn in_place(world: &mut World) -> [Verdict; 3] {
    world.archiver = None;
    world.server = None;
    let scene = &world.scene;
    points(world).map(|(until, expected)| {
        scene.copy("data", "copy");
        scene.copy("target", "mirror");
        let outcome = scene.run(&format!("kvs-server restore --replace --from mirror --until {until} --data-dir copy"));
        let verdict = Verdict::of(&outcome, "warning: the archive lacks", "which may hold");
        assert_eq!(fs::remove_dir_all(scene.path("copy.before-restore")).is_ok(), verdict != Refuses);
        if verdict != Refuses {
            let keys: Keys = scene.member("copy").run(["keys"]).text().lines().map(str::to_owned).collect();
            assert_eq!(keys, expected, "{until}");
        }
        verdict
    })
}

/// A restore in place can't append the last writes after a damaged object.
fn damage_last_object(world: &World) {
    let newest = world.scene.objects().into_iter().max_by_key(|file| file.metadata().unwrap().modified().unwrap());
    fs::write(newest.unwrap(), "damage").unwrap();
}

/// A store with an archived flush. The restore keeps a later flush from counting as a part of that one.
fn flushed_world() -> World {
    let mut world = World::new(0);
    for step in [Flush, Restore] {
        world.take(step);
        world.write();
        world.wait_until_archived();
    }
    // A killed archiver would leave its report of the stopped server, which counts as a fault.
    until_slowly("the archiver reports no problem", || progress(world.addresses[0]).filter(|it| it.problem.is_none()));
    world
}

#[test]
fn each_restore_waits_for_a_flush_that_has_just_happened() {
    let mut world = flushed_world();
    world.take(Flush);
    world.write();
    assert_eq!(while_serving(&world), [[Proceeds; 3]; 2]);
    assert_eq!(in_place(&mut world), [Proceeds; 3]);
}

#[test]
fn no_restore_omits_unarchived_writes_silently() {
    let mut world = flushed_world();
    world.take(KillArchiver);
    world.write();
    // The plugin does not read the log, so it can't rule out a flush.
    assert_eq!(while_serving(&world), [[Proceeds, Warns, Warns], [Proceeds, Warns, Refuses]]);
    assert_eq!(in_place(&mut world), [Proceeds; 3]);
    damage_last_object(&world);
    assert_eq!(in_place(&mut world), [Warns, Refuses, Warns]);
}

#[test]
fn no_restore_takes_an_earlier_flush_for_an_unarchived_one() {
    let mut world = flushed_world();
    world.take(KillArchiver);
    world.take(Flush);
    world.write();
    assert_eq!(while_serving(&world), [[Proceeds, Warns, Refuses]; 2]);
    assert_eq!(in_place(&mut world), [Proceeds; 3]);
    damage_last_object(&world);
    assert_eq!(in_place(&mut world), [Warns, Refuses, Refuses]);
}

#[test]
fn the_plugin_warns_of_a_missing_flush_if_it_cannot_ask_a_member() {
    let mut world = World::new(0);
    world.server = None;
    assert_eq!(restore_with_plugin(&world, &(Until::BeforeFlush(None), Keys::new())), Warns);
}
