//! Fuzzes a whole connection, from the first byte to the close. The connection must terminate, and the responses must
//! not depend on how the input is split.
//!
//! The first byte determines whether the server requires a token, and how many bytes arrive at a time.
#![no_main]

use kvs_server::fuzzing::{self, Guard};
use kvs_server::limits::MAX_FAILED_AUTHS;
use libfuzzer_sys::fuzz_target;

/// An upper bound for the total size of the responses to one fuzz input, in bytes.
const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;

fuzz_target!(|input: &[u8]| {
    let Some((&first, bytes)) = input.split_first() else { return };
    let (guard, piece_bytes) = (if first < 128 { Guard::Open } else { Guard::Token }, usize::from(first % 128).max(1));
    let responses = fuzzing::converse(guard, bytes, piece_bytes);
    assert!(responses.len() <= MAX_RESPONSE_BYTES);
    // Responses that contain times, details of other connections or random numbers differ from run to run.
    let nondeterministic = [&b"info"[..], b"client", b"hello", b"scan", b"backup"];
    let lower = bytes.to_ascii_lowercase();
    let count = |word: &[u8]| lower.windows(word.len()).filter(|window| *window == word).count();
    // The server disconnects a client after too many failed logins. The point of the disconnect depends on how the
    // input is split.
    let is_locked_out = count(b"auth") >= MAX_FAILED_AUTHS as usize;
    if !is_locked_out && nondeterministic.iter().all(|word| count(word) == 0) {
        assert_eq!(responses, fuzzing::converse(guard, bytes, bytes.len()));
    }
});
