//! Decodes the JSON object that holds the arguments of a verb, such as `{"key":"k","value":"v"}`.
//!
//! Invariants: unknown, missing and repeated fields are refused; an error quotes only a short part of the input.

use std::fmt;

use serde::de::{self, Error, MapAccess, Visitor};

use super::options::{By, Database, Flag, If, Limit, Time};
use super::visitors::{STRING, Seed, next_name, put, quoted};
use super::{Action, Condition, Expected, Expiry, Token, Update, Verb, VerbName};
use crate::limits::MAX_TIME_MS;
use crate::text::Base64;
use crate::watch::Watch;

/// Formats `error` with a byte position. serde_json's line and column are not useful, because a request is one line.
pub(super) fn cause_of(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.strip_suffix(&format!(" at line {} column {}", error.line(), error.column())) {
        Some(cause) => format!("{cause}, at byte {}", error.column()),
        None => text,
    }
}

/// Reads the object with the arguments of this verb. `decode` itself reads those of `batch`, `log` and `compact`.
#[derive(Clone, Copy)]
pub(super) struct Body(pub(super) VerbName);

/// The fields of all verbs.
#[derive(Default)]
struct Fields {
    /// The key, or the prefix of a scan or a watch.
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    condition: Option<Expected>,
    old: Option<bool>,
    expiry: Option<Expiry>,
    by: Option<i64>,
    /// The cursor of a scan, or the position of a watch. Null starts anew, so a client can send this field in its first request too.
    cursor: Option<Option<String>>,
    limit: Option<u32>,
    values: Option<bool>,
    section: Option<String>,
    token: Option<Token>,
}

impl Body {
    const fn field_names(self) -> &'static [&'static str] {
        match self.0 {
            VerbName::Ping | VerbName::Count | VerbName::Backup | VerbName::Forfeit => &[],
            VerbName::Batch | VerbName::Log | VerbName::Compact => &[],
            VerbName::Watch => &["prefix", "prefix64", "after"],
            VerbName::Clear => &["prefix", "prefix64"],
            VerbName::Get | VerbName::Exists | VerbName::Length | VerbName::Take | VerbName::Ttl => &["key", "key64"],
            VerbName::Remove => &["key", "key64", "if"],
            VerbName::Add => &["key", "key64", "by"],
            VerbName::Expire => &["key", "key64", "ttlMs", "expiresAtMs"],
            VerbName::Set => &["key", "key64", "value", "value64", "if", "old", "ttlMs", "expiresAtMs"],
            VerbName::Scan => &["prefix", "prefix64", "cursor", "limit", "values"],
            VerbName::Info => &["section"],
            VerbName::Auth => &["token", "token64"],
        }
    }

    /// Reads the object. If `is_entry` is true, it is a line of an export. Then it may have the field `db`, which is
    /// returned, and any expiry that a store can hold.
    pub(super) fn read<'de, A: MapAccess<'de>>(
        self,
        mut map: A,
        is_entry: bool,
    ) -> Result<(Verb, Option<u8>), A::Error> {
        let (mut database, latest) = (None, if is_entry { u64::MAX } else { MAX_TIME_MS });
        let mut fields = Fields::default();
        let known = |name: &str| {
            let field = self.field_names().iter().copied().find(|field| *field == name);
            let field = field.or_else(|| (is_entry && name == "db").then_some("db"));
            field.ok_or_else(|| format!("unknown field {}, expected {}", quoted(name), &self as &dyn de::Expected))
        };
        while let Some(field) = next_name(&mut map, known)? {
            match field {
                "key" | "prefix" => put(&mut fields.key, map.next_value::<String>()?.into_bytes(), field)?,
                "key64" => put(&mut fields.key, map.next_value::<Base64>()?.0, "key")?,
                "prefix64" => put(&mut fields.key, map.next_value::<Base64>()?.0, "prefix")?,
                "value" => put(&mut fields.value, map.next_value::<String>()?.into_bytes(), "value")?,
                "value64" => put(&mut fields.value, map.next_value::<Base64>()?.0, "value")?,
                "if" => put(&mut fields.condition, map.next_value_seed(Seed(If))?, "if")?,
                "ttlMs" => {
                    put(&mut fields.expiry, map.next_value_seed(Seed(Time(field, Expiry::After, latest)))?, "ttlMs")?
                }
                "expiresAtMs" => {
                    put(&mut fields.expiry, map.next_value_seed(Seed(Time(field, Expiry::At, latest)))?, "ttlMs")?
                }
                "by" => put(&mut fields.by, map.next_value_seed(Seed(By))?, "by")?,
                "old" => put(&mut fields.old, map.next_value_seed(Seed(Flag("old")))?, "old")?,
                "cursor" | "after" => put(&mut fields.cursor, map.next_value()?, field)?,
                "limit" => put(&mut fields.limit, map.next_value_seed(Seed(Limit))?, "limit")?,
                "values" => put(&mut fields.values, map.next_value_seed(Seed(Flag("values")))?, "values")?,
                "db" => put(&mut database, map.next_value_seed(Seed(Database { takes_null: is_entry }))?, "db")?,
                "section" => put(&mut fields.section, map.next_value()?, "section")?,
                "token" => put(&mut fields.token, Token::new(map.next_value::<String>()?), "token")?,
                _ => put(&mut fields.token, Token::new(map.next_value::<Base64>()?.0), "token")?,
            }
        }
        Ok((self.verb(fields)?, database))
    }

    fn verb<E: Error>(self, fields: Fields) -> Result<Verb, E> {
        let Fields { key, value, condition, old, expiry, by, cursor, limit, values, section, token } = fields;
        let required = |bytes: Option<Vec<u8>>, field| bytes.ok_or_else(|| E::missing_field(field));
        let update = |key, condition: Option<Expected>, action| {
            let (key, condition) = (required(key, "key")?, condition.unwrap_or(Expected::Anything));
            Ok(Verb::from(Update { key, condition, action }))
        };
        Ok(match self.0 {
            VerbName::Ping => Verb::Ping,
            VerbName::Count => Verb::Count,
            VerbName::Clear => Verb::Clear { prefix: key.unwrap_or_default() },
            VerbName::Backup => Verb::Backup,
            VerbName::Forfeit => Verb::Forfeit,
            VerbName::Watch => {
                Verb::Watch(Box::new(Watch { prefix: key.unwrap_or_default(), after: cursor.flatten() }))
            }
            VerbName::Batch | VerbName::Log | VerbName::Compact => unreachable!("`decode` reads these verbs"),
            VerbName::Get => Verb::Get { key: required(key, "key")? },
            VerbName::Exists => Verb::Exists { key: required(key, "key")? },
            VerbName::Length => Verb::Length { key: required(key, "key")? },
            VerbName::Take => Verb::Take { key: required(key, "key")? },
            VerbName::Remove if condition.is_some() => return update(key, condition, Action::Remove),
            VerbName::Remove => Verb::Remove { key: required(key, "key")? },
            VerbName::Add => return update(key, None, Action::Add { by: by.unwrap_or(1) }),
            VerbName::Expire => {
                let expiry = expiry.ok_or_else(|| E::missing_field("ttlMs"))?;
                return update(key, None, Action::Expire { expiry });
            }
            VerbName::Ttl => return update(key, None, Action::ReadExpiry),
            VerbName::Set => {
                let (key, value) = (required(key, "key")?, required(value, "value")?);
                return set(key, value, condition, old, expiry.unwrap_or(Expiry::Never));
            }
            VerbName::Scan => Verb::Scan {
                prefix: key.unwrap_or_default(),
                cursor: cursor.flatten(),
                limit,
                values: values.unwrap_or(true),
            },
            VerbName::Info => Verb::Info { section },
            VerbName::Auth => Verb::Auth { token: token.ok_or_else(|| E::missing_field("token"))? },
        })
    }
}

impl<'de> Visitor<'de> for Body {
    type Value = Verb;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.field_names() {
            [] => formatter.write_str("an empty object"),
            ["key", "key64"] => formatter.write_str("an object with `key` (or `key64`)"),
            ["key", "key64", others @ ..] => {
                write!(formatter, "an object with `key` (or `key64`), `{}`", others.join("`, `"))
            }
            fields => write!(formatter, "an object with `{}`", fields.join("`, `")),
        }
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<Verb, E> {
        Err(E::invalid_type(STRING, &self))
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Verb, A::Error> {
        self.read(map, false).map(|(verb, _)| verb)
    }
}

/// A `set` with its options.
fn set<E: Error>(
    key: Vec<u8>,
    value: Vec<u8>,
    condition: Option<Expected>,
    old: Option<bool>,
    expiry: Expiry,
) -> Result<Verb, E> {
    let condition = match (condition, expiry) {
        (None, Expiry::Never) if old.is_none() => return Ok(Verb::Set { key, value }),
        (None, Expiry::Never) => Condition::Always,
        (Some(Expected::Missing), Expiry::Never) => Condition::Missing,
        (Some(Expected::Present), Expiry::Never) => Condition::Present,
        _ if old == Some(true) => {
            return Err(E::custom("`old` can't be combined with a time, or with the condition `is`"));
        }
        (condition, expiry) => {
            let condition = condition.unwrap_or(Expected::Anything);
            return Ok(Update { key, condition, action: Action::Set { value, expiry } }.into());
        }
    };
    Ok(Verb::SetIf { key, value, condition, old: old.unwrap_or(false) })
}
