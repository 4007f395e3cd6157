//! Lists the supported RESP commands, with their arity and key positions. `COMMAND` returns this table.

use super::clock::Clock;

/// The kind of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Get,
    Set,
    /// A set with an expiry.
    SetEx(Clock),
    SetNx,
    GetSet,
    GetEx,
    GetRange,
    Append,
    /// Adds or subtracts one.
    Step(i64),
    /// Adds or subtracts a given number.
    Add {
        subtracts: bool,
    },
    AddDecimal,
    MSetNx,
    Expire(Clock),
    Persist,
    Ttl(Clock),
    Type,
    Keys,
    RandomKey,
    Object,
    Memory,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    Eval,
    EvalSha,
    Script,
    Ping,
    Echo,
    GetDel,
    MGet,
    MSet,
    Del,
    Exists,
    StrLen,
    Scan,
    DbSize,
    FlushDb,
    Info,
    Config,
    Command,
    Hello,
    Auth,
    Client,
    Select,
    Quit,
    Reset,
}

/// One command, as `COMMAND` describes it.
#[derive(Debug)]
pub struct CommandInfo {
    pub(super) kind: Kind,
    /// The name, in lower case.
    pub name: &'static str,
    /// The number of words, including the command's name. A negative value `-n` means at least `n` words.
    pub arity: i64,
    /// The properties of the command, with the names that Redis uses.
    pub flags: &'static [&'static str],
    /// The positions of the first and the last key, where the command's name has position 0. The value -1 means the
    /// last word, and 0 means that the command has no key.
    pub keys: (i64, i64),
    /// The distance from one key to the next.
    pub step: i64,
    /// A description in one sentence.
    pub summary: &'static str,
}

/// Maximum number of words in a command that does not take a list of keys. The limit exists because other clients wait
/// while the server parses the words.
const MAX_OPTIONS: i64 = 1024;

const SECONDS: Clock = Clock::SECONDS;
const MILLISECONDS: Clock = Clock::MILLISECONDS;
const UNIX_SECONDS: Clock = Clock::SECONDS.absolute();
const UNIX_MILLISECONDS: Clock = Clock::MILLISECONDS.absolute();

const READ: &[&str] = &["readonly", "fast"];
const WRITE: &[&str] = &["write", "denyoom"];
const REMOVE: &[&str] = &["write"];
const SCAN: &[&str] = &["readonly"];
const SCRIPT: &[&str] = &["noscript", "stale", "skip_monitor", "movablekeys"];
const TRANSACTION: &[&str] = &["noscript", "loading", "stale", "fast"];
const CONNECTION: &[&str] = &["loading", "stale", "fast"];
const BEFORE_AUTH: &[&str] = &["noscript", "loading", "stale", "fast", "no_auth"];
const SERVER: &[&str] = &["loading", "stale"];

/// Declares a row of the table.
const fn command(
    kind: Kind,
    name: &'static str,
    arity: i64,
    flags: &'static [&'static str],
    (first, last, step): (i64, i64, i64),
    summary: &'static str,
) -> CommandInfo {
    CommandInfo { kind, name, arity, flags, keys: (first, last), step, summary }
}

const NO_KEY: (i64, i64, i64) = (0, 0, 0);
const ONE_KEY: (i64, i64, i64) = (1, 1, 1);
const ALL_KEYS: (i64, i64, i64) = (1, -1, 1);

/// Every command, the frequent ones first.
pub const COMMANDS: &[CommandInfo] = &[
    command(Kind::Get, "get", 2, READ, ONE_KEY, "Returns the value of a key."),
    command(Kind::Set, "set", -3, WRITE, ONE_KEY, "Stores a value, with a condition and an expiry."),
    command(Kind::MGet, "mget", -2, READ, ALL_KEYS, "Returns the values of keys."),
    command(Kind::MSet, "mset", -3, WRITE, (1, -1, 2), "Stores several values atomically."),
    command(Kind::Del, "del", -2, REMOVE, ALL_KEYS, "Removes keys; returns how many existed."),
    command(Kind::Exists, "exists", -2, READ, ALL_KEYS, "Returns how many of the keys exist."),
    command(Kind::GetDel, "getdel", 2, REMOVE, ONE_KEY, "Returns the value of a key and removes the key, atomically."),
    command(Kind::StrLen, "strlen", 2, READ, ONE_KEY, "Returns the length of a value."),
    command(Kind::Step(1), "incr", 2, WRITE, ONE_KEY, "Adds one to a whole number."),
    command(Kind::Expire(SECONDS), "expire", -3, REMOVE, ONE_KEY, "Sets the time to live of a key in seconds."),
    command(Kind::Ttl(SECONDS), "ttl", 2, READ, ONE_KEY, "Returns the time to live of a key in seconds."),
    command(Kind::SetEx(SECONDS), "setex", 4, WRITE, ONE_KEY, "Stores a value with a time to live in seconds."),
    command(Kind::EvalSha, "evalsha", -3, SCRIPT, NO_KEY, "Emulates the known script that has this SHA-1."),
    command(Kind::Multi, "multi", 1, TRANSACTION, NO_KEY, "Begins a transaction."),
    command(Kind::Exec, "exec", 1, TRANSACTION, NO_KEY, "Runs the queued commands atomically."),
    command(Kind::Watch, "watch", -2, TRANSACTION, ALL_KEYS, "Aborts the next transaction if a key changes."),
    command(Kind::Unwatch, "unwatch", 1, TRANSACTION, NO_KEY, "Stops watching all keys."),
    command(Kind::Discard, "discard", 1, TRANSACTION, NO_KEY, "Drops the queued commands."),
    command(Kind::GetEx, "getex", -2, WRITE, ONE_KEY, "Returns a value and changes its expiry, atomically."),
    command(Kind::GetSet, "getset", 3, WRITE, ONE_KEY, "Stores a value and returns the old one, atomically."),
    command(Kind::GetRange, "getrange", 4, READ, ONE_KEY, "Returns a part of a value."),
    command(Kind::SetNx, "setnx", 3, WRITE, ONE_KEY, "Stores a value if the key does not exist."),
    command(Kind::SetEx(MILLISECONDS), "psetex", 4, WRITE, ONE_KEY, "Stores a value with a time to live."),
    command(Kind::MSetNx, "msetnx", -3, WRITE, (1, -1, 2), "Stores several values if none of the keys exists."),
    command(Kind::Append, "append", 3, WRITE, ONE_KEY, "Appends to a value; returns its length."),
    command(Kind::Step(-1), "decr", 2, WRITE, ONE_KEY, "Subtracts one from a whole number."),
    command(Kind::Add { subtracts: false }, "incrby", 3, WRITE, ONE_KEY, "Adds to a whole number."),
    command(Kind::Add { subtracts: true }, "decrby", 3, WRITE, ONE_KEY, "Subtracts from a whole number."),
    command(Kind::AddDecimal, "incrbyfloat", 3, WRITE, ONE_KEY, "Adds to a decimal number."),
    command(Kind::Expire(MILLISECONDS), "pexpire", -3, REMOVE, ONE_KEY, "Sets the time to live of a key."),
    command(Kind::Expire(UNIX_SECONDS), "expireat", -3, REMOVE, ONE_KEY, "Sets when a key expires, in seconds."),
    command(Kind::Expire(UNIX_MILLISECONDS), "pexpireat", -3, REMOVE, ONE_KEY, "Sets when a key expires."),
    command(Kind::Persist, "persist", 2, REMOVE, ONE_KEY, "Removes the expiry of a key."),
    command(Kind::Ttl(MILLISECONDS), "pttl", 2, READ, ONE_KEY, "Returns the time to live of a key."),
    command(Kind::Ttl(UNIX_SECONDS), "expiretime", 2, READ, ONE_KEY, "Returns when a key expires, in seconds."),
    command(Kind::Ttl(UNIX_MILLISECONDS), "pexpiretime", 2, READ, ONE_KEY, "Returns when a key expires."),
    command(Kind::Del, "unlink", -2, REMOVE, ALL_KEYS, "Removes keys; returns how many existed."),
    command(Kind::Type, "type", 2, READ, ONE_KEY, "Returns the type of a value, which is always string."),
    command(Kind::Keys, "keys", 2, SCAN, NO_KEY, "Returns all keys that match a pattern."),
    command(Kind::RandomKey, "randomkey", 1, SCAN, NO_KEY, "Returns a key."),
    command(Kind::Object, "object", -2, SCAN, (2, 2, 1), "Returns the encoding of a value, with OBJECT ENCODING."),
    command(Kind::Memory, "memory", -2, SCAN, (2, 2, 1), "Returns the size of a value, with MEMORY USAGE."),
    command(Kind::Eval, "eval", -3, SCRIPT, NO_KEY, "Emulates a known script."),
    command(Kind::Script, "script", -2, SCRIPT, NO_KEY, "Returns which scripts are known."),
    command(Kind::Ping, "ping", -1, CONNECTION, NO_KEY, "Returns PONG, or the given message."),
    command(Kind::Echo, "echo", 2, CONNECTION, NO_KEY, "Returns the given message."),
    command(Kind::Scan, "scan", -2, SCAN, NO_KEY, "Returns a page of the keys, with MATCH, COUNT and TYPE."),
    command(Kind::DbSize, "dbsize", 1, READ, NO_KEY, "Returns the number of keys."),
    command(Kind::FlushDb, "flushdb", -1, REMOVE, NO_KEY, "Removes every key."),
    command(Kind::FlushDb, "flushall", -1, REMOVE, NO_KEY, "Removes every key."),
    command(Kind::Info, "info", -1, SERVER, NO_KEY, "Returns information about the server."),
    command(Kind::Config, "config", -2, SERVER, NO_KEY, "Returns settings, with CONFIG GET."),
    command(Kind::Command, "command", -1, SERVER, NO_KEY, "Returns information about the commands."),
    command(Kind::Hello, "hello", -1, BEFORE_AUTH, NO_KEY, "Selects version 2 or 3 of the protocol."),
    command(Kind::Auth, "auth", -2, BEFORE_AUTH, NO_KEY, "Authenticates the connection."),
    command(Kind::Client, "client", -2, CONNECTION, NO_KEY, "Sets the name of the connection; returns its id."),
    command(Kind::Select, "select", 2, CONNECTION, NO_KEY, "Selects the database. The only one is 0."),
    command(Kind::Quit, "quit", -1, BEFORE_AUTH, NO_KEY, "Closes the connection."),
    command(Kind::Reset, "reset", 1, BEFORE_AUTH, NO_KEY, "Resets the connection's name and protocol version."),
];

impl CommandInfo {
    /// Finds a command by its name in upper or lower case.
    #[must_use]
    pub fn find(name: &[u8]) -> Option<&'static Self> {
        COMMANDS.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()))
    }

    /// The command's group in Redis. `COMMAND DOCS` must return it, because the `help` of redis-cli assumes that every
    /// command has a group.
    pub(super) const fn group(&self) -> &'static str {
        match self.kind {
            Kind::Get | Kind::Set | Kind::GetDel | Kind::MGet | Kind::MSet | Kind::StrLen | Kind::SetEx(_) => "string",
            Kind::SetNx | Kind::GetSet | Kind::GetEx | Kind::GetRange | Kind::Append | Kind::MSetNx => "string",
            Kind::Step(_) | Kind::Add { .. } | Kind::AddDecimal => "string",
            Kind::Del | Kind::Exists | Kind::Scan | Kind::Expire(_) | Kind::Persist | Kind::Ttl(_) => "generic",
            Kind::Type | Kind::Keys | Kind::RandomKey | Kind::Object => "generic",
            Kind::Multi | Kind::Exec | Kind::Discard | Kind::Watch | Kind::Unwatch => "transactions",
            Kind::Eval | Kind::EvalSha | Kind::Script => "scripting",
            Kind::DbSize | Kind::FlushDb | Kind::Info | Kind::Config | Kind::Command | Kind::Memory => "server",
            Kind::Ping | Kind::Echo | Kind::Hello | Kind::Auth | Kind::Client => "connection",
            Kind::Select | Kind::Quit | Kind::Reset => "connection",
        }
    }

    /// Whether the command accepts this number of words, including its name.
    pub(super) fn accepts(&self, words: usize) -> bool {
        let words = i64::try_from(words).unwrap_or(i64::MAX);
        let max = if self.keys.1 < 0 { i64::MAX } else { MAX_OPTIONS };
        if self.arity < 0 { (-self.arity..=max).contains(&words) } else { words == self.arity }
    }
}
