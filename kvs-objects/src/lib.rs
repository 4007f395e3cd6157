//! Reads and lists backups and archives in directories and in object storage, and uploads objects. This crate is a part of
//! `kvs-client` and `kvs-server`, and has no stable interface.
//!
//! A [`Location`] is a path or a URL. Code that uses only its methods works for both, as [`backups`] does. All calls
//! block, and may be made inside or outside of an async runtime.
//!
//! Invariants: every call to a service ends within a bounded time. Its error is an [`std::io::Error`] that holds a
//! [`ServiceError`], or has the kind `NotFound` if an object is missing. No message contains a secret.

#![forbid(unsafe_code)]

pub mod archive;
pub mod backups;
mod bucket;
#[cfg(feature = "object-storage")]
mod cloud;
mod error;
mod location;
pub mod marks;
pub mod origin;
pub mod selection;
pub mod shards;
pub mod shell;
mod source;

pub use bucket::{Bucket, Entry, FileInfo, Reader, Upload};
pub use error::{Cause, InvalidLocation, ServiceError};
pub use location::{Location, Object};
pub use source::Source;
