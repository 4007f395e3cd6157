//! Opens a log after a clean shutdown or a crash: reads and checks the segments that the manifest lists, cuts off a
//! torn write at the end, deletes orphaned files, and writes a new manifest. In a new directory, creates an empty log.
//! `open.rs` runs the steps.

mod begin;
pub(crate) mod checkpoint_state;
mod directory;
mod end;
pub(crate) mod open;
pub(crate) mod orphans;
pub(crate) mod reader;
pub(crate) mod scan;

pub(crate) use directory::read_or_create;

/// Reads the manifest of a store's directory. Creates a new log if the directory is empty.
#[cfg(test)]
pub(crate) fn test_manifest(storage: &dyn crate::storage::Storage) -> super::format::manifest::Manifest {
    read_or_create(storage, super::format::manifest::Holds::Records).unwrap()
}
