//! Code shared by the fuzz targets: in-memory directories with malicious files, and checks for a store opened on them.
//!
//! Invariants, for any directory contents: opening the store succeeds or returns an error, within bounded time and
//! memory. If the store opens and its records are in the engine's own encoding, every operation succeeds and no write
//! is lost.

pub mod directory;
pub mod store;
