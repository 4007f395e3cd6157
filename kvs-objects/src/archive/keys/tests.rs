use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use kvs_protocol::backup_record::Checksums;

use super::forms::{Key, keys_of_entry, keys_of_record};
use super::*;
use crate::Location;
use crate::archive::{Directory, ObjectName, TimelineId};
use crate::selection::Pattern;

const TIMELINE: TimelineId = TimelineId { shard: 0, group: 7, branch: 0 };

fn keys(names: &[&[u8]]) -> Vec<Key> {
    names.iter().map(|name| Key((*name).into())).collect()
}

/// A name that ends with `*` is a prefix.
fn ranges(names: &[&str]) -> KeyRanges {
    let pattern = |name: &&str| Pattern { start: name.trim_end_matches('*').into(), is_prefix: name.ends_with('*') };
    KeyRanges::new(names.iter().map(pattern))
}

fn record(sequence: usize, payload: &str) -> String {
    format!("00000000 {:08x} {sequence:016x} 0001 {payload}", payload.len())
}

fn entry(operations: &str) -> String {
    format!(r#"{{"term":1,"write":{{"at":5,"maxValueBytes":9,"operations":[{operations}]}}}}"#)
}

#[test]
fn each_form_of_a_record_gives_its_keys_and_an_unknown_one_gives_none() {
    let read = |payload: &str| keys_of_record(record(26, payload).as_bytes());
    for (payload, expected) in [
        (r#"{"segment":{"version":3,"log":"a","id":1}}"#, keys(&[])),
        (r#"{"group":{"lines":2}}"#, keys(&[])),
        (r#"["a\"\u0000","v"]"#, keys(&[b"a\"\0"])),
        (r#"{"set":{"type":"list","expiresAtMs":1,"key":"k","value64":"AA=="}}"#, keys(&[b"k"])),
        (r#"{"batch":[{"rm":{"key64":"/w=="}},["b","{\"key\":\"c\"}"]]}"#, keys(&[b"\xff", b"b"])),
    ] {
        assert_eq!(read(payload), Some((26, expected)), "{payload}");
    }
    for payload in [r#"{"move":{"key":"k"}}"#, r#"{"set":{"key":"k","to":"l"}}"#, r#"{"rm":{}}"#, r#"["k","v","l"]"#] {
        assert_eq!(read(payload), None, "{payload}");
    }
}

#[test]
fn each_effect_of_an_entry_gives_its_key_and_a_request_gives_none() {
    let effects = [
        r#"{"get":{"key":"\u0000raft/position"}}"#,
        r#"{"set":{"key":"a","value":"v"}}"#,
        r#"{"remove":{"key":{"base64":"/w=="}}}"#,
        r#"{"update":{"key":"b","condition":"anything","action":{"set":{"value":"v","expiry":{"at":1}}}}}"#,
        r#"{"put":{"key":"c","type":"list","value":"v","journal":"changed","needsFormat11":true}}"#,
    ];
    assert_eq!(keys_of_entry(entry(&effects.join(",")).as_bytes()), Some(keys(&[b"a", b"\xff", b"b", b"c"])));
    assert_eq!(keys_of_entry(br#"{"term":3}"#), Some(Vec::new()));
    for request in [
        r#"{"take":{"key":"a"}}"#,
        r#"{"update":{"key":"b","condition":"missing","action":{"set":{"value":"v","expiry":{"at":1}}}}}"#,
        r#"{"update":{"key":"b","condition":"anything","action":{"set":{"value":"v","expiry":"keep"}}}}"#,
        r#"{"put":{"key":"c","value":"v","alsoKey":"d"}}"#,
    ] {
        assert_eq!(keys_of_entry(entry(request).as_bytes()), None, "{request}");
    }
}

#[test]
fn ranges_agree_with_their_patterns_for_all_short_keys() {
    let words = ["", "a", "aa", "ab", "aba", "abb", "b", "ba", "bb"];
    let names: Vec<String> = words.iter().flat_map(|word| [word.to_string(), format!("{word}*")]).collect();
    for (one, other) in names.iter().flat_map(|one| names.iter().map(move |other| (one.as_str(), other.as_str()))) {
        let matches = |key: &&str| {
            [one, other].iter().any(|name| name.strip_suffix('*').map_or(key == name, |start| key.starts_with(start)))
        };
        for (first, last) in (0..words.len()).flat_map(|last| (0..=last).map(move |first| (first, last))) {
            let found = ranges(&[one, other]).has_any_of(words[first].as_bytes(), words[last].as_bytes());
            assert_eq!(found, words[first..=last].iter().any(matches), "{one} {other}: {first} to {last}");
        }
    }
}

/// A base with one segment and its list. Each key was written twice.
struct ListedBase {
    _here: tempfile::TempDir,
    directory: Directory,
    checksums: Checksums,
    list: PathBuf,
}

impl ListedBase {
    const KEYS: usize = 3_000;

    fn new() -> Self {
        let here = tempfile::tempdir().unwrap();
        let directory = Directory::new(&Location::Local(here.path().to_owned()), TIMELINE);
        let line = |sequence| record(sequence, &format!(r#"["key:{}","{sequence}"]"#, sequence % Self::KEYS)) + "\n";
        let segment: String = (1..=2 * Self::KEYS).map(line).collect();
        fs::create_dir_all(directory.base(1).shown()).unwrap();
        fs::write(directory.base(1).join("1.log").shown(), &segment).unwrap();

        let mut lister = BaseLister::new(TIMELINE, 1);
        segment.as_bytes().chunks(1_000).for_each(|piece| lister.write(piece));
        assert!(lister.end_file("1.log", "sum").is_none());
        lister.write(b"an unknown form\n");
        assert!(lister.end_file("2.log", "other sum").is_none());
        directory.put_key_list(lister.end_list().unwrap()).unwrap();

        let checksums = [("1.log", "sum"), ("2.log", "other sum")].map(|(name, sum)| (name.into(), sum.into()));
        let list = fs::read_dir(directory.keys().shown()).unwrap().next().unwrap().unwrap().path();
        Self { _here: here, directory, checksums: Checksums(checksums.into()), list }
    }

    /// The payloads of the listed lines; `None` unless exactly the first segment is covered.
    fn look_up(&self, names: &[&str]) -> Option<Vec<String>> {
        let mut payloads = Vec::new();
        let covered = self.directory.read_listed_lines(1, &self.checksums, &ranges(names), &mut |line| {
            payloads.push(String::from_utf8_lossy(&line.bytes[40..]).trim_end().to_owned());
            Ok(())
        });
        let covered = covered.unwrap();
        assert!(covered == BTreeSet::from(["1.log".to_owned()]) || covered.is_empty() && payloads.is_empty());
        (!covered.is_empty()).then_some(payloads)
    }
}

#[test]
fn a_list_names_the_newest_line_of_each_key_in_all_its_blocks() {
    let base = ListedBase::new();
    assert_eq!(base.look_up(&["key:7", "key:", "zebra"]).unwrap(), [r#"["key:7","3007"]"#]);
    assert_eq!(base.look_up(&["key:0", "key:999"]).unwrap(), [r#"["key:999","3999"]"#, r#"["key:0","6000"]"#]);
    assert_eq!(base.look_up(&["key:1*", "key:12*"]).unwrap().len(), 1_111);
    assert_eq!(base.look_up(&["*"]).unwrap().len(), ListedBase::KEYS);
}

#[test]
fn a_damaged_short_or_foreign_list_covers_nothing() {
    let mut base = ListedBase::new();
    let intact = fs::read(&base.list).unwrap();
    let wanted = base.look_up(&["key:0", "key:2000", "key:999"]).unwrap();
    let mut refused = 0;
    for place in (0..intact.len()).step_by(intact.len() / 60) {
        let mut damaged = intact.clone();
        damaged[place] ^= 4;
        for content in [&damaged[..], &intact[..place]] {
            fs::write(&base.list, content).unwrap();
            match base.look_up(&["key:0", "key:2000", "key:999"]) {
                Some(found) => assert_eq!(found, wanted, "byte {place}"),
                None => refused += 1,
            }
        }
    }
    assert!(refused > 90, "{refused}");

    fs::write(&base.list, intact).unwrap();
    base.directory.id.group += 1;
    assert_eq!(base.look_up(&["key:0"]), None);
    base.directory.id = TIMELINE;
    base.checksums.0.insert("1.log".into(), "the sum of a repeated base".into());
    assert_eq!(base.look_up(&["key:0"]), None);
}

/// Lists objects, each with its entries and the keys that it changes. Returns the first entry of those that a replay of
/// the keys `a` and `flush` up to the entry `last` skips.
fn skipped(objects: &[(u64, u64, &str)], last: u64) -> Vec<u64> {
    let here = tempfile::tempdir().unwrap();
    let directory = Directory::new(&Location::Local(here.path().to_owned()), TIMELINE);
    let name_of = |&(first, last, _): &(u64, u64, &str)| ObjectName { first, last, at: last };
    for part in objects.chunks(3) {
        let mut lister = LogLister::new(TIMELINE);
        for object @ (.., key) in part {
            let mut keys = ObjectKeys::default();
            keys.write((entry(&format!(r#"{{"remove":{{"key":{key}}}}}"#)) + "\n").as_bytes());
            lister.add(name_of(object), 100, keys);
        }
        directory.put_key_list(lister.finish().unwrap()).unwrap();
    }
    let skippable = directory.find_skippable(&ranges(&["a", "flush"]), b"flush", (0, last, u64::MAX)).unwrap();
    assert!(objects.iter().all(|object| !skippable.contains(&(name_of(object), 101))), "an object of another size");
    objects.iter().map(name_of).filter(|name| skippable.contains(&(*name, 100))).map(|name| name.first).collect()
}

#[test]
fn a_replay_needs_the_newest_object_of_each_key_and_all_of_a_flush() {
    let (a, other, flush, unknown) = (r#""a""#, r#""other""#, r#""flush""#, "1");
    let log = [(1, 2, a), (3, 4, flush), (5, 6, a), (7, 8, other), (9, 10, flush), (11, 12, unknown), (13, 14, a)];
    assert_eq!(skipped(&log, 14), [1, 5, 7]);
    assert_eq!(skipped(&log, 13), [1, 7], "the change in the last object may come after the end");
    assert_eq!(skipped(&[(1, 2, other), (3, 6, other), (5, 9, a), (10, 11, other)], 20), [1, 10], "an overlap");
}
