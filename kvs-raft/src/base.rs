//! What all other parts use: the machine, tasks, timeouts, levels and names. Imports nothing else of this crate.

pub(crate) mod group_id;
pub(crate) mod keys;
pub(crate) mod level;
pub(crate) mod lock;
#[cfg_attr(test, path = "simulation/platform.rs")]
pub(crate) mod platform;
pub(crate) mod tasks;
pub(crate) mod ticker;
pub(crate) mod timing;
pub(crate) mod watch;
