//! Defines the arguments of `import` and `export`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{Args, ValueEnum};

use super::expiry::duration;
use crate::connection::redis::{RedisAccess, with_export_variable};

/// The format of a file with entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum FileFormat {
    /// One JSON object a line; `import` also reads arrays and indented objects
    Jsonl,
    /// A line `key,value,encoding`, then one entry a line; the encoding is empty for text, `base64` for other bytes; only strings
    Csv,
}

impl FileFormat {
    /// The name of the format, as `--format` accepts it.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Jsonl => "jsonl",
            Self::Csv => "csv",
        }
    }
}

/// What the name of a file says about its content.
pub(crate) struct FileName {
    /// The extension in lower case; of a compressed file, the extension before `.gz`.
    pub(crate) extension: String,
    pub(crate) is_gzip: bool,
}

impl FileName {
    /// Reads the extensions of a path.
    pub(crate) fn of(file: &Path) -> Self {
        let name = file.to_string_lossy().to_lowercase();
        let plain = name.strip_suffix(".gz");
        let extension = Path::new(plain.unwrap_or(&name)).extension().unwrap_or_default();
        Self { extension: extension.to_string_lossy().into_owned(), is_gzip: plain.is_some() }
    }

    /// The format that the extension stands for, if any.
    pub(crate) fn format(&self) -> Option<FileFormat> {
        match self.extension.as_str() {
            "csv" | "tsv" => Some(FileFormat::Csv),
            "json" | "jsonl" | "ndjson" => Some(FileFormat::Jsonl),
            _ => None,
        }
    }
}

/// The ways in which a copy can differ from its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Loss {
    /// Lines that are missing from an export or a dump, as after a cut or `head`
    Lines,
    /// An empty input, or a --prefix that matches no key
    Empty,
    /// Keys that can't be copied, such as the types of modules
    Keys,
    /// Hashes, lists, sets, sorted sets and streams, which CSV can't hold
    Collections,
    /// The expiry of keys, which CSV can't hold
    Expiry,
    /// The expiry of hash fields, if the target can't keep it
    FieldExpiry,
    /// Functions that can't be copied
    Functions,
    /// Jobs that are on their way to a worker, and would not return to their queue in the copy
    HeldJobs,
    /// Writes during the copy, which it can have only in part
    Writes,
    /// Keys that only the target has, and that may be outdated
    ExtraKeys,
    /// The databases of Redis above 15, or those in an ignored column of a CSV file
    Databases,
    /// The keys of the other primaries of a Redis Cluster
    OtherPrimaries,
    /// Keys that Redis or the store evicts meanwhile
    Evicted,
    /// Whatever an undetected failover, eviction or write loses, where the source does not report them
    Unchecked,
}

/// The arguments of `import`.
#[derive(Debug, Default, Args)]
pub(crate) struct ImportFlags {
    /// The file, the directory of an AOF, or `-` for standard input; JSON and CSV can be compressed with gzip
    #[arg(value_name = "FILE", required_unless_present = "from_redis", conflicts_with = "from_redis")]
    pub(crate) file: Option<PathBuf>,
    /// The format of the file; by default its name and its content decide
    #[arg(long, value_name = "FORMAT", env = "KVS_IMPORT_FORMAT")]
    pub(crate) format: Option<FileFormat>,
    /// Save the progress in FILE.resume, and continue from there if that file exists
    #[arg(long, env = "KVS_IMPORT_RESUME", value_parser = BoolishValueParser::new(), conflicts_with = "from_redis")]
    pub(crate) resume: bool,
    /// Keep the values of keys that exist already
    #[arg(long, env = "KVS_IMPORT_IF_MISSING", value_parser = BoolishValueParser::new())]
    pub(crate) if_missing: bool,
    /// The server that reads an RDB or AOF file [default: valkey-server, then redis-server]
    #[arg(long, value_name = "PROGRAM", env = "KVS_IMPORT_RDB_READER")]
    pub(crate) rdb_reader: Option<PathBuf>,
    /// A module that the reader of an RDB or AOF file loads, such as rejson.so; can be repeated
    #[arg(long, value_name = "FILE", env = "KVS_IMPORT_RDB_MODULE")]
    pub(crate) rdb_module: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) redis: RedisFlags,
}

/// The arguments of `import` for a Redis server.
#[derive(Debug, Default, Args)]
pub(crate) struct RedisFlags {
    /// Copy the keys of this running Redis or Valkey server: HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE
    // The address can have a password, so neither help nor errors show it.
    #[arg(long, value_name = "ADDRESS", env = "KVS_IMPORT_FROM_REDIS")]
    pub(crate) from_redis: Option<String>,
    /// With --from-redis, copy each database into its own even if the address names one; --delete-extra then covers all
    #[arg(long, env = "KVS_IMPORT_ALL_DATABASES", value_parser = BoolishValueParser::new(), requires = "from_redis")]
    #[arg(conflicts_with = "file")]
    pub(crate) all_databases: bool,
    /// With --from-redis, keep copying changes; Ctrl-C or SIGTERM copies the last ones and ends the command
    #[arg(long, env = "KVS_IMPORT_FOLLOW", value_parser = BoolishValueParser::new(), requires = "from_redis")]
    #[arg(conflicts_with_all = ["file", "if_missing", "verify"])]
    pub(crate) follow: bool,
    /// With --follow, begin although the store has keys, and delete those that Redis does not have
    #[arg(long, env = "KVS_IMPORT_DELETE_EXTRA", value_parser = BoolishValueParser::new(), requires = "follow")]
    #[arg(conflicts_with_all = ["file", "verify"])]
    pub(crate) delete_extra: bool,
    /// With --follow, how long Redis must have no write after Ctrl-C or SIGTERM
    #[arg(long, value_name = "TIME", default_value = "3s", env = "KVS_IMPORT_QUIET_TIME", value_parser = duration)]
    pub(crate) quiet_time: Duration,
    /// Succeed in spite of these losses, separated by commas
    #[arg(long, value_name = "LOSS", value_delimiter = ',', env = "KVS_IMPORT_ACCEPT_LOSS")]
    pub(crate) accept_loss: Vec<Loss>,
    /// With --from-redis, copy nothing, but name the keys that differ between Redis and the store
    #[arg(long, env = "KVS_IMPORT_VERIFY", value_parser = BoolishValueParser::new(), requires = "from_redis")]
    #[arg(conflicts_with_all = ["file", "if_missing"])]
    pub(crate) verify: bool,
    /// With --from-redis or an RDB or AOF file, copy only the keys that begin with this prefix
    #[arg(long, value_name = "PREFIX", default_value = "", hide_default_value = true, env = "KVS_IMPORT_PREFIX")]
    pub(crate) prefix: OsString,
    #[command(flatten)]
    pub(crate) access: RedisAccess,
}

/// The arguments of `export`.
#[derive(Debug, Args)]
#[command(mut_args(with_export_variable))]
pub(crate) struct ExportFlags {
    /// The new file, or `-` for standard output; a name that ends with .gz compresses it
    #[arg(value_name = "FILE", default_value = "-")]
    pub(crate) file: PathBuf,
    /// The prefix of the keys; by default all keys
    #[arg(long, value_name = "PREFIX", default_value = "", hide_default_value = true, env = "KVS_EXPORT_PREFIX")]
    pub(crate) prefix: OsString,
    /// The format; by default csv if the name ends with .csv or .tsv, else jsonl
    #[arg(long, value_name = "FORMAT", env = "KVS_EXPORT_FORMAT")]
    pub(crate) format: Option<FileFormat>,
    /// Save the progress in FILE.resume, and continue from there if that file exists
    #[arg(long, env = "KVS_EXPORT_RESUME", value_parser = BoolishValueParser::new())]
    pub(crate) resume: bool,
    /// In CSV, write an apostrophe before text that a spreadsheet would run, such as =1+1; `import` removes it
    #[arg(long, env = "KVS_EXPORT_ESCAPE_FORMULAS", value_parser = BoolishValueParser::new())]
    pub(crate) escape_formulas: bool,
    /// Copy the keys into this running Redis or Valkey server: HOST:PORT or redis://USER:PASSWORD@HOST:PORT/DATABASE
    // The address can have a password, so neither help nor errors show it.
    #[arg(long, value_name = "ADDRESS", env = "KVS_EXPORT_TO_REDIS")]
    #[arg(conflicts_with_all = ["file", "resume"])]
    pub(crate) to_redis: Option<String>,
    /// With --to-redis, keep copying changes; Ctrl-C or SIGTERM copies the last ones and ends the command
    #[arg(long, env = "KVS_EXPORT_FOLLOW", value_parser = BoolishValueParser::new(), requires = "to_redis")]
    #[arg(conflicts_with_all = ["file", "resume"])]
    pub(crate) follow: bool,
    /// With --follow, how long the store must have no write after Ctrl-C or SIGTERM
    #[arg(long, value_name = "TIME", default_value = "3s", env = "KVS_EXPORT_QUIET_TIME", value_parser = duration)]
    pub(crate) quiet_time: Duration,
    /// With --to-redis, delete the strings in Redis that the store does not have, so that deleted keys stay deleted
    #[arg(long, env = "KVS_EXPORT_DELETE_EXTRA", value_parser = BoolishValueParser::new(), requires = "to_redis")]
    #[arg(conflicts_with_all = ["file", "keep_extra"])]
    pub(crate) delete_extra: bool,
    /// With --to-redis, delete the hashes, lists, sets, sorted sets and streams in Redis that the store does not have
    #[arg(long, env = "KVS_EXPORT_DELETE_EXTRA_COLLECTIONS", value_parser = BoolishValueParser::new())]
    #[arg(requires = "to_redis", conflicts_with = "file")]
    pub(crate) delete_extra_collections: bool,
    /// With --to-redis, keep the keys in Redis that the store does not have
    #[arg(long, env = "KVS_EXPORT_KEEP_EXTRA", value_parser = BoolishValueParser::new(), requires = "to_redis")]
    #[arg(conflicts_with = "file")]
    pub(crate) keep_extra: bool,
    /// Succeed in spite of these losses, separated by commas
    #[arg(long, value_name = "LOSS", value_delimiter = ',', env = "KVS_EXPORT_ACCEPT_LOSS")]
    pub(crate) accept_loss: Vec<Loss>,
    #[command(flatten)]
    pub(crate) redis: RedisAccess,
}
