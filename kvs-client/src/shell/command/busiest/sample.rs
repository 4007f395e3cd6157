//! `Sample` counts the lines of `MONITOR` of one shard, by their keys, commands and clients.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

use kvs_protocol::monitor::{DROPPED, Line, MISSING, SERVER};

use super::catalogue::Catalogue;

/// The maximum number of different names in a count, which bounds its memory. A busy name comes early.
const MAX_NAMES: usize = 500_000;

/// The number of requests for each name.
pub(super) type Counts<Name> = HashMap<Name, u64>;

#[derive(Default)]
pub(super) struct Sample {
    /// The number of requests that were counted.
    pub(super) seen: u64,
    /// The number of requests whose lines the servers have dropped.
    pub(super) dropped: u64,
    /// The members whose requests were missing for some time.
    pub(super) missing: BTreeSet<String>,
    /// By database and key.
    pub(super) keys: Counts<(u8, Vec<u8>)>,
    pub(super) commands: Counts<String>,
    /// By address.
    pub(super) clients: Counts<String>,
}

impl Sample {
    pub(super) fn add(&mut self, text: &str, catalogue: &Catalogue) {
        let Some(Line { database, sender, words }) = Line::parse(text) else { return };
        if sender == SERVER {
            return self.add_notice(&words);
        }

        let (command, keys) = catalogue.describe(&words);
        self.seen += 1;
        // The commands of a script have lines of their own, which count its keys.
        if !command.starts_with("eval") && !command.starts_with("fcall") {
            keys.into_iter().for_each(|key| count(&mut self.keys, (database, key.to_vec())));
        }
        count(&mut self.commands, command);
        count(&mut self.clients, sender.to_owned());
    }

    fn add_notice(&mut self, words: &[Vec<u8>]) {
        let [name, detail, ..] = words else { return };
        let detail = String::from_utf8_lossy(detail);
        if name == DROPPED.as_bytes() {
            self.dropped += detail.parse().unwrap_or(0);
        } else if name == MISSING.as_bytes() {
            self.missing.insert(detail.into_owned());
        }
    }
}

fn count<Name: Hash + Eq>(counts: &mut Counts<Name>, name: Name) {
    if counts.len() < MAX_NAMES || counts.contains_key(&name) {
        *counts.entry(name).or_default() += 1;
    }
}
