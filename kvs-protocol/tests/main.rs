//! The crate's integration tests, with one module for each subject. The modules form a single test binary, so that the
//! linker runs only once.

mod client;
mod databases;
mod shards;
mod text_file;
mod watch;
mod wire;
