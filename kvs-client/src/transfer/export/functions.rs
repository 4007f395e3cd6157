//! Reads the libraries of functions of a store, which no file can hold, and copies them into Redis.

use std::collections::BTreeMap;

use crate::arguments::Loss;
use crate::connection::redis::{Redis, Reply};
use crate::error::Error;
use crate::transfer::collection::StoreEndpoint;
use crate::transfer::losses::Finding;

/// The code of each library by its name; `None` if the store refuses to list them.
pub(super) struct Libraries(Option<BTreeMap<String, Vec<u8>>>);

impl Libraries {
    /// Reads the libraries of all shards. They are not part of an export with a prefix. The token must permit
    /// `database`.
    pub(super) async fn read(store: &mut StoreEndpoint, database: u8, prefix: &[u8]) -> Result<Self, Error> {
        let mut libraries = BTreeMap::new();
        if !prefix.is_empty() {
            return Ok(Self(Some(libraries)));
        }

        let list = vec![b"FUNCTION".into(), b"LIST".into(), b"WITHCODE".into()];
        for reply in store.pipeline_to_all(database.into(), &[list]).await?.concat() {
            let Some(listed) = reply.into_array() else { return Ok(Self(None)) };
            for library in listed {
                let field = |name| library.field(name).and_then(Reply::bytes).unwrap_or_default();
                libraries.insert(field("library_name").escape_ascii().to_string(), field("library_code").to_vec());
            }
        }
        Ok(Self(Some(libraries)))
    }

    /// The loss of an export into a file.
    pub(super) fn missing_in_file(&self) -> Option<Finding> {
        let Some(libraries) = &self.0 else { return Some(unlisted()) };
        let names = Vec::from_iter(libraries.keys().map(String::as_str)).join(", ");
        let advice = "`kvs-client redis FUNCTION LIST WITHCODE` prints them, and `kvs-client backup` has them";
        let text = format!("the functions of these libraries were not exported: {names}; {advice}");
        (!libraries.is_empty()).then_some((Loss::Functions, text))
    }

    /// Loads the libraries into Redis, in place of those of the same names. Returns a loss for each refusal.
    pub(super) async fn copy(&self, redis: &mut Redis) -> Result<Vec<Finding>, Error> {
        let Some(libraries) = &self.0 else { return Ok(vec![unlisted()]) };
        let mut found = Vec::new();
        for (name, code) in libraries {
            let replies = redis.all(&[vec![b"FUNCTION", b"LOAD", b"REPLACE", code]]).await?;
            if let Some(refusal) = replies.iter().find_map(Reply::error) {
                let advice = "functions need Redis 7, and a user that may load them";
                found.push((Loss::Functions, format!("the library {name} was not copied ({refusal}); {advice}")));
            }
        }
        Ok(found)
    }

    /// Deletes the libraries of an `earlier` copy that the store no longer has. Returns a loss for each refusal.
    pub(super) async fn delete_removed(&self, earlier: &Self, redis: &mut Redis) -> Result<Vec<Finding>, Error> {
        let (Some(libraries), Some(earlier)) = (&self.0, &earlier.0) else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        for name in earlier.keys().filter(|name| !libraries.contains_key(*name)) {
            let replies = redis.all(&[vec![b"FUNCTION", b"DELETE", name.as_bytes()]]).await?;
            if let Some(refusal) = replies.iter().find_map(Reply::error).filter(|text| !text.contains("not found")) {
                found.push((Loss::Functions, format!("the library {name} was not deleted in Redis ({refusal})")));
            }
        }
        Ok(found)
    }
}

fn unlisted() -> Finding {
    let text = "the store refused FUNCTION LIST, so it may have functions that were not exported; use a token that may \
                list them, or export only keys, with --prefix";
    (Loss::Unchecked, text.to_owned())
}
