//! Fuzzes a whole store whose segments contain arbitrary bytes. The input has this layout:
//!
//! | byte | meaning |
//! |---|---|
//! | 0, bit 0 | the first segment is sealed |
//! | 0, bit 1 | the sealed segment is marked as compacted |
//! | 0, bit 2 | lengths and checksums are corrected |
//! | 0, bit 3 | with bit 2: records are rewritten in the engine's own encoding |
//! | 0, bit 4 | the first segment gets no header |
//! | 0, bit 5 | the store is reopened after a simulated crash |
//! | 0, bit 6 | the manifest marks all lines as durable |
//! | 1 | the first segment's share of the remaining input, in 1/256; 0: all input, and no second segment |
//! | 2… | the segments' lines |
#![no_main]

use std::cell::Cell;

use kvs_engine::fuzzing;
use kvs_engine::storage::MemoryStorage;
use kvs_fuzz::directory::{PREFIX_BYTES, header, put, put_manifest, repair_lines, segment_name, sequence_of};
use kvs_fuzz::store;
use libfuzzer_sys::fuzz_target;

/// The number of zero bytes after the last line of an unsealed segment. It exceeds the size of a disk sector.
const TAIL_BYTES: usize = 600;

fuzz_target!(|input: &[u8]| {
    let [flags, share, text @ ..] = input else { return };
    let is_set = |bit: u8| flags >> bit & 1 == 1;
    let (sealed, compacted, repaired, canonical, headless) = (is_set(0), is_set(1), is_set(2), is_set(3), is_set(4));
    let (kill, durable) = (is_set(5), is_set(6));

    let cut = if *share == 0 { text.len() } else { text.len() * usize::from(*share) / 256 };
    let (first, second) = text.split_at(cut);
    let mut next = 1;
    let foreign = Cell::new(false);
    let mut body = |text: &[u8]| match repaired {
        false => text.to_vec(),
        true => repair_lines(text, &mut next, |payload| {
            let written = if canonical { fuzzing::canonical(payload) } else { None };
            // `foreign` flags lines that the engine would never write. Group headers are not records, but the engine
            // does write them.
            foreign.set(foreign.get() || written.is_none() && !payload.starts_with(br#"{"group":{"lines":"#));
            written.unwrap_or(payload.to_vec())
        }),
    };
    let bodies = [body(first), body(second)];
    let count = if *share == 0 { 1 } else { 2 };

    let storage = MemoryStorage::new();
    let (mut entries, mut sealed_through, mut last) = (Vec::new(), None, 0);
    for (body, id) in bodies[..count].iter().zip(1..) {
        let sequences: Vec<u64> = sequences(body).collect();
        let lowest = sequences.iter().min().copied().unwrap_or(0);
        let highest = sequences.iter().max().copied().unwrap_or(0);
        last = last.max(highest);
        let mut bytes = if headless && id == 1 { Vec::new() } else { header(id) };
        bytes.extend(body);
        if sealed && id == 1 {
            let compacted = if compacted { format!(r#","compacted_at":{highest}"#) } else { String::new() };
            let (bytes, records) = (bytes.len(), sequences.len());
            entries.push(format!(
                r#"{{"id":1,"sealed":{{"bytes":{bytes},"records":{records},"first":{lowest},"last":{highest}{compacted}}}}}"#
            ));
        } else {
            bytes.resize(bytes.len() + TAIL_BYTES, 0);
            sealed_through = sealed_through.or(sequences.first().map(|first| first.saturating_sub(1)));
            entries.push(format!(r#"{{"id":{id}}}"#));
        }
        put(&storage, &segment_name(id), &bytes);
    }
    let sealed_through = sealed_through.unwrap_or(last);
    let durable = if durable { last } else { sealed_through };
    put_manifest(&storage, durable, sealed_through, &entries.join(","));

    if repaired && !foreign.get() { store::check_canonical(&storage, kill) } else { store::check(&storage) }
});

/// The sequence numbers in the line prefixes.
fn sequences(body: &[u8]) -> impl Iterator<Item = u64> {
    body.split(|byte| *byte == b'\n').filter(|line| line.len() >= PREFIX_BYTES).filter_map(sequence_of)
}
