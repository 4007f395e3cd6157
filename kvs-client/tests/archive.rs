//! Archives running stores, and restores them to a time.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

mod erasure;
mod flushes;
mod hand_over;
mod history;
mod if_empty;
mod incidents;
mod key_lists;
mod last_upload;
mod later_writes;
mod messages;
mod model;
mod some_keys;
mod two_archivers;
mod upgrades;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use kvs_objects::archive::{Until, time};
use kvs_protocol::archive::Progress;
use kvs_testing::{Group, Running};
use serde_json::Value;

use crate::support::s3::{KEY, S3, SECRET};
use crate::support::shards::Shards;
use crate::support::{Outcome, Server, client, programs, run, until, until_slowly};

/// A directory with data directories and an archive, which may be in a bucket instead.
struct Scene {
    here: tempfile::TempDir,
    s3: Option<S3>,
}

impl Scene {
    fn new(s3: Option<S3>) -> Self {
        Self { here: tempfile::tempdir().unwrap(), s3 }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.here.path().join(name)
    }

    /// A command line of either program. `TARGET` stands for the archive.
    fn command(&self, line: &str) -> Command {
        let line = line.replace("TARGET", if self.s3.is_some() { "s3://backups/orders" } else { "target" });
        let mut words = line.split(' ');
        let mut command = kvs_testing::clean_command(programs().join(words.next().unwrap()));
        self.s3.iter().for_each(|s3| s3.configure(&mut command));
        command.args(words).env("TZ", "UTC").current_dir(self.here.path());
        command
    }

    fn run(&self, line: &str) -> Outcome {
        run(&mut self.command(line))
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let outcome = self.run(line);
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
        outcome.text().to_owned()
    }

    /// Replaces a directory by a copy of another one.
    fn copy(&self, from: &str, to: &str) {
        let _ = fs::remove_dir_all(self.path(to));
        assert!(Command::new("cp").arg("-a").args([from, to].map(|name| self.path(name))).status().unwrap().success());
    }

    /// Starts a group of one member.
    fn member(&self, name: &str) -> Server {
        ready(Server::start_member(&self.path(name), &Group::of(1), 0, &[]))
    }

    /// Starts a group of one member, with the name of a store.
    fn named_member(&self, name: &str, store: &str) -> Server {
        ready(Server::start_member(&self.path(name), &Group::of(1), 0, &["--store", store]))
    }

    /// Starts a member of a group, and does not wait until it is ready.
    fn member_of(&self, group: &Group, number: usize, flags: &[&str]) -> Server {
        Server::start_member(&self.path(group.peer(number)), group, number, flags)
    }

    fn start_archiver(&self, addr: SocketAddr, flags: &str) -> Running {
        spawn(&mut self.command(&format!("kvs-client --addr {addr} archive TARGET {flags}")))
    }

    /// Starts an archiver, and waits until the archive covers the present.
    fn archive(&self, server: &Server, keep: &str) -> Running {
        let archiver = self.start_archiver(server.addr, &format!("--interval 50ms --keep {keep}"));
        self.wait_until_archived();
        archiver
    }

    /// The first and the last time of each stretch that can be restored.
    fn ranges(&self) -> Vec<(u64, u64)> {
        let listed = self.run("kvs-client -o json backups TARGET");
        let lines = listed.text().lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let mut ranges = lines.filter_map(|line| serde_json::from_value(line["archive"]["rangesMs"].clone()).ok());
        ranges.next_back().unwrap_or_default()
    }

    fn wait_until_archived(&self) {
        let now = time::now();
        until_slowly("the archive has all writes", || (self.ranges().last()?.1 > now).then_some(()));
    }

    /// The objects of the log of all timelines, oldest first.
    fn objects(&self) -> Vec<PathBuf> {
        let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().map(|it| it.unwrap().path());
        let hours = list(self.path("target/archive")).flat_map(|timeline| list(timeline.join("log")));
        let mut objects: Vec<_> = hours.flat_map(list).filter(|it| it.extension() == Some("gz".as_ref())).collect();
        objects.sort();
        objects
    }

    /// The content of a new store that is restored to a point.
    fn restored(&self, until: &str) -> Vec<String> {
        self.succeed(&format!("kvs-server restore --from TARGET --until {until} --data-dir copy"));
        let content = content(&Server::start_scratch(&self.path("copy")));
        fs::remove_dir_all(self.path("copy")).unwrap();
        content
    }

    /// Restores a store with all types to the time after each write, and to the time before a flush.
    fn restore_each_write(&self) {
        let server = self.member("data");
        server.succeed("set before the-base");
        let _archiver = self.archive(&server, "1d");
        let mut moments = Vec::new();
        for line in WRITES {
            server.succeed(&format!("redis {line}"));
            moments.push((moment(), content(&server)));
        }
        server.succeed("redis FLUSHALL");
        server.succeed("set after the-flush");
        self.wait_until_archived();
        for (moment, expected) in &moments {
            assert_eq!(&self.restored(moment), expected, "at {moment}");
        }
        assert_eq!(self.restored("before-flush"), moments.pop().unwrap().1);
        assert_eq!(self.restored("latest"), content(&server));
        assert!(self.succeed("kvs-client backups TARGET").contains(", 4 keys of all databases"));
    }
}

const WRITES: [&str; 7] = [
    "SET session 1 EX 3600",
    "RPUSH jobs a b c",
    "LMOVE jobs running LEFT RIGHT",
    "XADD events 1-1 kind paid",
    "XGROUP CREATE events mailers 0",
    "XREADGROUP GROUP mailers first STREAMS events >",
    "DEL before",
];

fn spawn(archiver: &mut Command) -> Running {
    Running(archiver.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
}

/// The last report of the archiver to a server.
fn progress(addr: SocketAddr) -> Option<Progress> {
    let status = run(&mut client(format!("--addr {addr} -o json status").split(' ')));
    serde_json::from_value(serde_json::from_str::<Value>(status.text()).ok()?["info"]["archive"].take()).ok()
}

fn ready(server: Server) -> Server {
    until_slowly("the server is ready", || (server.run(["count"]).code == Some(0)).then_some(()));
    server
}

/// All keys of a store, as sorted lines of an export.
fn content(server: &Server) -> Vec<String> {
    let mut lines: Vec<_> = server.export().lines().map(without_delivery_time).collect();
    lines.sort();
    lines
}

/// An export computes this time from the idle time of an entry, so it varies.
fn without_delivery_time(line: &str) -> String {
    let Some((before, time)) = line.split_once(r#""deliveredAtMs":"#) else { return line.to_owned() };
    format!("{before}{}", time.trim_start_matches(|letter: char| letter.is_ascii_digit()))
}

/// A time between the earlier and the later writes, as `--until` takes it.
fn moment() -> String {
    let now = time::now();
    std::thread::sleep(Duration::from_millis(2));
    Until::Time(now).to_string()
}

#[test]
fn each_write_is_restored_from_a_directory() {
    Scene::new(None).restore_each_write();
}

#[test]
#[ignore = "needs an S3 server"]
fn each_write_is_restored_from_a_bucket() {
    Scene::new(Some(S3::start(&[]))).restore_each_write();
}

#[test]
fn a_restore_in_place_can_be_undone() {
    let scene = Scene::new(None);
    let replace = |server: Server, point: &str| {
        let line = format!("kvs-server restore --replace --from TARGET --until {point} --data-dir data");
        assert_ne!(scene.run(&line).code, Some(0), "the data of a running server must stay");
        server.kill();
        scene.succeed(&line);
        assert!(scene.path("data.before-restore").exists());
        let server = scene.member("data");
        until("the former data is deleted", || (!scene.path("data.before-restore").exists()).then_some(()));
        server
    };
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    // The restore itself archives these writes.
    drop(archiver);
    ["set order kept", "redis FLUSHALL", "set later write"].iter().for_each(|line| drop(server.succeed(line)));
    let flushed = content(&server);
    let after_the_flush = format!("latest@{}", moment());

    let server = replace(server, "before-flush");
    server.run(["get", "order"]).assert_prints("kept\n");
    drop(scene.archive(&server, "1d"));
    assert_eq!(scene.restored("latest"), content(&server));
    assert_eq!(scene.restored("before-flush"), content(&server));
    let listed = scene.succeed("kvs-client backups TARGET");
    assert!(listed.contains("the store was restored") && !listed.contains("gap"), "{listed}");
    assert_eq!(content(&replace(server, &after_the_flush)), flushed);
}

#[test]
fn a_damaged_or_missing_object_replaces_no_data() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    let mut objects = Vec::new();
    for number in 0..3 {
        server.succeed(&format!("set key {number}"));
        scene.wait_until_archived();
        objects.push(scene.objects().pop().unwrap());
    }
    drop(archiver);
    server.kill();
    let replace =
        |until: &str| scene.run(&format!("kvs-server restore --replace --from TARGET --until {until} --data-dir data"));
    let assert_refused = |until: &str, words: &str| {
        let Outcome { code, errors, .. } = replace(until);
        assert!(code != Some(0) && errors.contains(words), "{errors}");
        assert!(!scene.path("data.before-restore").exists() && !scene.path("data.replacing").exists());
    };
    let start = Until::Time(scene.ranges()[0].0).to_string();
    assert_refused("2020-01-01T00:00:00Z", &format!("the nearest time that works is {start}"));
    assert_refused("before-flush", "no such flush");
    assert_refused("latest --shard 1", "is of shard 0, not of shard 1");
    let other = scene.run("kvs-server restore --replace --from TARGET --until latest --data-dir target");
    assert!(other.errors.contains("holds no store"), "{}", other.errors);

    let mut bytes = fs::read(&objects[1]).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&objects[1], bytes).unwrap();
    assert_refused("latest", "is damaged, so this log works only up to");
    fs::copy(&objects[0], &objects[1]).unwrap();
    assert_refused("latest", "is damaged");
    fs::remove_file(&objects[1]).unwrap();
    assert_refused("latest", "the nearest time that works is");

    // The next archiver finds the hole, and makes a new base.
    let server = scene.member("data");
    server.run(["get", "key"]).assert_prints("2\n");
    let _archiver = scene.archive(&server, "1d");
    assert!(scene.succeed("kvs-client backups TARGET").contains("  gap  "));
    assert_eq!(scene.restored("latest"), content(&server));
}

#[test]
fn a_target_that_is_away_delays_no_write_and_leaves_no_gap() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let link_target = |name: &str| {
        std::os::unix::fs::symlink(scene.path(name), scene.path("link")).unwrap();
        fs::rename(scene.path("link"), scene.path("target")).unwrap();
    };
    fs::create_dir(scene.path("volume")).unwrap();
    fs::write(scene.path("file"), "").unwrap();
    link_target("volume");
    let _archiver = scene.archive(&server, "1d");
    link_target("file");
    server.succeed("set during the-outage");
    let (during, expected) = (moment(), content(&server));
    server.succeed("rm during");
    std::thread::sleep(Duration::from_millis(300));
    link_target("volume");
    scene.wait_until_archived();
    assert_eq!((scene.ranges().len(), scene.restored(&during)), (1, expected));
}

#[test]
fn a_restore_names_the_writes_that_it_cannot_archive() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    ["set trial 1", "redis FLUSHALL"].iter().for_each(|line| drop(server.succeed(line)));
    let archived = moment();
    scene.wait_until_archived();
    drop((archiver, server));
    let replace =
        |until| scene.run(&format!("kvs-server restore --replace --from TARGET --until {until} --data-dir data"));
    assert_eq!(replace("latest").code, Some(0));
    // No archiver sees the restored store.
    let server = scene.member("data");
    ["set order 1", "redis FLUSHALL"].iter().for_each(|line| drop(server.succeed(line)));
    server.kill();
    for (until, code, words) in
        [("before-flush", 2, "the last flush"), ("latest", 2, "the latest writes"), (&archived, 0, "verified")]
    {
        let outcome = replace(until);
        let said = format!("{}{}", outcome.text(), outcome.errors);
        assert!(
            outcome.code == Some(code) && said.contains(words) && said.contains("the archive lacks up to"),
            "{said}"
        );
    }
}

#[test]
fn a_second_store_takes_over_a_silent_path_but_is_never_restored_unasked() {
    let scene = Scene::new(None);
    let first = scene.member("data");
    let archiver = scene.archive(&first, "1d");
    scene.succeed("kvs-server restore --from TARGET --until latest --data-dir staging");
    let second = scene.member("staging");
    first.succeed("set owner production");
    second.succeed("set owner staging");
    scene.wait_until_archived();
    drop(archiver);
    let _archivers = [scene.archive(&second, "1d"), scene.start_archiver(first.addr, "--interval 500ms")];
    until_slowly("the first store reports its loss", || {
        progress(first.addr)?.problem.filter(|it| it.contains("another store"))
    });
    let refusal = scene.run("kvs-server restore --from TARGET --until latest --data-dir copy").errors;
    let choices = refusal.split(' ').filter(|word| word.starts_with("latest@"));
    assert_eq!(Vec::from_iter(choices.map(|it| scene.restored(it))), [content(&first), content(&second)], "{refusal}");
}

#[test]
fn a_store_that_starts_empty_over_an_archive_says_so_at_once() {
    let scene = Scene::new(None);
    let lost = scene.named_member("lost", "shop/orders");
    lost.succeed("set order 1");
    drop(scene.archive(&lost, "1d"));
    let end = scene.ranges()[0].1;
    let empty = scene.named_member("empty", "shop/orders");
    empty.succeed("set order 2");
    // With this interval, the archiver neither takes over nor makes a regular request during the test.
    let archiver = scene.start_archiver(empty.addr, "--interval 10m");
    let report = until_slowly("the archiver reports", || progress(empty.addr).filter(|it| it.is_halted));
    assert_eq!(report.former_data_ms, Some(end));
    let status = empty.run(["status"]);
    let advice = format!("restore in place with --until {}", Until::LatestBy(end));
    assert!(status.text().contains("started empty over an archive") && status.text().contains(&advice), "{status:?}");
    drop(archiver);

    // An upload proves that the first store is not lost.
    let second = scene.start_archiver(empty.addr, "--interval 1s");
    let first = scene.archive(&lost, "1d");
    let is_of_rival = |it: &Progress| it.problem.as_ref().is_some_and(|it| it.contains("belongs to another store"));
    let report = until_slowly("the archiver names the other store", || progress(empty.addr).filter(is_of_rival));
    assert_eq!(report.former_data_ms, None);

    drop((first, second, empty));
    let point = Until::LatestBy(end);
    scene.succeed(&format!("kvs-server restore --replace --from TARGET --until {point} --data-dir empty"));
    assert_eq!(content(&scene.named_member("empty", "shop/orders")), content(&lost));
}

#[test]
fn a_restore_in_place_of_a_copied_disk_does_not_take_the_path() {
    let scene = Scene::new(None);
    scene.member("data").kill();
    scene.copy("data", "staging");
    let first = scene.member("data");
    let _archiver = scene.archive(&first, "1d");
    scene.succeed("kvs-server restore --replace --from TARGET --until latest --data-dir staging");
    let second = scene.member("staging");
    let _second = scene.start_archiver(second.addr, "--interval 500ms");
    until_slowly("the copy reports its mistake", || {
        progress(second.addr)?.problem.filter(|it| it.contains("another store"))
    });
}

#[test]
fn a_damaged_base_leads_to_the_one_before_it() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    server.succeed("set key value");
    let _archiver = scene.archive(&server, "1d");
    let bases = scene.objects()[0].ancestors().nth(3).unwrap().join("bases");
    let manifests = || {
        let files = fs::read_dir(&bases).unwrap().map(|entry| entry.unwrap().path().join("MANIFEST"));
        files.filter(|file| file.exists() && file.parent().unwrap().extension().is_none()).max()
    };
    // The archiver replaces a base that lacks a file.
    let first = manifests().unwrap();
    fs::rename(&first, scene.path("aside")).unwrap();
    scene.wait_until_archived();
    let second = manifests().unwrap();
    fs::rename(scene.path("aside"), first).unwrap();
    fs::write(&second, fs::read(&second).unwrap().to_ascii_uppercase()).unwrap();
    assert_eq!(scene.restored("latest"), content(&server));
}

#[test]
fn the_archive_continues_after_a_repair() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let archiver = scene.archive(&server, "1d");
    server.succeed("set damaged first-value");
    server.succeed("set intact value");
    let before = (moment(), content(&server));
    scene.wait_until_archived();
    drop((archiver, server));
    kvs_testing::flip_a_bit(&scene.path("data"), "first-value");
    scene.run("kvs-server repair --replace --data-dir data");
    assert!(scene.path("data.damaged").exists());

    let server = scene.member("data");
    server.succeed("set later value");
    let _archiver = scene.archive(&server, "1d");
    assert_eq!(scene.restored("latest"), content(&server));
    assert_eq!(scene.restored(&before.0), before.1);
}

#[test]
fn the_archiver_goes_on_without_the_member_that_it_was_given() {
    let group = Group::of(3);
    let scene = Scene::new(None);
    let start = |number| scene.member_of(&group, number, &[]);
    let [named, other, _third] = [0, 1, 2].map(start).map(ready);
    let (archiver, addr) = (scene.archive(&named, "1d"), named.addr);
    named.kill();
    other.succeed("set without the-member");
    scene.wait_until_archived();
    drop(archiver);
    other.succeed("set without the-archiver");
    let _archiver = scene.start_archiver(addr, "--interval 50ms");
    scene.wait_until_archived();
    assert_eq!((scene.ranges().len(), scene.restored("latest")), (1, content(&other)));
}

#[test]
#[ignore = "needs an S3 server"]
fn the_archiver_reads_changed_keys_of_its_bucket() {
    let scene = Scene::new(Some(S3::start(&[])));
    let server = scene.member("data");
    fs::write(scene.path("AWS_ACCESS_KEY_ID"), format!("{KEY}\n")).unwrap();
    fs::write(scene.path("AWS_SECRET_ACCESS_KEY"), "revoked").unwrap();
    let line = format!("kvs-client --addr {} archive TARGET --interval 50ms", server.addr);
    let _archiver = spawn(scene.command(&line).env("KVS_BUCKET_KEYS_DIR", scene.here.path()));
    until_slowly("the store reports the keys", || {
        progress(server.addr)?.problem.filter(|it| it.contains("denied access"))
    });
    fs::write(scene.path("AWS_SECRET_ACCESS_KEY"), SECRET).unwrap();
    scene.wait_until_archived();
}

#[test]
fn old_bases_and_their_log_are_deleted() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    server.succeed("set old write");
    let archiver = scene.archive(&server, "1s");
    let (first, began) = (scene.objects().remove(0), time::now());
    until_slowly("the first object is deleted", || {
        (!first.exists() && scene.ranges().first()?.0 > began).then_some(())
    });
    drop(archiver);
    let [(start, end)] = scene.ranges()[..] else { panic!("{:?}", scene.ranges()) };
    assert!(end - start >= 1_000, "the archive must reach back for --keep");
    assert_eq!(scene.restored(&Until::Time(start).to_string()), content(&server));
}

#[test]
fn shards_are_restored_to_the_times_before_and_after_a_move() {
    let (scene, store) = (Scene::new(None), Shards::new(2));
    let first = ready(store.first(1).start(0, &scene.path("live-0")));
    let _archiver = scene.archive(&first, "1d");
    // The slots of these keys are 3300 and 15495.
    let set_all = |server: &Server, value| ["b", "a"].map(|key| server.succeed(&format!("set {key} {value}")));
    set_all(&first, "monday");
    let monday = (moment(), content(&first));
    first.kill();
    let live = store.start_all(scene.here.path(), "live-");
    scene.wait_until_archived();
    set_all(&live[0], "tuesday");
    let tuesday = ("before-flush".to_owned(), content(&live[0]));
    live.iter().for_each(|shard| drop(shard.succeed("redis FLUSHALL")));
    scene.wait_until_archived();

    for (name, (until, expected)) in [("monday-", monday), ("tuesday-", tuesday)] {
        for shard in 0..2 {
            scene.succeed(&format!(
                "kvs-server restore --from TARGET --until {until} --shard {shard} --data-dir {name}{shard}"
            ));
        }
        assert_eq!(content(&Shards::new(2).start_all(scene.here.path(), name)[0]), expected);
    }
    drop(live);
    let replace =
        |flags: &str| scene.run(&format!("kvs-server restore --replace --from TARGET --until {flags}")).errors;
    assert!(replace("latest --shard 0 --data-dir live-0").contains("all shards need the same exact time"));
    assert!(replace("latest --shard 2 --data-dir monday-1").contains("has no part for this shard"));
}

#[test]
fn a_move_to_an_idle_shard_leaves_the_times_before_it_in_the_archive() {
    let (scene, mut store) = (Scene::new(None), Shards::new(2));
    let mut live = store.start_all(scene.here.path(), "live-");
    drop(scene.archive(&live[0], "1d"));
    // Only shard 0 is asked, because a request could give the log of the other one a time.
    let mut move_to = |first: Server, count| {
        first.kill();
        store.count = count;
        let first = store.start(0, &scene.path("live-0"));
        let has_moved = || first.run(["redis", "CLUSTER", "INFO"]).text().contains(&format!("cluster_size:{count}"));
        until_slowly("the slots have moved", || has_moved().then_some(()));
        first
    };
    let first = move_to(live.remove(0), 1);
    first.succeed("set a monday");
    let (monday, expected) = (moment(), content(&first));
    first.succeed("set a tuesday");
    let first = move_to(first, 2);
    let _archiver = scene.archive(&first, "1d");

    scene.succeed(&format!("kvs-server restore --from TARGET --until {monday} --shard 0 --data-dir copy-0"));
    assert_eq!(content(&Shards::new(1).start_all(scene.here.path(), "copy-")[0]), expected);
}

#[test]
fn an_archive_of_version_1_is_restored() {
    let scene = Scene::new(None);
    std::os::unix::fs::symlink(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/archive-1"),
        scene.path("target"),
    )
    .unwrap();
    let expected = fs::read_to_string(scene.path("target/before-flush.jsonl")).unwrap();
    assert_eq!(scene.restored("before-flush"), expected.lines().map(without_delivery_time).collect::<Vec<_>>());
    assert_eq!(scene.restored("latest"), [r#"{"key":"after","value":"the-flush"}"#]);
}

#[test]
fn an_archive_with_a_restore_and_a_hand_over_by_0_6_0_is_restored() {
    assert_released_archive_is_restored("release-491ec855");
}

#[test]
fn an_archive_with_a_restore_and_a_hand_over_by_0_7_0_is_restored() {
    assert_released_archive_is_restored("release-056f5680");
}

#[test]
fn an_archive_with_a_restore_and_a_hand_over_by_0_8_0_is_restored() {
    assert_released_archive_is_restored("release-877e1ac8");
}

#[test]
fn an_archive_with_a_restore_and_a_hand_over_by_0_9_0_is_restored() {
    assert_released_archive_is_restored("release-cd639b1b");
}

#[test]
fn an_archive_with_a_restore_and_a_hand_over_by_0_10_0_is_restored() {
    assert_released_archive_is_restored("release-428a19c0");
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn jobs_that_0_8_0_has_held_return_to_their_places() {
    let scene = Scene::new(None);
    scene.copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/engine/fixtures/held-jobs-877e1ac8"), "data");
    let server = Server::start_with(&scene.path("data"), &["--redeliver", "queue:*,schedule"]);
    let returned = [
        r#"{"key":"queue:mail","type":"list","elements":["first","second","third"]}"#,
        r#"{"key":"schedule","type":"zset","elements":[["later","1.5"]]}"#,
    ];
    until_slowly("the jobs have returned", || {
        let exported = kvs_testing::unmarked(&server.print("export --accept-loss writes"));
        returned.iter().all(|line| exported.lines().any(|found| found == *line)).then_some(())
    });
}

/// The store east/orders was flushed, restored in place to the time before that, and then handed over to west/orders.
fn assert_released_archive_is_restored(name: &str) {
    let scene = Scene::new(None);
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name);
    std::os::unix::fs::symlink(&fixture, scene.path("target")).unwrap();
    for (point, store) in [("before-flush", "east/orders"), ("latest", "west/orders")] {
        let expected = fs::read_to_string(fixture.join(format!("{point}.jsonl"))).unwrap();
        let expected: Vec<_> = expected.lines().map(without_delivery_time).collect();
        assert_eq!(scene.restored(&format!("{point} --from-store {store}")), expected, "{point}");
    }
    let listed = scene.succeed("kvs-client backups TARGET");
    assert!(listed.contains("the store was restored") && listed.contains("handed over to west"), "{listed}");
    assert!(!listed.contains("gap"), "{listed}");
}
