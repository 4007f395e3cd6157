//! Tracks the content of one in-memory file: its current bytes, and all versions that a crash may leave.
//!
//! Invariants: only an fsync, successful or failed, drops recorded edits. Each edit stores a whole sector, because
//! after a power loss the disk may have any version of that sector.

use std::collections::BTreeMap;

use crate::storage::SECTOR_BYTES;

#[derive(Clone, Default)]
pub(super) struct Content {
    /// The content that programs read.
    pub(super) bytes: Vec<u8>,
    /// The content that is certainly on the disk.
    durable: Vec<u8>,
    /// The changes since the last fsync, in order.
    edits: Vec<Edit>,
    /// Sectors whose fsync failed. They may be on the disk or not, and later fsyncs do not write them unless they are
    /// changed again.
    failed_sync_sectors: BTreeMap<usize, Vec<u8>>,
}

/// One change of a file.
#[derive(Clone)]
enum Edit {
    /// The file's new length, in bytes.
    Length(usize),
    /// The number of a sector, and its new content. The last sector of the file may be shorter.
    Sector(usize, Vec<u8>),
}

/// Copies a sector into the file, without extending the file.
fn put_sector(file: &mut [u8], sector: usize, bytes: &[u8]) {
    let start = (sector * SECTOR_BYTES).min(file.len());
    let end = (start + bytes.len()).min(file.len());
    file[start..end].copy_from_slice(&bytes[..end - start]);
}

impl Content {
    /// A file whose bytes are all durable.
    pub(super) fn of_disk(bytes: Vec<u8>) -> Self {
        Self { durable: bytes.clone(), bytes, ..Self::default() }
    }

    /// Flips one bit, in both the current and the durable content.
    pub(super) fn flip_bit(&mut self, byte: usize, bit: u32) {
        self.bytes[byte] ^= 1 << bit;
        let flipped = self.bytes[byte];
        if let Some(durable) = self.durable.get_mut(byte) {
            *durable = flipped;
        }
    }

    /// Writes bytes, and extends the file if it is too short.
    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if self.bytes.len() < end {
            self.set_length(end);
        }
        self.bytes[offset..end].copy_from_slice(bytes);
        for sector in offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
            let start = sector * SECTOR_BYTES;
            let content = self.bytes[start..(start + SECTOR_BYTES).min(self.bytes.len())].to_vec();
            self.edits.push(Edit::Sector(sector, content));
        }
    }

    /// Truncates or extends the file.
    pub(super) fn set_length(&mut self, length: usize) {
        self.bytes.resize(length, 0);
        self.edits.push(Edit::Length(length));
    }

    /// Makes all changes durable, except those that an earlier, failed fsync should have written.
    pub(super) fn sync(&mut self) {
        for edit in self.edits.drain(..) {
            match edit {
                Edit::Length(length) => self.durable.resize(length, 0),
                Edit::Sector(sector, bytes) => {
                    put_sector(&mut self.durable, sector, &bytes);
                    self.failed_sync_sectors.remove(&sector);
                }
            }
        }
    }

    /// Simulates a failed fsync: the operating system marks the file's bytes as clean, even if they are not on the
    /// disk.
    pub(super) fn fail_sync(&mut self) {
        for edit in std::mem::take(&mut self.edits) {
            match edit {
                Edit::Length(length) => self.durable.resize(length, 0),
                Edit::Sector(sector, bytes) => drop(self.failed_sync_sectors.insert(sector, bytes)),
            }
        }
    }

    /// For each sector, the versions that may or may not be on the disk, oldest first. Each version has the number of
    /// the edit that wrote it.
    fn versions(&self) -> BTreeMap<usize, Vec<(usize, &[u8])>> {
        let mut versions: BTreeMap<usize, Vec<(usize, &[u8])>> = BTreeMap::new();
        let failed_sync_sectors = self.failed_sync_sectors.iter().map(|(sector, bytes)| (0, *sector, bytes));
        let edits = self.edits.iter().enumerate().filter_map(|(number, edit)| match edit {
            Edit::Sector(sector, bytes) => Some((number, *sector, bytes)),
            Edit::Length(_) => None,
        });
        for (number, sector, bytes) in failed_sync_sectors.chain(edits) {
            versions.entry(sector).or_default().push((number, bytes));
        }
        versions
    }

    /// A possible content of the file after a power loss.
    pub(super) fn after_power_loss(&self, keep: &mut impl FnMut() -> bool) -> Vec<u8> {
        // The length is metadata, whose changes reach the disk in order.
        let is_length = |(_, edit): &(usize, &Edit)| matches!(edit, Edit::Length(_));
        let edits = || self.edits.iter().enumerate();
        let last_length = edits().rev().filter(is_length).find(|_| keep()).map(|(number, _)| number);
        let mut chosen = Vec::new();
        for (sector, versions) in self.versions() {
            let start = (sector * SECTOR_BYTES).min(self.durable.len());
            let durable = &self.durable[start..(start + SECTOR_BYTES).min(self.durable.len())];
            let differs = |bytes: &[u8]| {
                let (old, new) = bytes.split_at(durable.len().min(bytes.len()));
                old != durable || new.iter().any(|byte| *byte != 0)
            };
            // Skip a sector that was overwritten with the same content: losing that write changes nothing.
            if versions.len() > 1 || differs(versions[0].1) {
                let kept = versions.into_iter().rev().find(|_| keep());
                chosen.extend(kept.map(|(number, bytes)| (number, sector, bytes)));
            }
        }
        chosen.sort_unstable_by_key(|(number, ..)| *number);
        let mut chosen = chosen.into_iter().peekable();
        let mut bytes = self.durable.clone();
        for (number, edit) in edits() {
            while let Some((_, sector, content)) = chosen.next_if(|(of, ..)| *of < number) {
                put_sector(&mut bytes, sector, content);
            }
            if let Edit::Length(length) = edit
                && last_length.is_some_and(|last| number <= last)
            {
                bytes.resize(*length, 0);
            }
        }
        chosen.for_each(|(_, sector, content)| put_sector(&mut bytes, sector, content));
        bytes
    }
}
