//! `Functions`: copies the libraries of functions from Redis to each shard, unless a prefix limits the import.
//!
//! Invariant: it deletes only libraries that it has loaded itself.

use std::collections::BTreeSet;

use crate::arguments::ImportFlags;
use crate::connection::redis::{Redis, Reply};
use crate::error::Error;
use crate::transfer::collection::StoreEndpoint;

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

    /// Copies the libraries, in place of those of an earlier call. Returns a message for each one that was refused.
    pub(super) async fn copy(&mut self, redis: &mut Redis, store: &mut StoreEndpoint) -> Result<Vec<String>, Error> {
        if !self.is_wanted {
            return Ok(Vec::new());
        }
        let listed = redis.all(&[vec![b"FUNCTION", b"LIST", b"WITHCODE"]]).await?.pop().and_then(Reply::into_array);
        if listed.is_none() && redis.info().await?.number("number_of_libraries") > 0 {
            return Ok(vec!["functions were not copied, because Redis refuses FUNCTION LIST".to_owned()]);
        }
        for name in &self.loaded {
            store.send_to_all(vec![b"FUNCTION".into(), b"DELETE".into(), name.clone()]).await?;
        }
        self.loaded.clear();
        let mut messages = Vec::new();
        for library in listed.unwrap_or_default() {
            let field = |name| library.field(name).and_then(Reply::bytes).unwrap_or_default();
            let words = [&b"FUNCTION"[..], b"LOAD"].into_iter().chain(self.replaces.then_some(&b"REPLACE"[..]));
            let replies = store.send_to_all(words.chain([field("library_code")]).map(Vec::from).collect()).await?;
            let name = field("library_name");
            match replies.iter().find_map(Reply::error) {
                Some(text) => messages.push(format!("the library {} was not copied: {text}", name.escape_ascii())),
                None => self.loaded.extend([name.to_vec()]),
            }
        }
        Ok(messages)
    }
}
