//! Defines the flags that `kvs-client history` and `kubectl kvs history` share.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use clap::builder::BoolishValueParser;
use kvs_objects::archive::time;

/// The keys and the times of a history.
#[derive(Debug, Clone, Args)]
pub(crate) struct HistoryQuery {
    /// The key, in database 0 or in that of --db NUMBER
    pub(crate) key: Option<OsString>,
    /// Sum up the changes of all keys with this prefix instead. --db NUMBER alone sums up a database
    #[arg(long, value_name = "PREFIX", env = "KVS_HISTORY_PREFIX", conflicts_with = "key")]
    pub(crate) prefix: Option<OsString>,
    /// The first time, such as 14:00, 2d or a time from a log; by default an hour before --until
    #[arg(long, value_name = "TIME", env = "KVS_HISTORY_SINCE", value_parser = time::parse)]
    pub(crate) since: Option<u64>,
    /// The last time; by default now
    #[arg(long, value_name = "TIME", env = "KVS_HISTORY_UNTIL", value_parser = time::parse)]
    pub(crate) until: Option<u64>,
    /// Print about this many lines of ordinary changes; by default 100 for a key, and 8 for a prefix
    // More lines might not fit into the log of a container.
    #[arg(long, value_name = "LINES", env = "KVS_HISTORY_LIMIT", value_parser = clap::value_parser!(u32).range(1..=20_000))]
    pub(crate) limit: Option<u32>,
    /// The store whose history to list, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME", env = "KVS_HISTORY_FROM_STORE")]
    pub(crate) from_store: Option<String>,
}

/// The arguments of `kvs-client history`.
#[derive(Debug, Args)]
pub(crate) struct LocalHistoryFlags {
    /// The directory of the archive, or a URL such as s3://BUCKET/PATH
    #[arg(long, value_name = "DIR", env = "KVS_HISTORY_FROM")]
    pub(crate) from: PathBuf,
    #[command(flatten)]
    pub(crate) query: HistoryQuery,
    /// Print the first 1024 bytes of each string, too
    #[arg(long, env = "KVS_HISTORY_VALUES", value_parser = BoolishValueParser::new())]
    pub(crate) values: bool,
}
