//! Groups the tools that work on a whole store: backup and restore, dump, repair and verification. The crate exports
//! each of them as a top-level module.

pub mod backup;
pub mod dump;
pub mod repair;
pub mod verify;
