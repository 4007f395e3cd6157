//! Fuzzes the manifest, alone and with the files that it lists.
//!
//! If the first byte is even, the rest is the whole file. If it is odd, the rest is the payload of a valid line.
#![no_main]

use kvs_engine::fuzzing;
use kvs_engine::storage::MemoryStorage;
use kvs_fuzz::directory::{header, put, segment_name};
use kvs_fuzz::store;
use libfuzzer_sys::fuzz_target;

/// Segment files 1 to `FILES` exist, so that the store can open with a manifest that lists them.
const FILES: u64 = 8;
/// The size of each segment file, in bytes.
const FILE_BYTES: usize = 1024;

fuzz_target!(|input: &[u8]| {
    let Some((&repaired, file)) = input.split_first() else { return };
    let file = match repaired & 1 {
        0 => file.to_vec(),
        _ if file.contains(&b'\n') => return,
        _ => fuzzing::line(generation(file).unwrap_or(1), 0, file),
    };
    let storage = MemoryStorage::new();
    put(&storage, "MANIFEST", &file);
    fuzzing::check_manifest(&storage);
    for id in 1..=FILES {
        let mut bytes = header(id);
        bytes.resize(FILE_BYTES, 0);
        put(&storage, &segment_name(id), &bytes);
    }
    store::check(&storage);
});

/// The generation in a manifest payload. A valid manifest line uses the generation as its sequence number.
fn generation(payload: &[u8]) -> Option<u64> {
    let name = br#""generation":"#;
    let start = payload.windows(name.len()).position(|window| window == name)? + name.len();
    let digits: Vec<u8> = payload[start..].iter().copied().take_while(u8::is_ascii_digit).collect();
    String::from_utf8(digits).ok()?.parse().ok()
}
