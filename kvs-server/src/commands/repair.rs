//! Implements `kvs-server repair`, which reports the losses in a damaged store and saves the intact data into a new
//! directory. With `--replace`, the new directory becomes the data directory, and the damaged one is renamed. The
//! damaged data is never changed.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use kvs_engine::repair::{Loss, Plan, Repaired, Then};
use kvs_protocol::termination::TERMINATION_MESSAGE_LIMIT_BYTES;

use super::data_dir::{DataDirArguments, MEMBER_REMEDY, local_directory, require_kvs};
use super::result::{Verdict, stdout_error, to_json};
use crate::data_dir::DataDir;
use crate::data_dir::replaced::{finish_interrupted, replace};
use crate::error::ServerError;

/// See [`Command::Repair`](super::Command::Repair).
#[derive(Debug, Args)]
pub struct Repair {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// Only report which data would be saved and lost; this is the default without --to and --replace
    #[arg(long)]
    dry_run: bool,

    /// Save the intact data into this directory, which must be empty or missing
    #[arg(long, value_name = "DIR", value_parser = local_directory(), conflicts_with = "dry_run")]
    to: Option<PathBuf>,

    /// Replace the damaged data directory by one with the intact data, and keep the damaged one as DIR.damaged
    #[arg(long, conflicts_with_all = ["dry_run", "to"])]
    replace: bool,

    /// Write the report as one JSON object of at most 4,096 bytes into this file, with as many losses as fit; if the
    /// repair fails, write one line with the cause instead
    #[arg(long, value_name = "FILE")]
    pub(super) termination_log: Option<PathBuf>,

    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    saved_keys: u64,
    records: u64,
    without_manifest: bool,
    losses: &'a [Loss],
    #[serde(skip_serializing_if = "Option::is_none")]
    repaired: Option<&'a Repaired>,
    /// The number of losses that this report omits to stay within its size limit.
    #[serde(skip_serializing_if = "is_zero")]
    losses_left_out: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Report<'_> {
    /// The report as JSON. Drops losses from the end of the list until the text fits into `limit_bytes`.
    fn within(mut self, limit_bytes: usize) -> String {
        loop {
            let text = to_json(&self);
            let [kept @ .., _] = self.losses else { return text };
            if text.len() <= limit_bytes {
                return text;
            }
            (self.losses, self.losses_left_out) = (kept, self.losses_left_out + 1);
        }
    }
}

/// Adds the files of a member to a repaired directory.
type Finish = Box<dyn Fn(&Path) -> io::Result<()>>;

impl Repair {
    fn plan(&self, located: &DataDir) -> Result<(Plan, Finish), ServerError> {
        #[cfg(feature = "replication")]
        if located.is_member()
            && let Some((plan, member)) = kvs_raft::MemberRepair::plan(&located.path)?
        {
            use crate::data_dir::{identity::IDENTITY_NAME, replaced::copy_note};
            let is_in_place = self.replace;
            let finish = move |repaired: &Path| {
                // A member that has received its store reports the id that came with it.
                copy_note(&member.store, repaired, IDENTITY_NAME)?;
                member.record_origin(repaired, is_in_place)
            };
            return Ok((plan, Box::new(finish)));
        }
        located.refuse_member(MEMBER_REMEDY)?;
        let data_dir = require_kvs(self.data_dir.clone().choose()?, "repair")?;
        Ok((kvs_engine::repair::plan(data_dir)?, Box::new(|_| Ok(()))))
    }

    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let located = self.data_dir.locate()?;
        if self.replace {
            finish_interrupted(&located.path)?;
        }
        let ((plan, finish), data_dir) = (self.plan(&located)?, located.path);
        let repaired = match &self.to {
            Some(to) => {
                let repaired = plan.save_into(to)?;
                finish(to).map_err(|error| ServerError::io(format!("cannot write into {}", to.display()), error))?;
                Some(repaired)
            }
            None if self.replace => replace(&data_dir, &plan, &finish)?,
            None => None,
        };
        let to = self.to.as_deref().or_else(|| self.replace.then_some(data_dir.as_path()));
        let Plan { saved_keys, records, without_manifest, ref losses, further_damage: losses_left_out, .. } = plan;
        let repaired = repaired.as_ref();
        let report = Report { saved_keys, records, without_manifest, losses, repaired, losses_left_out };
        if self.json {
            writeln!(out, "{}", to_json(&report)).map_err(stdout_error)?;
        } else {
            print(out, &plan, to, repaired).map_err(stdout_error)?;
            if self.replace && repaired.is_some() {
                writeln!(out, "the damaged data is kept in {}.damaged", data_dir.components().as_path().display())
                    .map_err(stdout_error)?;
            }
        }
        if let Some(path) = &self.termination_log
            && let Err(error) = std::fs::write(path, report.within(TERMINATION_MESSAGE_LIMIT_BYTES))
        {
            // A warning is enough, because the report is also printed to standard output.
            tracing::warn!(%error, path = %path.display(), "cannot write the termination log");
        }
        Ok(if plan.loses_data() { Verdict::Damaged } else { Verdict::Sound })
    }
}

fn print(out: &mut dyn Write, plan: &Plan, to: Option<&Path>, repaired: Option<&Repaired>) -> io::Result<()> {
    for loss in &plan.losses {
        let finding = &loss.finding;
        let word = if loss.loses_data() { "lost" } else { "damaged" };
        write!(out, "{word}: {} at byte {}, {} bytes", finding.file.display(), finding.offset, finding.bytes)?;
        if loss.last_sequence > 0 {
            write!(out, ", sequences {} to {}", loss.first_sequence, loss.last_sequence)?;
        }
        writeln!(out, ": {}", finding.reason)?;
        for key in &loss.keys {
            let what = if key.was_removal { "a removal of" } else { "a value of" };
            let then = match key.then {
                Then::NothingIsLost => "a newer record is intact, nothing is lost",
                Then::OlderValue => "an older value comes back",
                Then::RemovedKeyComesBack => "the removed key comes back",
                Then::Missing => "the key will be missing",
            };
            writeln!(out, "  {what} {:?}: {then}", key.key)?;
        }
        if loss.others {
            writeln!(
                out,
                "  records with unreadable keys: these keys lose their newest value, or come back although removed"
            )?;
        }
    }
    if plan.further_damage > 0 {
        writeln!(out, "lost: {} more damaged regions", plan.further_damage)?;
    }
    if plan.without_manifest {
        writeln!(out, "caution: without a manifest, values that a compaction had dropped may come back")?;
    }
    let Plan { saved_keys, records, .. } = plan;
    match (to, repaired) {
        (Some(to), Some(repaired)) => {
            writeln!(out, "saved: {} keys into {}, from {records} intact records", repaired.keys, to.display())
        }
        _ => {
            let hint = if to.is_some() { " because the store is intact" } else { ", --to DIR saves them" };
            writeln!(out, "would save: {saved_keys} keys, from {records} intact records; nothing was written{hint}")
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_engine::verify::{Finding, FindingKind};

    use super::*;

    #[test]
    fn long_report_is_truncated_and_counts_omitted_losses() {
        let finding = Finding {
            kind: FindingKind::DamagedRecord,
            file: "data/00000001.log".into(),
            offset: 7,
            bytes: 60,
            sequence: 3,
            reason: "the checksum differs".into(),
        };
        let loss = Loss { finding, first_sequence: 3, last_sequence: 3, keys: Vec::new(), others: false };
        let losses = vec![loss; 100];
        let report_of = |losses| Report {
            saved_keys: 5,
            records: 9,
            without_manifest: false,
            losses,
            repaired: None,
            losses_left_out: 0,
        };
        let text = report_of(&losses).within(TERMINATION_MESSAGE_LIMIT_BYTES);
        let report: serde_json::Value = serde_json::from_str(&text).unwrap();
        let listed = report["losses"].as_array().unwrap().len();
        assert!(text.len() <= TERMINATION_MESSAGE_LIMIT_BYTES && listed > 0, "{} bytes, {listed} losses", text.len());
        assert_eq!(report["lossesLeftOut"], 100 - listed);
        assert!(!report_of(&losses[..1]).within(TERMINATION_MESSAGE_LIMIT_BYTES).contains("lossesLeftOut"));
    }
}
