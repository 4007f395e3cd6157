//! Fuzzes the library `struct` of scripts, with a format and its data. A decoded value must survive a round trip.
#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    kvs_commands::fuzzing::check_struct(input);
});
