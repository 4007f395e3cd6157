//! Prepares the removals that the store makes by itself: of expired, evicted and flushed keys, and of the trash. A removal
//! reads the old record of each key and page under the key locks. So these records come from the disk beforehand, and
//! each batch is short.
//!
//! Invariant: this module takes no key lock, and never changes a result. A record that it misses is read under the locks.

use super::cold::Records;
use super::read::Reader;
use crate::backend::DiskRead as _;
use crate::execution::draft::Draft;
use crate::execution::program::Program;
use crate::interface::kind::Kind;
use crate::interface::limits::Limits;

/// A batch ends after this many keys and pages, or bytes in their records. It then holds the locks for about 2 ms.
const MAX_RECORDS: usize = 512;
const MAX_BYTES: usize = 2 * 1024 * 1024;
/// It also ends after this many cold records. A client's read of the disk queues behind them, and the other members of a
/// group probably read them too.
const MAX_COLD_RECORDS: usize = 48;

/// Splits keys into batches. Each batch is in memory when the iterator returns it.
pub(super) fn in_batches(reader: &Reader, keys: Vec<Vec<u8>>) -> impl Iterator<Item = Vec<Vec<u8>>> {
    let mut keys = keys.into_iter();
    std::iter::from_fn(move || {
        let (mut batch, mut cold) = (Vec::new(), Records::default());
        let (mut records, mut bytes) = (0, 0);
        while records < MAX_RECORDS
            && bytes < MAX_BYTES
            && cold.len() < MAX_COLD_RECORDS
            && let Some(key) = keys.next()
        {
            // The caller has just read the record of the key itself.
            for page in freed_pages(reader, &key) {
                cold.add_if_cold(reader, &page);
                records += 1;
                bytes += reader.value_bytes_at_most(&page);
            }
            records += 1;
            bytes += reader.value_bytes_at_most(&key);
            batch.push(key);
        }
        cold.run();
        (!batch.is_empty()).then_some(batch)
    })
}

/// The pages and the journal records that go together with a key.
fn freed_pages(reader: &Reader, key: &[u8]) -> impl Iterator<Item = Vec<u8>> + use<> {
    let read = |wants_value| reader.find(reader.index.hash(key), key, wants_value).ok()?.content;
    let is_head = reader.log.segments.may_have_collections() && read(false).is_some_and(|it| it.kind != Kind::String);
    let changes = is_head.then(|| Some(read(true)?.to_collection()?.head.disposal())).flatten();
    changes.into_iter().flatten().filter_map(|(key, trash)| trash.is_none().then_some(key))
}

/// Implements [`Backend::read_ahead`](crate::Backend::read_ahead).
pub(super) fn read_ahead(reader: &Reader, limits: Limits, program: &dyn Program) {
    let mut read = |key: &[u8], wants_value| Ok(reader.find(reader.index.hash(key), key, wants_value)?.content);
    let mut draft = Draft::new(&mut read, limits, reader.clock.now());
    // The real run reports an error.
    let Ok(effects) = program.run(&mut draft).and_then(|_| draft.finish()) else { return };

    for changes in effects.changes.chunks(MAX_COLD_RECORDS) {
        let mut cold = Records::default();
        changes.iter().for_each(|(key, _)| cold.add_if_cold(reader, key));
        cold.run();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::MemoryStorage;
    use crate::system::sync::Arc;
    use crate::{KvStore, KvsEngine as _, Options};

    #[test]
    fn a_batch_ends_by_its_keys_or_by_their_bytes() {
        let store = KvStore::open_storage(Arc::new(MemoryStorage::new()), Options::default()).unwrap();
        let sizes_of = |count: usize, value_bytes| {
            let keys: Vec<String> = (0..count).map(|number| format!("{value_bytes}:{number}")).collect();
            keys.iter().for_each(|key| store.set(key.as_str(), vec![b'v'; value_bytes]).unwrap());
            let batches = in_batches(&store.core().reader, keys.into_iter().map(String::into_bytes).collect());
            batches.map(|batch| batch.len()).collect::<Vec<_>>()
        };
        assert_eq!(sizes_of(MAX_RECORDS + 1, 10), [MAX_RECORDS, 1]);
        assert_eq!(sizes_of(7, MAX_BYTES * 2 / 5), [3, 3, 1]);
    }
}
