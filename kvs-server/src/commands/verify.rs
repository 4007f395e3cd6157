//! Implements `kvs-server verify`, which checks a store or a backup for damage and prints a report. The command never
//! changes keys or values.

use std::io::Write;
use std::path::Path;

use clap::Args;
use kvs_engine::verify::{FindingKind, Report};
use kvs_engine::{Backend, Scan};
use kvs_objects::Location;
use kvs_objects::shards::{PartList, part_name};
use kvs_protocol::names::EngineName;

use super::data_dir::{DataDirArguments, MEMBER_REMEDY, Mode};
use super::result::{Verdict, stdout_error, succeed, to_json};
use crate::data_dir::parts::Source;
use crate::error::ServerError;

/// See [`Command::Verify`](super::Command::Verify).
#[derive(Debug, Args)]
pub struct Verify {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,
}

impl Verify {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        #[cfg(feature = "replication")]
        if let Some(member) = Some(self.data_dir.locate()?).filter(crate::data_dir::DataDir::is_member) {
            return self.print(out, &kvs_raft::verify_member(&member.path)?, true);
        }
        if let Some(backup) = Some(self.data_dir.locate()?).filter(crate::data_dir::DataDir::has_parts) {
            return self.print(out, &verify_parts(&backup.path)?, false);
        }
        let data_dir = self.data_dir.clone().choose()?;
        if data_dir.engine == EngineName::Sled {
            return read_all(&*self.data_dir.open(Mode::Read, None)?, self.json, out);
        }
        self.print(out, &kvs_engine::verify::verify(&data_dir.path)?, false)
    }

    fn print(&self, out: &mut dyn Write, report: &Report, is_member: bool) -> Result<Verdict, ServerError> {
        if self.json {
            #[derive(serde::Serialize)]
            struct Verified<'a> {
                sound: bool,
                #[serde(flatten)]
                report: &'a Report,
            }
            writeln!(out, "{}", to_json(&Verified { sound: report.is_sound(), report })).map_err(stdout_error)?;
        } else {
            print_report(out, report, is_member).map_err(stdout_error)?;
        }
        Ok(if report.is_sound() { Verdict::Sound } else { Verdict::Damaged })
    }
}

/// Checks each part of a backup with shards, and adds up the reports. The last sequence is that of shard 0.
fn verify_parts(backup: &Path) -> Result<Report, ServerError> {
    let source = Source::open(Location::Local(backup.to_owned()), None)?;
    let mut all = Report::default();
    for shard in source.list.iter().flat_map(PartList::shards) {
        source.require_part(shard)?;
        let part = kvs_engine::verify::verify(backup.join(part_name(shard)))?;
        all.findings.extend(part.findings);
        all.further_damage += part.further_damage;
        all.files += part.files;
        all.bytes += part.bytes;
        all.records += part.records;
        if shard == 0 {
            all.last_sequence = part.last_sequence;
        }
    }
    Ok(all)
}

fn print_report(out: &mut dyn Write, report: &Report, is_member: bool) -> std::io::Result<()> {
    for finding in &report.findings {
        let line = finding.to_string();
        // The engine recommends `repair` for damaged records, but a member may get a copy without a loss.
        match line.strip_suffix(FindingKind::DamagedRecord.remedy()).filter(|_| is_member) {
            Some(damage) => writeln!(out, "{damage}{MEMBER_REMEDY}")?,
            None => writeln!(out, "{line}")?,
        }
    }
    if report.further_damage > 0 {
        writeln!(out, "damaged: {} more regions", report.further_damage)?;
    }
    let word = if report.is_sound() { "sound" } else { "damaged" };
    let Report { files, bytes, records, last_sequence, .. } = report;
    writeln!(
        out,
        "{word}: {files} files, {bytes} bytes, {records} intact records, the last with sequence {last_sequence}"
    )
}

/// Checks a sled store by reading all its entries and elements, because sled has no verification of its own.
fn read_all(store: &dyn Backend, is_json: bool, out: &mut dyn Write) -> Result<Verdict, ServerError> {
    let entries =
        kvs_engine::dump::for_each_line::<ServerError>(store, Scan::default(), &|_| true, u64::MAX, &mut |_| Ok(()))?;
    store.close()?;
    if is_json {
        return succeed(out, &to_json(&serde_json::json!({ "readable": true, "entries": entries })));
    }
    let caution = "sled can't tell an incomplete last write from earlier damage, so entries may be missing";
    succeed(out, &format!("readable: {entries} entries; {caution}"))
}
