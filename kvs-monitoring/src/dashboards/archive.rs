//! The panels that show how far the archive of a store reaches. They are empty for a store without an archive.

use super::panel::Scale::{Count, Seconds};
use super::panel::{Panel, lines};

const LEGEND: &str = "{{namespace}}/{{kvsstore}}";

pub(super) const PANELS: &[Panel] = &[
    Panel {
        may_be_empty: true,
        ..lines(
            "Age of the newest archived write",
            Seconds,
            &[("clamp_min(time() - max by (namespace, kvsstore) (kvs_archive_timestamp_seconds{T} > 0), 0)", LEGEND)],
            "How many seconds of writes would be lost with all members?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Age of the oldest archived write",
            Seconds,
            &[("time() - max by (namespace, kvsstore) (kvs_archive_start_timestamp_seconds{T} > 0)", LEGEND)],
            "How far back can a store be restored?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Gaps in the archive",
            Count,
            &[("max by (namespace, kvsstore) (kvs_archive_gaps{T})", LEGEND)],
            "Are there times to which a store can't be restored?",
        )
    },
];
