//! [`Recording`] is a storage that records every call that changes or fsyncs a file. It also records the requests and
//! acknowledgements of writers. [`Player`] replays the calls up to any point.
//!
//! Invariants: the recorded events (notes) are in the order in which the calls took effect. A request is recorded
//! before it is submitted, and an acknowledgement after it is delivered. So once a replay reaches the acknowledgement
//! of a write, that write must survive a crash.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use kvs_engine::storage::{MemoryStorage, Storage, StorageFile};

use super::Model;
use super::workload::{Change, apply};

/// A recorded event.
#[derive(Debug, Clone)]
pub(crate) enum Note {
    /// A file was created or opened; later notes refer to the file by the number in the second field.
    Create(String, usize),
    Open(String, usize),
    Write(usize, u64, Vec<u8>),
    SetLength(usize, u64),
    Reserve(usize, u64),
    Sync(usize),
    Rename(String, String),
    Remove(String),
    SyncFolder,
    /// A writer requests changes that take effect together.
    Asked(usize, Vec<Change>),
    /// A writer's changes were acknowledged as durable.
    Returned(usize),
}

#[derive(Clone, Default)]
struct Notes {
    notes: Vec<Note>,
    files: usize,
}

/// A directory in memory whose calls are recorded. Clones refer to the same directory.
#[derive(Clone)]
pub(crate) struct Recording {
    inner: MemoryStorage,
    /// This lock is held during each storage call, so that notes are recorded in the order in which the calls take
    /// effect.
    notes: Arc<Mutex<Notes>>,
}

impl Recording {
    pub(crate) fn new(inner: MemoryStorage) -> Self {
        Self { inner, notes: Arc::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().expect("no thread panics while holding the lock")
    }

    /// Records a request or result of a writer.
    pub(crate) fn note(&self, note: Note) {
        self.lock().notes.push(note);
    }

    /// All notes recorded so far.
    pub(crate) fn notes(&self) -> Vec<Note> {
        self.lock().notes.clone()
    }

    /// Simulates a process crash. Returns a copy of the directory and its notes, for the next process. Later calls on
    /// `self` do not affect the copy.
    pub(crate) fn after_kill(&self) -> Self {
        let notes = self.lock();
        Self { inner: self.inner.after_kill(), notes: Arc::new(Mutex::new(Notes::clone(&notes))) }
    }

    /// Runs `call`, and records `note` if the call succeeds.
    fn noted<T>(&self, note: Note, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let mut notes = self.lock();
        let result = call();
        if result.is_ok() {
            notes.notes.push(note);
        }
        result
    }

    fn file(
        &self,
        note: impl FnOnce(usize) -> Note,
        call: impl FnOnce() -> io::Result<Arc<dyn StorageFile>>,
    ) -> io::Result<Arc<dyn StorageFile>> {
        let mut notes = self.lock();
        let inner = call()?;
        let number = notes.files;
        notes.files += 1;
        notes.notes.push(note(number));
        Ok(Arc::new(RecordedFile { inner, number, recording: self.clone() }))
    }
}

impl Storage for Recording {
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.inner.lock()
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.file(|number| Note::Create(name.to_owned(), number), || self.inner.create(name))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn StorageFile>> {
        self.file(|number| Note::Open(name.to_owned(), number), || self.inner.open(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.noted(Note::Rename(from.to_owned(), to.to_owned()), || self.inner.rename(from, to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.noted(Note::Remove(name.to_owned()), || self.inner.remove(name))
    }

    fn sync_folder(&self) -> io::Result<()> {
        self.noted(Note::SyncFolder, || self.inner.sync_folder())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.inner.path(name)
    }
}

struct RecordedFile {
    inner: Arc<dyn StorageFile>,
    number: usize,
    recording: Recording,
}

impl StorageFile for RecordedFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        let note = Note::Write(self.number, offset, bytes.to_vec());
        self.recording.noted(note, || self.inner.write_at(bytes, offset))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.recording.noted(Note::Sync(self.number), || self.inner.sync_data())
    }

    fn begin_writeback(&self, offset: u64, bytes: u64) {
        self.inner.begin_writeback(offset, bytes);
    }

    fn reserve(&self, bytes: u64) -> io::Result<()> {
        self.recording.noted(Note::Reserve(self.number, bytes), || self.inner.reserve(bytes))
    }

    fn links(&self) -> io::Result<u64> {
        self.inner.links()
    }

    fn length(&self) -> io::Result<u64> {
        self.inner.length()
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.recording.noted(Note::SetLength(self.number, bytes), || self.inner.set_length(bytes))
    }
}

/// Replays recorded calls on a directory, and tracks which writes were acknowledged.
pub(crate) struct Player {
    pub(crate) disk: MemoryStorage,
    files: HashMap<usize, Arc<dyn StorageFile>>,
    writers: BTreeMap<usize, Writer>,
}

/// The acknowledged and pending changes of one writer. Each writer has its own keys.
#[derive(Debug, Clone, Default)]
pub(crate) struct Writer {
    acknowledged: Model,
    asked: Option<Vec<Change>>,
}

impl Writer {
    /// Whether `found` equals the acknowledged state, with either all or none of the pending changes applied.
    fn allows(&self, found: &Model) -> bool {
        if *found == self.acknowledged {
            return true;
        }
        let Some(changes) = &self.asked else { return false };
        let mut next = self.acknowledged.clone();
        apply(&mut next, changes);
        *found == next
    }
}

/// The acknowledged and pending changes of all writers at one moment, by writer number.
pub(crate) type Promises = BTreeMap<usize, Writer>;

/// Describes the first writer whose keys in `found` do not match its acknowledged and pending changes; `None` if all
/// writers match. Each key begins with its writer's number and a slash.
pub(crate) fn broken_promise(promises: &Promises, found: &Model) -> Option<String> {
    let of = |writer: usize| -> Model {
        let prefix = format!("{writer}/");
        found
            .iter()
            .filter(|(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    };
    let broken = promises.iter().find(|(number, writer)| !writer.allows(&of(**number)))?;
    Some(format!("writer {} expects {:#?}, but the store has {:#?}", broken.0, broken.1, of(*broken.0)))
}

impl Player {
    pub(crate) fn new(disk: MemoryStorage) -> Self {
        Self { disk, files: HashMap::new(), writers: BTreeMap::new() }
    }

    pub(crate) fn promises(&self) -> Promises {
        self.writers.clone()
    }

    /// Replays one note. Returns whether the directory or the set of acknowledged writes has changed.
    pub(crate) fn play(&mut self, note: &Note) -> bool {
        const SUCCEEDED: &str = "the call succeeded when it was recorded";
        match note {
            Note::Create(name, number) => drop(self.files.insert(*number, self.disk.create(name).expect(SUCCEEDED))),
            Note::Open(name, number) => {
                self.files.insert(*number, self.disk.open(name).expect(SUCCEEDED));
                return false;
            }
            Note::Write(file, offset, bytes) => {
                self.files[file].write_at(bytes, *offset).expect(SUCCEEDED);
            }
            Note::SetLength(file, bytes) => self.files[file].set_length(*bytes).expect(SUCCEEDED),
            Note::Reserve(file, bytes) => self.files[file].reserve(*bytes).expect(SUCCEEDED),
            Note::Sync(file) => self.files[file].sync_data().expect(SUCCEEDED),
            Note::Rename(from, to) => self.disk.rename(from, to).expect(SUCCEEDED),
            Note::Remove(name) => self.disk.remove(name).expect(SUCCEEDED),
            Note::SyncFolder => self.disk.sync_folder().expect(SUCCEEDED),
            Note::Asked(writer, changes) => {
                self.writers.entry(*writer).or_default().asked = Some(changes.clone());
                return false;
            }
            Note::Returned(writer) => {
                let writer = self.writers.get_mut(writer).expect("the writer has a pending request");
                let changes = writer.asked.take().expect("the writer has a pending request");
                apply(&mut writer.acknowledged, &changes);
                // No file changed, but one more write must survive a crash after this acknowledgement. So the test must
                // check the directory again.
                return true;
            }
        }
        true
    }
}
