//! The crate's integration tests, with one module for each subject. They form a single program, so that it is linked
//! only once.

mod client;
mod wire;
