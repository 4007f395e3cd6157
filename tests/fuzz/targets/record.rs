//! Fuzzes a log line and the record in that line.
//!
//! Each input is checked as a whole line, and as one byte with the key length, followed by the key and a line's payload.
//! The key and the payload are also escaped and unescaped.
#![no_main]

use kvs_engine::fuzzing;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    fuzzing::check_line(input);
    let Some((&count, rest)) = input.split_first() else { return };
    let (key, payload) = rest.split_at(rest.len().min(usize::from(count)));
    fuzzing::check_record(payload, key);
    kvs_escapes::compare_with_serde_json(key);
    kvs_escapes::compare_with_serde_json(payload);
    if !payload.contains(&b'\n') {
        fuzzing::check_line(&fuzzing::line(u64::from(count), 0, payload));
    }
});
