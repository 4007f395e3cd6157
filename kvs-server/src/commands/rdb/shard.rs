//! `Shard` is an open store and the slots whose keys it contributes to a dump. A backup with shards has several, and any
//! other directory has one.
//!
//! Invariant: no key or field expires in an open shard, because its clock stands at 0. So a count that precedes the
//! elements of a collection stays true, and the dump decides for one time what has expired.

use std::ops::ControlFlow;
use std::sync::Arc;

use kvs_engine::backup::is_of_group;
use kvs_engine::database::split;
use kvs_engine::{Backend, Clock, Entry, Kind, Scan};
use kvs_objects::Location;
use kvs_objects::shards::part_name;
use kvs_protocol::shards::{Slots, slot_of};

use crate::commands::data_dir::{DataDirArguments, Mode};
use crate::commands::own_key::owned_slots;
use crate::data_dir::parts::Source;
use crate::error::ServerError;

/// Selects the keys that begin with `prefix`, and that have not expired at the time `now`.
#[derive(Clone, Copy)]
pub(super) struct Filter<'a> {
    pub(super) prefix: &'a [u8],
    pub(super) now: u64,
}

/// A store that no server has open.
pub(super) struct Shard {
    pub(super) store: Arc<dyn Backend>,
    slots: Slots,
}

impl Shard {
    /// Opens the store in a directory, or all parts of a backup with shards.
    pub(super) fn open_all(data_dir: DataDirArguments) -> Result<Vec<Self>, ServerError> {
        let directory = data_dir.locate()?;
        if !directory.has_parts() {
            directory.refuse_member("it may lack the newest writes; run `kvs-client backup`, and dump that backup")?;
            let store = open(data_dir)?;
            let slots = owned_slots(&*store)?;
            return Ok(vec![Self { store, slots }]);
        }

        let backup = Source::open(Location::Local(directory.path.clone()), None)?;
        let mut shards = Vec::new();
        for part in backup.list.iter().flat_map(|list| &list.parts) {
            backup.require_part(part.shard)?;
            let store = open(DataDirArguments::of(directory.path.join(part_name(part.shard))))?;
            shards.push(Self { store, slots: part.slots.clone() });
        }
        Ok(shards)
    }

    /// Passes the selected keys of clients to `visit`, and returns whether it has broken off. With `values`, strings
    /// have their values.
    pub(super) fn for_each_key(
        &self,
        filter: Filter<'_>,
        values: bool,
        mut visit: impl FnMut(Entry, Kind) -> Result<ControlFlow<()>, ServerError>,
    ) -> Result<bool, ServerError> {
        let mut result = Ok(ControlFlow::Continue(()));
        self.store.visit_entries(&Scan { values, ..Scan::default() }, &mut |entry, kind| {
            if self.selects(filter, &entry) {
                result = visit(entry, kind);
            }
            result.as_ref().map_or(ControlFlow::Break(()), |flow| *flow)
        })?;
        result.map(|flow| flow.is_break())
    }

    fn selects(&self, filter: Filter<'_>, entry: &Entry) -> bool {
        let (_, key) = split(&entry.key);
        key.starts_with(filter.prefix)
            && entry.expires_at.is_none_or(|expires_at| expires_at > filter.now)
            && !is_of_group(&entry.key)
            && self.slots.contains(slot_of(key))
    }
}

fn open(data_dir: DataDirArguments) -> Result<Arc<dyn Backend>, ServerError> {
    data_dir.open_with_clock(Mode::Read, Some("backup"), Clock::new(|| 0))
}
