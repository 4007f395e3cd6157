//! Holds the latest measurement of the queues, and exports it.
//!
//! Invariant: a scrape never waits for the store. If the measurements hang, the series end instead of keeping old values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use kvs_commands::GroupDepth;
use kvs_protocol::status::Queue;

use super::catalogue::{QUEUE_GROUP_LAG, QUEUE_GROUP_PENDING, QUEUE_LENGTH, QUEUE_OLDEST_JOB_AGE};
use super::registry::Builder;

/// An older measurement is not reported.
pub(super) const MAX_AGE: Duration = Duration::from_secs(10);

/// The figures of one key, or of all queues with one name.
#[derive(Clone)]
pub(crate) struct QueueRow {
    /// `None` for a string.
    pub(crate) length: Option<u64>,
    /// How long the oldest job has waited at least; `None` if the elements don't wait for a worker.
    pub(crate) waited: Option<Duration>,
    pub(crate) groups: Vec<GroupDepth>,
}

/// The rows by their database and name.
type Rows = BTreeMap<(u8, String), QueueRow>;

#[derive(Clone)]
struct Measurement {
    at: Instant,
    rows: Rows,
    /// Only a leader or a single server exports the queues, so that each has one series.
    is_exported: bool,
}

/// The latest measurement. The lock is never held during I/O.
#[derive(Default)]
pub(crate) struct QueueMetrics(Mutex<Option<Measurement>>);

impl QueueMetrics {
    pub(crate) fn set(&self, rows: Rows, is_exported: bool) {
        let measurement = Measurement { at: Instant::now(), rows, is_exported };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(measurement);
    }

    fn latest(&self) -> Option<Measurement> {
        let latest = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        latest.filter(|measurement| measurement.at.elapsed() < MAX_AGE)
    }

    /// Describes the named queues and all other rows for `/status`.
    pub(crate) fn status(&self, named: &BTreeSet<(u8, String)>) -> Vec<Queue> {
        let rows = self.latest().map(|measurement| measurement.rows).unwrap_or_default();
        let describe = |name: &(u8, String)| {
            let row = rows.get(name);
            Queue {
                database: name.0,
                key: label(name.1.as_bytes()),
                length: row.and_then(|row| row.length),
                undelivered: row.and_then(|row| row.groups.iter().map(|group| group.lag).max()),
                oldest_job_age_seconds: row.and_then(|row| row.waited).map(|waited| waited.as_secs()),
            }
        };
        named.iter().chain(rows.keys().filter(|name| !named.contains(name))).map(describe).collect()
    }

    /// Registers the values of one scrape.
    pub(super) fn export(&self, to: &Builder) {
        let Some(Measurement { rows, is_exported: true, .. }) = self.latest() else { return };
        let [lengths, ages, pending, lags] =
            [QUEUE_LENGTH, QUEUE_OLDEST_JOB_AGE, QUEUE_GROUP_PENDING, QUEUE_GROUP_LAG].map(|it| to.gauges(&it));
        for ((database, key), QueueRow { length, waited, groups }) in rows {
            let (database, key) = (database.to_string(), label(key.as_bytes()));
            if let Some(length) = length {
                lengths.with_label_values(&[&database, &key]).set(length.cast_signed());
            }
            if let Some(waited) = waited {
                ages.with_label_values(&[&database, &key]).set(waited.as_secs().cast_signed());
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
