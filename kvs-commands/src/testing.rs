//! Runs commands without a server, for the tests of this crate and for the fuzz targets in `tests/fuzz`.

pub(crate) mod connection;
pub(crate) mod fuzzing;
pub(crate) mod host;

#[cfg(fuzzing)]
pub use fuzzing::{check_session, push};
