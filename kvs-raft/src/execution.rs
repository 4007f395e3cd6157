//! Executes queued requests. The leader runs them in rounds, appends their effects to the log, and confirms direct
//! reads. Another member forwards them to the leader.

mod awaited_reports;
pub(crate) mod collect;
pub(crate) mod confirm;
mod damaged_keys;
pub(crate) mod dispatch;
pub(crate) mod flush;
mod overlay;
pub(crate) mod propose;
pub(crate) mod remote_reads;
pub(crate) mod remote_scan;
pub(crate) mod round;
mod seal;
pub(crate) mod submit;
mod value_loans;
