//! Lets a test change some calls of a real engine. The others reach that engine without a shortcut, so the test sees
//! every request in the calls that it has changed.

use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::Arc;

use kvs_engine::backup::Backup;
use kvs_engine::database::DatabaseStats;
use kvs_engine::feed::Feed;
use kvs_engine::flushes::Flushes;
use kvs_engine::storage::Storage;
use kvs_engine::{
    Backend, Completion, DiskRead, Draft, Error, KeyIterator, Kind, KvsEngine, Listing, Operation, Page, PlainSet,
    Program, Result, Run, Scan, Stats, Work,
};

/// The calls that a test can change. Each has the meaning that it has in [`Backend`].
pub trait Double: Send + Sync + 'static {
    /// The engine that has the data.
    fn inner(&self) -> &dyn Backend;

    fn submit(&self, operation: Operation, completion: Completion) {
        self.inner().submit(operation, completion);
    }

    fn enqueue_operation(&self, operation: Operation, completion: Completion) {
        self.submit(operation, completion);
    }

    fn enqueue_program(&self, program: Box<dyn Program>, completion: Completion) {
        self.inner().begin(Run::now(Work::Program(program), completion));
        self.inner().kick();
    }

    fn kick(&self) {}

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        confirmed(false);
    }

    fn show_values(&self, _keys: &[&[u8]], _show: &mut dyn FnMut(Option<&[u8]>) -> bool) {}

    fn read_confirmed(&self, _keys: &[Cow<'_, [u8]>], _read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        false
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.inner().value_bytes_at_most(key)
    }

    /// Runs before each page of any scan.
    fn before_scan(&self, _database: Option<u8>, _scan: &Scan) {}

    fn sweep_flushes(&self) -> Result<bool> {
        self.inner().sweep_flushes()
    }

    fn fatal(&self) -> Option<Error> {
        self.inner().fatal()
    }

    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.inner().backup_into(target, also)
    }

    fn disk_read_for(&self, _keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        None
    }

    fn rehearse(&self, _request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        None
    }
}

/// The engine that a [`Double`] describes.
#[derive(Clone)]
pub struct Doubled<D>(pub D);

impl<D: Double> KvsEngine for Doubled<D> {
    fn submit(&self, operation: Operation, completion: Completion) {
        self.0.submit(operation, completion);
    }

    fn scan(&self, scan: &Scan) -> Result<Page> {
        self.0.before_scan(None, scan);
        self.0.inner().scan(scan)
    }

    fn stats(&self) -> Stats {
        self.0.inner().stats()
    }

    fn flush(&self) -> Result<()> {
        self.0.inner().flush()
    }

    fn close(&self) -> Result<()> {
        self.0.inner().close()
    }
}

impl<D: Double> Backend for Doubled<D> {
    fn begin(&self, run: Run) -> bool {
        run.for_each(|work, completion| match work {
            Work::Operation(operation) => self.0.enqueue_operation(operation, completion),
            Work::Program(program) => self.0.enqueue_program(program, completion),
        });
        false
    }

    fn enqueue_sets(&self, _sets: &[PlainSet<'_>], _completion_for: &mut dyn FnMut(usize) -> Completion) {}

    fn run_queued(&self) -> bool {
        false
    }

    fn scan_kinds(&self, database: Option<u8>, scan: &Scan) -> Result<(Page, Vec<Kind>)> {
        self.0.before_scan(database, scan);
        self.0.inner().scan_kinds(database, scan)
    }

    fn kick(&self) {
        self.0.kick();
    }

    fn confirm(&self, confirmed: Box<dyn FnOnce(bool) + Send>) {
        self.0.confirm(confirmed);
    }

    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
        self.0.show_values(keys, show);
    }

    fn read_confirmed(&self, keys: &[Cow<'_, [u8]>], read: &mut dyn FnMut(&mut Draft<'_>)) -> bool {
        self.0.read_confirmed(keys, read)
    }

    fn value_bytes_at_most(&self, key: &[u8]) -> usize {
        self.0.value_bytes_at_most(key)
    }

    fn fatal(&self) -> Option<Error> {
        self.0.fatal()
    }

    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup> {
        self.0.backup_into(target, also)
    }

    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>> {
        self.0.disk_read_for(keys)
    }

    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>> {
        self.0.rehearse(request)
    }

    fn version(&self, key: &[u8]) -> Result<u64> {
        self.0.inner().version(key)
    }

    fn list_at_once(&self, listing: Listing<'_>) -> Result<Option<Vec<Vec<u8>>>> {
        self.0.inner().list_at_once(listing)
    }

    fn count(&self, database: Option<u8>) -> Result<u64> {
        self.0.inner().count(database)
    }

    fn database_stats(&self) -> Option<Vec<DatabaseStats>> {
        self.0.inner().database_stats()
    }

    fn count_hashes_with_times(&self, database: u8) -> Result<u64> {
        self.0.inner().count_hashes_with_times(database)
    }

    fn feed(&self) -> Option<Arc<Feed>> {
        self.0.inner().feed()
    }

    fn is_full(&self) -> bool {
        self.0.inner().is_full()
    }

    fn awaits_eviction(&self, keys: &mut KeyIterator<'_>) -> bool {
        self.0.inner().awaits_eviction(keys)
    }

    fn is_eviction_blocked(&self) -> bool {
        self.0.inner().is_eviction_blocked()
    }

    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>> {
        self.0.inner().trash(max)
    }

    fn flushes(&self) -> Arc<Flushes> {
        self.0.inner().flushes()
    }

    fn sweep_flushes(&self) -> Result<bool> {
        self.0.sweep_flushes()
    }

    fn trash_records(&self) -> Result<u64> {
        self.0.inner().trash_records()
    }

    fn idle_collections(&self) -> Vec<Vec<u8>> {
        self.0.inner().idle_collections()
    }

    fn erase(&self, hurry_archive: &dyn Fn() -> Result<()>) -> Result<u64> {
        self.0.inner().erase(hurry_archive)
    }

    fn missing_files(&self) -> Result<Vec<PathBuf>> {
        self.0.inner().missing_files()
    }

    fn set_files_missing(&self, are_missing: bool) {
        self.0.inner().set_files_missing(are_missing);
    }
}
