//! `dump --format rdb`: which keys a file has, its version, its losses and its failures. `against_redis/rdb_files.rs`
//! loads such files into real servers.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;
use std::process::Stdio;

use crc_fast::CrcAlgorithm;
use kvs_engine::backup::GROUP_KEYS;
use kvs_engine::database::stored_key;
use kvs_engine::moving::SHARD_KEY;
use kvs_engine::{KvStore, KvsEngine as _};
use kvs_objects::shards::{Part, PartList};
use kvs_testing::FlushCalls as _;
use kvs_testing::resp::{Client, error};
use tempfile::tempdir;

use crate::commands::damage;
use crate::support::{Process, assert_names, command};

/// The result of a dump.
pub(crate) struct Dumped {
    pub(crate) code: Option<i32>,
    pub(crate) file: Vec<u8>,
    pub(crate) errors: String,
}

impl Dumped {
    /// Dumps the directory `data` with these flags.
    pub(crate) fn of(here: &Path, flags: &str) -> Self {
        let mut dump = command();
        dump.current_dir(here).args(["dump", "--format", "rdb", "--data-dir", "data"]).args(flags.split_whitespace());
        let output = dump.output().unwrap();
        Self { code: output.status.code(), file: output.stdout, errors: String::from_utf8(output.stderr).unwrap() }
    }

    /// The bytes before the end of the file; `None` without a correct end and checksum.
    fn content(&self) -> Option<&[u8]> {
        let (summed, checksum) = self.file.split_last_chunk()?;
        let is_correct = crc_fast::checksum(CrcAlgorithm::Crc64Redis, summed) == u64::from_le_bytes(*checksum);
        summed.strip_suffix(b"\xff").filter(|_| is_correct)
    }

    /// Asserts the exit code, and that the file is complete and begins with this text.
    #[track_caller]
    fn assert_is(&self, code: i32, version: &str) -> &Self {
        assert_eq!(self.code, Some(code), "{}", self.errors);
        assert_eq!(self.content().unwrap()[..9], *version.as_bytes());
        self
    }

    fn count(&self, text: &str) -> usize {
        self.file.windows(text.len()).filter(|window| *window == text.as_bytes()).count()
    }
}

/// Runs commands that must succeed in the store `directory`, and stops its server. Words are separated by `|`.
fn fill(here: &Path, directory: &str, engine: &str, lines: &[&str]) {
    let server = Process::start(here, &["--data-dir", directory, "--engine", engine]);
    let mut client = Client::connect(server.addr);
    for line in lines {
        assert_eq!(error(&client.ask(&Vec::from_iter(line.split('|')))), None, "{line}");
    }
    drop(client);
    server.stop();
}

fn load_library(library: &str, function: &str) -> String {
    format!("FUNCTION|LOAD|#!lua name={library}\nredis.register_function('{function}', function() return 1 end)")
}

#[test]
fn a_file_has_no_key_of_a_flush_of_the_replication_or_of_another_shard() {
    let here = tempdir().unwrap();
    let store = KvStore::open(here.path().join("data")).unwrap();
    store.set(stored_key(3, b"flushed").into_owned(), "value").unwrap();
    assert!(store.begin_flush(Some(3), "").unwrap());
    // `b` is in the slot 3300, and `a` in 15495.
    store.set(stored_key(3, b"b").into_owned(), "new").unwrap();
    store.set("a", "copy").unwrap();
    store.set(SHARD_KEY, r#"{"slots":"0-15000"}"#).unwrap();
    for key in GROUP_KEYS {
        store.set(key, "{}").unwrap();
    }
    store.close().unwrap();

    let dumped = Dumped::of(here.path(), "");
    assert_eq!(dumped.assert_is(0, "REDIS0009").content().unwrap(), b"REDIS0009\xfe\x03\x00\x01b\x03new");
}

#[test]
fn expired_keys_and_fields_are_left_out_and_raise_no_version() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let expiring = "redis.call('SET', 'string', 'v', 'PX', 300)
                        redis.call('HPEXPIRE', 'all', 300, 'FIELDS', 1, 'old')
                        redis.call('HPEXPIRE', 'some', 300, 'FIELDS', 1, 'old')";
        fill(here.path(), "data", engine, &["HSET|all|old|v", "HSET|some|old|v|f|v", &format!("EVAL|{expiring}|0")]);
        std::thread::sleep(std::time::Duration::from_millis(300));

        for flags in ["", "--target valkey"] {
            let dumped = Dumped::of(here.path(), flags);
            let content = dumped.assert_is(0, "REDIS0009").content().unwrap();
            assert_eq!(content, b"REDIS0009\xfe\x00\x04\x04some\x01\x01f\x01v", "{engine} {flags}");
        }
    }
}

#[test]
fn the_data_and_the_target_decide_the_version_and_the_losses() {
    let here = tempdir().unwrap();
    let library = load_library("shop", "buy");
    fill(here.path(), "data", "kvs", &["SET|name|v", "HSET|cart|f|v", "HEXPIRE|cart|9000|FIELDS|1|f", &library]);
    let dump = |flags| Dumped::of(here.path(), flags);

    dump("--target redis").assert_is(0, "REDIS0012");
    dump("--target valkey-9.0.0").assert_is(0, "VALKEY080");
    assert_eq!(dump("--target redis --prefix name").assert_is(0, "REDIS0009").count("shop"), 0);
    for flags in ["", "--target redis-7.2.11", "--target valkey-8.1.0", "--accept-loss functions"] {
        assert_names(&dump(flags).assert_is(1, "REDIS0010").errors, &["'cart'", "--accept-loss field-expiry"]);
    }
    assert_names(&dump("--accept-loss field-expiry").assert_is(0, "REDIS0010").errors, &["'cart'"]);
    let old = dump("--target redis-6.2.6");
    assert_names(&old.assert_is(1, "REDIS0009").errors, &["shop", "--accept-loss functions,field-expiry"]);

    for flags in ["--target redis-7", "--target memcached", "--salvage"] {
        assert_eq!(dump(flags).code, Some(2), "{flags}");
    }
}

#[test]
fn held_jobs_are_a_loss() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--data-dir", "data", "--redeliver", "db2=jobs"]);
    let mut worker = Client::connect(server.addr);
    for line in ["SET seat 7", "HSET {seat}:held by ann", "SELECT 2", "RPUSH jobs job", "BRPOP jobs 1"] {
        assert_eq!(error(&worker.run(line)), None);
    }
    server.kill();

    let dump = |flags| Dumped::of(here.path(), flags);
    assert_names(&dump("").assert_is(1, "REDIS0009").errors, &["'jobs' of database 2", "--accept-loss held-jobs"]);
    dump("--prefix job").assert_is(1, "REDIS0009");
    dump("--prefix seat").assert_is(0, "REDIS0009");
    dump("--prefix saet").assert_is(1, "REDIS0009");
    assert_eq!(dump("--accept-loss held-jobs").assert_is(0, "REDIS0009").count("{jobs}:held"), 1);
}

#[test]
fn a_backup_with_shards_becomes_one_file() {
    let here = tempdir().unwrap();
    let backup = here.path().join("data");
    fs::create_dir(&backup).unwrap();
    for shard in ["0", "1"] {
        let values = format!("MSET|a|a-of-{shard}|b|b-of-{shard}");
        let clashing = load_library(&format!("library{shard}"), "clash");
        fill(here.path(), shard, "kvs", &[&values, &load_library("common", "same"), &clashing]);
        KvStore::open(here.path().join(shard)).unwrap().backup(backup.join(format!("shard-{shard}")), &[]).unwrap();
    }
    let parts = [(0, "0-8191"), (1, "8192-16383")].map(|(shard, slots)| Part { shard, slots: slots.parse().unwrap() });
    fs::write(backup.join("BACKUP"), PartList::new(parts.into(), 1).to_text()).unwrap();

    let dumped = Dumped::of(here.path(), "");
    assert_names(&dumped.assert_is(1, "REDIS0010").errors, &["earlier shard: library1;", "--accept-loss functions"]);
    assert_eq!(["b-of-0", "a-of-1", "name=common", "name=library0"].map(|text| dumped.count(text)), [1; 4]);
    assert_eq!(["a-of-0", "b-of-1", "name=library1"].map(|text| dumped.count(text)), [0; 3]);

    fs::remove_dir_all(backup.join("shard-1")).unwrap();
    let dumped = Dumped::of(here.path(), "");
    assert_eq!((dumped.code, dumped.content()), (Some(65), None), "{}", dumped.errors);
}

#[test]
fn a_failed_dump_has_no_checksum() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--data-dir", "data"]);
    let mut client = Client::connect(server.addr);
    client.run(&format!("SET first {}", "x".repeat(1 << 20)));
    client.run("SET second precious");
    let beside_server = Dumped::of(here.path(), "");
    assert_eq!((beside_server.code, beside_server.file.len()), (Some(1), 0));
    assert_names(&beside_server.errors, &["`kvs-client backup`"]);
    drop(client);
    server.stop();

    let mut dump = command();
    dump.current_dir(here.path()).args(["dump", "--format", "rdb", "--data-dir", "data"]);
    let mut without_reader = dump.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    drop(without_reader.stdout.take());
    assert_eq!(without_reader.wait().unwrap().code(), Some(74));

    damage(&here.path().join("data"), "precious");
    let damaged = Dumped::of(here.path(), "");
    assert_eq!((damaged.code, damaged.content()), (Some(65), None), "{}", damaged.errors);
}
