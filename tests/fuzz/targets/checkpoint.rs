//! Fuzzes the index checkpoint of a store with two segments. The input has this layout:
//!
//! | byte | meaning |
//! |---|---|
//! | 0 | 0: the rest is the raw file; 3: build a version 3 file with valid checksums; other values: version 4 |
//! | 1 | the checkpoint's sequence |
//! | 2… | up to a newline: the segment list for the checkpoint's last line, as JSON |
//! | then | 13 bytes for each entry: shard, hash and location, all little-endian |
//!
//! If an entry's shard byte is 15 or less, that number is used as a key, and the entry gets that key's real shard and
//! hash. In version 4, the first entry forms the full checkpoint, and each further entry forms a delta.
#![no_main]

use kvs_engine::fuzzing;
use kvs_fuzz::directory::{LOG, put, two_segments};
use kvs_fuzz::store;
use libfuzzer_sys::fuzz_target;

/// Number of index shards. A checkpoint file has one block per shard.
const SHARDS: usize = 256;
/// The key of the index's hash function, as stored in the checkpoint file.
const HASH_KEY: [u8; 16] = [7; 16];
/// The size of an entry in the input, in bytes.
const ENTRY_BYTES: usize = 13;
/// Maximum number of deltas.
const MAX_DELTAS: usize = 4;

fuzz_target!(|input: &[u8]| {
    let Some((&format, rest)) = input.split_first() else { return };
    let file = match format {
        0 => rest.to_vec(),
        3 => checkpoint_of(rest, 3),
        _ => checkpoint_of(rest, 4),
    };
    let (storage, _) = two_segments();
    put(&storage, "CHECKPOINT", &file);
    store::check(&storage);
});

/// Builds a checkpoint file from an input.
fn checkpoint_of(input: &[u8], version: u8) -> Vec<u8> {
    let Some((&sequence, rest)) = input.split_first() else { return Vec::new() };
    let sequence = u64::from(sequence);
    let end = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
    let (segments, entries) = (&rest[..end], rest.get(end + 1..).unwrap_or(&[]));
    let hash_key: String = HASH_KEY.iter().map(|byte| format!("{byte:02x}")).collect();
    let head = format!(r#"{{"checkpoint":{{"version":{version},"log":"{LOG}","hash_key":"{hash_key}"}}}}"#);
    let mut file = fuzzing::line(sequence, sequence, head.as_bytes());
    let first_bytes = if version == 4 { ENTRY_BYTES } else { entries.len() };
    let (first, others) = entries.split_at(first_bytes.min(entries.len()));
    file.extend(part_of(first, segments, sequence));
    for entry in others.chunks_exact(ENTRY_BYTES).take(MAX_DELTAS) {
        file.extend(part_of(entry, segments, sequence));
    }
    file
}

/// Builds the body of a full checkpoint or of a delta, with these entries.
fn part_of(entries: &[u8], segments: &[u8], sequence: u64) -> Vec<u8> {
    let mut shards: Vec<Vec<(u32, u64)>> = vec![Vec::new(); SHARDS];
    let mut count = 0;
    for entry in entries.chunks_exact(ENTRY_BYTES) {
        let (&[shard], rest) = entry.split_first_chunk().expect("thirteen bytes");
        let (hash, location) = rest.split_first_chunk().expect("twelve bytes");
        let location = u64::from_le_bytes(location.try_into().expect("eight bytes"));
        let (shard, hash) = match shard {
            0..=15 => fuzzing::hash(HASH_KEY, shard.to_string().as_bytes()),
            shard => (usize::from(shard), u32::from_le_bytes(*hash)),
        };
        shards[shard].push((hash, location));
        count += 1;
    }
    let mut part = Vec::new();
    for mut entries in shards {
        entries.sort_unstable();
        part.extend(fuzzing::block(&entries));
    }
    let mut footer = format!(r#"{{"covered":{{"entries":{count},"segments":"#).into_bytes();
    footer.extend(segments);
    footer.extend(b"}}");
    part.extend(fuzzing::line(sequence, sequence, &footer));
    part
}
