//! Checks that commands do no work that their arguments rule out. The measure is the number of records that they read.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::result::reply_of;
use kvs_engine::{Draft, Held, Limits, Program as _};
use kvs_protocol::resp::Version;

use crate::{Batch, Command, table};

/// The time of all commands, in milliseconds since 1970.
const NOW: u64 = 1_000_000;

/// A store without caches, in which each head and each page of a collection is a record.
#[derive(Default)]
struct Records(BTreeMap<Vec<u8>, Held>);

impl Records {
    /// Runs a command. Returns its reply, with blanks in place of line ends, and the number of its reads.
    fn run(&mut self, line: &str) -> (String, usize) {
        let words: Vec<&[u8]> = line.split_whitespace().map(str::as_bytes).collect();
        let command = Command::new(table::find(&words).unwrap(), 0, &words);
        let mut reads = 0;
        let mut read = |key: &[u8], _| {
            reads += 1;
            Ok(self.0.get(key).cloned())
        };

        let mut draft = Draft::new(&mut read, Limits::default(), NOW);
        let outcome = Batch::of_command(command, Version::Two, Arc::default()).run(&mut draft).unwrap();
        for (key, held) in draft.finish().unwrap().changes {
            match held {
                Some(held) => self.0.insert(key, held),
                None => self.0.remove(&key),
            };
        }
        (String::from_utf8(reply_of(outcome).unwrap()).unwrap().replace("\r\n", " "), reads)
    }

    /// Runs a command whose reply begins with `start`, and which may read this many records.
    #[track_caller]
    fn check(&mut self, line: &str, start: &str, max_reads: usize) {
        let (reply, reads) = self.run(line);
        assert!(reply.starts_with(start), "{line} got {reply}");
        assert!(reads <= max_reads, "{line} has read {reads} records");
    }
}

/// The words of the elements 1 to `count`.
fn elements(count: usize, words: impl Fn(usize) -> String) -> String {
    (1..=count).map(words).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_sort_that_keeps_the_order_reads_only_its_limit() {
    let mut records = Records::default();
    records.run(&format!("RPUSH list {}", elements(3000, |number| format!("element:{number}"))));
    records.run(&format!("SADD set {}", elements(3000, |number| format!("element:{number}"))));
    records.run(&format!("ZADD sorted {}", elements(3000, |number| format!("{number} element:{number}"))));

    for key in ["list", "sorted"] {
        records.check(&format!("SORT {key} BY nosort LIMIT 100 2"), "*2 $11 element:101 $11 element:102 ", 6);
        records.check(&format!("SORT {key} BY nosort LIMIT -1 2 DESC"), "*2 $12 element:3000 $12 element:2999 ", 6);
    }
    records.check("SORT set BY nosort LIMIT 100 2", "*2 ", 6);
}

#[test]
fn a_search_for_any_place_stops_at_its_count() {
    let mut records = Records::default();
    records.run(&format!("GEOADD places {}", elements(2000, |number| format!("13.{number:06} 52.5 place:{number}"))));

    let search = "GEOSEARCH places FROMLONLAT 13 52.5 BYRADIUS 100 km";
    records.check(&format!("{search} COUNT 2 ANY"), "*2 ", 8);
    assert_eq!(records.run(&format!("{search} COUNT 2000 ANY")).0, records.run(search).0);
}

#[test]
fn a_test_for_a_field_does_not_read_its_value() {
    let mut records = Records::default();
    records.run(&format!("HSET hash field {}", "x".repeat(10_000)));

    records.check("HEXISTS hash field", ":1 ", 1);
    records.check("HSETNX hash field other", ":0 ", 1);
}

#[test]
fn a_bit_that_is_set_already_needs_one_read() {
    let mut records = Records::default();
    records.run("SETBIT bits 100 1");
    records.check("SETBIT bits 100 1", ":1 ", 1);
}

#[test]
fn a_search_for_idle_entries_stops_at_its_count() {
    let mut records = Records::default();
    records.run("XGROUP CREATE jobs workers 0 MKSTREAM");
    for number in 1..=1200 {
        records.run(&format!("XADD jobs {number} job x"));
    }
    records.run("XREADGROUP GROUP workers busy STREAMS jobs >");
    // The entries of this consumer are spread over all pages.
    records.run(&format!("XCLAIM jobs workers gone 0 {} IDLE 5000", elements(60, |number| (20 * number).to_string())));

    records.check("XPENDING jobs workers IDLE 1000 - + 1 gone", "*1 *4 $4 20-0 ", 20);
    records.check("XAUTOCLAIM jobs workers new 0 21 COUNT 19 JUSTID", "*3 $4 40-0 *19 $4 21-0 ", 20);

    // These need several parts.
    records.run("XCLAIM jobs workers gone 0 20 40 60 80");
    assert!(records.run("XPENDING jobs workers IDLE 1000 - + 2 gone").0.starts_with("*2 *4 $5 100-0 "));
    assert_eq!(records.run("XAUTOCLAIM jobs workers new 1000 91 COUNT 2 JUSTID").0, "*3 $5 111-0 *1 $5 100-0 *0 ");
}
