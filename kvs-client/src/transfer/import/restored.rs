//! `OldKeys`: the exported keys of a restore, which are first compared with the running store, and then imported.
//!
//! Invariants: their file has no name, so it ends with the process. After a signal or an error, each key is whole, and
//! the staging key is removed. Two restores never share a staging key.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use kvs_objects::selection::{Pattern, Selection};
use kvs_protocol::shards::slot_of;
use kvs_protocol::{Action, Expected, Update, Verb};
use serde::Deserialize;

use super::file::FileSource;
use super::queue::{self, Batch, string_of};
use super::storer::Storer;
use crate::arguments::{FileFormat, ImportFlags};
use crate::connection::databases;
use crate::connection::shards::Router;
use crate::error::{Error, cannot_read, cannot_write};
use crate::input::Lines;
use crate::interrupt::DeferredSignals;
use crate::output::{self, print_info};
use crate::transfer::collection::{Digest, StoreEndpoint, Terms, Versions, digests};
use crate::transfer::progress::Progress;

/// The name of the file in messages.
const NAME: &str = "the temporary file with the old keys";
/// The number of keys that a survey describes.
const MAX_EXAMPLES: usize = 5;

/// The name, the type and the size of a key.
type Described = (Vec<u8>, &'static str, usize);

/// Keys in the format of an export.
pub(crate) struct OldKeys(File);

/// The fields of a line that name its key.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Name {
    key: Option<String>,
    key64: Option<String>,
    /// Whether the line continues the collection of the line before it.
    continued: bool,
}

impl Name {
    fn into_key(self) -> Option<Vec<u8>> {
        self.key.map(String::into_bytes).or_else(|| BASE64_STANDARD.decode(self.key64?).ok())
    }
}

/// What an import of old keys would do.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) keys: u64,
    /// How many of their new names exist in the store.
    pub(crate) existing: u64,
    /// Whether the new name of any key is in another slot than its old one.
    pub(crate) changes_slots: bool,
    /// The first keys, each with whether its new name exists.
    pub(crate) examples: Vec<(Described, bool)>,
}

/// What an import of old keys has done.
#[derive(Default)]
pub(crate) struct Imported {
    pub(crate) restored: u64,
    /// The number of keys that kept their present values, because they exist.
    pub(crate) kept: u64,
    /// The keys that were left alone, because they had other versions.
    pub(crate) changed_keys: Vec<Vec<u8>>,
}

impl OldKeys {
    pub(crate) fn new(directory: &Path) -> Result<Self, Error> {
        tempfile::tempfile_in(directory).map(Self).map_err(|error| cannot_write(directory, &error))
    }

    /// A handle that appends lines.
    pub(crate) fn file(&self) -> Result<File, Error> {
        self.0.try_clone().map_err(Error::Runtime)
    }

    /// The patterns that match no key.
    pub(crate) fn unmatched(&mut self, selection: &Selection) -> Result<Vec<Pattern>, Error> {
        let mut search = || {
            self.0.rewind()?;
            let (mut lines, mut patterns) = (BufReader::new(&self.0).split(b'\n'), selection.patterns.clone());
            while !patterns.is_empty()
                && let Some(line) = lines.next()
            {
                if let Some(key) = serde_json::from_slice::<Name>(&line?)?.into_key() {
                    patterns.retain(|pattern| !pattern.matches(&key));
                }
            }
            Ok(patterns)
        };
        search().map_err(|error| cannot_read(NAME, &error))
    }

    /// Passes each key once to `is_kept`, and drops the others. The kept lines move to the front of the file.
    pub(crate) fn retain(&mut self, mut is_kept: impl FnMut(&[u8]) -> bool) -> Result<(), Error> {
        let mut rewrite = || {
            self.0.rewind()?;
            let (mut reader, mut line) = (BufReader::new(&self.0), Vec::new());
            let (mut read_bytes, mut kept_bytes, mut keeps) = (0, 0, true);
            while let bytes @ 1.. = reader.read_until(b'\n', &mut line)? as u64 {
                let name: Name = serde_json::from_slice(&line)?;
                if !name.continued {
                    keeps = name.into_key().is_none_or(|key| is_kept(&key));
                }
                if keeps && kept_bytes < read_bytes {
                    self.0.write_all_at(&line, kept_bytes)?;
                }
                read_bytes += bytes;
                kept_bytes += if keeps { bytes } else { 0 };
                line.clear();
            }
            self.0.set_len(kept_bytes)
        };
        rewrite().map_err(|error| cannot_write(NAME, &error))
    }

    fn source(&self) -> Result<FileSource, Error> {
        let mut file = self.file()?;
        file.rewind().map_err(|error| cannot_read(NAME, &error))?;
        Ok(FileSource::new(Lines::new(file, NAME.to_owned()), Some(FileFormat::Jsonl), None))
    }

    /// Reads all keys, and looks for each in the store, with `prefix` before it.
    pub(crate) async fn survey(
        &self,
        session: &mut Router,
        selection: &Selection,
        prefix: &[u8],
    ) -> Result<Survey, Error> {
        let (queue, mut batches) = queue::new(Expected::Anything);
        let compare = async {
            let (mut survey, mut elements) = (Survey::default(), 0);
            while let Some(batch) = batches.next().await {
                let (mut names, mut examples) = (Vec::new(), Vec::new());
                for (key, kind, size) in completed(batch, &mut elements) {
                    let name = [prefix, &key].concat();
                    survey.changes_slots |= slot_of(&name) != slot_of(&key);
                    examples.extend(
                        (survey.examples.len() + examples.len() < MAX_EXAMPLES).then(|| (name.clone(), kind, size)),
                    );
                    names.push(name);
                }
                if !names.is_empty() {
                    let found = databases::has_keys(session, selection.database, &names).await?;
                    survey.examples.extend(examples.into_iter().zip(found.iter().copied()));
                    survey.keys += names.len() as u64;
                    survey.existing += found.into_iter().map(u64::from).sum::<u64>();
                }
            }
            Ok(survey)
        };
        Ok(tokio::try_join!(self.source()?.read(queue), compare)?.1)
    }

    /// Counts the keys that the store has with their old values, with `prefix` before each.
    pub(crate) async fn count_equal(&self, session: &Router, database: u8, prefix: &[u8]) -> Result<u64, Error> {
        let (queue, mut batches) = queue::new(Expected::Anything);
        let compare = async {
            let mut store = StoreEndpoint::new(session);
            let mut terms = Terms::default();
            let mut equal = 0;
            while let Some(batch) = batches.next().await {
                let (names, old): (Vec<_>, Vec<_>) = digests_of(&batch, &mut terms).unzip();
                let present = digests(&mut store, database.into(), &names, drop).await?;
                let pairs = old.iter().zip(present).filter_map(|(old, present)| Some((old, present?)));
                equal += pairs.filter(|(old, present)| old.has_value_of(present)).count() as u64;
            }
            Ok(equal)
        };
        Ok(tokio::try_join!(self.source()?.read(queue.with_prefix(prefix)), compare)?.1)
    }

    /// Reads the versions that the keys have in the running store. Unless the restore `replaces`, an existing key gets none.
    pub(crate) async fn present_versions(
        &self,
        session: &Router,
        database: u8,
        replaces: bool,
    ) -> Result<Versions, Error> {
        let (queue, mut batches) = queue::new(Expected::Anything);
        let ask = async {
            let mut store = StoreEndpoint::new(session);
            let mut versions = Versions::default();
            while let Some(batch) = batches.next().await {
                let keys = Vec::from_iter(completed(batch, &mut 0).into_iter().map(|(key, ..)| key));
                versions.read(&mut store, database.into(), &keys).await?;
                if !replaces {
                    versions.forget_existing(&mut store, database.into(), &keys).await?;
                }
            }
            Ok(versions)
        };
        Ok(tokio::try_join!(self.source()?.read(queue), ask)?.1)
    }

    /// Imports the keys, with `prefix` before each. With `versions`, replaces only the keys that still have them. Also
    /// after an error, `imported` says what was done.
    pub(crate) async fn import(
        &self,
        session: &mut Router,
        prefix: &[u8],
        replaces: bool,
        versions: Option<Versions>,
        imported: &mut Imported,
    ) -> Result<(), Error> {
        let (queue, batches) = queue::new(if replaces { Expected::Anything } else { Expected::Missing });
        let flags = ImportFlags { if_missing: !replaces, ..ImportFlags::default() };
        let progress = Progress::new("restored", 0, self.0.metadata().ok().map(|file| file.len()));
        let mut storer = Storer::new(session, &flags, progress).with_own_staging_keys();
        if let Some(versions) = versions {
            storer.require_versions(versions);
        }

        let (source, signals) = (self.source()?, DeferredSignals::begin());
        // A signal ends only the reading, so that no write is in flight when the staging key is removed.
        let read = async { Ok(signals.interruptible(source.read(queue.with_prefix(prefix))).await) };
        let result = tokio::try_join!(read, storer.store_all(session, batches));
        output::clear_redrawn();

        imported.restored = storer.progress.keys.saturating_sub(storer.kept());
        imported.changed_keys = storer.take_changed_keys();
        imported.kept = storer.kept() - imported.changed_keys.len() as u64;
        if let Err(error) = storer.discard_staged().await {
            print_info(&format!("a key that ends with .kvs-client-partial may be left, and expires in a day: {error}"));
        }
        result?.0.map(|remarks| remarks.notices.iter().for_each(|notice| print_info(notice)))
    }
}

/// The keys that a batch completes, each with its digest. `terms` has those of an incomplete collection.
fn digests_of(batch: &Batch, terms: &mut Terms) -> impl Iterator<Item = (Vec<u8>, Digest)> {
    let strings = batch.requests.iter().map(string_of);
    let strings = strings.map(|(key, value, _)| (key.to_vec(), Digest::of_string(value, None)));
    let parts = batch.parts.iter().map(|batched| &batched.part);
    parts.filter_map(|part| terms.complete(part).map(|digest| (part.key.clone(), digest))).chain(strings)
}

/// The keys that a batch completes, each with its type and size. `elements` counts those of an incomplete collection.
fn completed(batch: Batch, elements: &mut usize) -> Vec<Described> {
    let strings = batch.requests.into_iter().filter_map(|request| {
        let Verb::Update(update) = request.verb else { return None };
        let Update { key, action: Action::Set { value, .. }, .. } = *update else { return None };
        Some((key, "string", value.len()))
    });
    let collections = batch.parts.into_iter().map(|batched| *batched.part).filter_map(|part| {
        *elements += part.count_elements();
        part.is_last.then(|| (part.key, part.kind.name(), std::mem::take(elements)))
    });
    collections.chain(strings).collect()
}
