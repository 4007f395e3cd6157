//! Implements the commands of Redis.

#![forbid(unsafe_code)]

mod value;

pub use value::{Failure, Value};
