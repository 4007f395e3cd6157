//! Exposes internal functions to the fuzz targets in `tests/fuzz`. Built with `--cfg fuzzing` only.

#![expect(clippy::missing_panics_doc, reason = "the checks of fuzz targets report failures by panicking")]

use std::borrow::Cow;

use crate::interface::kind::Kind;
use crate::kvs::checkpoint;
use crate::kvs::index::{HashKey, Index};
use crate::kvs::record::{self, Element, Elements, Text, Write};
use crate::log::format::frame;
use crate::log::format::manifest::Manifest;
use crate::storage::Storage;

/// Frames `payload` as a log line.
#[must_use]
pub fn line(sequence: u64, durable_sequence: u64, payload: &[u8]) -> Vec<u8> {
    let mut line = Vec::new();
    frame::append_line(&mut line, sequence, durable_sequence, payload);
    line
}

/// Converts a record to the long form that an append writes. The input may be in the short form that a compaction
/// writes. Returns `None` if the payload is not a record.
#[must_use]
pub fn canonical(payload: &[u8]) -> Option<Vec<u8>> {
    let write = |(key, value, expires_at, kind): &Written| {
        record::encode(Write { key, value: value.as_deref(), expires_at: *expires_at, kind: *kind, content: None })
    };
    Some(record::join(&writes(payload)?.iter().map(write).collect::<Vec<_>>()))
}

/// The key, value, expiry and type of one mutation.
type Written = (Vec<u8>, Option<Vec<u8>>, Option<u64>, Kind);

fn writes(payload: &[u8]) -> Option<Vec<Written>> {
    Elements::of(payload).map(|element| written(&element.ok()?)).collect()
}

fn written(element: &Element<'_>) -> Option<Written> {
    let value = element.value.map(Text::to_bytes).transpose().ok()?.map(Cow::into_owned);
    Some((element.key.to_bytes().ok()?.into_owned(), value, element.expires_at, element.kind))
}

/// Hashes a key as the index does, with `secret` as the key of the hash function. Returns the shard and the hash within
/// the shard.
#[must_use]
pub fn hash(secret: [u8; 16], key: &[u8]) -> (usize, u32) {
    let hash = Index::new(HashKey(secret)).hash(key);
    (hash.shard, hash.bits)
}

/// Encodes index entries as a checkpoint block. Each entry is a hash and a location in their in-memory form. The
/// entries must be sorted by hash.
#[must_use]
pub fn block(entries: &[(u32, u64)]) -> Vec<u8> {
    checkpoint::block_of(entries)
}

/// If `bytes` begins with a valid line, checks that re-encoding the line gives the same bytes.
pub fn check_line(bytes: &[u8]) {
    let announced = frame::announced_bytes(bytes);
    if let Ok(read) = frame::read_line(bytes) {
        assert_eq!(announced, Some(read.bytes()));
        let lag = u64::from(read.lag);
        if lag <= read.sequence && read.lag != frame::LAG_UNKNOWN {
            assert_eq!(line(read.sequence, read.sequence - lag, read.payload), bytes[..read.bytes()]);
        }
    }
}

/// Checks that a record survives a write-and-read round trip, in both its long and its short form.
pub fn check_record(payload: &[u8], key: &[u8]) {
    let _ = (record::has_key(payload, key), record::last_element(payload, key), record::check(payload));
    let Some(wanted) = writes(payload) else { return };
    let written = canonical(payload).expect("it is a record");
    let shortest: Vec<_> = Elements::of(&written).map(|element| element.expect("it was written").shortest()).collect();
    for written in [&written, &record::join(&shortest)] {
        assert_eq!(writes(written).as_ref(), Some(&wanted));
        for key in wanted.iter().map(|(key, ..)| &key[..]).chain([key]) {
            let last = wanted.iter().rev().find(|(other, ..)| other == key);
            let found = record::last_element(written, key).expect("written data can be read");
            assert_eq!(found.and_then(|element| self::written(&element)).as_ref(), last);
        }
    }
}

/// Checks that a valid manifest stays the same when it is written and read again.
pub fn check_manifest(storage: &dyn Storage) {
    let Ok(Some(manifest)) = Manifest::read(storage) else { return };
    manifest.write(storage).expect("writing to memory succeeds");
    assert_eq!(Manifest::read(storage).expect("written data can be read"), Some(manifest));
}
