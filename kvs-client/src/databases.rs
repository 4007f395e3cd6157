//! Asks a store about its databases: which ones have keys, which of several keys a database has, and
//! whether one of them is a collection.

use kvs_protocol::limits::DATABASES;
use kvs_protocol::{Answer, ErrorCode, Request, Verb};

use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::session::Session;

/// The databases 1 to 15 that have keys, in ascending order, each with its number of keys. The list is empty for a
/// server that has only database 0.
pub(crate) async fn others(session: &mut Session) -> Result<Vec<(u8, u64)>, Error> {
    let databases: Vec<u8> = (1..DATABASES).collect();
    let (requests, mut results) = (vec![Request::from(Verb::Count); databases.len()], Vec::new());
    match session.pipeline(&databases, &requests, Idempotency::ReadOnly, &mut results).await {
        Err(Error::Refused { error, .. }) if error.code == ErrorCode::InvalidRequest => return Ok(Vec::new()),
        result => result?,
    }
    let mut counts = Vec::new();
    for (database, result) in databases.into_iter().zip(results) {
        match result {
            Answer::Number(0) => {}
            Answer::Number(keys) => counts.push((database, keys.unsigned_abs())),
            _ => return Err(session.unexpected("count")),
        }
    }
    Ok(counts)
}

/// The number of keys in a database.
pub(crate) async fn count(session: &mut Session, database: u8) -> Result<u64, Error> {
    match session.call_in(database, Verb::Count).await? {
        Answer::Number(keys) => Ok(keys.unsigned_abs()),
        _ => Err(session.unexpected("count")),
    }
}

/// Returns for each key whether a database has it.
pub(crate) async fn has_keys(session: &mut Session, database: u8, keys: &[Vec<u8>]) -> Result<Vec<bool>, Error> {
    let requests: Vec<Request> = keys.iter().map(|key| Verb::Exists { key: key.clone() }.into()).collect();
    let mut results = Vec::new();
    session.pipeline(&vec![database; keys.len()], &requests, Idempotency::ReadOnly, &mut results).await?;
    let exists =
        |result| if let Answer::Bool(exists) = result { Ok(exists) } else { Err(session.unexpected("exists")) };
    results.into_iter().map(exists).collect()
}

/// Returns the first of these keys that is a collection.
pub(crate) async fn find_collection<'a>(
    session: &mut Session,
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
