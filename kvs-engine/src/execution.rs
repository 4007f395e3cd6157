//! Runs requests on a draft of a store, in rounds, and reports their effects. Every engine uses this layer.

pub(crate) mod announce;
pub mod cache;
pub(crate) mod cause;
pub(crate) mod draft;
pub mod expired_fields;
pub mod feed;
pub(crate) mod flush_step;
pub mod flushes;
pub(crate) mod listings;
pub mod moving;
pub(crate) mod program;
pub(crate) mod round;
pub(crate) mod run;
pub mod stamps;
pub(crate) mod step;
pub(crate) mod write_counts;
pub(crate) mod write_rules;
