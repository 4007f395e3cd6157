//! Asks a store about its databases: which ones have keys, which of several keys a database has, and
//! whether one of them is a collection.

use kvs_protocol::limits::DATABASES;
use kvs_protocol::{Answer, ErrorCode, Request, Verb};

use crate::connection::idempotency::Idempotency;
use crate::connection::shards::Router;
use crate::error::Error;

/// The databases 1 to 15 that have keys, in ascending order, each with its number of keys.
pub(crate) async fn others(session: &mut Router) -> Result<Vec<(u8, u64)>, Error> {
    let databases: Vec<u8> = (1..DATABASES).collect();
    let (counts, _) = counts(session, &databases).await?;
    Ok(databases.into_iter().zip(counts).filter(|(_, keys)| *keys > 0).collect())
}

/// The number of keys in a database. While slots move, it includes the copies of their keys.
pub(crate) async fn count(session: &mut Router, database: u8) -> Result<u64, Error> {
    Ok(counts(session, &[database]).await?.0[0])
}

/// The number of keys in each of these databases, and whether it may include the copies of keys that move.
pub(crate) async fn counts(session: &mut Router, databases: &[u8]) -> Result<(Vec<u64>, bool), Error> {
    let (shards, has_copies) = session.call_each(databases, Verb::Count).await?;
    let mut sums = vec![0; databases.len()];
    for (index, result) in shards.into_iter().flat_map(|results| results.into_iter().enumerate()) {
        let Answer::Number(keys) = result else { return Err(session.unexpected("count")) };
        sums[index] += keys.unsigned_abs();
    }
    Ok((sums, has_copies))
}

/// Returns for each key whether a database has it.
pub(crate) async fn has_keys(session: &mut Router, database: u8, keys: &[Vec<u8>]) -> Result<Vec<bool>, Error> {
    let requests: Vec<Request> = keys.iter().map(|key| Verb::Exists { key: key.clone() }.into()).collect();
    let mut results = Vec::new();
    session.pipeline(&vec![database; keys.len()], &requests, Idempotency::ReadOnly, &mut results).await?;
    let exists =
        |result| if let Answer::Bool(exists) = result { Ok(exists) } else { Err(session.unexpected("exists")) };
    results.into_iter().map(exists).collect()
}

/// Returns the first of these keys that is a collection.
pub(crate) async fn find_collection<'a>(
    session: &mut Router,
    database: u8,
    keys: &'a [Vec<u8>],
) -> Result<Option<&'a [u8]>, Error> {
    if keys.is_empty() {
        return Ok(None);
    }
    let requests: Vec<Request> = keys.iter().map(|key| Verb::Length { key: key.clone() }.into()).collect();
    let mut results = Vec::new();
    match session.pipeline(&vec![database; keys.len()], &requests, Idempotency::ReadOnly, &mut results).await {
        Err(Error::Refused { error, .. }) if error.code == ErrorCode::WrongValue => Ok(Some(&keys[results.len()])),
        result => result.map(|()| None),
    }
}
