//! `FaultyStorage` wraps another storage and injects errors for tests. It makes one chosen call fail, and optionally
//! all later calls too.
//!
//! Invariants:
//! * one counter numbers the calls on all files, so that a test can repeat a workload and make each call fail in turn;
//! * a failing call has no effect. The exception is a short write, which writes half of its bytes.

use std::io;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crate::storage::{Mapped, Storage, StorageFile};

/// The maximum number of failed calls that are recorded. Without a limit, a permanent fault would grow the list
/// forever.
const MAX_RECORDED: usize = 1_000;

/// The effect of a fault on a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The call fails with this error number.
    Errno(i32),
    /// A write transfers only half of its bytes. If the storage counts reads, this also applies to a read. Other calls
    /// succeed.
    ShortWrite,
}

/// Which call fails, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    /// The number of the call, from zero. Only calls that change or fsync something are counted, unless the storage
    /// counts [reads](FaultyStorage::with_reads) as well.
    pub call: u64,
    /// The effect on the call.
    pub kind: FaultKind,
    /// Whether every later call fails as well.
    pub for_ever: bool,
}

/// A storage with an injected fault.
#[derive(Clone)]
pub struct FaultyStorage {
    inner: Arc<dyn Storage>,
    plan: Arc<Plan>,
}

struct Plan {
    fault: Option<Fault>,
    /// Whether read-only calls are counted as well.
    reads: bool,
    /// Calls made so far.
    calls: AtomicU64,
    /// The calls that failed or were shortened.
    failed: Mutex<Vec<String>>,
}

impl Plan {
    /// The fault for the current call, if it has one.
    fn next(&self) -> Option<FaultKind> {
        let number = self.calls.fetch_add(1, Ordering::SeqCst);
        let fault = self.fault?;
        (number == fault.call || (fault.for_ever && number > fault.call)).then_some(fault.kind)
    }

    fn record(&self, call: &str, name: &str) {
        let mut failed = self.failed.lock().unwrap_or_else(PoisonError::into_inner);
        if failed.len() < MAX_RECORDED {
            failed.push(format!("{call} {name}"));
        }
    }

    /// Fails if the fault applies to this call.
    fn check(&self, call: &str, name: &str) -> io::Result<()> {
        match self.next() {
            Some(FaultKind::Errno(number)) => {
                self.record(call, name);
                Err(io::Error::from_raw_os_error(number))
            }
            Some(FaultKind::ShortWrite) | None => Ok(()),
        }
    }

    /// Fails if the fault applies to this read-only call.
    fn check_read(&self, call: &str, name: &str) -> io::Result<()> {
        if self.reads { self.check(call, name) } else { Ok(()) }
    }

    /// How many of the requested `bytes` the current call may transfer.
    fn limit(&self, call: &str, name: &str, bytes: usize) -> io::Result<usize> {
        let Some(kind) = self.next() else { return Ok(bytes) };
        self.record(call, name);
        match kind {
            FaultKind::Errno(number) => Err(io::Error::from_raw_os_error(number)),
            FaultKind::ShortWrite => Ok(bytes.div_ceil(2)),
        }
    }
}

impl FaultyStorage {
    /// A storage that uses `inner` and injects `fault`; with `None`, it only counts the calls.
    #[must_use]
    pub fn new(inner: Arc<dyn Storage>, fault: Option<Fault>) -> Self {
        Self::with_plan(inner, fault, false)
    }

    /// As [`new`](Self::new), but read-only calls are counted and can fail as well: opening, reading, listing, locking,
    /// reading the length.
    #[must_use]
    pub fn with_reads(inner: Arc<dyn Storage>, fault: Option<Fault>) -> Self {
        Self::with_plan(inner, fault, true)
    }

    fn with_plan(inner: Arc<dyn Storage>, fault: Option<Fault>, reads: bool) -> Self {
        Self { inner, plan: Arc::new(Plan { fault, reads, calls: AtomicU64::new(0), failed: Mutex::default() }) }
    }

    /// The first 1,000 calls that failed or were shortened, each with its file name, such as `sync 00000001.log`.
    #[must_use]
    pub fn failed(&self) -> Vec<String> {
        self.plan.failed.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Number of calls so far.
    #[must_use]
    pub fn calls(&self) -> u64 {
        self.plan.calls.load(Ordering::SeqCst)
    }

    fn wrap(&self, file: Arc<dyn StorageFile>, name: &str) -> Arc<dyn StorageFile> {
        Arc::new(FaultyFile { inner: file, name: name.to_owned(), plan: Arc::clone(&self.plan) })
    }
}

impl Storage for FaultyStorage {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.plan.check_read("lock", "")?;
        self.inner.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.plan.check("create", name)?;
        Ok(self.wrap(self.inner.create(name)?, name))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.plan.check_read("open", name)?;
        Ok(self.wrap(self.inner.open(name)?, name))
    }

    fn link_from(&self, source: &dyn Storage, name: &str) -> io::Result<()> {
        self.plan.check("link", name)?;
        self.inner.link_from(source, name)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.inner.descriptor()
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.plan.check_read("list", "")?;
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.plan.check("rename", from)?;
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.plan.check("remove", name)?;
        self.inner.remove(name)
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.plan.check("sync_folder", "")?;
        self.inner.sync_folder()
    }

    fn free_bytes(&self) -> u64 {
        self.inner.free_bytes()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.inner.path(name)
    }
}

struct FaultyFile {
    inner: Arc<dyn StorageFile>,
    name: String,
    plan: Arc<Plan>,
}

impl StorageFile for FaultyFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let bytes = if self.plan.reads { self.plan.limit("read", &self.name, buffer.len())? } else { buffer.len() };
        self.inner.read_at(&mut buffer[..bytes], offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let count = self.plan.limit("write", &self.name, bytes.len())?;
        self.inner.write_at(&bytes[..count], offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.plan.check("sync", &self.name)?;
        self.inner.sync_data()
    }

    fn begin_writeback(&self, offset: u64, bytes: u64) {
        self.inner.begin_writeback(offset, bytes);
    }

    fn begin_reading(&self) {
        self.inner.begin_reading();
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.plan.check("reserve", &self.name)?;
        self.inner.reserve(bytes)
    }

    fn map(&self) -> Option<Mapped> {
        self.inner.map()
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.inner.descriptor()
    }

    fn reflink_to(&self, target: BorrowedFd<'_>) -> io::Result<()> {
        self.plan.check_read("reflink", &self.name)?;
        self.inner.reflink_to(target)
    }

    fn links(&self) -> io::Result<u64> {
        self.plan.check_read("links", &self.name)?;
        self.inner.links()
    }

    fn length(&self) -> io::Result<u64> {
        self.plan.check_read("length", &self.name)?;
        self.inner.length()
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.plan.check("set_length", &self.name)?;
        self.inner.set_length(bytes)
    }
}
