//! `Rights` says what a client may do within its role: its [`Scope`], and the [`Rules`] of its token.
//!
//! Invariants:
//! * an error names only permitted keys and channels, so it reveals nothing about the others;
//! * the rights of a queue include the [keys of its held and abandoned jobs](JobKeys). No rule permits their index.

use std::sync::Arc;

use kvs_protocol::queues::HOLD_INDEX;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::rules::{Names, RuleFields};
use kvs_protocol::{ErrorCode, WireError};

use crate::job_keys::JobKeys;
use crate::scope::Scope;
use crate::statistics::CommandId;

/// An error lists this many of the permitted names.
const LISTED_NAMES: usize = 8;

/// Valid rules; see [`read_rules`](crate::read_rules).
#[derive(Debug, PartialEq, Eq)]
pub struct Rules {
    pub(crate) fields: RuleFields,
    pub(crate) keys: Option<Names>,
    pub(crate) channels: Option<Names>,
    /// The commands that `fields` takes away, in ascending order.
    pub(crate) denied: Vec<CommandId>,
    /// Whether the rules permit each command that has a shortcut, with any key.
    pub permit_shortcuts: bool,
}

/// The limits of one client. The default permits no database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// The databases, and the rights that concern other clients.
    pub scope: Scope,
    /// `None` if the token has no rules.
    pub rules: Option<Arc<Rules>>,
    /// The keys that follow the rules for their queue. Without them, no key does.
    pub job_keys: Option<Arc<JobKeys>>,
}

/// The rights of a token without limits, and of the server itself.
pub(crate) static UNLIMITED: Rights = Rights::of(Scope::ALL);

impl Rights {
    /// The rights of a token without rules.
    #[must_use]
    pub const fn of(scope: Scope) -> Self {
        Self { scope, rules: None, job_keys: None }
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
    pub fn permit_key(&self, database: u8, name: &[u8]) -> bool {
        self.keys().is_none_or(|keys| self.has_key(keys, database, name))
    }

    fn has_key(&self, permitted: &Names, database: u8, name: &[u8]) -> bool {
        let is_listed = |name| name != HOLD_INDEX && permitted.has(name);
        is_listed(name) || self.job_keys.as_ref().and_then(|keys| keys.queue_of(database, name)).is_some_and(is_listed)
    }

    /// Like [`permit_key`](Self::permit_key), and checks the database too.
    #[must_use]
    pub fn permit_key_in(&self, database: u8, name: &[u8]) -> bool {
        self.scope.covers(Scope::database(database)) && self.permit_key(database, name)
    }

    /// Whether a prefix lies within a permitted one.
    #[must_use]
    pub fn permit_key_prefix(&self, prefix: &[u8]) -> bool {
        self.keys().is_none_or(|keys| keys.has_all_with(prefix))
    }

    /// The name of a channel of the keyspace contains a key, which must be permitted too.
    pub(crate) fn permit_channel(&self, name: &[u8]) -> bool {
        let Some(rules) = &self.rules else { return true };
        let is_listed = rules.channels.as_ref().is_none_or(|channels| channels.has(name));
        is_listed && key_of_channel(name).is_none_or(|(database, key)| self.permit_key(database, key))
    }

    /// Whether each channel that a pattern matches is among the permitted ones.
    pub(crate) fn permit_pattern(&self, text: &[u8]) -> bool {
        let channels = self.rules.as_ref().and_then(|rules| rules.channels.as_ref());
        channels.is_none_or(|channels| channels.has_all_matching(text))
    }

    pub(crate) fn permit_command(&self, command: CommandId) -> bool {
        self.rules.as_ref().is_none_or(|rules| rules.denied.binary_search(&command).is_err())
    }

    /// Like [`permit_key`](Self::permit_key), with an error for the client.
    #[inline]
    pub(crate) fn check_key(&self, database: u8, name: &[u8]) -> Result<(), WireError> {
        if self.permit_key(database, name) { Ok(()) } else { Err(self.forbidden_key()) }
    }

    /// Refuses a prefix that no permitted key can have, because an empty result would hide a wrong token.
    pub(crate) fn check_some_key_with(&self, prefix: &[u8]) -> Result<(), WireError> {
        let Some(keys) = self.keys() else { return Ok(()) };
        // The name of held jobs has that of their queue after a brace.
        let may_exist = matches!(prefix, [] | [b'{', ..]) || keys.may_have_some_with(prefix);
        if may_exist { Ok(()) } else { Err(self.forbidden_key()) }
    }

    fn forbidden_key(&self) -> WireError {
        forbidden_name("key", self.rules.as_ref().and_then(|rules| rules.fields.keys.as_deref()))
    }

    /// The error for a channel or a pattern that is not permitted.
    pub(crate) fn forbidden_channel(&self) -> WireError {
        forbidden_name("channel", self.rules.as_ref().and_then(|rules| rules.fields.channels.as_deref()))
    }

    #[inline]
    fn keys(&self) -> Option<&Names> {
        self.rules.as_ref()?.keys.as_ref()
    }
}

/// The database and the key in a name such as `__keyspace@0__:cart:17`.
fn key_of_channel(name: &[u8]) -> Option<(u8, &[u8])> {
    let mut parts = name.strip_prefix(b"__keyspace@")?.splitn(2, |byte| *byte == b':');
    let database = str::from_utf8(parts.next()?).ok().and_then(|text| text.strip_suffix("__")?.parse().ok());
    Some((database.unwrap_or(0), parts.next()?))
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
