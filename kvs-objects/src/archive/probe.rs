//! Writes and lists the small objects through which a hand-over finds out that its standby can take over.
//!
//! Invariant: each of these objects is written once, because some buckets refuse to replace an object.

use std::io;

use kvs_protocol::hand_over::{Probe, ProbeReport, Successor};

use super::layout::{Directory, list};
use super::write::write_once;

const STANDBY: &str = "STANDBY.";
const PROBE: &str = "PROBE.";
const RESPONSE: &str = "RESPONSE.";

/// The names of the objects that lie directly in the directory of a timeline.
pub struct Records(Vec<String>);

impl Directory {
    /// Lists `BEGIN`, `END`, the probes and the like, with one request.
    pub fn records(&self) -> io::Result<Records> {
        let files = list(&self.location)?.into_iter().filter(|entry| entry.file.is_some());
        Ok(Records(files.map(|entry| entry.name).collect()))
    }

    /// Records that a standby follows this timeline. The first call for a name tests the right to write.
    pub fn register_standby(&self, name: Successor) -> io::Result<()> {
        write_once(&self.location.join(&format!("{STANDBY}{name}")), &name).map(drop)
    }

    /// Writes a probe, unless the timeline has it. Returns what the timeline shows about it.
    pub fn send_probe(&self, probe: Probe) -> io::Result<ProbeReport> {
        let records = self.records()?;
        if !records.has(&name_of(PROBE, probe)) {
            write_once(&self.location.join(&name_of(PROBE, probe)), &probe)?;
        }
        let standbys = records.0.iter().filter_map(|name| name.strip_prefix(STANDBY)?.parse().ok()).collect();
        Ok(ProbeReport { probe, has_response: records.has(&name_of(RESPONSE, probe)), standbys })
    }

    /// Tells the sender of a probe that its standby can take over.
    pub fn respond(&self, probe: Probe) -> io::Result<()> {
        write_once(&self.location.join(&name_of(RESPONSE, probe)), &probe).map(drop)
    }
}

impl Records {
    /// The names.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.0
    }

    /// Whether an object exists.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|listed| listed == name)
    }

    /// The probes for a standby that have no response.
    #[must_use]
    pub fn open_probes(&self, to: Successor) -> Vec<Probe> {
        let prefix = format!("{PROBE}{to}.");
        let probes = self.0.iter().filter_map(|name| Some(Probe { to, id: name.strip_prefix(&prefix)?.parse().ok()? }));
        probes.filter(|probe| !self.has(&name_of(RESPONSE, *probe))).collect()
    }
}

fn name_of(kind: &str, Probe { to, id }: Probe) -> String {
    format!("{kind}{to}.{id}")
}
