//! Repairs a store: saves the intact records of a damaged store, and reports the lost ones.
//!
//! [`plan`] reads everything and writes nothing. [`Plan::save_into`] writes the saved entries into a **new** directory.
//! Both leave the damaged directory unchanged, because it may be the user's only copy. Only `Plan::release_ballast`
//! changes that directory: it deletes the ballast file, which holds no data.
//!
//! As in recovery, the intact record with the highest sequence determines the state of a key. So if the newest record
//! of a key is damaged, the previous record applies: an older value or a removed key reappears. The repair reports a
//! [`Loss`] for each damaged byte range. A loss lists the effect on every key that is still legible in the range, and
//! says whether other keys may be affected.
//!
//! A batch can span several lines. If one of them is damaged, the repair still saves the intact lines, so the batch is
//! saved only in part. A collection whose pages don't fit together afterwards is dropped, and reported as a loss.
//!
//! Invariants: the repair uses every record with a valid checksum, except the unacknowledged records in a torn tail;
//! the new store contains only data from the damaged store.
//!
//! A repair needs memory for two copies of all keys.
//!
//! ```
//! use kvs_engine::{KvStore, KvsEngine, repair};
//!
//! let dir = tempfile::tempdir()?;
//! let damaged = dir.path().join("data");
//! KvStore::open(&damaged)?.set("key", "value")?;
//!
//! let plan = repair::plan(&damaged)?;
//! for loss in &plan.losses {
//!     println!("{}", loss.finding);
//! }
//! plan.save_into(dir.path().join("saved"))?;
//! assert_eq!(KvStore::open(dir.path().join("saved"))?.get("key")?, Some(b"value".to_vec()));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod collections;
mod flushes;
mod loss;
mod salvage;
mod tail;

use std::path::Path;
use std::sync::Arc;

pub use loss::{KeyLoss, Loss, Then};
use serde::Serialize;
pub use tail::Tail;

use crate::backend::Backend as _;
use crate::dump;
use crate::engine::KvsEngine as _;
#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;
use crate::execution::draft::{Draft, Held};
use crate::execution::step::Step;
use crate::interface::database::is_internal;
use crate::interface::kind::Kind;
use crate::interface::limits::{HIGHEST_MAX_VALUE_BYTES, Limits, MAX_BATCH_BYTES, MAX_BATCH_OPERATIONS};
use crate::interface::scan::Entry;
use crate::kvs::KvStore;
use crate::kvs::backup::is_of_group;
use crate::kvs::directory::lock_store;
use crate::kvs::verify::{self, Finding, FindingKind, MAX_FINDINGS};
use crate::log::ballast;
use crate::log::format::id_of;
use crate::log::format::manifest::Holds;
use crate::options::Options;
use crate::storage::Storage;
use crate::storage::directory::{check_empty, existing, new_copy_of, sorted_names};

/// The size limit for the keys and values in one batch that is written to the new store, in bytes.
const BATCH_BYTES: usize = MAX_BATCH_BYTES / 16;
/// The new store's log is split into at least this many segments, unless they would be smaller than
/// `SMALLEST_SEGMENT_BYTES`.
const FEWEST_SEGMENTS: u64 = 16;
/// The minimum segment size of the new store. Smaller segments would save too little space.
const SMALLEST_SEGMENT_BYTES: u64 = 1024 * 1024;

/// The data that a repair would save and lose.
pub struct Plan {
    storage: Arc<dyn Storage>,
    salvage: salvage::Salvage,
    /// The losses, one for each damaged range and for each broken collection.
    pub losses: Vec<Loss>,
    /// Number of damaged ranges that `losses` omits because of [`MAX_FINDINGS`].
    pub further_damage: u64,
    /// Number of keys that are saved, with their newest intact values. The keys of the replication are not counted.
    pub saved_keys: u64,
    /// Number of intact records.
    pub records: u64,
    /// Whether the manifest is damaged or outdated. In that case, the repair also reads segments that may be obsolete,
    /// and data that a compaction had dropped may reappear.
    pub without_manifest: bool,
    /// Locks the damaged directory against other processes until the plan is dropped.
    _lock: Box<dyn Send + Sync>,
}

/// The result of a repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Repaired {
    /// Number of keys in the new store, without those of the replication.
    pub keys: u64,
}

/// Reads a damaged directory, and reports what a repair would save and lose. Changes no files. No process may have the
/// directory open.
///
/// # Errors
/// [`Error::Locked`], [`Error::WrongFolder`], I/O errors.
pub fn plan(dir: impl AsRef<Path>) -> Result<Plan> {
    plan_storage(Arc::new(existing(dir.as_ref())?))
}

/// As [`plan`], for any [`Storage`].
///
/// # Errors
/// As [`plan`].
pub fn plan_storage(storage: Arc<dyn Storage>) -> Result<Plan> {
    plan_from(storage, &mut |_| Ok(()))
}

/// As [`plan`], for the store of a member. `add_tail` adds the writes that only its log has.
///
/// # Errors
/// As [`plan`], and the errors of `add_tail`.
pub fn plan_with_tail(dir: &Path, add_tail: &mut dyn FnMut(&mut Tail<'_>) -> Result<()>) -> Result<Plan> {
    plan_from(Arc::new(existing(dir)?), add_tail)
}

fn plan_from(storage: Arc<dyn Storage>, add_tail: &mut dyn FnMut(&mut Tail<'_>) -> Result<()>) -> Result<Plan> {
    let lock = lock_store(storage.as_ref())?;
    let names = sorted_names(storage.as_ref())?;
    let (report, manifest) = verify::check_directory(storage.as_ref(), &names, Holds::Records)?;
    // If a listed file is missing, the manifest may be outdated, and an unlisted file may have the records.
    let is_missing = |finding: &Finding| finding.kind == FindingKind::MissingFile;
    let reads_all = manifest.is_none() || report.findings.iter().any(is_missing);
    let is_listed = |id| manifest.as_ref().is_some_and(|manifest| manifest.lists(id));
    let is_unlisted = |name: &String| id_of(name).is_some_and(|id| !is_listed(id));
    let without_manifest = manifest.is_none() || reads_all && names.iter().any(is_unlisted);
    let mut salvage = salvage::Salvage::default();
    salvage::read_segments(storage.as_ref(), &names, manifest.as_ref(), reads_all, |name, bytes| {
        salvage.take(name, bytes)
    })?;
    let mut tail = Tail { salvage: &mut salvage, storage: storage.as_ref(), losses: Vec::new() };
    add_tail(&mut tail)?;
    let mut broken = tail.losses;
    flushes::carry_out(&mut salvage, storage.as_ref(), manifest.as_ref())?;
    broken.extend(collections::drop_broken(&mut salvage, storage.as_ref())?);
    // A damaged checkpoint loses no data, because the log has all records.
    let is_loss = |finding: &Finding| finding.kind.is_damage() && finding.kind != FindingKind::DamagedCheckpoint;
    let damage = report.findings.into_iter().filter(is_loss);
    let loss_of = |finding| salvage.loss_of(storage.as_ref(), manifest.as_ref(), finding);
    let mut losses = damage.map(loss_of).chain(broken.into_iter().map(Ok)).collect::<Result<Vec<_>>>()?;
    let left_out = losses.drain(MAX_FINDINGS.min(losses.len())..).len() as u64;
    Ok(Plan {
        saved_keys: salvage.live_keys(),
        records: salvage.records,
        without_manifest,
        losses,
        further_damage: report.further_damage + left_out,
        salvage,
        storage,
        _lock: lock,
    })
}

/// The segment size for the new store. The size is small because the new store may share a volume with the damaged
/// store. That volume rarely has space for a second set of preallocated segments and a second ballast file.
fn segment_bytes_beside(log_bytes: u64) -> u64 {
    (log_bytes / FEWEST_SEGMENTS).clamp(SMALLEST_SEGMENT_BYTES, Options::default().segment_bytes)
}

impl std::fmt::Debug for Plan {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Plan")
            .field("saved_keys", &self.saved_keys)
            .field("losses", &self.losses)
            .field("further_damage", &self.further_damage)
            .finish_non_exhaustive()
    }
}

impl Plan {
    /// Whether no data is damaged or lost.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.losses.is_empty() && self.further_damage == 0 && !self.without_manifest
    }

    /// Whether the repair may lose data. Damage loses no data if newer records have replaced all damaged ones.
    #[must_use]
    pub fn loses_data(&self) -> bool {
        self.losses.iter().any(Loss::loses_data) || self.further_damage > 0 || self.without_manifest
    }

    /// Passes every saved string to `show`, in arbitrary order. Leaves out collections.
    ///
    /// # Errors
    /// I/O errors, and errors of `show`.
    pub fn entries(&self, mut show: impl FnMut(Entry) -> Result<()>) -> Result<()> {
        let mut source = self.salvage.source(self.storage.as_ref());
        self.salvage.entries(self.storage.as_ref(), &mut |key, mut held| {
            if held.is_paged() {
                held = Draft::new(&mut source, Limits::default(), 0).join(&key, &held.into())?;
            }
            let Held { value, expires_at, kind } = held;
            let is_string = kind == Kind::String && !is_internal(&key);
            if is_string { show(Entry { key, value: Some(value), expires_at }) } else { Ok(()) }
        })
    }

    /// Passes the lines of a [dump] of all saved keys to `write`, without the keys of the replication.
    ///
    /// # Errors
    /// I/O errors, and errors of `write`.
    pub fn dump(&self, write: &mut dyn FnMut(&[u8]) -> Result<()>) -> Result<()> {
        self.entries(|entry| if is_of_group(&entry.key) { Ok(()) } else { write(&dump::line_of(&entry)) })?;
        let mut source = self.salvage.source(self.storage.as_ref());
        let mut draft = Draft::new(&mut source, Limits::default(), 0);
        for key in self.salvage.collections_from_newest() {
            dump::write_collection(|first| dump::collection_line(&mut draft, key, first), write)?;
        }
        Ok(())
    }

    /// Deletes the ballast file of the damaged directory. That file only reserves disk space, and a repaired copy on
    /// the same volume needs the space.
    pub fn release_ballast(&self) {
        ballast::release(self.storage.as_ref());
    }

    /// Writes all saved entries to a new store, in a directory that must be empty or missing. The directory can't be
    /// opened as a store before all entries are written.
    ///
    /// # Errors
    /// [`Error::WrongFolder`] if the directory is not empty, and the errors of [`KvStore::open_with`] and `set`.
    pub fn save_into(&self, dir: impl AsRef<Path>) -> Result<Repaired> {
        self.save_into_storage(Arc::new(new_copy_of(&self.storage.path(""), dir.as_ref())?))
    }

    /// As [`save_into`](Self::save_into), into any [`Storage`].
    ///
    /// # Errors
    /// As [`save_into`](Self::save_into).
    pub fn save_into_storage(&self, target: Arc<dyn Storage>) -> Result<Repaired> {
        check_empty(target.as_ref())?;
        let mut options = Options { segment_bytes: segment_bytes_beside(self.salvage.log_bytes), ..Options::default() };
        options.limits.value_bytes = HIGHEST_MAX_VALUE_BYTES;
        let (limits, now) = (options.limits, options.clock.now());
        let keys = KvStore::build(&target, options, |store| {
            let write = |batch: Vec<Step>| {
                // Steps may use the ballast, but a copy that needs it would be full from the start.
                store.check_growth()?;
                // With the time 0, a collection that has just expired is stored too, so that its pages have an owner.
                store.apply_steps(batch, 0, limits).map(|_| store.kick())
            };
            let (mut batch, mut bytes) = (Vec::new(), 0);
            self.salvage.entries(self.storage.as_ref(), &mut |key, held| {
                if held.kind == Kind::String && held.is_expired(now) {
                    return Ok(());
                }
                let entry_bytes = key.len() + held.value.len();
                if !batch.is_empty() && (bytes + entry_bytes > BATCH_BYTES || batch.len() == MAX_BATCH_OPERATIONS) {
                    write(std::mem::take(&mut batch))?;
                    bytes = 0;
                }
                bytes += entry_bytes;
                batch.push(Step::Put(key, held));
                Ok(())
            })?;
            write(batch)?;
            store.flush()?;
            Ok(store.stats().keys - store.group_keys())
        })?;
        Ok(Repaired { keys })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::FORMAT_VERSION;
    use crate::log::format::manifest::{Manifest, Sealed, SegmentEntry};
    use crate::storage::MemoryStorage;

    #[test]
    fn losses_beyond_the_findings_limit_are_counted() {
        let durable = MAX_FINDINGS as u64 + 2;
        let sealed = |id| Sealed { bytes: 500, records: 1, first: id, last: id, compacted_at: None };
        let manifest = Manifest {
            version: FORMAT_VERSION,
            flush: None,
            log: "0".repeat(32),
            holds: Holds::Records,
            generation: 1,
            durable,
            sealed_through: durable,
            segments: (1..=durable).map(|id| SegmentEntry { id, sealed: Some(sealed(id)) }).collect(),
        };
        // Every segment file that the manifest lists is missing.
        let storage = MemoryStorage::new();
        manifest.write(&storage).unwrap();
        let plan = plan_storage(Arc::new(storage)).unwrap();
        assert_eq!((plan.losses.len(), plan.further_damage), (MAX_FINDINGS, 2));
    }
}
