//! Plans the repair of a stopped member that can't get a copy: the only member of a group, or a member after `recover`.
//!
//! Invariant: the repaired data founds a new group. It may differ from what the log of the old group produces, so
//! neither the other members nor the archive may take it for that group's data.

use std::io;
use std::path::{Path, PathBuf};

use kvs_engine::repair::{Plan, Tail, plan_with_tail};
use kvs_engine::{Error, KvStore, Result};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::base::group_id::GroupId;
use crate::base::keys::{MEMBERS_KEY, POSITION_KEY};
use crate::group::recover::{found_in_place_of, is_requested, only_store};
use crate::storage::entry::{self, Members};
use crate::storage::local_state::{DIRECTORY, LOG_DIRECTORY, Metadata};
use crate::storage::source;
use crate::storage::state::{Position, Write};
use crate::storage::store::GROUP_KEY;

/// The origin of a member's repaired data.
#[derive(Debug)]
pub struct MemberRepair {
    /// The directory of the damaged store.
    pub store: PathBuf,
    group: GroupId,
    has_others: bool,
}

/// The part of the stored membership that a repair needs.
#[derive(Deserialize)]
struct Membership {
    members: Members,
}

impl MemberRepair {
    /// Reads the store and the log in a data directory, and changes no file. Returns `None` for one of several members,
    /// unless `recover` has chosen it.
    ///
    /// # Errors
    /// As [`kvs_engine::repair::plan`], and an I/O error for a store that was handed over.
    pub fn plan(data: &Path) -> Result<Option<(Plan, Self)>> {
        let (raft, log) = (data.join(DIRECTORY), data.join(DIRECTORY).join(LOG_DIRECTORY));
        let failed = |error| Error::io(format!("repairing {}", data.display()), error);
        let (has_log, purged, store) = match Metadata::read(&raft).map(Option::unwrap_or_default) {
            Ok(metadata) => (metadata.vote().is_some(), metadata.purged(), metadata.store),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => (true, None, only_store(data).map_err(failed)?),
            Err(error) => return Err(failed(error)),
        };
        let store = store.map_or_else(|| data.to_owned(), |name| raft.join(name));
        let (mut group, mut has_others, mut position) = (None, false, Position::default());
        let plan = plan_with_tail(&store, &mut |tail| {
            let stored = read::<Position>(tail, POSITION_KEY)?;
            let last = stored.map(|it| it.index).max(purged.map(|it| it.index()));
            position = stored.unwrap_or_default();
            if has_log && KvStore::is_in(&log) {
                tail.replay(&log, last.map_or(0, |index| index + 1), |sequence, line| {
                    let entry = entry::decode(sequence - 1, line).map_err(failed)?;
                    let write = Write::of(&entry, position, |_, _| ()).map_err(failed)?;
                    position = write.position;
                    Ok(write.steps)
                })?;
            }
            group = tail.get(GROUP_KEY)?.map(|id| GroupId(String::from_utf8_lossy(&id).into_owned()));
            has_others = read::<Membership>(tail, MEMBERS_KEY)?.is_some_and(|it| it.members.count() > 1);
            Ok(())
        })?;
        if let Some(seal) = position.seal {
            let cause = format!("the store was handed over to {}; use that store, or restore a backup", seal.to);
            return Err(failed(io::Error::other(cause)));
        }
        let repair = Self { store, group: group.unwrap_or_else(GroupId::unused), has_others };
        Ok((!has_others || !has_log || is_requested(data)).then_some((plan, repair)))
    }

    /// Records in the repaired directory which group it continues. Unless it takes the place of the damaged directory,
    /// a server without replication can open the data of an only member too.
    ///
    /// # Errors
    /// I/O errors.
    pub fn record_origin(&self, repaired: &Path, is_in_place: bool) -> io::Result<()> {
        source::record_repaired(repaired, self.group.own_number().parse().ok())?;
        if is_in_place || self.has_others { found_in_place_of(repaired, self.group.clone()) } else { Ok(()) }
    }
}

fn read<T: DeserializeOwned>(tail: &Tail<'_>, key: &[u8]) -> Result<Option<T>> {
    let value = tail.get(key)?.map(|text| serde_json::from_slice(&text)).transpose();
    value.map_err(|error| Error::io("reading the state of the replication", error.into()))
}
