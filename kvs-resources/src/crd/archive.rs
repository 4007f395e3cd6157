//! Defines `spec.archive`, which keeps every write of a store for a restore to any time. The doc comments become
//! descriptions in the CRD.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::backup::BackupTarget;

/// The archive of a store.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Archive {
    /// Where the archive is written to. A bucket can also hold the store's backups. A PVC with ReadWriteOnce can't,
    /// because the archiver keeps it mounted.
    pub target: BackupTarget,

    /// How far back a restore must be possible, in minutes, hours or days, such as 36h. Defaults to 7d.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 5), regex(pattern = r"^[1-9][0-9]{0,3}[mhd]$"))]
    pub keep: Option<String>,

    /// If true, a store without volumes first restores latest from this archive. It starts empty only if the archive is
    /// empty, and otherwise waits and says why. spec.bootstrap takes precedence. Setting the field restarts no pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_if_empty: Option<bool>,
}
