//! Tests that the public names of version 0.1.0 still resolve. A missing name fails the compilation.
#![allow(unused_imports, deprecated, reason = "the imports are the test")]

use kvs_server::limits::{IN_FLIGHT_PAUSE, IN_FLIGHT_REFUSALS, LONG_RECORDS, LONG_VALUE_BYTES, MAX_HELD_READS};
use kvs_server::{DataFolder, Verb, last_word, verb_logging};
