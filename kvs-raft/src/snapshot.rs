//! `Snapshot`: a copy of the store for a member that lacks entries which the log does not have any more.
//!
//! Nothing is copied before a member needs it. The copy may be newer than its metadata says: a member leaves out the entries
//! that its store contains already.

use std::io;
use std::sync::Arc;

use kvs_engine::KvStore;
use openraft::RaftSnapshotBuilder;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};

use crate::log::io_error;
use crate::machine;
use crate::store::{CurrentStore, Temporary};
use crate::types::Types;

/// The file that names the store. All members send the same one with a backup, so that backups are known to be of the same
/// store.
const IDENTITY: &str = "identity.json";

/// The data of a snapshot.
pub(crate) enum Snapshot {
    /// The store of this member, at the time when it is read.
    Here(Arc<CurrentStore>),
    /// A store that another member sent.
    Received(Temporary),
}

impl Snapshot {
    /// A directory with the data. A copy of a store has hard links where the file system allows them.
    ///
    /// # Errors
    /// As [`KvStore::backup_linked`].
    pub(crate) async fn into_folder(self) -> io::Result<Temporary> {
        let store = match self {
            Self::Received(folder) => return Ok(folder),
            Self::Here(store) => store,
        };
        machine::blocking(move || {
            let folder = store.new_folder()?;
            // The copy is verified, so no damage reaches another member.
            let copied = KvStore::clone(&store.get()).backup_linked(folder.path(), &[IDENTITY]);
            store.home.checked(copied).map_err(io_error)?;
            Ok(folder)
        })
        .await
    }
}

/// Fsyncs the store before the log is purged.
pub(crate) struct Builder {
    pub(crate) store: Arc<CurrentStore>,
    pub(crate) meta: SnapshotMetaOf<Types>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Snapshot;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Snapshot>> {
        let store = Arc::clone(&self.store);
        machine::blocking(move || machine::sync_store(&store.get()).map_err(io_error)).await?;
        Ok(SnapshotOf::<Types, _> { meta: self.meta.clone(), snapshot: Snapshot::Here(Arc::clone(&self.store)) })
    }
}
