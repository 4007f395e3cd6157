//! Collects the libraries of functions of all shards. FORMAT.md describes their keys.
//!
//! Invariant: no two collected libraries have the same name, or functions of the same name. Redis would refuse the file.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use kvs_engine::Backend;
use kvs_engine::database::OWN;
use serde::Deserialize;

use super::shard::Shard;
use super::target::Target;
use crate::commands::losses::{Loss, Losses};
use crate::commands::own_key::{read_json, read_value};
use crate::error::ServerError;

/// A library, as the index of a store lists it.
#[derive(Deserialize)]
struct Library {
    functions: Vec<Function>,
}

#[derive(Deserialize)]
struct Function {
    name: String,
}

/// The sources of the libraries that the target can load. Adds the other libraries to `losses`.
pub(super) fn read(shards: &[Shard], target: Target, losses: &mut Losses) -> Result<Vec<Vec<u8>>, ServerError> {
    let mut sources = BTreeMap::new();
    let mut taken_names = BTreeSet::new();
    let mut left_out = BTreeSet::new();
    for Shard { store, .. } in shards {
        let index: Option<BTreeMap<String, Library>> = read_json(&**store, [OWN, b"functions"].concat())?;
        for (name, library) in index.unwrap_or_default() {
            let source = read_source(&**store, &name)?;
            if sources.get(&name) == Some(&source) {
                continue;
            }
            let names = BTreeSet::from_iter(library.functions.iter().map(|it| it.name.to_ascii_lowercase()));
            if target.has_functions() && !sources.contains_key(&name) && taken_names.is_disjoint(&names) {
                taken_names.extend(names);
                sources.insert(name, source);
            } else {
                left_out.insert(name);
            }
        }
    }

    if !left_out.is_empty() {
        let cause = match target.has_functions() {
            true => "they conflict with those of an earlier shard",
            false => "functions need Redis 7",
        };
        let names = Vec::from_iter(left_out).join(", ");
        losses.insert(Loss::Functions, format!("these libraries are left out, because {cause}: {names}"));
    }
    Ok(sources.into_values().collect())
}

fn read_source(store: &dyn Backend, name: &str) -> Result<Vec<u8>, ServerError> {
    let source = read_value(store, [OWN, b"library/", name.as_bytes()].concat())?;
    let missing = || io::Error::new(io::ErrorKind::InvalidData, "its source is missing; use another backup");
    source.ok_or_else(|| ServerError::io(format!("cannot read the library {name}"), missing()))
}
