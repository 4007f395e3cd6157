//! `Functions`: copies the libraries of functions from Redis to each shard, or compares them, unless a prefix limits the import.
//!
//! Invariant: it deletes only libraries that it has loaded itself.

use std::collections::BTreeSet;

use crate::arguments::{ImportFlags, Loss};
use crate::connection::redis::{Redis, Reply};
use crate::error::Error;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::Finding;

const LIST: [&[u8]; 3] = [b"FUNCTION", b"LIST", b"WITHCODE"];

pub(super) struct Functions {
    is_wanted: bool,
    replaces: bool,
    /// The names of the libraries that were copied.
    loaded: BTreeSet<Vec<u8>>,
}

impl Functions {
    pub(super) fn new(flags: &ImportFlags) -> Self {
        Self { is_wanted: flags.redis.prefix.is_empty(), replaces: !flags.if_missing, loaded: BTreeSet::new() }
    }

    /// Copies the libraries, in place of those of an earlier call. Returns a loss for each one that was refused.
    pub(super) async fn copy(&mut self, redis: &mut Redis, store: &mut StoreEndpoint) -> Result<Vec<Finding>, Error> {
        if !self.is_wanted {
            return Ok(Vec::new());
        }
        let Some(libraries) = list(redis).await? else { return Ok(vec![unlisted("copied")]) };
        for name in &self.loaded {
            store.send_to_all(vec![b"FUNCTION".into(), b"DELETE".into(), name.clone()]).await?;
        }
        self.loaded.clear();
        let mut found = Vec::new();
        for library in libraries {
            let field = |name| library.field(name).and_then(Reply::bytes).unwrap_or_default();
            let words = [&b"FUNCTION"[..], b"LOAD"].into_iter().chain(self.replaces.then_some(&b"REPLACE"[..]));
            let replies = store.send_to_all(words.chain([field("library_code")]).map(Vec::from).collect()).await?;
            let name = field("library_name");
            let is_kept = |text: &&str| text.starts_with("ERR Library") && text.ends_with("already exists");
            match replies.iter().filter_map(Reply::error).find(|text| !is_kept(text)) {
                Some(text) => {
                    let name = name.escape_ascii();
                    found.push((Loss::Functions, format!("the library {name} was not copied: {text}")));
                }
                None => self.loaded.extend([name.to_vec()]),
            }
        }
        Ok(found)
    }

    /// Returns a loss for each library of Redis that a shard lacks, or has with other code.
    pub(super) async fn compare(&self, redis: &mut Redis, store: &mut StoreEndpoint) -> Result<Vec<Finding>, Error> {
        if !self.is_wanted {
            return Ok(Vec::new());
        }
        let Some(libraries) = list(redis).await? else { return Ok(vec![unlisted("compared")]) };
        let replies = store.send_to_all(LIST.map(Vec::from).into()).await?;
        let shards = Vec::from_iter(replies.into_iter().map(|reply| reply.into_array().unwrap_or_default()));

        let mut found = Vec::new();
        for library in libraries {
            let is_same = |own: &Reply| own.field("library_code") == library.field("library_code");
            if !shards.iter().all(|shard| shard.iter().any(is_same)) {
                let name = library.field("library_name").and_then(Reply::bytes).unwrap_or_default().escape_ascii();
                found.push((Loss::Functions, format!("the store lacks the library {name}, or has other code in it")));
            }
        }
        Ok(found)
    }
}

/// The libraries of Redis; `None` if it has some, and refuses to list them.
async fn list(redis: &mut Redis) -> Result<Option<Vec<Reply>>, Error> {
    let listed = redis.all(&[LIST.into()]).await?.pop().and_then(Reply::into_array);
    if listed.is_some() {
        return Ok(listed);
    }
    Ok((redis.info().await?.number("number_of_libraries") == 0).then(Vec::new))
}

/// `done` is a word such as "copied".
fn unlisted(done: &str) -> Finding {
    (Loss::Functions, format!("functions were not {done}, because Redis refuses FUNCTION LIST; permit that command"))
}
