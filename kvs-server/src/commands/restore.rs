//! Implements `kvs-server restore`, which creates a data directory from a backup and prints the result. The module
//! `data_dir::restored` copies and checks the files.

use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use kvs_engine::backup::Restored;
use kvs_objects::Location;
use kvs_protocol::backup_record::is_sha256;
use kvs_protocol::shards::MAX_SHARDS;
use serde::Serialize;
use serde_json::json;

use super::data_dir::{DataDirArguments, require_kvs};
use super::result::{Verdict, succeed, to_json};
use crate::data_dir::restored::{MARKER_NAME, Outcome, RestoreRequest};
use crate::error::ServerError;

/// See [`Command::Restore`](super::Command::Restore).
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// The directory that `backup` created, or a URL such as s3://BUCKET/PATH, which uses the AWS_* environment variables
    #[arg(long, value_name = "DIR")]
    from: PathBuf,

    /// Restore the newest complete backup of one store in DIR. If the data directory was already restored from any
    /// backup, change nothing
    #[arg(long, conflicts_with = "sha256")]
    newest: bool,

    /// With --newest, the store whose backup to restore [default: that of --store, or the only one in DIR]
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "newest")]
    from_store: Option<String>,

    /// Restore the part of this shard. If the backup has no such part, the shard starts empty. A backup without shards
    /// is the part of shard 0
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(..i64::from(MAX_SHARDS)))]
    shard: Option<u32>,

    /// Has no effect. The operator passes this flag with a URL, so that a server without object storage exits with a
    /// usage error
    #[arg(long = "object-storage", hide = true)]
    _object_storage: bool,

    /// The expected SHA-256 of the file DIR.sha256, as printed by the backup. If the checksum differs or the file is
    /// missing, the restore fails
    #[arg(long, value_name = "HEX", value_parser = sha256)]
    sha256: Option<String>,

    /// Assign the restored data to this store, and give the data new IDs [default: the store that was backed up]
    #[arg(long, value_name = "NAMESPACE/NAME")]
    store: Option<String>,

    /// Write one line into this file: the cause if the restore fails, or else the name of the backup that --newest chose,
    /// and the shards that have a part in it
    #[arg(long, value_name = "FILE")]
    pub(super) termination_log: Option<PathBuf>,

    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// The result of `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    totals: Option<Restored>,
    /// Whether the backup has no part for the shard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    empty: bool,
    #[serde(flatten)]
    choice: Choice,
}

/// The termination message of a successful restore.
#[derive(Serialize)]
struct Choice {
    /// The name of the backup that `--newest` chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<String>,
    /// The shards that have a part in the backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shards: Vec<u32>,
}

impl Restore {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let located = self.data_dir.locate()?;
        // A shard is a group from its first start, so a repeated restore finds a member. It then changes nothing.
        let data_dir = if self.shard.is_some() && located.is_member() && located.path.join(MARKER_NAME).exists() {
            located.path
        } else {
            located.refuse_member(
                "nothing was restored; stop all members and empty their data directories, restore into one of them, and \
                 start all members",
            )?;
            require_kvs(self.data_dir.choose_or_new()?, "restore")?
        };
        let (sha256, store, name) = (self.sha256.as_deref(), self.store.as_deref(), data_dir.display());
        let from = Location::parse(&self.from).map_err(|error| ServerError::Configuration(error.to_string()))?;
        let (newest, from_store, shard) = (self.newest, self.from_store.as_deref(), self.shard);
        let request = RestoreRequest { from: &from, newest, from_store, to: &data_dir, sha256, store, shard };
        let Some(Outcome { backup, shards, totals }) = request.run()? else {
            let text = format!(
                "nothing was done: {name} was already restored from {} backup, and keeps all later writes; to get the data of the backup, restore it into another directory",
                if newest { "a" } else { "this" }
            );
            return succeed(out, &if self.json { json!({"restoredBefore": true}).to_string() } else { text });
        };
        let choice = Choice { backup: newest.then(|| backup.name()), shards };
        if let Some(file) = self.termination_log.filter(|_| newest || !choice.shards.is_empty()) {
            // The data is restored, so a failure to name the backup must not fail the pod.
            let _ = std::fs::write(file, format!("{}\n", to_json(&choice)));
        }
        let line = match totals {
            _ if self.json => to_json(&Report { empty: totals.is_none(), totals, choice }),
            Some(Restored { last_sequence, files, bytes, records }) => format!(
                "restored into {name}: {records} records up to sequence {last_sequence}, {files} files of {bytes} bytes, all verified{}",
                choice.backup.map(|backup| format!("; the backup is {backup}")).unwrap_or_default()
            ),
            None => format!("{backup} has no part for this shard, so the shard starts empty in {name}"),
        };
        succeed(out, &line)
    }
}

fn sha256(text: &str) -> Result<String, &'static str> {
    if is_sha256(text) { Ok(text.to_owned()) } else { Err("expected 64 lower-case hexadecimal digits") }
}
