//! Defines the parts in which hashes, lists, sets, sorted sets and streams are copied, so that a collection can be
//! larger than memory. The JSON protocol has no requests for collections, so `reader` and `writer` use Redis' commands,
//! with a store and with Redis alike (see `endpoint`). `line` converts parts to and from the lines of a file.
//!
//! Invariant: the parts of a collection follow each other directly, and end with one that is marked as the last.

mod digest;
mod endpoint;
mod field_times;
mod groups;
mod kind;
pub(crate) mod line;
mod part;
mod reader;
mod sorter;
mod strings;
mod versions;
mod word;
mod writer;

pub(crate) use digest::{Digest, KEY_STEPS, Terms, difference, digests, hash_of_groups};
pub(crate) use endpoint::{Command, Endpoint, StoreEndpoint, for_each_key, refusal};
pub(crate) use field_times::change_field_times;
pub(crate) use kind::Kind;
pub(crate) use part::Part;
pub(crate) use reader::{ExpiryForm, Reader};
pub(crate) use strings::Strings;
pub(crate) use versions::Versions;
pub(crate) use word::word_to_json;
pub(crate) use writer::{STAGING_SUFFIX, Writer};
