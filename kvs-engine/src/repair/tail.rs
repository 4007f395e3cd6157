//! `Tail` adds the end of a replicated log to a repair. The store of a member does not fsync, so its log may have
//! acknowledged writes that the store lacks.
//!
//! Invariants: no file changes; the entries are applied before the repair drops broken and expired collections.

use std::collections::BTreeMap;
use std::path::Path;

use super::loss::Loss;
use super::salvage::{Salvage, intact_lines, read_segments};
use crate::error::Result;
use crate::execution::draft::Draft;
use crate::execution::step::Steps;
use crate::kvs::directory::lock_store;
use crate::kvs::verify::{Finding, FindingKind, check_directory};
use crate::log::format::manifest::Holds;
use crate::storage::Storage;
use crate::storage::directory::{existing, sorted_names};

/// Added to the sequence of an entry, so that its changes are newer than all records of the store.
pub(super) const SEQUENCE_OFFSET: u64 = 1 << 63;

/// The intact records of a store, while later changes are added.
pub struct Tail<'a> {
    pub(super) salvage: &'a mut Salvage,
    pub(super) storage: &'a dyn Storage,
    pub(super) losses: Vec<Loss>,
}

impl Tail<'_> {
    /// The newest intact value of a key.
    ///
    /// # Errors
    /// I/O errors.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.salvage.source(self.storage)(key, true)?.map(|held| held.value))
    }

    /// Applies the intact entries of a [`FramedLog`](crate::log::FramedLog) that follow the sequence `after`, and reports
    /// the damage of that log. `decode` gets the sequence and the payload of each entry.
    ///
    /// # Errors
    /// As [`plan`](super::plan), and the errors of `decode`.
    pub fn replay(
        &mut self,
        log: &Path,
        after: u64,
        mut decode: impl FnMut(u64, &[u8]) -> Result<Steps>,
    ) -> Result<()> {
        let log = existing(log)?;
        let (_lock, names) = (lock_store(&log)?, sorted_names(&log)?);
        let (report, manifest) = check_directory(&log, &names, Holds::Entries)?;
        let (mut entries, mut last) = (BTreeMap::new(), 0);
        read_segments(&log, &names, manifest.as_ref(), manifest.is_none(), |_, bytes| {
            for (_, line) in intact_lines(bytes) {
                last = line.sequence.max(last);
                entries.extend((line.sequence > after).then(|| (line.sequence, line.payload.to_vec())));
            }
        })?;
        let has_gap = after + (entries.len() as u64) < last;
        let loss_of = |finding: Finding| {
            // Damage at the end of the log may cover any number of entries.
            let others = has_gap || finding.sequence > last || finding.kind == FindingKind::MissingFile;
            Loss { finding, first_sequence: 0, last_sequence: 0, keys: Vec::new(), others }
        };
        self.losses.extend(report.findings.into_iter().filter(|finding| finding.kind.is_damage()).map(loss_of));
        entries.into_iter().try_for_each(|(sequence, payload)| self.apply(decode(sequence, &payload)?, sequence))
    }

    fn apply(&mut self, Steps(steps, now, limits): Steps, sequence: u64) -> Result<()> {
        let mut source = self.salvage.source(self.storage);
        let mut draft = Draft::new(&mut source, limits, now);
        draft.repeat_effects();
        // The results were for clients. A failed read also fails the draft.
        steps.into_iter().for_each(|step| drop(step.apply(&mut draft)));
        let changes = draft.finish()?.changes;
        drop(source);
        changes.into_iter().for_each(|(key, held)| self.salvage.change(key, held, SEQUENCE_OFFSET + sequence));
        Ok(())
    }
}
