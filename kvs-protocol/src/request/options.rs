//! Decodes the values of options in a request: conditions, times, numbers and flags.

use std::fmt;

use serde::de::{Error, MapAccess, Visitor};

use super::visitors::{STRING, next_name, put, quoted};
use super::{Expected, Expiry};
use crate::limits::{DATABASES, MAX_PAGE_ENTRIES};
use crate::shards::MAX_SHARDS;
use crate::text::Base64;

/// Reads a condition: `"missing"`, `"present"`, `{"is":"value"}` or `{"is64":"base64"}`.
pub(super) struct If;

impl<'de> Visitor<'de> for If {
    type Value = Expected;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("`missing`, `present` or {\"is\":\"..\"} for `if`")
    }

    fn visit_str<E: Error>(self, word: &str) -> Result<Expected, E> {
        match word {
            "missing" => Ok(Expected::Missing),
            "present" => Ok(Expected::Present),
            _ => Err(E::custom(format_args!(
                "unknown condition {}; use `missing`, `present` or {{\"is\":\"..\"}}",
                quoted(word)
            ))),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Expected, A::Error> {
        let mut value = None;
        let is_base64 = |name: &str| match name {
            "is" | "is64" => Ok(name == "is64"),
            _ => Err(format!("unknown field {}, expected `is` or `is64`", quoted(name))),
        };
        while let Some(is_base64) = next_name(&mut map, is_base64)? {
            let bytes = if is_base64 { map.next_value::<Base64>()?.0 } else { map.next_value::<String>()?.into() };
            put(&mut value, bytes, "is")?;
        }
        value.map(Expected::Value).ok_or_else(|| A::Error::missing_field("is"))
    }
}

/// Reads the number of a database.
pub(super) struct Database {
    /// Whether null means database 0. Files have such nulls, but in a request it would hide a mistake.
    pub(super) takes_null: bool,
}

impl Visitor<'_> for Database {
    type Value = u8;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number from 0 to {} for `db`", DATABASES - 1)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<u8, E> {
        let database = u8::try_from(number).ok().filter(|database| *database < DATABASES);
        database.ok_or_else(|| E::custom(format_args!("`db` is out of range: it is 0 to {}", DATABASES - 1)))
    }

    fn visit_unit<E: Error>(self) -> Result<u8, E> {
        if self.takes_null { Ok(0) } else { Err(E::invalid_type(serde::de::Unexpected::Unit, &self)) }
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<u8, E> {
        Err(E::invalid_type(STRING, &self))
    }
}

/// Reads the number of a shard.
pub(super) struct ShardNumber;

impl Visitor<'_> for ShardNumber {
    type Value = u32;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number from 0 to {} for `shard`", MAX_SHARDS - 1)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<u32, E> {
        let shard = u32::try_from(number).ok().filter(|shard| *shard < MAX_SHARDS);
        shard.ok_or_else(|| E::custom(format_args!("`shard` is out of range: it is 0 to {}", MAX_SHARDS - 1)))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<u32, E> {
        Err(E::invalid_type(STRING, &self))
    }
}

/// Reads a timestamp or duration in milliseconds. Null means that the key never expires. Field `.0` is the name of the
/// JSON field, field `.1` converts the number to an [`Expiry`], and field `.2` is the highest valid number.
pub(super) struct Time(pub(super) &'static str, pub(super) fn(u64) -> Expiry, pub(super) u64);

impl Visitor<'_> for Time {
    type Value = Expiry;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number of milliseconds from 1, or null, for `{}`", self.0)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Expiry, E> {
        if !(1..=self.2).contains(&number) {
            return Err(E::custom(format_args!("`{}` is out of range: it is 1 to {} milliseconds", self.0, self.2)));
        }
        Ok(self.1(number))
    }

    /// Data frames write whole numbers with `.0`.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a changed number is refused")]
    fn visit_f64<E: Error>(self, number: f64) -> Result<Expiry, E> {
        match number as u64 {
            whole if whole as f64 == number => self.visit_u64(whole),
            _ => Err(E::invalid_type(serde::de::Unexpected::Float(number), &self)),
        }
    }

    fn visit_unit<E: Error>(self) -> Result<Expiry, E> {
        Ok(Expiry::Never)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Expiry, E> {
        Err(E::invalid_type(STRING, &self))
    }
}

/// Reads the increment of an `add` request.
pub(super) struct By;

impl Visitor<'_> for By {
    type Value = i64;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a whole number for `by`")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<i64, E> {
        Ok(number)
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<i64, E> {
        i64::try_from(number).map_err(|_| E::custom("`by` is out of range"))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<i64, E> {
        Err(E::invalid_type(STRING, &self))
    }
}

/// Reads the `limit` of a scan: the maximum number of entries in a page.
pub(super) struct Limit;

impl Visitor<'_> for Limit {
    type Value = u32;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number from 1 to {MAX_PAGE_ENTRIES}")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<u32, E> {
        let limit = u32::try_from(number).ok().filter(|limit| (1..=MAX_PAGE_ENTRIES).contains(limit));
        limit.ok_or_else(|| E::custom(format_args!("`limit` is out of range: it is 1 to {MAX_PAGE_ENTRIES} entries")))
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<u32, E> {
        Err(E::invalid_type(STRING, &self))
    }
}

/// Reads a field that is true or false.
pub(super) struct Flag(pub(super) &'static str);

impl Visitor<'_> for Flag {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "true or false for `{}`", self.0)
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<bool, E> {
        Ok(flag)
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<bool, E> {
        Err(E::invalid_type(STRING, &self))
    }
}
