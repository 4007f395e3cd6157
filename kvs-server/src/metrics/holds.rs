//! Holds the latest count of held jobs, counts the pops that have got a hold, and exports both.
//!
//! A queue counts for each name in the setting `redeliver` that stands for it. Any other queue counts for the
//! [usual name](usual_name) of its library, or for `*`. These rows appear with their first hold.
//!
//! Invariant: only those names are labels, so the series are bounded, and no key of a client shows.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use kvs_commands::holds::{Holds, Queue, usual_name};
use kvs_engine::LogThrottle;
use kvs_protocol::status::{HeldJobs, Redelivered};

use super::catalogue::{QUEUE_ABANDONED, QUEUE_HELD, QUEUE_PROTECTED, QUEUE_RETURNED, QUEUE_UNHELD};
use super::queues::{MAX_AGE, label};
use super::registry::Builder;
use crate::settings::queues::{OTHER_QUEUES, Queues, covers};

#[derive(Default)]
pub(crate) struct HoldMetrics {
    /// The lock is never held during I/O.
    counts: Mutex<Counts>,
    unheld: AtomicU64,
    unheld_warnings: LogThrottle,
}

#[derive(Default)]
struct Counts {
    /// The setting `redeliver`.
    names: Queues,
    rows: BTreeMap<(u8, String), Row>,
    /// [`Holds::returned`] of the latest list. The store forgets it when the queue leaves the index.
    returned: BTreeMap<Queue, u64>,
    listed_at: Option<Instant>,
    is_exported: bool,
}

#[derive(Default)]
struct Row {
    /// The pops of this server's clients that have got a hold.
    protected: u64,
    jobs: HeldJobs,
}

impl HoldMetrics {
    pub(crate) fn set_names(&self, names: Queues) {
        let rows = names.iter().map(|name| (name.clone(), Row::default())).collect();
        *self.counts() = Counts { names, rows, ..Counts::default() };
    }

    pub(crate) fn set(&self, queues: &[Holds], is_exported: bool) {
        let mut counts = self.counts();
        for Row { jobs, .. } in counts.rows.values_mut() {
            *jobs = HeldJobs { returned: jobs.returned, ..HeldJobs::default() };
        }

        for holds in queues {
            let counted = counts.returned.get(&holds.queue).copied().unwrap_or(0);
            counts.update(&holds.queue, |Row { jobs, .. }| {
                jobs.held += holds.held;
                jobs.returned = jobs.returned.saturating_add(holds.returned.saturating_sub(counted));
                jobs.abandoned += holds.abandoned;
            });
        }

        counts.returned = queues.iter().map(|holds| (holds.queue.clone(), holds.returned)).collect();
        counts.listed_at = Some(Instant::now());
        counts.is_exported = is_exported;
    }

    /// Counts a job that a worker has got with a hold.
    pub(crate) fn record_protected(&self, queue: &Queue) {
        self.counts().update(queue, |row| row.protected += 1);
    }

    /// Counts a job that a worker has got without a hold.
    pub(crate) fn record_unheld(&self) {
        self.unheld.fetch_add(1, Ordering::Relaxed);
        if let Some(jobs) = self.unheld_warnings.count() {
            tracing::warn!(
                jobs,
                "jobs were popped without a hold, so a fault can lose them: the volume is full, \
                 or {{KEY}}:held or kvs:redeliver is not a hash"
            );
        }
    }

    /// Describes the rows for `/status`.
    pub(crate) fn status(&self) -> Option<Vec<Redelivered>> {
        let counts = self.counts();
        let describe = |((database, key), row): (&(u8, String), &Row)| Redelivered {
            database: *database,
            key: label(key.as_bytes()),
            jobs: counts.is_recent().then_some(row.jobs),
            protected: Some(row.protected),
        };
        (!counts.rows.is_empty()).then(|| counts.rows.iter().map(describe).collect())
    }

    /// Registers the values of one scrape.
    pub(super) fn export(&self, to: &Builder) {
        let counts = self.counts();
        let unheld = self.unheld.load(Ordering::Relaxed);
        if counts.rows.is_empty() && unheld == 0 {
            return;
        }
        let labels_of = |(database, key): &(u8, String)| [database.to_string(), label(key.as_bytes())];

        to.counter(&QUEUE_UNHELD).inc_by(unheld);
        let protected = to.counters(&QUEUE_PROTECTED);
        for (name, row) in &counts.rows {
            protected.with_label_values(&labels_of(name)).inc_by(row.protected);
        }

        if !counts.is_exported || !counts.is_recent() {
            return;
        }
        let (held, returned, abandoned) =
            (to.gauges(&QUEUE_HELD), to.counters(&QUEUE_RETURNED), to.gauges(&QUEUE_ABANDONED));
        for (name, Row { jobs, .. }) in &counts.rows {
            let labels = labels_of(name);
            held.with_label_values(&labels).set(jobs.held.cast_signed());
            returned.with_label_values(&labels).inc_by(jobs.returned);
            abandoned.with_label_values(&labels).set(jobs.abandoned.cast_signed());
        }
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    /// Changes each row for which a queue counts.
    fn update(&mut self, Queue { database, name: key }: &Queue, change: impl Fn(&mut Row)) {
        let mut names: Vec<_> = self.names.iter().filter(|name| covers(name, *database, key)).cloned().collect();
        if names.is_empty() {
            names.push((*database, usual_name(key).unwrap_or(OTHER_QUEUES).to_owned()));
        }
        for name in names {
            change(self.rows.entry(name).or_default());
        }
    }

    fn is_recent(&self) -> bool {
        self.listed_at.is_some_and(|at| at.elapsed() < MAX_AGE)
    }
}
