//! Writes to a store, compacts it, and opens it again.
//!
//! ```sh
//! cargo run --package kvs-engine --example compact_and_reopen
//! ```
#![allow(clippy::print_stdout, reason = "the output is the point of an example")]

use kvs_engine::{KvStore, KvsEngine as _};

pub(crate) fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let store = KvStore::open(directory.path())?;

    // Each call appends a record to the log, and returns after its fsync.
    for visits in 1..=100 {
        store.set("visits", visits.to_string())?;
    }
    println!("100 writes of one key leave {} reclaimable bytes", store.stats().dead_bytes);

    // A store also does this by itself, when enough bytes are reclaimable.
    store.compact()?;
    println!("the compaction has reclaimed {} bytes", store.stats().compaction_reclaimed_bytes);
    assert_eq!(store.stats().dead_bytes, 0);
    store.close()?;

    let reopened = KvStore::open(directory.path())?;
    let visits = String::from_utf8(reopened.get("visits")?.ok_or("the key is missing")?)?;
    println!("after reopening, visits is {visits}");
    assert_eq!(visits, "100");
    Ok(reopened.close()?)
}
