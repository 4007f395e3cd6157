//! The panels that compare the shards of a store. A query adds a figure to `0 * kvs_shard_slots`, which has the label
//! `shard` and exists only on servers with shards.

use super::panel::Scale::{Count, Rate, Share};
use super::panel::{Panel, Scale, lines};

const LEGEND: &str = "{{namespace}}/{{kvsstore}}: shard {{shard}}";

/// A panel that is empty for a store without shards.
const fn panel(
    title: &'static str,
    scale: Scale,
    queries: &'static [(&'static str, &'static str)],
    description: &'static str,
) -> Panel {
    Panel { may_be_empty: true, ..lines(title, scale, queries, description) }
}

pub(super) const PANELS: &[Panel] = &[
    panel(
        "Slots by shard",
        Count,
        &[("max by (namespace, kvsstore, shard) (kvs_shard_slots{W})", LEGEND)],
        "How many of the 16,384 slots does each shard serve?",
    ),
    panel(
        "Keys by shard",
        Count,
        &[(
            "max by (namespace, kvsstore, shard) (0 * kvs_shard_slots{W} + ignoring (shard) group_left () \
             kvs_engine_keys{W})",
            LEGEND,
        )],
        "Are the keys spread evenly over the shards?",
    ),
    panel(
        "Requests by shard",
        Rate,
        &[(
            "sum by (namespace, kvsstore, shard) (0 * kvs_shard_slots{W} + ignoring (shard) group_left () sum without \
             (op, outcome) (rate(kvs_requests_total{W}[R])))",
            LEGEND,
        )],
        "Does one shard get more requests than the others?",
    ),
    panel(
        "CPU by shard",
        Share,
        &[(
            "max by (namespace, kvsstore, shard) (0 * kvs_shard_slots{W} + ignoring (shard) group_left () \
             rate(process_cpu_seconds_total{W}[R]))",
            LEGEND,
        )],
        "How many cores does the busiest member of each shard use?",
    ),
    panel(
        "Slots to move and without an owner",
        Count,
        &[
            (
                "max by (namespace, kvsstore) (kvs_shard_slots_to_move{W,shard=\"0\"})",
                "to move: {{namespace}}/{{kvsstore}}",
            ),
            (
                "max by (namespace, kvsstore) (kvs_shard_slots_without_owner{W,shard=\"0\"})",
                "without an owner: {{namespace}}/{{kvsstore}}",
            ),
        ],
        "How far is a store from its number of shards, and does shard 0 reach the owner of each slot?",
    ),
    panel(
        "Records copied in the current move",
        Count,
        &[("max by (namespace, kvsstore, shard) (kvs_shard_copied_records{W})", LEGEND)],
        "Does the move make progress?",
    ),
];
