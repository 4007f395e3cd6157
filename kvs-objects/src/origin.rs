//! Reads whose data a backup holds, and chooses the newest backup of one store.
//!
//! Invariant: if two choices are plausible, none is made. The error then tells the user how to name one.

use std::collections::BTreeSet;
use std::io;

use kvs_protocol::backup_record::MAX_CHECKSUMS_BYTES;
use serde::{Deserialize, Serialize};

use crate::error::ServiceError;
use crate::location::Location;
pub use crate::shards::LIST_NAME;
use crate::shards::{is_list, part_name};

/// The file of a data directory that names its store, and its maximum size in bytes.
const IDENTITY_NAME: &str = "identity.json";
const MAX_IDENTITY_BYTES: u64 = 64 * 1024;

/// What messages call a store without the setting `store`.
const UNNAMED: &str = "a store without a name";

/// A backup among which [`newest`] chooses.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    /// The path, for messages.
    pub path: &'a str,
    /// The total size of the files.
    pub bytes: u64,
    /// Whose data it holds.
    pub origin: &'a Origin,
}

/// Where the data of a backup comes from. A field is `None` if the backup does not say.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Origin {
    /// The `namespace/name` of the store.
    pub store: Option<String>,
    /// The random id of the data. It changes when a store is restored, or starts empty.
    pub store_id: Option<String>,
    /// The number of the last write. A restored store continues from it, and an empty one begins at 0.
    pub last_sequence: Option<u64>,
}

impl Origin {
    /// Reads the origin of a backup; with shards, that of shard 0. Fails only if the object storage fails.
    pub fn of(backup: &Location) -> io::Result<Self> {
        let list = read(&backup.join(LIST_NAME), MAX_CHECKSUMS_BYTES)?;
        let first = if is_list(&list) { backup.join(&part_name(0)) } else { backup.clone() };
        let identity = read(&first.join(IDENTITY_NAME), MAX_IDENTITY_BYTES)?;
        Ok(Self { last_sequence: last_in(&list), ..serde_json::from_slice(&identity).unwrap_or_default() })
    }
}

/// The number of the last write in a backup; `None` if its file list is damaged.
pub(crate) fn last_sequence(backup: &Location) -> io::Result<Option<u64>> {
    Ok(last_in(&read(&backup.join(LIST_NAME), MAX_CHECKSUMS_BYTES)?))
}

fn last_in(list: &[u8]) -> Option<u64> {
    String::from_utf8_lossy(list).split_once("\"last\":").and_then(|(_, rest)| rest.split(',').next()?.parse().ok())
}

/// The content of a file; empty if the file is missing or unreadable.
fn read(file: &Location, max_bytes: u64) -> io::Result<Vec<u8>> {
    file.read(max_bytes)
        .or_else(|error| if ServiceError::within(&error).is_some() { Err(error) } else { Ok(Vec::new()) })
}

/// The store whose backup is wanted, as `namespace/name`.
#[derive(Debug, Clone, Copy)]
pub enum Wanted<'a> {
    /// The user has named this store.
    Named(&'a str),
    /// The store that gets the data. Without a backup of its own, it takes that of the only other store, unless that
    /// one has the same name: two namespaces then share a default directory.
    Own(Option<&'a str>),
}

/// The position of the newest backup of a store. `backups` are oldest first, and not empty.
pub fn newest(backups: &[Candidate<'_>], wanted: Wanted<'_>) -> Result<usize, String> {
    // A store keeps its name, so a backup without one is of another store if it follows one that has a name.
    let names = backups.iter().map(|backup| backup.origin.store.as_deref()).skip_while(Option::is_none);
    let owners: BTreeSet<&str> = names.map(|name| name.unwrap_or(UNNAMED)).collect();
    let owner = choose_owner(&owners, wanted)?;
    let is_own = |backup: &Candidate<'_>| owner.is_none() || backup.origin.store.as_deref() == owner;
    let index = backups.iter().rposition(is_own).ok_or("there is no backup")?;
    let newest = &backups[index];
    let own = backups.iter().filter(|backup| is_own(backup));
    let (current, former): (Vec<&Candidate<'_>>, Vec<_>) =
        own.partition(|backup| backup.origin.store_id == newest.origin.store_id);
    // Data that was restored from an earlier backup has at least its writes, and begins with about its size.
    let bytes = current.iter().map(|backup| backup.bytes).max().unwrap_or(0);
    let may_be_source =
        |old: &&Candidate<'_>| old.origin.last_sequence <= newest.origin.last_sequence && old.bytes / 2 <= bytes;
    match former.last() {
        Some(last) if !former.iter().any(may_be_source) => Err(format!(
            "the newest backup, {}, lacks the data of the backup {}: the store has started empty since, or they are of \
             two stores; name one of the two by its path",
            newest.path, last.path
        )),
        _ => Ok(index),
    }
}

/// The wanted store among the `owners` of some backups; `None` if all backups fit.
pub(crate) fn choose_owner<'a>(owners: &BTreeSet<&str>, wanted: Wanted<'a>) -> Result<Option<&'a str>, String> {
    let name = |store: &str| store.rsplit('/').next().map(str::to_owned);
    let is_unambiguous =
        |own: Option<&str>| owners.len() <= 1 && !owners.iter().any(|other| name(other) == own.and_then(name));
    match wanted {
        Wanted::Named(store) | Wanted::Own(Some(store)) if owners.contains(store) => Ok(Some(store)),
        Wanted::Own(own) if is_unambiguous(own) => Ok(None),
        Wanted::Named(store) | Wanted::Own(Some(store)) => {
            Err(format!("no backup is of the store {store}; {}", choose_among(owners)))
        }
        Wanted::Own(None) => Err(choose_among(owners)),
    }
}

/// The name of a whole store, given that of one of its shards. The operator calls shard N of a store NAME-sN.
#[must_use]
pub fn whole_store(store: &str, shard: u32) -> &str {
    store.strip_suffix(&format!("-s{shard}")).filter(|_| shard > 0).unwrap_or(store)
}

fn choose_among(owners: &BTreeSet<&str>) -> String {
    let owners =
        if owners.is_empty() { UNNAMED.to_owned() } else { Vec::from_iter(owners.iter().copied()).join(" and ") };
    format!(
        "the backups are of {owners}; name one store (bootstrap.fromStore or --from-store), or one backup by its path"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each backup is `STORE STORE_ID LAST_SEQUENCE [BYTES]`, with `-` for a store without a name.
    fn choose(backups: &[&str], wanted: Wanted<'_>) -> Result<usize, String> {
        let origin = |text: &&str| {
            let words: Vec<_> = text.split(' ').collect();
            let store = Some(words[0].to_owned()).filter(|store| store != "-");
            Origin { store, store_id: Some(words[1].to_owned()), last_sequence: words[2].parse().ok() }
        };
        let origins: Vec<_> = backups.iter().map(origin).collect();
        let bytes = |text: &str| text.split(' ').nth(3).map_or(100, |bytes| bytes.parse().unwrap());
        let candidates =
            backups.iter().zip(&origins).map(|(path, origin)| Candidate { path, bytes: bytes(path), origin });
        newest(&candidates.collect::<Vec<_>>(), wanted)
    }

    #[test]
    fn a_store_never_gets_the_backup_of_its_namesake_unasked() {
        let (prod, shared) =
            (Wanted::Own(Some("prod/orders")), ["prod/orders a 5", "prod/orders a 7", "staging/orders b 9"]);
        assert_eq!(choose(&shared, prod), Ok(1));
        assert_eq!(choose(&shared, Wanted::Named("staging/orders")), Ok(2));
        assert_eq!(choose(&shared[..2], Wanted::Own(Some("prod/copy"))), Ok(1));
        assert_eq!(choose(&["- a 1", "- a 2"], prod), Ok(1));
        for (backups, wanted) in [
            (&shared[2..], prod),
            (&shared[2..], Wanted::Named("prod/other")),
            (&shared, Wanted::Own(Some("prod/copy"))),
            (&shared, Wanted::Own(None)),
            (&["staging/orders b 9", "- c 20"], Wanted::Own(None)),
        ] {
            assert!(choose(backups, wanted).is_err_and(|error| error.contains("staging/orders")), "{wanted:?}");
        }
    }

    #[test]
    fn a_store_that_came_back_empty_differs_from_a_restored_one() {
        let own = Wanted::Own(Some("n/s"));
        assert_eq!(choose(&["n/s a 50", "n/s a 90", "n/s restored 50"], own), Ok(2));
        let error = choose(&["n/s a 50", "n/s a 90", "n/s empty 0", "n/s empty 3"], own).unwrap_err();
        assert!(error.contains("of the backup n/s a 90") && error.contains("n/s empty 3"), "{error}");
        assert!(choose(&["n/s a 50 7000000", "n/s heartbeats 900 40000"], own).is_err());
        assert_eq!(choose(&["n/s a 50 7000000", "n/s restored 60 7000000", "n/s restored 900 40000"], own), Ok(2));
    }
}
