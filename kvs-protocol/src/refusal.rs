//! Defines `Refusal`, which tells apart the errors that share a code. Inside of a program, it is a field of
//! [`WireError`](crate::WireError). On a socket, the *opening* of the message carries it.
//!
//! Invariant: an opening never changes, because programs of other versions read it.

use strum::VariantArray;

/// A kind of error that has no code of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub enum Refusal {
    /// The key belongs to another shard. [`Moved`](crate::shards::Moved) has the rest of the message.
    Moved,
    /// No shard serves the key at present.
    ClusterDown,
    /// The keys are in several slots.
    CrossSlot,
    /// The store was handed over to another one.
    ReadOnly,
    /// A JSON request about all keys names no shard.
    NeedsShard,
    /// The role of the token does not permit the request.
    Role,
    /// The token may not flush.
    Flush,
    /// The token is limited to other databases.
    Database,
    /// A string would exceed the limit that Redis has too.
    StringTooLong,
    /// The key has another type. The engine writes this message.
    WrongType,
    /// The changes of one request exceed their limit. The engine writes this message.
    TooManyChanges,
    /// The server has reached its limit of open files. The engine writes this message.
    TooManyFiles,
    /// The fields `keys`, `channels` or `commands` of the token forbid the request.
    Rule,
    /// Files of the store are missing. The engine writes this message.
    MissingFiles,
}

impl Refusal {
    /// The kind of a message that has arrived from another program; `None` for any other error.
    #[must_use]
    pub fn of(message: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|refusal| refusal.detail(message).is_some())
    }

    /// The rest of a message of this kind, after its opening.
    #[must_use]
    pub fn detail(self, message: &str) -> Option<&str> {
        message.strip_prefix(self.opening())
    }

    /// Whether a text quotes a message of this kind, as the error of a transaction or a script does.
    #[must_use]
    pub fn is_quoted_in(self, text: &str) -> bool {
        text.contains(self.opening())
    }

    /// The first words of each message of this kind. For a kind without details, they are the whole message.
    #[must_use]
    pub const fn opening(self) -> &'static str {
        match self {
            Self::Moved => "MOVED ",
            Self::ClusterDown => "CLUSTERDOWN ",
            Self::CrossSlot => "CROSSSLOT Keys in request don't hash to the same slot",
            Self::ReadOnly => "READONLY ",
            Self::NeedsShard => {
                "this store has several shards, and the request would cover only one of them; upgrade kvs-client, or \
                 send the request to each shard, with its number in the field `shard`"
            }
            Self::Role => "the role ",
            Self::Flush => "this token may not flush; remove single keys, or use another token",
            Self::Database => "this token is limited to the databases ",
            Self::StringTooLong => "string exceeds maximum allowed size (proto-max-bulk-len)",
            Self::WrongType => "WRONGTYPE ",
            Self::TooManyChanges => "batch of ",
            Self::TooManyFiles => "too many open files: raise the limit of open files (ulimit -n, LimitNOFILE)",
            Self::Rule => "this token has no permissions ",
            Self::MissingFiles => "data files are missing",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A released message of each kind, in the order of the variants. Never change one.
    const RELEASED: [&str; Refusal::VARIANTS.len()] = [
        "MOVED 12182 orders-s1:4000",
        "CLUSTERDOWN Hash slot not served",
        "CROSSSLOT Keys in request don't hash to the same slot",
        "READONLY this store was handed over to orders-west; connect to that store",
        "this store has several shards, and the request would cover only one of them; upgrade kvs-client, or send the \
         request to each shard, with its number in the field `shard`",
        "the role `read` does not permit `set`; use a token with the role `write`",
        "this token may not flush; remove single keys, or use another token",
        "this token is limited to the databases [1, 2]; select one of them, or use another token",
        "string exceeds maximum allowed size (proto-max-bulk-len)",
        "WRONGTYPE Operation against a key holding the wrong kind of value",
        "batch of 3 bytes is larger than the limit of 2 bytes",
        "too many open files: raise the limit of open files (ulimit -n, LimitNOFILE)",
        "this token has no permissions to run the 'keys' command",
        "data files are missing, so a write would be lost: copy the data out now, as the server's log says",
    ];

    #[test]
    fn each_released_message_keeps_its_meaning() {
        for (message, refusal) in RELEASED.into_iter().zip(Refusal::VARIANTS) {
            assert_eq!(Refusal::of(message), Some(*refusal), "{message}");
        }
        assert_eq!(Refusal::of("value is not a valid float"), None);
    }

    #[test]
    fn older_programs_get_the_whole_messages_that_they_compare() {
        for refusal in [Refusal::NeedsShard, Refusal::TooManyFiles] {
            assert_eq!(refusal.opening(), RELEASED[refusal as usize]);
        }
    }
}
