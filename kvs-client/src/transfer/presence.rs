//! Finds out which keys a server has. The two sides of a copy are read at different moments, so these checks tell a key
//! that has expired from one that was written or deleted.

use std::time::Duration;

use super::collection::{Endpoint, difference, digests, for_each_key};
use crate::connection::redis::Reply;
use crate::error::Error;

/// A key that one side lacks counts as expired if it expires on the other side within this time, in milliseconds.
const EXPIRY_MARGIN_MS: i64 = 1000;

/// Divides keys into those that exist, and the others.
pub(super) async fn divide(
    endpoint: &mut impl Endpoint,
    database: u32,
    keys: Vec<Vec<u8>>,
) -> Result<(Vec<Vec<u8>>, Vec<Vec<u8>>), Error> {
    let mut replies = for_each_key(endpoint, database, b"EXISTS", &keys).await?.into_iter();
    Ok(keys.into_iter().partition(|_| replies.next() != Some(Reply::Number(0))))
}

/// Those of the keys that exist, and that are not about to expire.
pub(super) async fn lasting(
    endpoint: &mut impl Endpoint,
    database: u8,
    mut keys: Vec<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut times = for_each_key(endpoint, database.into(), b"PTTL", &keys).await?.into_iter();
    keys.retain(|_| matches!(times.next(), Some(Reply::Number(-1 | EXPIRY_MARGIN_MS..))));
    Ok(keys)
}

/// The first of these changed keys whose change was more than the expiry of the key or of its fields. Call it before the
/// change is mirrored. Each side has its database.
pub(super) async fn find_written(
    (source, from): (&mut impl Endpoint, u32),
    (target, to): (&mut impl Endpoint, u32),
    keys: &[Vec<u8>],
) -> Result<Option<Vec<u8>>, Error> {
    let margin = Duration::from_millis(EXPIRY_MARGIN_MS.unsigned_abs());
    let originals = digests(source, from, keys, drop).await?;
    let copies = digests(target, to, keys, drop).await?;
    let written = originals.into_iter().zip(copies).position(|(original, copy)| {
        original.as_ref().is_some_and(|digest| !digest.is_hash()) || difference(original, copy, margin).is_some()
    });
    Ok(written.map(|index| keys[index].clone()))
}
