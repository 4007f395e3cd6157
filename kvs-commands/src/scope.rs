//! Defines `Scope`, which limits a token beyond its role. The same type says what a request needs.

use kvs_engine::database::DATABASES;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, WireError};

use crate::args::integer;

/// The bits above those of the databases.
const FLUSH: u32 = 1 << DATABASES;
const ALL_NAMES: u32 = FLUSH << 1;

/// Some databases, whether all keys of one may be removed at once, and whether any key and channel may be used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Scope(u32);

impl Scope {
    /// No database.
    pub const NOTHING: Self = Self(0);
    /// All databases, without flushes.
    pub const DATABASES: Self = Self(FLUSH - 1);
    /// Flushes, without a database.
    pub const FLUSH: Self = Self(FLUSH);
    /// Any key and any channel, without a database.
    pub const ALL_NAMES: Self = Self(ALL_NAMES);
    /// The data of all clients, without flushes. A backup needs it.
    pub const STORE: Self = Self::DATABASES.and(Self::ALL_NAMES);
    /// The scope of a token without limits.
    pub const ALL: Self = Self::STORE.and(Self::FLUSH);

    /// One database, which must be valid.
    #[must_use]
    pub const fn database(number: u8) -> Self {
        Self(1 << number)
    }

    /// The database that a word names. An invalid number names none, because its command refuses it.
    pub(crate) fn named(word: &[u8]) -> Self {
        let number = integer(word).ok().and_then(|number| u8::try_from(number).ok());
        number.filter(|number| *number < DATABASES).map_or(Self::NOTHING, Self::database)
    }

    /// The union of two scopes.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether this scope includes all of another.
    #[must_use]
    pub const fn covers(self, needed: Self) -> bool {
        needed.0 & !self.0 == 0
    }

    /// Like [`covers`](Self::covers), with an error for the client.
    ///
    /// # Errors
    /// [`ErrorCode::Forbidden`].
    pub fn check(self, needed: Self) -> Result<(), WireError> {
        let missing = needed.0 & !self.0;
        if missing == 0 {
            return Ok(());
        }

        let (refusal, detail) = if missing & Self::DATABASES.0 != 0 {
            let own = (0..DATABASES).filter(|number| self.covers(Self::database(*number)));
            let own = own.map(|number| number.to_string()).collect::<Vec<_>>().join(", ");
            (Refusal::Database, format!("[{own}]; select one of them, or use another token"))
        } else if missing & FLUSH != 0 {
            (Refusal::Flush, String::new())
        } else {
            (Refusal::Rule, "for requests that concern other clients; use a token without `keys` and `channels`".into())
        };
        Err(WireError::refused(ErrorCode::Forbidden, refusal, detail))
    }

    /// The scope as a number below 2^18, for atomic variables and for other members.
    #[must_use]
    pub const fn to_bits(self) -> u32 {
        self.0
    }

    /// The inverse of [`to_bits`](Self::to_bits). Ignores higher bits.
    #[must_use]
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits & Self::ALL.0)
    }
}
