//! Defines `Notes`, which holds what the servers of a group have told all its members through the log. A note is a
//! message on a reserved channel, so it changes no data and needs no level.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use kvs_protocol::archive::Progress;
use kvs_protocol::channels::{FORFEIT_NOTE, PROGRESS_NOTE};

use crate::storage::proposal::Message;

/// The last notes that this process has applied.
#[derive(Default)]
pub(crate) struct Notes {
    archive: ArcSwapOption<Progress>,
    is_forfeited: AtomicBool,
}

impl Notes {
    /// Records a note of a committed entry.
    pub(crate) fn record(&self, Message { channel, payload, .. }: &Message) {
        match &channel[..] {
            PROGRESS_NOTE => self.archive.store(serde_json::from_slice(payload).ok().map(Arc::new)),
            FORFEIT_NOTE => self.is_forfeited.store(true, Ordering::Relaxed),
            _ => {}
        }
    }

    /// The last report of the archiver; `None` for a store without an archive.
    pub(crate) fn archive(&self) -> Option<Arc<Progress>> {
        self.archive.load_full()
    }

    /// Assumes an empty archive until the archiver reports.
    pub(crate) fn expect_archive(&self) {
        self.archive.rcu(|known| Some(known.clone().unwrap_or_default()));
    }

    /// Whether a user has given up the keys of this shard, so that it may serve its slots without them.
    pub(crate) fn is_forfeited(&self) -> bool {
        self.is_forfeited.load(Ordering::Relaxed)
    }
}
