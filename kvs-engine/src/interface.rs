//! The types that all engines share with their callers: requests, results, limits, databases and statistics.

pub(crate) mod backup_summary;
pub(crate) mod completion;
pub mod database;
pub(crate) mod kind;
pub mod lanes;
pub mod limits;
pub(crate) mod operation;
pub(crate) mod reserve_share;
pub(crate) mod run;
pub(crate) mod scan;
pub(crate) mod stats;
pub mod text;
