//! Encodes and decodes the request `watch`, such as `{"watch":{"prefix":"p","after":"POSITION"},"db":1,"id":7}`.
//!
//! Invariant: as in other requests, unknown and repeated fields are refused, and an error quotes little of the input.

use std::fmt;

use serde::de::{self, Error, IgnoredAny, MapAccess, Visitor};

use super::decode::{error_response, shard_refusal};
use super::options::{Database, ShardNumber};
use super::visitors::{STRING, Seed, next_name, put, quoted, visit_line};
use crate::id::{RequestId, write_id};
use crate::response::Response;
use crate::text::{self, Base64};

/// A request for the changes of the keys that begin with a prefix.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Watch {
    /// The beginning of the watched keys; empty for all keys.
    pub prefix: Vec<u8>,
    /// The last position that the client has received; `None` to begin with the next change.
    pub after: Option<String>,
    /// The database of the keys.
    pub database: u8,
    /// The id that the server echoes in each line.
    pub id: Option<RequestId>,
}

impl Watch {
    /// Decodes a line whose verb [`Request::decode_in_database`](crate::Request::decode_in_database) has reported as
    /// unknown. Returns `None` if the verb is not `watch`, and the error response to send if the watch is invalid.
    #[must_use]
    pub fn decode(line: &[u8]) -> Option<Result<Self, Response>> {
        Some(Self::decode_in_shard(line)?.and_then(|(watch, shard)| match shard {
            None => Ok(watch),
            Some(_) => Err(shard_refusal(watch.id)),
        }))
    }

    /// Like [`decode`](Self::decode), but also accepts and returns the field `shard`.
    #[doc(hidden)]
    #[must_use]
    pub fn decode_in_shard(line: &[u8]) -> Option<Result<(Self, Option<u32>), Response>> {
        let mut is_watch = false;
        let watch = visit_line(line, Envelope { is_watch: &mut is_watch });
        is_watch.then(|| watch.map_err(|error| error_response(&error, line)))
    }

    /// Appends the request as one line, including the line end.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"watch\":{");
        text::write_field(out, "prefix", &self.prefix);
        if let Some(position) = &self.after {
            out.extend_from_slice(b",\"after\":");
            text::write_string(out, position);
        }
        out.push(b'}');
        text::write_database(out, self.database);
        write_id(out, self.id.as_ref());
        out.extend_from_slice(b"}\n");
    }
}

/// Reads the outer object.
struct Envelope<'a> {
    /// Set as soon as the verb is read, so that it is known after an error too.
    is_watch: &'a mut bool,
}

impl<'de> Visitor<'de> for Envelope<'_> {
    /// The watch and its shard.
    type Value = (Watch, Option<u32>);

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a request object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut watch, mut database, mut shard, mut id, mut unknown) = (None, None, None, None, None);
        while let Some(name) = map.next_key::<String>()? {
            match name.as_str() {
                "watch" => {
                    *self.is_watch = true;
                    put(&mut watch, map.next_value_seed(Seed(Arguments))?, "watch")?;
                }
                "db" => put(&mut database, map.next_value_seed(Seed(Database { takes_null: false }))?, "db")?,
                "shard" => put(&mut shard, map.next_value_seed(Seed(ShardNumber))?, "shard")?,
                "id" => put(&mut id, map.next_value()?, "id")?,
                _ => {
                    map.next_value::<IgnoredAny>()?;
                    unknown.get_or_insert(name);
                }
            }
        }
        if let Some(name) = unknown {
            return Err(Error::custom(format_args!("unknown field {}", quoted(&name))));
        }
        let watch = watch.ok_or_else(|| Error::missing_field("watch"))?;
        Ok((Watch { database: database.unwrap_or(0), id: id.flatten(), ..watch }, shard))
    }
}

/// Reads the object after `watch`.
struct Arguments;

impl<'de> Visitor<'de> for Arguments {
    type Value = Watch;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with `prefix`, `prefix64`, `after`")
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Watch, E> {
        Err(E::invalid_type(STRING, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Watch, A::Error> {
        let (mut prefix, mut after) = (None, None);
        let known = |name: &str| {
            let field = ["prefix", "prefix64", "after"].into_iter().find(|field| *field == name);
            field.ok_or_else(|| format!("unknown field {}, expected {}", quoted(name), &self as &dyn de::Expected))
        };
        while let Some(field) = next_name(&mut map, known)? {
            match field {
                "prefix" => put(&mut prefix, map.next_value::<String>()?.into_bytes(), "prefix")?,
                "prefix64" => put(&mut prefix, map.next_value::<Base64>()?.0, "prefix")?,
                _ => put(&mut after, map.next_value()?, "after")?,
            }
        }
        Ok(Watch { prefix: prefix.unwrap_or_default(), after: after.flatten(), ..Watch::default() })
    }
}
