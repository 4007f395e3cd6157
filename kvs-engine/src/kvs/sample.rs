//! Computes the statistics of each database. The index has the number of keys, but no types or expiry times. So those
//! come from the records of a database's first keys in hash order, which are a random sample.

use super::index::{KeyHash, shards_of};
use super::read::{Reader, part_with_hash};
use super::usage::Usage;
use crate::interface::database::{DATABASES, DatabaseStats, SampledKey};

/// The largest sample of a database. The estimated share of expiring keys is then usually within 6 percentage points.
const SAMPLE_KEYS: usize = 256;
/// A sample ends early after reading this many bytes, because a record is read and verified as a whole.
const SAMPLE_BYTES: u64 = 16 * 1024 * 1024;

/// See [`Backend::database_stats`](crate::Backend::database_stats).
pub(super) fn database_stats(reader: &Reader, usage: &Usage) -> Vec<DatabaseStats> {
    let counts = (0..DATABASES).map(|database| (database, usage.keys_in(database.into())));
    let stats = |(database, keys): (u8, u64)| {
        let sample = if reader.log.segments.may_have_expiry() { sample_of(reader, database) } else { Vec::new() };
        DatabaseStats::from_sample(database, keys, &sample, reader.clock.now())
    };
    counts.filter(|(_, keys)| *keys > 0).map(stats).collect()
}

/// The types and expiry times of a sample. Leaves out unreadable records; a request for their keys reports the error.
fn sample_of(reader: &Reader, database: u8) -> Vec<SampledKey> {
    let (mut sample, mut buffer) = (Vec::new(), Vec::new());
    let (mut keys, mut bytes) = (0, 0);
    for number in shards_of(database.into()) {
        let shard = reader.index.lock_shard(number);
        let entries: Vec<_> = shard.entries_from(0).take(SAMPLE_KEYS - keys).collect();
        // As in a lookup, the view that is taken under the lock has the segments of all these entries.
        let view = reader.log.segments.view();
        drop(shard);
        for (bits, place) in entries {
            sample.extend(reader.with_line(&view, place, &mut buffer, |line| {
                let element = part_with_hash(&reader.index, line.payload, KeyHash::at(number, bits))?.element;
                let has_field_times = element.field_times().is_some();
                Ok(SampledKey { kind: element.client_kind(), expires_at: element.expires_at, has_field_times })
            }));
            (keys, bytes) = (keys + 1, bytes + place.charge_bytes());
            if keys == SAMPLE_KEYS || bytes >= SAMPLE_BYTES {
                return sample;
            }
        }
    }
    sample
}
