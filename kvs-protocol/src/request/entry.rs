//! Decodes a line of an export, such as `{"key":"k","value":"v","db":1}`. The line has the arguments of an
//! unconditional `set`, and the database of the key.

use std::fmt;

use serde::de::{Error, MapAccess, Visitor};

use super::body::{Body, cause_of};
use super::visitors::{STRING, visit_line};
use super::{Action, Expected, Expiry, Verb, VerbName};
use crate::response::Entry;

const SET: Body = Body(VerbName::Set);

impl Entry {
    /// Decodes an entry on a line of its own, and returns it with its field `db`, if it has one.
    ///
    /// # Errors
    /// Returns a message that describes why the line is invalid.
    pub fn decode(line: &[u8]) -> Result<(Self, Option<u8>), String> {
        let has_options = || "an entry has no `if`, no `old` and no `ttlMs`".to_owned();
        let (verb, database) = visit_line(line, Line).map_err(|error| cause_of(&error))?;
        let (key, value, expires_at_ms) = match verb {
            Verb::Set { key, value } => (key, value, None),
            Verb::Update(update) => match (update.condition, update.action) {
                (Expected::Anything, Action::Set { value, expiry: Expiry::At(time) }) => {
                    (update.key, value, Some(time))
                }
                _ => return Err(has_options()),
            },
            _ => return Err(has_options()),
        };
        Ok((Self { key, value: Some(value), expires_at_ms }, database))
    }
}

/// Reads the arguments of a `set`, and `db`.
struct Line;

impl<'de> Visitor<'de> for Line {
    type Value = (Verb, Option<u8>);

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        SET.expecting(formatter)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Self::Value, E> {
        Err(E::invalid_type(STRING, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        SET.read(map, true)
    }
}
