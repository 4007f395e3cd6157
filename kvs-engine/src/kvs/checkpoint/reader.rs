//! Parses the lines and blocks of a checkpoint file, without loading the whole file into memory.
//!
//! Invariants: no data is used before its checksum is verified; a damaged length field never causes an allocation that
//! is larger than the file.

use std::collections::BTreeMap;

use super::block::{self, BodyLayout};
use super::lines::{Covered, INVALID_LINE, Payload, Unusable};
use crate::kvs::index::{SHARDS, SPACES};
use crate::kvs::location::Location;
use crate::log::format::file::line_at;
use crate::log::format::{MAX_FILE_BYTES, MAX_NUMBER, frame};
use crate::storage::{StorageFile, read_exact_at};

/// The maximum length of a line, in bytes. It is enough to list 100,000 segments.
const MAX_LINE_BYTES: u64 = 16 * 1024 * 1024;
/// The usual error for a damaged block.
const WRONG_CHECKSUM: Unusable = Unusable::Damaged("a block's checksum does not match");

/// Reads a checkpoint from front to back.
pub(super) struct Reader<'a> {
    pub(super) file: &'a dyn StorageFile,
    pub(super) offset: u64,
    pub(super) bytes: u64,
}

impl Reader<'_> {
    /// Skips `count` bytes, and returns the offset of the first skipped byte.
    fn pass(&mut self, count: usize) -> Result<u64, Unusable> {
        if count as u64 > self.bytes - self.offset {
            return Err(Unusable::Damaged("it is too short"));
        }
        let start = self.offset;
        self.offset += count as u64;
        Ok(start)
    }

    fn take(&mut self, count: usize) -> Result<Vec<u8>, Unusable> {
        let start = self.pass(count)?;
        let mut buffer = vec![0; count];
        read_exact_at(self.file, &mut buffer, start)?;
        Ok(buffer)
    }

    /// Reads a line; returns its sequence and payload.
    pub(super) fn line(&mut self) -> Result<(u64, Payload), Unusable> {
        let bytes = line_at(self.file, self.offset, self.bytes.min(self.offset + MAX_LINE_BYTES))?;
        self.offset += bytes.len() as u64;
        let line = frame::read_line(&bytes).map_err(|defect| Unusable::Damaged(defect.reason()))?;
        Ok((line.sequence, serde_json::from_slice(line.payload).map_err(|_| INVALID_LINE)?))
    }

    /// Reads the block headers and the last line of the next part. The entries are read and verified later.
    pub(super) fn part(&mut self) -> Result<Part, Unusable> {
        let (mut blocks, mut space) = (BTreeMap::new(), 0);
        let (sequence, entries, segments) = loop {
            blocks.insert(space, (0..SHARDS).map(|_| self.block()).collect::<Result<Vec<_>, _>>()?);
            match self.line()? {
                (_, Payload::Space { number }) if (space + 1..SPACES).contains(&number) => space = number,
                (sequence, Payload::Covered { entries, segments }) => break (sequence, entries, segments),
                _ => return Err(INVALID_LINE),
            }
        };
        let found: usize = blocks.values().flatten().map(|block| block.layout.count).sum();
        if entries != found as u64 {
            return Err(Unusable::Damaged("a part has a wrong number of entries"));
        }
        let is_too_large = |known: &Covered| known.id > MAX_NUMBER || known.kept_bytes > MAX_FILE_BYTES;
        if sequence > MAX_NUMBER || segments.iter().any(is_too_large) {
            return Err(Unusable::Damaged("a number is too large"));
        }
        Ok(Part { sequence, blocks, segments })
    }

    /// Reads the header of the next block and skips its body.
    fn block(&mut self) -> Result<Block, Unusable> {
        let head = self.take(block::EMPTY_BYTES)?;
        let (wanted, count) = (u32_at(&head, 0), u32_at(&head, 4) as usize);
        let mut checksum = crc32c::crc32c(&head[4..]);
        let mut layout = BodyLayout::default();
        if count > 0 {
            let widths = self.take(block::WIDTHS_BYTES)?;
            checksum = crc32c::crc32c_append(checksum, &widths);
            let read = BodyLayout::read(count, widths.first_chunk().expect("the buffer has this size"));
            layout = read.ok_or(Unusable::Damaged("a block has an invalid length"))?;
        }
        Ok(Block { wanted, checksum, start: self.pass(layout.bytes())?, layout })
    }
}

/// The position and metadata of a full checkpoint or of one delta. The entries have not been read yet.
pub(super) struct Part {
    /// Every mutation up to this sequence is in this part or in an earlier one.
    pub(super) sequence: u64,
    /// For each space of the index that this part has, one block for each shard.
    pub(super) blocks: BTreeMap<usize, Vec<Block>>,
    /// The segments that existed when the part was written.
    pub(super) segments: Vec<Covered>,
}

impl Part {
    /// Reads all entries to verify their checksums.
    pub(super) fn check(&self, file: &dyn StorageFile) -> Result<(), Unusable> {
        let mut buffer = Vec::new();
        self.blocks.values().flatten().try_for_each(|block| block.read(file, &mut buffer))
    }
}

/// The position and header of one shard's block. The block's entries have not been read yet.
pub(super) struct Block {
    /// The expected checksum.
    wanted: u32,
    /// The checksum of the bytes before the body.
    checksum: u32,
    layout: BodyLayout,
    /// Where the body begins in the file.
    start: u64,
}

impl Block {
    /// Reads the entries, sorted by hash. `buffer` is reused for several blocks.
    pub(super) fn entries(
        &self,
        file: &dyn StorageFile,
        buffer: &mut Vec<u8>,
    ) -> Result<Vec<(u32, Location)>, Unusable> {
        self.read(file, buffer)?;
        self.layout.entries(buffer).map_err(Unusable::Damaged)
    }

    /// Reads the block's body into `buffer` and verifies the checksum.
    fn read(&self, file: &dyn StorageFile, buffer: &mut Vec<u8>) -> Result<(), Unusable> {
        buffer.resize(self.layout.bytes(), 0);
        read_exact_at(file, buffer, self.start)?;
        if crc32c::crc32c_append(self.checksum, buffer) != self.wanted {
            return Err(WRONG_CHECKSUM);
        }
        Ok(())
    }
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(*bytes[offset..].first_chunk().expect("the caller read enough bytes"))
}
