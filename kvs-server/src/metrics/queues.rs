//! Holds the latest measurement of the queues, and exports it.
//!
//! Invariant: a scrape never waits for the store. If the measurements hang, the series end instead of keeping old values.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use kvs_commands::Depth;
use kvs_protocol::status::Queue;

use super::catalogue::{QUEUE_GROUP_LAG, QUEUE_GROUP_PENDING, QUEUE_LENGTH};
use super::registry::Builder;

/// An older measurement is not reported.
pub(super) const MAX_AGE: Duration = Duration::from_secs(10);

/// The database, the key and the depth of each queue.
type Depths = Vec<(u8, String, Depth)>;

#[derive(Clone)]
struct Measurement {
    at: Instant,
    depths: Depths,
    /// Only a leader or a single server exports the queues, so that each has one series.
    is_exported: bool,
}

/// The latest measurement. The lock is never held during I/O.
#[derive(Default)]
pub(crate) struct QueueMetrics(Mutex<Option<Measurement>>);

impl QueueMetrics {
    pub(crate) fn set(&self, depths: Depths, is_exported: bool) {
        let measurement = Measurement { at: Instant::now(), depths, is_exported };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(measurement);
    }

    fn latest(&self) -> Option<Measurement> {
        let latest = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        latest.filter(|measurement| measurement.at.elapsed() < MAX_AGE)
    }

    /// Describes these queues for `/status`.
    pub(crate) fn status(&self, queues: &BTreeSet<(u8, String)>) -> Vec<Queue> {
        let depths = self.latest().map(|measurement| measurement.depths).unwrap_or_default();
        let describe = |(database, key): &(u8, String)| {
            let depth = depths.iter().find(|found| found.0 == *database && found.1 == *key).map(|found| &found.2);
            Queue {
                database: *database,
                key: label(key.as_bytes()),
                length: depth.and_then(|depth| depth.length),
                undelivered: depth.and_then(|depth| depth.groups.iter().map(|group| group.lag).max()),
            }
        };
        queues.iter().map(describe).collect()
    }

    /// Registers the values of one scrape.
    pub(super) fn export(&self, to: &Builder) {
        let Some(Measurement { depths, is_exported: true, .. }) = self.latest() else { return };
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
pub(super) fn label(name: &[u8]) -> String {
    let printable = str::from_utf8(name).ok().filter(|text| !text.contains(char::is_control));
    printable.map_or_else(|| name.escape_ascii().to_string(), str::to_owned)
}
