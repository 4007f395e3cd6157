//! Implements `kvs-server dump --format rdb`, which writes a data directory or a backup as an RDB file, the snapshot of
//! Redis and Valkey. It reads and writes each collection page by page.
//!
//! Invariants:
//! * the checksum is written last, and only if every read has succeeded. Redis refuses a file without it;
//! * the file has the oldest version, from 9 on, that can hold its content;
//! * the file has nothing that the target can't load. Such data is left out, and reported as a loss.

mod collection;
mod encoder;
mod functions;
mod hash;
mod held_jobs;
mod key_writer;
mod listpack;
mod shard;
mod stream;
mod stream_node;
mod target;

use std::io::{self, IsTerminal as _, Write};
use std::ops::ControlFlow;

use kvs_engine::{Clock, Kind};

use super::data_dir::DataDirArguments;
use super::losses::{Loss, Losses, unmatched};
use crate::error::ServerError;
use collection::Collection;
use encoder::{Encoder, Version};
use hash::Fields;
use key_writer::KeyWriter;
use shard::{Filter, Shard};
use target::Family;
pub(super) use target::Target;

/// Writes the keys that begin with `prefix`, and without a prefix also the functions. Returns what the file lacks.
pub(super) fn dump(
    data_dir: DataDirArguments,
    prefix: &[u8],
    target: Target,
    out: &mut dyn Write,
) -> Result<Losses, ServerError> {
    if io::stdout().is_terminal() {
        return Err(ServerError::Configuration("an RDB file is binary; redirect it, as in `> dump.rdb`".into()));
    }
    let shards = Shard::open_all(data_dir)?;
    let filter = Filter { prefix, now: Clock::default().now() };

    let mut losses = Losses::new();
    losses.extend(held_jobs::find(&shards, prefix)?.map(|description| (Loss::HeldJobs, description)));
    let libraries = if prefix.is_empty() { functions::read(&shards, target, &mut losses)? } else { Vec::new() };

    let version = match target.field_expiry() {
        Some(family) if has_expiring_field(&shards, filter)? => version_with_field_expiry(family),
        _ if libraries.is_empty() => Version::Plain,
        _ => Version::Functions,
    };
    let mut encoder = Encoder::begin(out, version)?;
    for source in &libraries {
        encoder.library(source)?;
    }

    let mut writer = KeyWriter::new(&mut encoder, target, filter.now);
    let mut has_keys = false;
    for shard in shards {
        shard.for_each_key(filter, true, |entry, kind| {
            has_keys = true;
            writer.write(&*shard.store, &entry, kind).map(ControlFlow::Continue)
        })?;
        shard.store.close()?;
    }
    losses.extend(writer.into_losses());
    if !has_keys && !prefix.is_empty() {
        losses.extend([unmatched(prefix)]);
    }
    encoder.finish()?;
    Ok(losses)
}

fn version_with_field_expiry(family: Family) -> Version {
    match family {
        Family::Redis => Version::RedisFieldExpiry,
        Family::Valkey => Version::ValkeyFieldExpiry,
    }
}

/// Whether the file will have a hash field with a TTL. The version precedes the keys, so this takes a pass of its own.
fn has_expiring_field(shards: &[Shard], filter: Filter<'_>) -> Result<bool, ServerError> {
    for shard in shards {
        let is_found = shard.for_each_key(filter, false, |entry, kind| {
            let collection = Collection { store: &*shard.store, key: &entry.key };
            let expires = kind == Kind::Hash && Fields::count(collection, filter.now)?.first_expiry.is_some();
            Ok(if expires { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}
