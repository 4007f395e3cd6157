//! Defines `DiskReads`, which finds the records that requests would wait for, and reads them on other threads.

use std::borrow::Cow;
use std::sync::Arc;

use kvs_commands::{ReadCommand, Request, Scripts};
use kvs_engine::{Backend, DiskRead};

use super::disk_queue::DiskQueue;
use crate::access::Session;
use crate::responses::pending::WaitingRequest;

pub(crate) struct DiskReads {
    store: Arc<dyn Backend>,
    scripts: Arc<Scripts>,
    queue: DiskQueue,
}

impl DiskReads {
    pub(super) fn new(store: Arc<dyn Backend>, scripts: Arc<Scripts>) -> Self {
        Self { store, scripts, queue: DiskQueue::default() }
    }

    /// The read from the disk that these requests would wait for; `None` if their records are probably in memory. Skips
    /// the requests that have already waited.
    pub(crate) fn for_keys<'a>(
        &self,
        requests: impl Iterator<Item = &'a WaitingRequest> + 'a,
    ) -> Option<Box<dyn DiskRead>> {
        let unread =
            requests.filter(|(request, _)| !request.has_waited_for_disk).filter_map(|(_, work)| work.request());
        self.store.disk_read_for(&mut unread.flat_map(Request::keys))
    }

    /// Like [`for_keys`](Self::for_keys), for stored keys.
    pub(crate) fn for_stored_keys(&self, keys: &[Cow<'_, [u8]>]) -> Option<Box<dyn DiskRead>> {
        self.store.disk_read_for(&mut keys.iter().map(|key| Cow::Borrowed(&**key)))
    }

    /// Whether a rehearsal of the command meets a cold page.
    pub(super) fn needs_cold_page(&self, command: &ReadCommand<'_>) -> bool {
        self.store.rehearse(&|draft| command.rehearse(draft, &self.scripts)).is_some()
    }

    /// The read of the next cold page of each request, for the requests that need a collection.
    pub(crate) fn for_pages<'a>(
        &self,
        requests: impl Iterator<Item = &'a mut WaitingRequest>,
        session: &Session,
    ) -> Option<Box<dyn DiskRead>> {
        if !self.store.may_rehearse() {
            return None;
        }

        let read_for = |(pending, work): &mut WaitingRequest| {
            let request = work.request().filter(|request| request.has_rehearsal())?;
            // A rehearsal that finds nothing, or that panics, is not repeated.
            let waits_left = std::mem::take(&mut pending.page_waits_left).checked_sub(1)?;
            if !session.permits(request) {
                return None;
            }
            let read = self.store.rehearse(&|draft| request.rehearse(draft, &self.scripts))?;
            pending.page_waits_left = waits_left;
            Some(read)
        };
        let mut reads = requests.filter_map(read_for);
        Some(Box::new(Vec::from_iter([reads.next()?].into_iter().chain(reads))))
    }

    /// Drops `held` when a read has ended, which runs on another thread.
    pub(crate) fn hold_during(&self, held: impl Send + 'static, read: Box<dyn DiskRead>) {
        self.queue.hold(held, read);
    }
}
