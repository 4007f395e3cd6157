//! Selects the short or the long version of the tests, and prints their results.

pub use kvs_testing::{is_full, say};
