//! `Strings`: reads strings with their expiry, in replies of limited size.
//!
//! Invariant: it uses no transaction, because a full Redis before version 7.2 refuses each command in one.

use std::collections::VecDeque;

use super::endpoint::{Endpoint, REPLY_BYTES, checked, command, for_each_key, take_pipeline};
use crate::connection::redis::Reply;
use crate::error::Error;

/// A longer string is read in ranges, in bytes.
const WHOLE_BYTES: usize = 1024 * 1024;

/// A string that was read.
pub(crate) struct Text {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
    pub(crate) ttl_ms: Option<u64>,
    has_ranges: bool,
}

impl Text {
    /// Whether the value may mix ranges of several versions. A second read reveals that.
    pub(crate) async fn is_torn(&self, endpoint: &mut impl Endpoint, database: u32) -> Result<bool, Error> {
        Ok(self.has_ranges && read_ranges(endpoint, database, &self.key).await?.bytes() != Some(&self.value[..]))
    }
}

/// The strings of one database that are not read yet, each with its length.
pub(crate) struct Strings {
    database: u32,
    waiting: VecDeque<(Vec<u8>, usize)>,
}

impl Strings {
    /// Selects the strings of up to `max_bytes`. Also returns the other keys, each with the name of its type.
    pub(crate) async fn among(
        endpoint: &mut impl Endpoint,
        database: u32,
        keys: &[Vec<u8>],
        max_bytes: usize,
    ) -> Result<(Self, Vec<(Vec<u8>, String)>), Error> {
        let (mut waiting, mut untyped, mut others) = (VecDeque::new(), Vec::new(), Vec::new());
        let lengths = for_each_key(endpoint, database, b"STRLEN", keys).await?;
        for (key, length) in keys.iter().cloned().zip(lengths) {
            match length.count() {
                Some(length) if length <= max_bytes => waiting.push_back((key, length)),
                Some(_) => others.push((key, format!("string of more than {max_bytes} bytes"))),
                None => untyped.push(key),
            }
        }
        let types = for_each_key(endpoint, database, b"TYPE", &untyped).await?;
        for (key, name) in untyped.into_iter().zip(types) {
            match name.bytes().unwrap_or_default() {
                // The key was deleted or replaced meanwhile.
                b"none" | b"string" => {}
                name => others.push((key, String::from_utf8_lossy(name).into_owned())),
            }
        }
        Ok((Self { database, waiting }, others))
    }

    /// Reads the next strings that still exist; `None` after the last one.
    pub(crate) async fn next<E: Endpoint>(&mut self, endpoint: &mut E) -> Result<Option<Vec<Text>>, Error> {
        let (keys, lengths): (Vec<_>, Vec<_>) = take_pipeline(&mut self.waiting).into_iter().unzip();
        let Some(length) = lengths.first() else { return Ok(None) };
        let (has_ranges, mut replies, mut commands) = (E::READS_RANGES && *length > WHOLE_BYTES, vec![], vec![]);
        for key in &keys {
            match has_ranges {
                true => replies.push(read_ranges(endpoint, self.database, key).await?),
                false => commands.push(command(&[b"GET", key])),
            }
            commands.push(command(&[b"PTTL", key]));
        }
        replies.extend(endpoint.send(self.database, &commands).await?);
        let (mut replies, mut found) = (checked(endpoint, replies)?.into_iter(), Vec::new());
        for key in keys {
            // PTTL is -1 without an expiry, and -2 for a missing key.
            if let (Some(Reply::Bytes(value)), Some(Reply::Number(left @ -1..))) = (replies.next(), replies.next()) {
                found.push(Text { key, value, ttl_ms: left.try_into().ok(), has_ranges });
            }
        }
        Ok(Some(found))
    }
}

/// Builds the reply to GET from ranges.
async fn read_ranges(endpoint: &mut impl Endpoint, database: u32, key: &[u8]) -> Result<Reply, Error> {
    let mut value = Vec::new();
    loop {
        let (first, last) = (value.len().to_string(), (value.len() + REPLY_BYTES - 1).to_string());
        let read = command(&[b"GETRANGE", key, first.as_bytes(), last.as_bytes()]);
        let reply = endpoint.send(database, &[read]).await?.remove(0);
        let Some(range) = reply.bytes() else { return Ok(reply) };
        value.extend_from_slice(range);
        if range.len() < REPLY_BYTES {
            return Ok(Reply::Bytes(value));
        }
    }
}
