//! A restore of some keys reads only what the key lists name, and gives the same keys as a whole restore.

use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use kvs_objects::Location;
use kvs_objects::archive::keys::{BaseLister, LogLister, ObjectKeys};
use kvs_objects::archive::{Catalogue, Directory};
use kvs_objects::selection::{self, Pattern, Selection};
use kvs_protocol::backup_record::Checksums;
use kvs_testing::resp::{Client, Reply};
use kvs_testing::{Random, sized};
use serde_json::{Value, json};

use super::{Scene, moment, without_delivery_time};
use crate::support::s3::S3;
use crate::support::shards::Shards;
use crate::support::{Server, run, until_slowly};

/// A list of the log ends after 720 intervals.
const OFTEN: &str = "--interval 2ms";
const NAMES: [&[u8]; 8] = [b"cart:1", b"cart:12", b"cart:2", b"jobs", b"jobs:mail", b"s\"1", b"s\xff", b"session"];

impl Scene {
    /// The selected keys after a restore of `only` these keys, or after a whole restore, which stays for the next call.
    fn selected(&self, source: &str, shards: u32, selection: &Selection, only: bool) -> Vec<String> {
        let mut lines = Vec::new();
        for shard in 0..shards {
            let data = if only { format!("some-{shard}") } else { format!("whole-{shard}") };
            if !self.path(&data).exists() {
                let mut restore = self.command(&format!("kvs-server restore --from {source} --data-dir {data}"));
                restore.args((shards > 1).then(|| format!("--shard={shard}")));
                restore.envs(only.then(|| (selection::VARIABLE, json!(selection).to_string())));
                let restored = run(&mut restore);
                assert_eq!(restored.code, Some(0), "{source}, {selection:?}: {}", restored.errors);
            }
            let select = format!("--select={}", json!(selection.with_holds()));
            let dump = run(self.command(&format!("kvs-server dump --data-dir {data}")).arg(select));
            assert_eq!(dump.code, Some(0), "{source}, {selection:?}: {}", dump.errors);
            lines.extend(dump.text().lines().filter(|line| !line.is_empty()).map(without_delivery_time));
            if only {
                fs::remove_dir_all(self.path(&data)).unwrap();
            }
        }
        lines.sort();
        lines
    }

    /// Compares restores of each selection with a whole restore. Returns the number of the compared lines.
    fn compare(&self, source: &str, shards: u32, selections: &[Selection]) -> usize {
        let mut compared = 0;
        for selection in selections {
            let whole = self.selected(source, shards, selection, false);
            assert!(self.selected(source, shards, selection, true) == whole, "{source}, {selection:?}");
            compared += whole.len();
        }
        (0..shards).for_each(|shard| fs::remove_dir_all(self.path(&format!("whole-{shard}"))).unwrap());
        compared
    }

    /// The key lists of all timelines whose names begin with `kind`.
    fn lists(&self, kind: &str) -> Vec<PathBuf> {
        let root = self.s3.as_ref().map_or_else(|| self.path("target/archive"), |s3| s3.file("orders/archive"));
        let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().map(|it| it.unwrap().path());
        let lists = list(root).flat_map(|timeline| list(timeline.join("keys")));
        lists.filter(|path| path.file_name().unwrap().to_string_lossy().starts_with(kind)).collect()
    }

    /// Waits until lists cover all writes so far.
    fn wait_until_listed(&self, shards: u32) {
        self.wait_until_archived();
        let wanted = self.lists("log-").len() + shards as usize;
        until_slowly("the log has new lists", || (self.lists("log-").len() >= wanted).then_some(()));
    }
}

fn selection_of(database: u8, start: &[u8], is_prefix: bool) -> Selection {
    Selection { database, patterns: vec![Pattern { start: start.to_vec(), is_prefix }] }
}

fn random_selection(random: &mut Random) -> Selection {
    let pattern = |random: &mut Random| {
        let (name, is_prefix) = (NAMES[random.index(NAMES.len())], random.one_in(2));
        let length = if is_prefix { random.index(name.len() + 1) } else { name.len() };
        Pattern { start: name[..length].to_vec(), is_prefix }
    };
    Selection { database: u8::from(random.one_in(4)), patterns: vec![pattern(random), pattern(random)] }
}

/// Changes keys of all types, with and without pages. Many commands fail for the type or the shard of their key.
fn write_randomly(server: &Server, random: &mut Random, count: usize) {
    let mut client = Client::connect(server.addr);
    for _ in 0..count {
        let number = random.below(1_000);
        let many =
            |pattern: &str| String::from_iter((number..number + 150).map(|it| pattern.replace('N', &it.to_string())));
        let line = match random.below(40) {
            0 => "FLUSHDB".to_owned(),
            1..4 => format!("SELECT {}", u8::from(random.one_in(3))),
            4..8 => "DEL KEY".to_owned(),
            8..11 => "RENAME KEY OTHER".to_owned(),
            11 => "COPY KEY OTHER REPLACE".to_owned(),
            12..15 => format!("SET KEY {number} EX 90000"),
            15..18 => format!("SETRANGE KEY {} {number}", 9 * number + 4_000),
            18 => "EXPIRE KEY 80000".to_owned(),
            19..23 => format!("HSET KEY{}", many(" field-N value-N")),
            23 => format!("HEXPIRE KEY 70000 FIELDS 1 field-{number}"),
            24..28 => format!("RPUSH KEY{}", many(" the-element-N")),
            28..30 => "LPOP KEY 100".to_owned(),
            30..33 => format!("ZADD KEY{}", many(" N member-N")),
            33..35 => format!("SADD KEY{}", many(" the-member-N")),
            35..37 => format!("XADD KEY *{}", many(" field-N N")),
            37 => "XGROUP CREATE KEY mailers 0".to_owned(),
            38 => format!("HSET kvs:redeliver jobs {number}"),
            _ => format!("HSET {{jobs}}:held{}", many(" held-N job-N")),
        };
        let mut word_of = |word| match word {
            "KEY" | "OTHER" => NAMES[random.index(NAMES.len())],
            word => word.as_bytes(),
        };
        client.ask(&Vec::from_iter(line.split(' ').map(&mut word_of)));
    }
}

fn compare_random_selections(shards: u32, seed: u64) {
    let (scene, mut random) = (Scene::new(None), Random::new(seed));
    let servers = match shards {
        1 => vec![scene.member("data")],
        _ => Shards::new(shards as usize).start_all(scene.here.path(), "live-"),
    };
    let mut write = |count| servers.iter().for_each(|server| write_randomly(server, &mut random, count));
    write(60);
    // This also rewrites some records of the base in the short form.
    servers[0].succeed("compact");
    write(30);
    let _archiver = scene.start_archiver(servers[0].addr, OFTEN);
    scene.wait_until_archived();

    let mut moments = Vec::new();
    for turn in 0..sized(3, 8, 20) {
        write(40);
        moments.push(moment());
        write(20);
        if turn % 2 == 1 {
            scene.wait_until_listed(shards);
        }
    }
    scene.wait_until_archived();
    assert!(scene.lists("base-").len() >= shards as usize);

    let mut compared = 0;
    for moment in moments {
        let selections = [random_selection(&mut random), random_selection(&mut random), selection_of(0, b"", true)];
        compared += scene.compare(&format!("TARGET --until {moment}"), shards, &selections);
    }
    assert!(compared > 0, "seed {seed}");
}

#[test]
fn random_selections_equal_a_whole_restore() {
    (0..sized(1, 3, 10)).for_each(|seed| compare_random_selections(1, seed));
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn random_selections_of_shards_equal_a_whole_restore() {
    (0..sized(2, 3, 10)).for_each(|seed| compare_random_selections(2, seed));
}

#[test]
fn a_selection_during_a_flush_has_no_flushed_key() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let mut client = Client::connect(server.addr);
    let fill = "for key = 1, 1500 do redis.call('SET', 'old:' .. key, 1) end";
    client.ask(&["EVAL", fill, "0"]);
    let _archiver = scene.start_archiver(server.addr, OFTEN);
    scene.wait_until_archived();

    client.run("FLUSHDB");
    client.ask(&["EVAL", fill, "0"]);
    let before = moment();
    client.run("FLUSHDB");
    scene.wait_until_listed(1);

    // The removals of the keys follow the record of the flush, in later entries.
    let log = String::from_iter(scene.objects().iter().map(|object| text_of(&fs::read(object).unwrap())));
    let record = log.lines().rfind(|line| line.contains(r#"{"put":{"key":"\u0000kvs/page/own/flush/"#)).unwrap();
    let began = serde_json::from_str::<Value>(record).unwrap()["write"]["at"].to_string();
    let keys_at = |time| scene.selected(&format!("TARGET --until {time}"), 1, &selection_of(0, b"old:1", true), true);
    assert_eq!([before, began].map(|time| keys_at(time).len()), [612, 0]);
}

#[test]
fn a_selection_of_a_backup_with_a_running_flush_has_no_flushed_key() {
    let scene = Scene::new(None);
    scene.copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/engine/fixtures/format-12"), "data");
    scene.succeed("kvs-server backup --data-dir data --to backup");
    let selected = scene.selected("backup", 1, &selection_of(0, b"flushed", true), true);
    assert_eq!(selected, [r#"{"key":"flushed and set again","value":"after the flush"}"#]);
    assert!(scene.compare("backup", 1, &[selection_of(0, b"", true)]) > 0);
}

/// An archive whose base has two keys, and whose log changes the second one twice. Returns the objects of these changes.
fn archive_of_two_keys(scene: &Scene) -> [PathBuf; 2] {
    let server = scene.member("data");
    let mut client = Client::connect(server.addr);
    client.run("MSET cart in-the-base other in-the-base");
    let _archiver = scene.start_archiver(server.addr, OFTEN);
    scene.wait_until_archived();
    for value in ["first-change", "second-change"] {
        client.run(&format!("SET other {value}"));
        scene.wait_until_archived();
    }
    scene.wait_until_listed(1);
    let has = |object: &PathBuf, value| text_of(&fs::read(object).unwrap()).contains(value);
    ["first-change", "second-change"].map(|value| scene.objects().into_iter().find(|it| has(it, value)).unwrap())
}

fn text_of(compressed: &[u8]) -> String {
    let mut text = String::new();
    flate2::read::MultiGzDecoder::new(compressed).read_to_string(&mut text).unwrap();
    text
}

fn change_byte(file: &Path, place: impl Fn(&[u8]) -> usize) {
    let mut bytes = fs::read(file).unwrap();
    let place = place(&bytes);
    bytes[place] ^= 1;
    fs::write(file, bytes).unwrap();
}

#[test]
fn a_selection_reads_only_its_own_lines_and_objects_and_a_bad_list_costs_only_time() {
    let scene = Scene::new(None);
    let [first_change, second_change] = archive_of_two_keys(&scene);
    let restore = |key: &str| {
        let _ = fs::remove_dir_all(scene.path("copy"));
        let mut command = scene.command("kvs-server restore --from TARGET --until latest --data-dir copy");
        let restored = run(command.env(selection::VARIABLE, json!(selection_of(0, key.as_bytes(), false)).to_string()));
        let dump = || {
            serde_json::from_str::<Value>(&scene.succeed(&format!("kvs-server dump --data-dir copy --prefix {key}")))
        };
        (restored.code == Some(0)).then(|| dump().unwrap()["value"].as_str().unwrap().to_owned())
    };
    let values = || ["cart", "other"].map(restore);
    let expected = ["in-the-base", "second-change"].map(|value| Some(value.to_owned()));
    assert!(text_of(&fs::read(&scene.lists("base-")[0]).unwrap()).contains("\n[\"cart\",["), "zcat reads a list");

    scene.copy("target", "intact");
    scene.lists("").iter().for_each(|list| change_byte(list, |bytes| bytes.len() - 20));
    assert_eq!(values(), expected, "damaged lists");
    scene.lists("").iter().for_each(|list| fs::remove_file(list).unwrap());
    assert_eq!(values(), expected, "no lists");

    scene.copy("intact", "target");
    change_byte(&first_change, |bytes| bytes.len() / 2);
    assert_eq!(values(), expected, "no key needs the first change");
    change_byte(&second_change, |bytes| bytes.len() / 2);
    assert_eq!(values(), [expected[0].clone(), None], "only one key needs the second change");

    scene.copy("intact", "target");
    let bases = first_change.ancestors().nth(3).unwrap().join("bases");
    let base = fs::read_dir(bases).unwrap().map(|it| it.unwrap().path()).find(|it| it.is_dir()).unwrap();
    change_byte(&base.join("00000001.log"), |bytes| bytes.windows(4).position(|it| it == b"cart").unwrap());
    assert_eq!(values(), [None, expected[1].clone()], "only one key needs the damaged line");

    scene.copy("intact", "target");
    fs::remove_file(first_change).unwrap();
    assert_eq!(values(), [None, None], "a hole is refused, although no key needs its object");
}

#[test]
fn no_list_outlives_the_files_that_it_covers() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    server.succeed("set name-in-the-base 1");
    let _archiver = scene.archive(&server, "1s");
    server.succeed("set name-in-the-log 1");
    // The archiver deletes lists meanwhile.
    let names = || String::from_iter(scene.lists("").iter().flat_map(fs::read).map(|list| text_of(&list)));
    until_slowly("a list has the name", || names().contains("name-in-the-").then_some(()));

    for line in ["rm name-in-the-base", "rm name-in-the-log", "compact", "set later 1"] {
        server.succeed(line);
    }
    until_slowly("only newer lists are left", || {
        let names = names();
        (names.contains("later") && !names.contains("name-in-the-")).then_some(())
    });
}

/// Gives an old archive the lists that today's archiver would have made.
fn add_lists(target: &Location) {
    for id in Catalogue::read(target).unwrap().timelines.into_keys() {
        let directory = Directory::new(target, id);
        for (from, _) in directory.bases().unwrap().into_iter().filter(|(_, is_complete)| *is_complete) {
            let checksums = directory.base(from).with_suffix(".sha256").read(u64::MAX).unwrap();
            let mut lister = BaseLister::new(id, from);
            for (name, sha256) in Checksums::parse(str::from_utf8(&checksums).unwrap()).unwrap().0 {
                lister.write(&directory.base(from).join(&name).read(u64::MAX).unwrap());
                assert!(lister.end_file(&name, &sha256).is_none());
            }
            directory.put_key_list(lister.end_list().expect("the segments have known forms")).unwrap();
        }
        for (name, bytes) in directory.hours(0).unwrap().iter().flat_map(|hour| Directory::objects(hour).unwrap()) {
            let (mut lister, mut keys) = (LogLister::new(id), ObjectKeys::default());
            let text = text_of(&directory.object(name).read(u64::MAX).unwrap());
            keys.write(text.split_once('\n').unwrap().1.as_bytes());
            lister.add(name, bytes, keys);
            directory.put_key_list(lister.finish().expect("the entries have known forms")).unwrap();
        }
    }
}

#[test]
fn selections_of_each_released_archive_equal_a_whole_restore() {
    let mut random = Random::new(1);
    let fixtures = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")).unwrap();
    let archives = Vec::from_iter(fixtures.map(|it| it.unwrap().path()).filter(|it| it.join("archive").exists()));
    assert!(archives.len() >= 6, "{archives:?}");
    for fixture in archives {
        let scene = Scene::new(None);
        scene.copy(&fixture.display().to_string(), "target");
        let store = if fixture.ends_with("archive-1") { "" } else { " --from-store east/orders" };
        let source = format!("TARGET --until before-flush{store}");
        let expected = fs::read_to_string(fixture.join("before-flush.jsonl")).unwrap();
        let lines = expected.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let keys = Vec::from_iter(lines.filter_map(|line| Some(line["key"].as_str()?.to_owned())));

        let mut some_key = || selection_of(0, keys[random.index(keys.len())].as_bytes(), false);
        assert!(scene.compare(&source, 1, &[selection_of(0, b"", true)]) > 0, "{fixture:?}");
        add_lists(&Location::Local(scene.path("target")));
        let selections = Vec::from_iter((0..sized(1, 5, 10)).map(|_| some_key()).chain([selection_of(0, b"", true)]));
        assert!(scene.compare(&source, 1, &selections) > 0, "{fixture:?}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn one_string_takes_few_requests_for_each_list() {
    let access_log = tempfile::NamedTempFile::new().unwrap();
    let scene = Scene::new(Some(S3::start(&["--access-log", &access_log.path().display().to_string()])));
    let server = scene.member("data");
    let mut client = Client::connect(server.addr);
    let fill = "for key = ARGV[1], ARGV[1] + 999 do redis.call('SET', 'session:' .. key, string.rep('x', 800)) end";
    for first in (0..12_000).step_by(1_000) {
        assert_eq!(client.ask(&["EVAL", fill, "0", &first.to_string()]), Reply::Nil);
    }
    drop(scene.archive(&server, "1d"));

    let logged = || fs::read_to_string(access_log.path()).unwrap();
    let before = logged().len();
    assert_eq!(scene.selected("TARGET --until latest", 1, &selection_of(0, b"session:5000", false), true).len(), 1);
    let requests = logged().split_off(before);
    let count = |part: &str| requests.lines().filter(|line| line.contains(part)).count();
    let (of_lists, of_segments) = (count("/keys/base-"), count(".log"));
    kvs_testing::say(&format!("{} requests: {of_lists} for lists, {of_segments} for segments", count("")));
    assert!((1..=4 * scene.lists("base-").len()).contains(&of_lists), "{requests}");
    // The key, and the three keys of the group.
    assert!((1..=4).contains(&of_segments), "{requests}");
}
