//! `Rights` says what a client may do within its role: its [`Scope`], and the [`Rules`] of its token.
//!
//! Invariants:
//! * an error names only permitted keys and channels, so it reveals nothing about the others;
//! * the held and the abandoned jobs of a queue have the rights of that queue, and their index has none.

use std::sync::Arc;

use kvs_protocol::queues::{HOLD_INDEX, queue_of_abandoned, queue_of_held, stands_for};
use kvs_protocol::refusal::Refusal;
use kvs_protocol::resp::Pattern;
use kvs_protocol::{ErrorCode, WireError};
use serde::{Deserialize, Serialize};

use crate::scope::Scope;
use crate::statistics::CommandId;

/// An error lists this many of the permitted names.
const LISTED_NAMES: usize = 8;

/// The rules of a token, as its file has them. A missing list limits nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleFields {
    /// The permitted keys: names, and prefixes with a trailing `*`.
    pub keys: Option<Vec<String>>,
    /// The permitted channels, in the same form.
    pub channels: Option<Vec<String>>,
    /// The commands and categories that are taken away, such as `-keys` and `-@scripting`.
    pub commands: Vec<String>,
}

/// Valid rules; see [`read_rules`](crate::read_rules).
#[derive(Debug, PartialEq, Eq)]
pub struct Rules {
    pub(crate) fields: RuleFields,
    /// The commands that `fields` takes away, in ascending order.
    pub(crate) denied: Vec<CommandId>,
    /// Whether the rules permit each command that has a shortcut, with any key.
    pub permit_shortcuts: bool,
}

impl Rules {
    /// Whether the token is limited to some keys or channels.
    #[must_use]
    pub const fn limit_names(&self) -> bool {
        self.fields.keys.is_some() || self.fields.channels.is_some()
    }
}

/// The limits of one client. The default permits no database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// The databases, and the rights that concern other clients.
    pub scope: Scope,
    /// `None` if the token has no rules.
    pub rules: Option<Arc<Rules>>,
}

/// The rights of a token without limits, and of the server itself.
pub(crate) static UNLIMITED: Rights = Rights::of(Scope::ALL);

impl Rights {
    /// The rights of a token without rules.
    #[must_use]
    pub const fn of(scope: Scope) -> Self {
        Self { scope, rules: None }
    }

    /// Whether these rights certainly include all of the others.
    pub(crate) fn cover(&self, other: &Self) -> bool {
        self.scope.covers(other.scope) && (self.rules.is_none() || self.rules == other.rules)
    }

    /// Whether some keys are hidden.
    #[must_use]
    pub fn limit_keys(&self) -> bool {
        self.keys().is_some()
    }

    /// Whether the client may use a key, in a database that it may use.
    #[inline]
    #[must_use]
    pub fn permit_key(&self, name: &[u8]) -> bool {
        self.keys().is_none_or(|keys| has_key(keys, name))
    }

    /// Like [`permit_key`](Self::permit_key), and checks the database too.
    #[must_use]
    pub fn permit_key_in(&self, database: u8, name: &[u8]) -> bool {
        self.scope.covers(Scope::database(database)) && self.permit_key(name)
    }

    /// Whether a prefix lies within a permitted one.
    #[must_use]
    pub fn permit_key_prefix(&self, prefix: &[u8]) -> bool {
        self.keys().is_none_or(|keys| has_prefix(keys, prefix))
    }

    /// The name of a channel of the keyspace contains a key, which must be permitted too.
    pub(crate) fn permit_channel(&self, name: &[u8]) -> bool {
        let Some(rules) = &self.rules else { return true };
        let is_listed = rules.fields.channels.as_ref().is_none_or(|channels| has_name(channels, name));
        is_listed && key_of_channel(name).is_none_or(|key| self.permit_key(key))
    }

    /// Whether each channel that a pattern matches is among the permitted ones.
    pub(crate) fn permit_pattern(&self, text: &[u8]) -> bool {
        let Some(channels) = self.channels() else { return true };
        let prefix = Pattern::new(text).map(|pattern| pattern.prefix()).unwrap_or_default();
        if prefix == text { has_name(channels, text) } else { has_prefix(channels, &prefix) }
    }

    pub(crate) fn permit_command(&self, command: CommandId) -> bool {
        self.rules.as_ref().is_none_or(|rules| rules.denied.binary_search(&command).is_err())
    }

    /// Like [`permit_key`](Self::permit_key), with an error for the client.
    #[inline]
    pub(crate) fn check_key(&self, name: &[u8]) -> Result<(), WireError> {
        if self.permit_key(name) { Ok(()) } else { Err(forbidden_name("key", self.keys())) }
    }

    /// Refuses a prefix that no permitted key can have, because an empty result would hide a wrong token.
    pub(crate) fn check_some_key_with(&self, prefix: &[u8]) -> Result<(), WireError> {
        let Some(keys) = self.keys() else { return Ok(()) };
        // The name of held jobs has that of their queue after a brace.
        let may_exist = matches!(prefix, [] | [b'{', ..])
            || keys.iter().any(|entry| stands_for(entry, prefix) || entry.as_bytes().starts_with(prefix));
        if may_exist { Ok(()) } else { Err(forbidden_name("key", Some(keys))) }
    }

    /// The error for a channel or a pattern that is not permitted.
    pub(crate) fn forbidden_channel(&self) -> WireError {
        forbidden_name("channel", self.channels())
    }

    #[inline]
    fn keys(&self) -> Option<&[String]> {
        self.rules.as_ref()?.fields.keys.as_deref()
    }

    fn channels(&self) -> Option<&[String]> {
        self.rules.as_ref()?.fields.channels.as_deref()
    }
}

fn has_name(permitted: &[String], name: &[u8]) -> bool {
    permitted.iter().any(|entry| stands_for(entry, name))
}

fn has_prefix(permitted: &[String], prefix: &[u8]) -> bool {
    permitted.iter().any(|entry| entry.ends_with('*') && stands_for(entry, prefix))
}

fn has_key(permitted: &[String], mut name: &[u8]) -> bool {
    while let Some(queue) = queue_of_held(name).or_else(|| queue_of_abandoned(name)) {
        name = queue;
    }
    name != HOLD_INDEX && has_name(permitted, name)
}

/// The key in a name such as `__keyspace@0__:cart:17`.
fn key_of_channel(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(b"__keyspace@")?.splitn(2, |byte| *byte == b':').nth(1)
}

/// The error for a command that is taken away.
pub(crate) fn forbidden_command(name: &str) -> WireError {
    WireError::refused(ErrorCode::Forbidden, Refusal::Rule, format!("to run the '{name}' command"))
}

#[cold]
fn forbidden_name(noun: &str, permitted: Option<&[String]>) -> WireError {
    let mut detail = format!("to access this {noun}");
    if let Some(permitted) = permitted {
        let listed = permitted[..permitted.len().min(LISTED_NAMES)].join(", ");
        let more = if permitted.len() > LISTED_NAMES { ", ..." } else { "" };
        detail += &format!("; it is limited to the {noun}s [{}{more}]", listed.escape_debug());
    }
    WireError::refused(ErrorCode::Forbidden, Refusal::Rule, detail)
}
