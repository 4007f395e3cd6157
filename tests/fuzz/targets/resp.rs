//! Fuzzes the session and the commands of Redis. The replies and the stored keys must not depend on how the bytes are
//! split, or on whether a command takes a fast path.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    kvs_commands::testing::check_session(input);
});
