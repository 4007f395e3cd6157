//! The figures (benchmarks), one per file, in the order of a full run. Figures that need unchanged loaded stores run
//! before figures that modify those stores.

pub mod bulk_load;
pub mod compaction;
pub mod durable_many;
pub mod durable_one;
pub mod many_keys;
pub mod overwrite;
pub mod random_get;
pub mod redb_shape;
pub mod reopen;

use crate::data::Kind;
use crate::figure::Figure;
use crate::job::Job;
use crate::measure::Metrics;
use crate::{Result, load};

/// All figures of a full run.
pub fn all() -> Vec<Box<dyn Figure>> {
    vec![
        Box::new(durable_many::DurableMany),
        Box::new(bulk_load::BulkLoad { kind: Kind::Text }),
        Box::new(reopen::Reopen { is_killed: false }),
        Box::new(reopen::Reopen { is_killed: true }),
        Box::new(durable_one::DurableOne { is_reopened: false }),
        Box::new(durable_one::DurableOne { is_reopened: true }),
        Box::new(random_get::RandomGet { kind: Kind::Text }),
        Box::new(bulk_load::BulkLoad { kind: Kind::Binary }),
        Box::new(random_get::RandomGet { kind: Kind::Binary }),
        Box::new(compaction::Compaction),
        Box::new(overwrite::Overwrite),
        Box::new(many_keys::ManyKeys { is_long: false }),
        Box::new(many_keys::ManyKeys { is_long: true }),
        Box::new(redb_shape::RedbShape),
    ]
}

/// Runs a job in this process. The child calls this.
pub fn work(job: &Job) -> Result<Metrics> {
    let tasks = [
        Job::work::<load::Work>,
        Job::work::<compaction::Work>,
        Job::work::<durable_many::Work>,
        Job::work::<durable_one::Work>,
        Job::work::<overwrite::Work>,
        Job::work::<random_get::Work>,
        Job::work::<redb_shape::Work>,
        Job::work::<reopen::Work>,
    ];
    tasks.iter().find_map(|work| work(job)).ok_or("figures::work does not list this task")?
}
