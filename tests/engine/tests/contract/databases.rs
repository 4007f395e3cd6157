//! Guarantees for databases: each one has its own keys, and the methods of the whole store cover all of them.

use kvs_engine::database::{DATABASES, stored_key};
use kvs_engine::limits::MAX_KEY_BYTES;
use kvs_engine::{Backend, Error, KvsEngine, Mutation, Scan};
use kvs_testing::{EngineCalls as _, FlushCalls as _};

use crate::contract::fixture::Fixture;

const USED: [u8; 5] = [0, 1, 2, 10, 15];

/// The sorted keys of a database. The odd keys of database 0 sort between those of the other databases.
fn keys_of(database: u8) -> Vec<Vec<u8>> {
    let odd: &[&[u8]] = if database == 0 { &[b"", b"\0kvs/10", b"\0kvs/16/"] } else { &[] };
    let plain = (0..=database).filter(|_| USED.contains(&database)).map(|number| format!("key {number:02}").into());
    odd.iter().map(|key| key.to_vec()).chain(plain).collect()
}

fn fill(engine: &impl Backend) {
    for database in USED {
        let set = |key: Vec<u8>| Mutation::Set { key: stored_key(database, &key).into(), value: vec![database] };
        engine.write_batch(keys_of(database).into_iter().map(set).collect()).unwrap();
    }
}

fn scanned(engine: &impl Backend, database: u8, prefix: &str) -> Vec<Vec<u8>> {
    let (mut scan, mut keys) = (Scan { prefix: prefix.into(), max_keys: 3, ..Scan::default() }, Vec::new());
    loop {
        let page = engine.scan_kinds(Some(database), &scan).unwrap().0;
        assert!(page.entries.iter().all(|entry| entry.value == Some(vec![database])));
        keys.extend(page.entries.into_iter().map(|entry| entry.key));
        let Some(next) = page.next else { break };
        scan.after = Some(next);
    }
    keys.sort();
    keys
}

fn check(engine: &impl Backend) {
    for database in 0..DATABASES {
        assert_eq!(scanned(engine, database, ""), keys_of(database), "database {database}");
        assert_eq!(engine.count(Some(database)).unwrap(), keys_of(database).len() as u64, "database {database}");
    }
    let all = USED.into_iter().flat_map(keys_of).count();
    let entries = engine.entries_of(Scan { max_keys: 3, ..Scan::default() });
    assert_eq!((entries.map(Result::unwrap).count(), engine.count(None).unwrap()), (all, all as u64));
}

pub(crate) fn each_database_counts_and_scans_its_own_keys<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    fill(&engine);
    check(&engine);
    assert_eq!(scanned(&engine, 10, "key 1"), [b"key 10"]);
    if let Some(stats) = engine.database_stats() {
        let counts: Vec<_> = stats.iter().map(|stats| (stats.database, stats.keys)).collect();
        assert_eq!(counts, USED.map(|database| (database, keys_of(database).len() as u64)));
    }
    engine.clear().unwrap();
    assert_eq!((engine.count(None).unwrap(), engine.count(Some(15)).unwrap()), (0, 0));
}

pub(crate) fn key_limit_is_the_same_in_every_database<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let key = |bytes| stored_key(15, &vec![b'k'; bytes]).into_owned();
    engine.set(key(MAX_KEY_BYTES), "value").unwrap();
    assert_eq!(engine.get(key(MAX_KEY_BYTES)).unwrap(), Some(b"value".to_vec()));
    assert!(matches!(engine.set(key(MAX_KEY_BYTES + 1), "value"), Err(Error::TooLarge { .. })));
}

pub(crate) fn databases_survive_reopening<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    fill(&engine);
    engine.close().unwrap();
    check(&fixture.open());
}
