//! Defines the commands that read and change keys, with their flags. The prompt accepts these commands too.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use clap::builder::{BoolishValueParser, OsStringValueParser, TypedValueParser as _};
use clap::{Args, Subcommand};
use kvs_protocol::{Expected, Expiry};

use super::batch::BatchWords;
use super::expiry::expiry;
use super::parser::without_mark;

/// The commands that are also available at the prompt.
#[derive(Debug, Subcommand)]
pub(crate) enum DataCommand {
    /// Store a value under a key
    #[command(
        after_help = "Examples:\n  kvs-client set greeting 'hello, world'\n  kvs-client set photo --file photo.jpg\n  kvs-client set lock ann-17 --if-missing --ttl 30s"
    )]
    Set {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
        /// The value; `-` reads it from standard input
        #[arg(value_name = "VALUE", allow_negative_numbers = true, required_unless_present = "file")]
        value: Option<OsString>,
        /// In place of VALUE, read the value from this file
        #[arg(long, value_name = "FILE", env = "KVS_SET_FILE", conflicts_with = "value")]
        file: Option<OsString>,
        /// Store VALUE itself, even if it is `-`, or `@` and the name of a file
        #[arg(long, env = "KVS_SET_LITERAL", value_parser = BoolishValueParser::new())]
        literal: bool,
        #[command(flatten)]
        options: SetOptions,
    },
    /// Print the value of a key, or `Key not found`; the exit code is 0 in both cases
    #[command(after_help = "\
A script can tell a missing key from the value `Key not found` by the field `found` of `-o json`, or by the exit code \
of `exists`.

Examples:
  kvs-client get greeting
  kvs-client get photo -o raw > photo.jpg
  kvs-client get greeting -o json | jq -e .found
  kvs-client exists greeting && kvs-client get greeting")]
    Get {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
    },
    /// Remove keys; if one does not exist, remove the others and fail with `Key not found`
    #[command(after_help = "Examples:\n  kvs-client rm greeting photo\n  kvs-client rm lock --if-value ann-17")]
    #[command(visible_alias = "del")]
    Rm {
        /// The keys; any bytes
        #[arg(value_name = "KEY", required = true, allow_negative_numbers = true)]
        keys: Vec<OsString>,
        /// Remove a key only if it has exactly this value
        #[arg(long, value_name = "VALUE", env = "KVS_RM_IF_VALUE", allow_negative_numbers = true)]
        if_value: Option<OsString>,
    },
    /// Change when a key expires
    #[command(after_help = "Examples:\n  kvs-client expire session/17 15m\n  kvs-client expire session/17 never")]
    Expire {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
        /// The time until the key expires, such as 500ms, 30s, 15m, 12h or 7d; or `never`
        #[arg(value_name = "TIME", value_parser = expiry, allow_negative_numbers = true)]
        expiry: Expiry,
    },
    /// Print the time until a key expires, or `never`
    #[command(after_help = "Examples:\n  kvs-client ttl session/17\n  kvs-client ttl session/17 -o json")]
    Ttl {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
    },
    /// Add to the whole number in a key and print the sum; a missing key counts as 0
    #[command(after_help = "Examples:\n  kvs-client add visits\n  kvs-client add stock -5")]
    Add {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
        /// The whole number to add
        #[arg(value_name = "BY", default_value_t = 1, allow_negative_numbers = true, value_parser = whole_number)]
        by: i64,
    },
    /// Remove all keys that begin with a prefix, or all keys of a database
    #[command(
        after_help = "Examples:\n  kvs-client clear --prefix session/        # only counts the keys\n  kvs-client clear --prefix session/ --yes"
    )]
    Clear {
        /// The prefix of the keys; it must not be empty
        #[arg(long, value_name = "PREFIX", env = "KVS_CLEAR_PREFIX", allow_negative_numbers = true)]
        prefix: Option<OsString>,
        /// In place of --prefix, all keys of the database
        #[arg(long, env = "KVS_CLEAR_ALL", value_parser = BoolishValueParser::new())]
        all: bool,
        /// Remove the keys; without this flag, only count them
        #[arg(long, env = "KVS_CLEAR_YES", value_parser = BoolishValueParser::new())]
        yes: bool,
    },
    /// Print whether a key exists: `true`, or `false` with exit code 1
    #[command(after_help = "Examples:\n  kvs-client exists greeting\n  kvs-client exists greeting && echo found")]
    Exists {
        /// The key; any bytes
        #[arg(value_name = "KEY", allow_negative_numbers = true)]
        key: OsString,
    },
    /// Print the keys that begin with a prefix, in no particular order
    #[command(after_help = "Examples:\n  kvs-client scan user/ --limit 10\n  kvs-client scan --values -o json")]
    Scan(ScanFlags),
    /// Like `scan`, but the prefix can end with `*`, as in Redis
    #[command(visible_alias = "ls", after_help = "Examples:\n  kvs-client keys 'user/*'\n  kvs-client keys --limit 10")]
    Keys(ScanFlags),
    /// Print the number of keys that begin with a prefix
    #[command(after_help = "Examples:\n  kvs-client count\n  kvs-client count user/")]
    Count {
        /// The prefix of the keys; by default all keys
        #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, allow_negative_numbers = true)]
        prefix: OsString,
    },
    /// Print the largest keys, with their sizes, types and numbers of elements; or the largest prefixes
    #[command(after_help = "Examples:\n  kvs-client largest --by-prefix\n  kvs-client largest bull: --limit 5")]
    Largest {
        /// The prefix of the keys; by default all keys
        #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, allow_negative_numbers = true)]
        prefix: OsString,
        /// The number of keys to print
        #[arg(long, value_name = "NUMBER", default_value_t = 20, env = "KVS_LARGEST_LIMIT")]
        limit: usize,
        /// Sum up the keys of all databases by their prefixes, with the share that has no TTL
        #[arg(long, env = "KVS_LARGEST_BY_PREFIX", value_parser = clap::builder::BoolishValueParser::new())]
        by_prefix: bool,
        /// With --by-prefix, measure at most this many keys of each database and shard, and estimate the rest
        #[arg(long, value_name = "KEYS", default_value_t = 50_000, env = "KVS_LARGEST_SAMPLE",
              value_parser = clap::value_parser!(u64).range(1..))]
        sample: u64,
    },
    /// Sample the requests of all members and shards, and print the busiest keys, prefixes, commands and clients
    #[command(after_help = "Examples:\n  kvs-client busiest\n  kvs-client busiest --seconds 30 --limit 3 -o json")]
    Busiest {
        /// The duration of the sample
        #[arg(long, value_name = "SECONDS", default_value_t = 3, env = "KVS_BUSIEST_SECONDS",
              value_parser = clap::value_parser!(u32).range(1..=3_600))]
        seconds: u32,
        /// The number of lines in each list
        #[arg(long, value_name = "NUMBER", default_value_t = 10, env = "KVS_BUSIEST_LIMIT")]
        limit: usize,
    },
    /// Run any command of Redis, such as HGETALL; at the prompt, type the command alone
    #[command(
        after_help = "Examples:\n  kvs-client redis LLEN jobs\n  kvs-client redis CLIENT LIST --store default/quickstart"
    )]
    Redis {
        /// The command and its arguments; write `--` before words that begin with a hyphen, except numbers
        #[arg(value_name = "WORD", required = true, allow_negative_numbers = true,
              value_parser = OsStringValueParser::new().map(without_mark))]
        words: Vec<OsString>,
    },
    /// Print each change of the keys that begin with a prefix, with its position; end with Ctrl-C
    #[command(
        after_help = "Examples:\n  kvs-client watch user/\n  kvs-client watch user/ --after \"$position\" -o json"
    )]
    Watch(WatchFlags),
    /// Apply several changes atomically: after a crash, either all changes are stored or none
    #[command(
        after_help = "Examples:\n  kvs-client batch set user/1 Alice set user/2 Bob rm note\n  kvs-client batch < changes.jsonl"
    )]
    Batch {
        #[command(flatten)]
        changes: BatchWords,
        /// Store each VALUE itself, even if it is `-`, or `@` and the name of a file
        #[arg(long, env = "KVS_BATCH_LITERAL", value_parser = BoolishValueParser::new())]
        literal: bool,
    },
    /// Print the address, response time and state of a server
    #[command(after_help = "Examples:\n  kvs-client status\n  kvs-client status --watch --every 5")]
    Status {
        /// Print the activity of all members every second: requests, latencies, pool, log, compaction; end with Ctrl-C
        #[arg(long, env = "KVS_STATUS_WATCH", value_parser = BoolishValueParser::new())]
        watch: bool,
        /// With --watch, the time between updates
        #[arg(long, value_name = "SECONDS", default_value_t = 1, env = "KVS_STATUS_EVERY",
              value_parser = clap::value_parser!(u32).range(1..=3_600))]
        every: u32,
        /// With --watch, exit after this many intervals
        #[arg(long, value_name = "NUMBER", env = "KVS_STATUS_COUNT")]
        count: Option<u64>,
        /// Print the slow log instead: the last slow requests, with the time that each step took
        #[arg(long, env = "KVS_STATUS_SLOW", value_parser = BoolishValueParser::new(), conflicts_with = "watch")]
        slow: bool,
    },
}

/// The arguments of `scan` and `keys`.
#[derive(Debug, Args)]
pub(crate) struct ScanFlags {
    /// The prefix of the keys; by default all keys
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, allow_negative_numbers = true)]
    pub(crate) prefix: OsString,
    /// The maximum number of keys to print
    #[arg(long, value_name = "NUMBER", env = "KVS_SCAN_LIMIT")]
    pub(crate) limit: Option<u64>,
    /// Print the values, too; leaves out hashes, lists, sets, sorted sets and streams
    #[arg(long, env = "KVS_SCAN_VALUES", value_parser = BoolishValueParser::new())]
    pub(crate) values: bool,
}

/// The arguments of `watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchFlags {
    /// The prefix of the keys; by default all keys
    #[arg(value_name = "PREFIX", default_value = "", hide_default_value = true, allow_negative_numbers = true)]
    pub(crate) prefix: OsString,
    /// Begin after this position of an earlier watch; by default with the next change
    #[arg(long, value_name = "POSITION", env = "KVS_WATCH_AFTER")]
    pub(crate) after: Option<String>,
    /// Exit after this many changes
    #[arg(long, value_name = "NUMBER", env = "KVS_WATCH_COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: Option<u64>,
}

/// The condition and the expiry of a `set`.
#[derive(Debug, Args)]
pub(crate) struct SetOptions {
    /// The key expires after this time, such as 500ms, 30s, 15m, 12h or 7d
    #[arg(long, value_name = "TIME", env = "KVS_SET_TTL", value_parser = expiry)]
    pub(crate) ttl: Option<Expiry>,
    /// Store the value only if the key does not exist
    #[arg(long, env = "KVS_SET_IF_MISSING", value_parser = BoolishValueParser::new())]
    #[arg(conflicts_with_all = ["if_present", "if_value"])]
    if_missing: bool,
    /// Store the value only if the key exists
    #[arg(long, env = "KVS_SET_IF_PRESENT", value_parser = BoolishValueParser::new(), conflicts_with = "if_value")]
    if_present: bool,
    /// Store the value only if the key currently has exactly this value
    #[arg(long, value_name = "VALUE", env = "KVS_SET_IF_VALUE", allow_negative_numbers = true)]
    if_value: Option<OsString>,
}

impl SetOptions {
    /// The condition that the key's current value must meet.
    pub(crate) fn condition(&self) -> Expected {
        match &self.if_value {
            Some(value) => Expected::Value(value.as_bytes().to_vec()),
            None if self.if_missing => Expected::Missing,
            None if self.if_present => Expected::Present,
            None => Expected::Anything,
        }
    }
}

/// Parses the argument BY of the command `add`.
fn whole_number(text: &str) -> Result<i64, &'static str> {
    text.parse().map_err(|_| "BY is a whole number of at most 64 bits, such as 5 or -5")
}
