//! `Writer` writes one part of a checkpoint file (the full index or a delta), and fsyncs the file. `checkpointer.rs`
//! decides when to write, and selects the entries.
//!
//! Invariants: the last line of a part comes after all its blocks; a part is durable before it counts as written.

use std::io;

use super::lines::{Covered, Payload};
use super::{Start, VERSION, block};
use crate::kvs::index::{HashKey, Index, SHARDS, shards_of};
use crate::kvs::location::Location;
use crate::log::format::file::json_line;
use crate::log::format::manifest::Manifest;
use crate::log::segments::segment::Segment;
use crate::storage::{StorageFile, write_all_at};
use crate::system::sync::Arc;

/// The buffer is written when it has this many bytes.
const WRITE_BYTES: usize = 256 * 1024;

/// Writes the checkpoint of a store that is not open, and whose records are all durable and in the index.
pub(in crate::kvs) fn write_at_rest(
    file: &dyn StorageFile,
    manifest: &Manifest,
    Start { index, .. }: &Start,
    segments: &[Arc<Segment>],
) -> io::Result<()> {
    let mut writer = Writer::begin(file, manifest.durable, &manifest.log, index.hash_key());
    for number in shards_to_write(index) {
        writer.begin_shard(number);
        writer.block(&Vec::from_iter(index.lock_shard(number).entries_from(0)))?;
    }
    writer.finish(segments.iter().map(|segment| Covered::of(segment)).collect()).map(drop)
}

/// Leaves out the shards of unused spaces.
pub(super) fn shards_to_write(index: &Index) -> impl Iterator<Item = usize> {
    index.spaces().filter(|space| *space == 0 || index.is_used(*space)).flat_map(shards_of)
}

/// Writes a full checkpoint or one delta.
pub(super) struct Writer<'a> {
    file: &'a dyn StorageFile,
    sequence: u64,
    entries: u64,
    /// Bytes that are not written to the file yet. The blocks of a small store are tiny, so one write per block would
    /// be wasteful.
    buffer: Vec<u8>,
    /// The offset of the buffer in the file.
    offset: u64,
}

impl<'a> Writer<'a> {
    /// Begins a full checkpoint by writing the file's first line.
    pub(super) fn begin(file: &'a dyn StorageFile, sequence: u64, log: &str, hash_key: HashKey) -> Self {
        let mut writer = Self::append_at(0, file, sequence);
        let hash_key = format!("{:032x}", u128::from_be_bytes(hash_key.0));
        writer.buffer = json_line(sequence, &Payload::Checkpoint { version: VERSION, log: log.to_owned(), hash_key });
        writer
    }

    /// Begins a delta after the first `bytes` bytes of the file.
    pub(super) fn append_at(bytes: u64, file: &'a dyn StorageFile, sequence: u64) -> Self {
        Self { file, sequence, entries: 0, buffer: Vec::new(), offset: bytes }
    }

    /// Writes the line that comes before the block of this shard, if it has one.
    pub(super) fn begin_shard(&mut self, number: usize) {
        if number > 0 && number.is_multiple_of(SHARDS) {
            self.space(number / SHARDS);
        }
    }

    /// Begins the blocks of a space other than the first.
    pub(super) fn space(&mut self, number: usize) {
        self.buffer.extend(json_line(self.sequence, &Payload::Space { number }));
    }

    /// Writes the block of a shard; returns its size.
    pub(super) fn block(&mut self, entries: &[(u32, Location)]) -> io::Result<u64> {
        self.entries += entries.len() as u64;
        let block = block::encode(entries);
        self.buffer.extend_from_slice(&block);
        if self.buffer.len() >= WRITE_BYTES {
            self.write_buffer()?;
        }
        Ok(block.len() as u64)
    }

    /// Writes the closing line and fsyncs the file. Returns the size of the file.
    pub(super) fn finish(mut self, segments: Vec<Covered>) -> io::Result<u64> {
        self.buffer.extend(json_line(self.sequence, &Payload::Covered { entries: self.entries, segments }));
        self.write_buffer()?;
        self.file.sync_data()?;
        Ok(self.offset)
    }

    fn write_buffer(&mut self) -> io::Result<()> {
        write_all_at(self.file, &self.buffer, self.offset)?;
        self.file.begin_writeback(self.offset, self.buffer.len() as u64);
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }
}
