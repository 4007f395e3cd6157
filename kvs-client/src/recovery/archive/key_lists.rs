//! Makes and uploads the [key lists](kvs_objects::archive::keys) of an archive.
//!
//! Invariants: no list delays the log or fails a base. A list that can't be uploaded is dropped, which only makes a
//! restore of some keys slower.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use kvs_objects::Location;
use kvs_objects::archive::keys::{BaseLister, KeyList, LogLister, ObjectKeys};
use kvs_objects::archive::{Directory, ObjectName, TimelineId};

use crate::error::Error;
use crate::output::print_info;
use crate::recovery::backup::FileObserver;

/// A list of the log ends after this many intervals of the archiver: after an hour.
const MAX_INTERVALS: u32 = 720;

/// The unfinished list of each shard's log.
pub(super) struct LogLists {
    /// No request to the target happens under this lock.
    listers: Mutex<BTreeMap<TimelineId, LogLister>>,
    /// Leads to the thread that compresses and uploads finished lists.
    uploads: SyncSender<Vec<LogLister>>,
    max_age: Duration,
}

impl LogLists {
    /// Starts the thread of the uploads.
    pub(super) fn start(target: Location, keep: Duration, interval: Duration) -> Result<Self, Error> {
        let (uploads, finished) = mpsc::sync_channel::<Vec<LogLister>>(1);
        let upload_all = move || {
            for list in finished.into_iter().flatten().filter_map(LogLister::finish) {
                upload(&target, list);
            }
        };
        thread::Builder::new().name("key-lists".to_owned()).spawn(upload_all).map_err(Error::Runtime)?;
        // A list must be uploaded before the retention deletes its objects.
        Ok(Self { listers: Mutex::default(), uploads, max_age: interval.saturating_mul(MAX_INTERVALS).min(keep / 2) })
    }

    /// Adds an object that was uploaded with this name and size.
    pub(super) fn add(&self, timeline: TimelineId, name: ObjectName, bytes: u64, keys: ObjectKeys) {
        let mut listers = self.listers.lock().unwrap_or_else(PoisonError::into_inner);
        listers.entry(timeline).or_insert_with(|| LogLister::new(timeline)).add(name, bytes, keys);
        let is_full = listers.values().map(LogLister::memory).sum::<usize>() >= LogLister::MAX_MEMORY_BYTES;
        let finished = listers.extract_if(.., |_, lister| is_full || lister.is_due(self.max_age));
        let finished: Vec<LogLister> = finished.map(|(_, lister)| lister).collect();
        drop(listers);
        if !finished.is_empty() && self.uploads.try_send(finished).is_err() {
            print_info("skipped a key list, because earlier ones still wait for their upload");
        }
    }
}

/// Uploads the lists of a base while its files arrive.
pub(super) struct BaseLists {
    target: Location,
    lister: BaseLister,
}

impl BaseLists {
    pub(super) fn new(target: Location, timeline: TimelineId, from: u64) -> Self {
        Self { target, lister: BaseLister::new(timeline, from) }
    }
}

impl FileObserver for BaseLists {
    fn data(&mut self, bytes: &[u8]) {
        self.lister.write(bytes);
    }

    fn end_file(&mut self, name: &str, sha256: &str) {
        if let Some(list) = self.lister.end_file(name, sha256) {
            upload(&self.target, list);
        }
    }

    fn end_backup(&mut self) {
        if let Some(list) = self.lister.end_list() {
            upload(&self.target, list);
        }
    }
}

fn upload(target: &Location, list: KeyList) {
    let directory = Directory::new(target, list.timeline());
    if let Err(error) = directory.put_key_list(list) {
        print_info(&format!(
            "cannot write a list into {}, so restores of some keys read more: {error}",
            directory.keys()
        ));
    }
}
