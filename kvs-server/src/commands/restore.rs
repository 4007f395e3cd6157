//! Implements `kvs-server restore`, which creates a data directory from a backup or an archive, and prints the result. The module
//! `data_dir::restored` copies and checks the files.

use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::{Args, ValueEnum};
use kvs_engine::backup::Restored;
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::archive::{Point, Until};
use kvs_objects::origin::whole_store;
use kvs_objects::selection::{self, Absent, Selection};
use kvs_objects::{Location, Source};
use kvs_protocol::archive::MAX_LAG_MS;
use kvs_protocol::backup_record::is_sha256;
use kvs_protocol::hand_over::Successor;
use kvs_protocol::shards::MAX_SHARDS;
use serde::Serialize;
use serde_json::json;

use super::data_dir::{DataDirArguments, require_kvs};
use super::result::{Verdict, succeed, to_json};
use crate::admin::Admin;
use crate::data_dir::in_place::{self, InPlace};
#[cfg(feature = "replication")]
use crate::data_dir::last_writes::LastWrites;
use crate::data_dir::replay::Replayed;
use crate::data_dir::restored::{Filled, MARKER_NAME, Outcome, RestoreRequest, is_interrupted, point_of};
use crate::data_dir::standby_status::StandbyStatus;
use crate::data_dir::{DataDir, own_archive};
use crate::error::ServerError;

/// The result of `--json` if nothing was done.
const RESTORED_BEFORE: &str = r#"{"restoredBefore":true}"#;

/// See [`Command::Restore`](super::Command::Restore).
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("choice").args(["newest", "until", "standby"]))]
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

    /// Restore the store as it was at this time, from the archive in DIR: such as 14:02, '2026-03-01 14:02:30 UTC' or
    /// '10m ago'; or latest; or before-flush
    #[arg(long, value_name = "TIME", conflicts_with = "sha256")]
    until: Option<Until>,

    /// Follow the archive in DIR, and finish when the store is handed over to this name
    #[arg(long, value_name = "NAME", conflicts_with_all = ["sha256", "replace", "shard"])]
    standby: Option<Successor>,

    /// With --standby, report the progress at /status on this address
    #[arg(long, value_name = "IP:PORT", requires = "standby")]
    admin_addr: Option<SocketAddr>,

    /// Replace the data in the data directory, whose server must be stopped. The present data is kept beside it until
    /// a server serves the restored data
    #[arg(long)]
    replace: bool,

    /// Restore only if the data directory has no store. If the archive is empty too, create nothing. Refuse an archive
    /// that belongs to another store, or that a store still writes. The operator runs this before each start
    #[arg(long, hide = true, requires_all = ["until", "store"], conflicts_with_all = ["replace", "from_store"])]
    if_empty: bool,

    /// With --replace, the store's archive, which first gets the writes that it lacks [default: --from, with --until]
    #[arg(long, value_name = "DIR", env = "KVS_RESTORE_ARCHIVE", hide_env_values = true)]
    archive: Option<PathBuf>,

    /// Do only one step of --replace. `kubectl kvs restore` does each step on all shards before the next one
    #[arg(long, hide = true, requires = "replace")]
    only: Option<Step>,

    /// With --newest, --until or --standby, the store whose backup to restore [default: that of --store, or the only one in DIR]
    #[arg(long, value_name = "NAMESPACE/NAME", requires = "choice")]
    from_store: Option<String>,

    /// Restore the part of this shard. If the backup has no such part, the shard starts empty. A backup without shards
    /// is the part of shard 0
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(..i64::from(MAX_SHARDS)))]
    shard: Option<u32>,

    /// The keys that a client will take from the data. Only their flushes count, the data lacks all others, and the
    /// result says which are absent
    #[arg(long, hide = true, env = selection::VARIABLE)]
    #[arg(value_parser = |text: &str| serde_json::from_str::<Selection>(text))]
    select: Option<Selection>,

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

    /// Write one line into this file: the cause if the restore fails, or else the name of the backup that --newest chose
    /// or the time that --until has led to, and the shards that have a part in it
    #[arg(long, value_name = "FILE")]
    pub(super) termination_log: Option<PathBuf>,

    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// A step of `--replace`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Restore beside the data.
    Prepare,
    /// Put the restored data in its place.
    Swap,
    /// On the other members of the group: set the data aside.
    Empty,
}

/// The result of `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    totals: Option<Restored>,
    #[serde(flatten)]
    replayed: Option<Replayed>,
    /// Whether the backup has no part for the shard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    empty: bool,
    #[serde(flatten)]
    choice: Choice,
}

/// The termination message of a successful restore.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Termination<'a> {
    #[serde(flatten)]
    choice: &'a Choice,
    #[serde(skip_serializing_if = "Option::is_none")]
    expired_keys: Option<u64>,
}

/// What a restore has chosen.
#[derive(Serialize)]
struct Choice {
    /// The name of the backup that `--newest` chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    backup: Option<String>,
    /// The point that `--until` has led to, in a form that names it for good.
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
    /// The shards that have a part in the backup.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shards: Vec<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    absent: Option<Absent>,
}

impl Restore {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let located = self.data_dir.locate()?;
        if self.replace {
            return succeed(out, &self.replace(&require_kvs(located, "restore")?)?);
        }
        if self.if_empty {
            return succeed(out, &self.restore_if_empty(&located)?);
        }
        // A shard is a group from its first start, so a repeated restore finds a member. It then changes nothing.
        let data_dir = if self.shard.is_some() && located.is_member() && located.path.join(MARKER_NAME).exists() {
            located.path
        } else {
            located.refuse_member(
                "nothing was restored; stop all members, restore into one of them with --replace, move the data \
                 directories of the others away, and start all members",
            )?;
            require_kvs(self.data_dir.clone().choose_or_new()?, "restore")?
        };
        let line = self.restore(&data_dir, &data_dir);
        if self.json && matches!(line, Err(ServerError::RestoredBefore(_))) {
            succeed(out, RESTORED_BEFORE)?;
        }
        succeed(out, &line?)
    }

    /// Whether a data directory that was restored before is a success, although it may have later writes.
    fn is_repeatable(&self) -> bool {
        // Each release of the operator passes these flags, and runs the restore again when a pod restarts.
        let is_in_pod = self.store.is_some() && self.termination_log.is_some();
        is_in_pod || self.newest || self.standby.is_some() || self.replace || self.if_empty
    }

    /// Restores the store's own archive into a directory without a store. Returns the line to print.
    fn restore_if_empty(&self, located: &DataDir) -> Result<String, ServerError> {
        let path = &located.path;
        let is_interrupted = is_interrupted(path);
        let has_data = located.holds_data()? || path.join(MARKER_NAME).exists();
        if located.is_member() || has_data && !is_interrupted {
            self.repeat_choice(path);
            let text = format!("nothing was done: {} already holds a store", path.display());
            return Ok(if self.json { RESTORED_BEFORE.to_owned() } else { text });
        }
        let data_dir = require_kvs(self.data_dir.clone().choose_or_new()?, "restore")?;
        let from = locate(&self.from)?;
        // The interrupted restore has passed this check, and has all its files.
        if !is_interrupted
            && let Some((store, until)) = self.wanted_store().zip(self.until)
            && !own_archive::may_restore(&from, store, until, &data_dir)?
        {
            let text = format!("the archive in {from} is empty, so the store starts empty");
            return Ok(if self.json { json!({"empty": true}).to_string() } else { text });
        }
        self.restore(&data_dir, &data_dir)
    }

    /// The only store whose data may be restored; `None` leaves the choice to the restore.
    fn wanted_store(&self) -> Option<&str> {
        if self.if_empty {
            return self.store.as_deref().map(|store| whole_store(store, self.shard.unwrap_or(0)));
        }
        self.from_store.as_deref()
    }

    /// Restores beside the data directory, and then swaps the two. Returns the line to print.
    fn replace(&self, data_dir: &Path) -> Result<String, ServerError> {
        if self.only.is_none() {
            in_place::require_store(data_dir)?;
        }
        // The later steps have no access to the source, and may have none to the archive.
        let prepares = self.only.is_none_or(|step| step == Step::Prepare);
        let source = self.until.and(Some(&self.from)).filter(|_| prepares);
        #[cfg_attr(not(feature = "replication"), expect(unused_variables, reason = "only a member has a log"))]
        let archive = self.archive.as_ref().or(source).map(|archive| locate(archive)).transpose()?;
        #[cfg(feature = "replication")]
        let last_writes = LastWrites::archive(data_dir, archive.as_ref());
        let in_place = InPlace::lock(data_dir)?;
        #[cfg(feature = "replication")]
        if let Some(seal) = last_writes.seal.as_ref().filter(|_| prepares || archive.is_some()) {
            // A restore that fails must leave the hand-over to the standby.
            if prepares { seal.check().map(drop) } else { seal.cancel() }?;
        }
        #[cfg(feature = "replication")]
        last_writes.check(self.until, self.shard)?;
        match self.only {
            Some(Step::Swap) => return in_place.swap().map(|()| "the restored data is in place".to_owned()),
            Some(Step::Empty) => return in_place.set_aside().map(|()| "the data was set aside".to_owned()),
            Some(Step::Prepare) | None => {}
        }
        let beside = in_place.prepare()?;
        let discard = |_: &ServerError| drop(std::fs::remove_dir_all(&beside));
        let line = self.restore(&beside, data_dir).inspect_err(discard)?;
        #[cfg(feature = "replication")]
        if let Some(seal) = &last_writes.seal {
            seal.cancel().inspect_err(discard)?;
        }
        #[cfg(feature = "replication")]
        last_writes.record_in(&beside)?;
        if self.only.is_some() {
            return Ok(line);
        }
        in_place.swap()?;
        #[cfg(feature = "replication")]
        let line =
            last_writes.advice().filter(|_| !self.json).iter().fold(line, |line, advice| format!("{line}\n{advice}"));
        Ok(match in_place::leftovers(data_dir).first().filter(|_| !self.json) {
            Some(kept) => format!(
                "{line}\nthe former data is in {}, which the server deletes when it serves, if it may; rename it to keep it",
                kept.display()
            ),
            None => line,
        })
    }

    /// Fills the directory `to`, which will be the data directory `data_dir`. Returns the line to print.
    fn restore(&self, to: &Path, data_dir: &Path) -> Result<String, ServerError> {
        let (sha256, store, name) = (self.sha256.as_deref(), self.store.as_deref(), data_dir.display());
        let from = locate(&self.from)?;
        let newest = self.newest;
        let from_store = self.wanted_store();
        let shard = self.shard;
        let source = Source::of_flags(self.until, newest);
        let status = Arc::new(StandbyStatus::default());
        let _admin = self.admin_addr.map(|addr| Admin::of_standby(addr, store, Arc::clone(&status))).transpose()?;
        let standby = self.standby.map(|name| (name, &*status));
        let database = self.select.as_ref().map(|selection| selection.database);
        // Data that a store will serve must be whole, whatever the environment says.
        let selection = self.select.as_ref().filter(|_| !self.replace && !self.if_empty && standby.is_none());
        let request =
            RestoreRequest { from: &from, source, database, standby, from_store, to, sha256, store, shard, selection };
        let was_complete = to.join(MARKER_NAME).exists();
        let Some(Outcome { backup, shards, point, filled }) = request.run()? else {
            return self.report_earlier_restore(to, data_dir, was_complete);
        };
        let Filled { totals, replayed, absent } = filled;
        if totals.is_none() && self.replace && self.only.is_none() {
            let advice =
                "nothing was replaced; to start the shard empty, restore without --replace into an empty directory";
            return Err(ServerError::Configuration(format!("{backup} has no part for this shard, so {advice}")));
        }
        // Each shard archives its last writes, so the next shard would get a later point.
        if let Some(point) = point.as_ref().filter(|point| self.replace && point.may_move && !shards.is_empty()) {
            return Err(ServerError::Configuration(format!(
                "all shards need the same exact time, so nothing was replaced; run this command for each shard, which \
                 archives its last writes, and then use the time that the last one names; so far it is --until {}",
                point.until
            )));
        }
        let until = point.as_ref().map(|point| point.until.to_string());
        let choice = Choice { backup: newest.then(|| backup.name()), until, shards, absent };
        self.write_choice(&choice, replayed.map_or(0, |replayed| replayed.expired_keys));
        Ok(match (totals.clone(), point.zip(replayed)) {
            _ if self.json => to_json(&Report { empty: totals.is_none(), totals, replayed, choice }),
            (Some(_), _) if choice.absent.is_some() => format!("restored into {name}: only the selected keys"),
            _ if let Some((to, time)) = self.standby.zip(choice.until.as_ref()) => {
                format!("restored into {name}: the store as of {time}, which was handed over to {to}")
            }
            (_, Some((point, replayed))) => format!("restored into {name}: {}", describe(&point, replayed)),
            (Some(Restored { last_sequence, files, bytes, records }), None) => format!(
                "restored into {name}: {records} records up to sequence {last_sequence}, {files} files of {bytes} bytes, all verified{}",
                choice.backup.map(|backup| format!("; the backup is {backup}")).unwrap_or_default()
            ),
            (None, None) => format!("{backup} has no part for this shard, so the shard starts empty in {name}"),
        })
    }

    /// Returns the line to print if an earlier run has filled `to`. Unless that run `was_complete`, this one has
    /// finished it.
    fn report_earlier_restore(&self, to: &Path, data_dir: &Path, was_complete: bool) -> Result<String, ServerError> {
        let name = data_dir.display();
        let text = if was_complete {
            format!(
                "nothing was done: {name} was already restored from {} backup, and keeps all later writes; to get the \
                 data of the backup, add --replace, or restore it into another directory",
                if self.newest { "a" } else { "this" }
            )
        } else {
            format!("restored into {name}: finished an interrupted restore")
        };
        if was_complete && !self.is_repeatable() {
            return Err(ServerError::RestoredBefore(text));
        }
        self.repeat_choice(to);
        Ok(if self.json { RESTORED_BEFORE.to_owned() } else { text })
    }

    /// Writes the termination message of an earlier restore from an archive into this directory.
    fn repeat_choice(&self, directory: &Path) {
        if let Some((until, shards)) = point_of(directory) {
            self.write_choice(&Choice { backup: None, until: Some(until), shards, absent: None }, 0);
        }
    }

    /// Writes the termination message, if the restore has chosen something.
    fn write_choice(&self, choice: &Choice, expired_keys: u64) {
        let has_chosen =
            choice.backup.is_some() || choice.until.is_some() || !choice.shards.is_empty() || choice.absent.is_some();
        if let Some(file) = self.termination_log.as_ref().filter(|_| has_chosen) {
            let message = Termination { choice, expired_keys: Some(expired_keys).filter(|keys| *keys > 0) };
            // The data is restored, so a failure to name the backup must not fail the pod.
            let _ = std::fs::write(file, format!("{}\n", to_json(&message)));
        }
    }
}

pub(super) fn locate(argument: &Path) -> Result<Location, ServerError> {
    Location::parse(argument).map_err(|error| ServerError::Configuration(error.to_string()))
}

fn describe(point: &Point, Replayed { entries, keys, expired_keys }: Replayed) -> String {
    let flush = if point.flush.is_some() { ", before the flush" } else { "" };
    let expired =
        if expired_keys > 0 { format!("; {expired_keys} of the keys have expired since") } else { String::new() };
    let time = Zone::local().plain(point.at);
    let end = point.end.filter(|end| point.flush.is_some() && *end + MAX_LAG_MS < time::now());
    let end =
        end.map(|end| format!("; the archive ends at {}, so it lacks any flush since then", Zone::local().plain(end)));
    let others = (point.parts.len() > 1).then(|| format!("; restore the other shards with --until {}", point.until));
    let notes: String = end.into_iter().chain(others).collect();
    format!("{keys} keys as of {time}{flush}, from a base and {entries} entries, all verified{expired}{notes}")
}

fn sha256(text: &str) -> Result<String, &'static str> {
    if is_sha256(text) { Ok(text.to_owned()) } else { Err("expected 64 lower-case hexadecimal digits") }
}
