//! The rules of backup schedules that both the reconcile and the metrics apply: when a backup is due, and which backups
//! belong to a former store. No I/O.

pub mod cron;
pub(crate) mod former;
