//! `BackupFiles` reads the files of a backup, for a restore or an extract.
//!
//! Invariant: no content is passed on before it matches its entry in `BACKUP`, and the caller's check.

use std::sync::mpsc;
use std::thread;

use crate::error::{Error, Result};
use crate::kvs::backup_list::{Contents, FileEntry};
use crate::log::format::manifest::{MANIFEST_NAME, Manifest};
use crate::log::format::{BACKUP_NAME, MAX_FILE_BYTES, id_of};
use crate::storage::Storage;

/// A further check of each file that is read. The first argument is its name.
pub type Check<'a> = &'a (dyn Fn(&str, &[u8]) -> Result<()> + Sync);

pub(super) struct BackupFiles<'a> {
    from: &'a dyn Storage,
    check: Check<'a>,
    pub(super) contents: Contents,
    pub(super) manifest: Manifest,
    /// The content of the manifest's file.
    pub(super) manifest_line: Vec<u8>,
}

impl<'a> BackupFiles<'a> {
    /// Reads the list of the files, and the manifest.
    pub(super) fn open(from: &'a dyn Storage, check: Check<'a>) -> Result<Self> {
        let wrong = |reason: &str| Error::corrupt(from.path(BACKUP_NAME), reason);
        let contents = contents_of(from)?;
        let listed = contents.files.iter().find(|entry| entry.name == MANIFEST_NAME);
        let manifest_line = read(from, check, listed.ok_or_else(|| wrong("the backup lists no manifest"))?)?;
        let manifest = Manifest::read(from)?.ok_or_else(|| wrong("the manifest is missing"))?;
        Ok(Self { from, check, contents, manifest, manifest_line })
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &FileEntry> {
        self.contents.files.iter().filter(|entry| id_of(&entry.name).is_some())
    }

    /// The files besides the segments and the manifest.
    pub(super) fn others(&self) -> impl Iterator<Item = &FileEntry> {
        self.contents.files.iter().filter(|entry| id_of(&entry.name).is_none() && entry.name != MANIFEST_NAME)
    }

    /// Passes the name and the content of each file to `take`. Another thread reads and checks the next file meanwhile.
    pub(super) fn read_each(
        &self,
        entries: &[&FileEntry],
        mut take: impl FnMut(&str, &[u8]) -> Result<()>,
    ) -> Result<()> {
        thread::scope(|scope| {
            let (sender, contents) = mpsc::sync_channel(0);
            // The sender fails once `take` has failed.
            let read_all = move || entries.iter().try_for_each(|entry| sender.send(read(self.from, self.check, entry)));
            let reader = thread::Builder::new().name("kvs-restore".to_owned()).spawn_scoped(scope, read_all);
            reader.map_err(|error| Error::io("starting the thread that reads the backup", error))?;
            entries.iter().zip(contents).try_for_each(|(entry, content)| take(&entry.name, &content?))
        })
    }
}

/// Reads the `BACKUP` file; fails if that file is missing.
pub(super) fn contents_of(storage: &dyn Storage) -> Result<Contents> {
    let reason = "holds no backup of this engine (no file BACKUP); name the directory that `backup` wrote".to_owned();
    let (contents, _) = Contents::read(storage)?.ok_or(Error::WrongFolder { folder: storage.path(""), reason })?;
    Ok(contents)
}

fn read(from: &dyn Storage, check: Check<'_>, entry: &FileEntry) -> Result<Vec<u8>> {
    let mut content = Vec::with_capacity(usize::try_from(entry.bytes.min(MAX_FILE_BYTES)).unwrap_or(0));
    entry.read(from, |chunk, _| {
        content.extend_from_slice(chunk);
        Ok(())
    })?;
    check(&entry.name, &content).map(|()| content)
}
