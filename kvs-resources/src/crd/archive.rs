//! Defines `spec.archive`, which keeps every write of a store for a restore to any time. The doc comments become
//! descriptions in the CRD.

use std::time::Duration;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::backup::BackupTarget;

/// The value of `keep` if it is not set, in minutes.
const DEFAULT_KEEP_MINUTES: u64 = 7 * DAY_MINUTES;
const DAY_MINUTES: u64 = 24 * 60;

/// The archive of a store.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Archive {
    /// Where the archive is written to. A bucket can also hold the store's backups. A PVC with ReadWriteOnce can't,
    /// because the archiver keeps it mounted.
    pub target: BackupTarget,

    /// How far back a restore must be possible, in minutes (min), hours (h), days (d) or weeks (w), such as 36h.
    /// Defaults to 7d.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,3}(min|[mhdw])$')").message(
        "keep must be a number from 1 to 9999 with the unit min (minutes), h (hours), d (days) or w (weeks), such as 36h, 30d or 2w"
    ))]
    // Other operators read `m` as months. A stored value stays valid, and means minutes.
    #[x_kube(validation = Rule::new("!self.endsWith('m') || oldSelf == optional.of(self)").optional_old_self(true).message(
        "keep has the ambiguous unit m; write min for minutes, such as 3min, or days for months, such as 90d"
    ))]
    pub keep: Option<String>,

    /// Whether a store without volumes first restores latest from this archive. Defaults to true. The store then starts
    /// empty only if the archive is empty, and otherwise waits and says why. spec.bootstrap takes precedence. A change
    /// restarts no pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_if_empty: Option<bool>,
}

impl Archive {
    /// The value of `keep`, or its default.
    #[must_use]
    pub fn keep_duration(&self) -> Duration {
        let units = [("min", 1), ("m", 1), ("h", 60), ("d", DAY_MINUTES), ("w", 7 * DAY_MINUTES)];
        let minutes = units.into_iter().find_map(|(unit, length)| Some(self.keep_in(unit)? * length));
        Duration::from_mins(minutes.unwrap_or(DEFAULT_KEEP_MINUTES))
    }

    /// The value of `keep` for the archiver. Weeks become days, which every image accepts. `min` becomes `m`, so that
    /// the archiver does not restart when a user spells out that unit.
    #[must_use]
    pub fn keep_for_archiver(&self) -> Option<String> {
        let days = self.keep_in("w").map(|weeks| format!("{}d", 7 * weeks));
        let minutes = self.keep_in("min").map(|minutes| format!("{minutes}m"));
        days.or(minutes).or_else(|| self.keep.clone())
    }

    /// The archive in the spec of a shard. It lacks a `keep` with the unit `m`, which a new KvsStore can't have. Only the
    /// store that owns the shards runs an archiver.
    #[must_use]
    pub fn for_shard(&self) -> Self {
        Self { keep: self.keep.clone().filter(|keep| !keep.ends_with('m')), ..self.clone() }
    }

    /// Warns if a stored `keep` has the unit `m` and is below one hour, because other operators read `m` as months.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let count = self.keep_in("m").filter(|minutes| *minutes < 60)?;
        let plural = if count == 1 { "" } else { "s" };
        Some(format!(
            "spec.archive.keep {count}m means {count} minute{plural}, so all older history is deleted; for {count} \
             month{plural}, write {}d, and otherwise {count}min",
            30 * count
        ))
    }

    /// The number in `keep`, if it has this unit.
    fn keep_in(&self, unit: &str) -> Option<u64> {
        self.keep.as_ref()?.strip_suffix(unit)?.parse::<u16>().ok().map(u64::from)
    }
}
