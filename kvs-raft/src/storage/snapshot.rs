//! Builds snapshots. A snapshot is a copy of the store. A member needs a snapshot if the leader has already purged log
//! entries that the member lacks.
//!
//! Building a snapshot only fsyncs the store and records the last applied entry as the snapshot's metadata. The store
//! is copied later, when the snapshot is sent. The copy may therefore be newer than the
//! metadata. The receiver skips the entries that the copy already contains.

use std::io;
use std::sync::Arc;

use kvs_engine::backup::Outgoing;
use kvs_engine::{Error, KvStore};
use openraft::RaftSnapshotBuilder;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};

use crate::base::platform;
use crate::storage::local_state::LocalState;
use crate::storage::store::{CurrentStore, IDENTITY, TemporaryDirectory};
use crate::storage::types::Types;

/// The data of a snapshot.
pub(crate) enum Snapshot {
    /// The live store of this member. It is copied when the snapshot is sent.
    Local(Arc<CurrentStore>),
    /// A store that another member sent.
    Received(TemporaryDirectory),
}

impl Snapshot {
    /// The files to install. openraft's contract includes a snapshot that has not crossed the network.
    ///
    /// # Errors
    /// As [`KvStore::backup_linked`].
    pub(crate) async fn into_directory(self) -> io::Result<TemporaryDirectory> {
        let store = match self {
            Self::Received(directory) => return Ok(directory),
            Self::Local(store) => store,
        };
        platform::blocking(move || {
            let directory = store.new_directory()?;
            let copied = KvStore::clone(&store.get()).backup_linked(directory.path(), &[IDENTITY]);
            store.local.fail_on_corruption(copied).map_err(io::Error::other)?;
            Ok(directory)
        })
        .await
    }

    /// The files to send.
    ///
    /// # Errors
    /// As [`KvStore::backup`].
    pub(crate) async fn into_outgoing(self) -> io::Result<OutgoingCopy> {
        let Self::Local(store) = self else { return Err(io::Error::other("a member sends only its own store")) };
        platform::blocking(move || {
            if store.local.damaged.is_set() {
                return Err(io::Error::other("a member with damaged data sends no copy"));
            }
            let outgoing = KvStore::clone(&store.get()).backup_outgoing(&[IDENTITY]);
            Ok(OutgoingCopy { files: note_damage(&store.local, outgoing)?, local: Arc::clone(&store.local) })
        })
        .await
    }
}

/// The files that a leader sends. Each is verified when it is read, so corruption never spreads to another member.
pub(crate) struct OutgoingCopy {
    files: Outgoing,
    local: Arc<LocalState>,
}

impl OutgoingCopy {
    pub(crate) fn files(&self) -> &[(String, u64)] {
        self.files.files()
    }

    /// As [`Outgoing::read`].
    pub(crate) fn read(&self, position: usize, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        note_damage(&self.local, self.files.read(position, offset, buffer))
    }
}

/// A leader that finds damage keeps running: the receiver does not vote yet, so the group may need its vote.
fn note_damage<T>(local: &LocalState, result: kvs_engine::Result<T>) -> io::Result<T> {
    if let Err(error @ Error::Corruption { .. }) = &result {
        tracing::error!(%error, "can't copy the store for another member");
        local.record_damage();
    }
    result.map_err(io::Error::other)
}

/// Builds a snapshot without copying data. It only fsyncs the store, so that the log can then be purged safely.
pub(crate) struct Builder {
    pub(crate) store: Arc<CurrentStore>,
    pub(crate) meta: SnapshotMetaOf<Types>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Snapshot;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Snapshot>> {
        let store = Arc::clone(&self.store);
        platform::blocking(move || platform::sync_store(&store.get()).map_err(io::Error::other)).await?;
        Ok(SnapshotOf::<Types, _> { meta: self.meta.clone(), snapshot: Snapshot::Local(Arc::clone(&self.store)) })
    }
}
