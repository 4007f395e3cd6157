//! Holds the latest measurement of the queues, and exports it.
//!
//! Invariant: a scrape never waits for the store. If the measurements hang, the series end instead of keeping old values.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use kvs_commands::Depth;

use super::catalogue::{QUEUE_GROUP_LAG, QUEUE_GROUP_PENDING, QUEUE_LENGTH};
use super::registry::Builder;

/// An older measurement is not exported.
const MAX_AGE: Duration = Duration::from_secs(10);

/// The database, the key and the depth of each queue.
type Depths = Vec<(u8, String, Depth)>;

/// The latest measurement, and its time. The lock is never held during I/O.
#[derive(Default)]
pub(crate) struct QueueMetrics(Mutex<Option<(Instant, Depths)>>);

impl QueueMetrics {
    pub(crate) fn set(&self, depths: Depths) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), depths));
    }

    /// Registers the values of one scrape.
    pub(super) fn export(&self, to: &Builder) {
        let latest = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some((_, depths)) = latest.filter(|(at, _)| at.elapsed() < MAX_AGE) else { return };
        let [lengths, pending, lags] = [QUEUE_LENGTH, QUEUE_GROUP_PENDING, QUEUE_GROUP_LAG].map(|it| to.gauges(&it));
        for (database, key, Depth { length, groups }) in depths {
            let (database, key) = (database.to_string(), label(key.as_bytes()));
            if let Some(length) = length {
                lengths.with_label_values(&[&database, &key]).set(length.cast_signed());
            }
            for group in groups {
                let labels = [&database, &key, &label(&group.name)];
                pending.with_label_values(&labels).set(group.pending.cast_signed());
                lags.with_label_values(&labels).set(group.lag.cast_signed());
            }
        }
    }
}

/// A name as the value of a label, with escapes such as `\x06` if it is not printable.
fn label(name: &[u8]) -> String {
    let printable = str::from_utf8(name).ok().filter(|text| !text.contains(char::is_control));
    printable.map_or_else(|| name.escape_ascii().to_string(), str::to_owned)
}
