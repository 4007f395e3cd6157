//! The panels that show the queues. They are empty for a store without queues.

use super::panel::Scale::{Count, Seconds};
use super::panel::{Panel, lines};

const KEY: &str = "{{kvsstore}} db{{db}} {{key}}";
const GROUP: &str = "{{kvsstore}} db{{db}} {{key}} {{group}}";

pub(super) const PANELS: &[Panel] = &[
    Panel {
        may_be_empty: true,
        ..lines(
            "Length of queues",
            Count,
            &[("max by (namespace, kvsstore, db, key) (kvs_queue_length{W})", KEY)],
            "How many jobs wait?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Age of the oldest job",
            Seconds,
            &[("max by (namespace, kvsstore, db, key) (kvs_queue_oldest_job_age_seconds{W})", KEY)],
            "For how long have jobs waited while no worker has taken one?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Lag of consumer groups",
            Count,
            &[("max by (namespace, kvsstore, db, key, group) (kvs_queue_group_lag_entries{W})", GROUP)],
            "How many entries of a stream has a group not yet received?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Pending entries of consumer groups",
            Count,
            &[("max by (namespace, kvsstore, db, key, group) (kvs_queue_group_pending_entries{W})", GROUP)],
            "How many entries has a group received, but not acknowledged?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Redelivery",
            Count,
            &[
                (
                    "max by (namespace, kvsstore, db, key) (kvs_queue_held_jobs{W})",
                    "held: {{kvsstore}} db{{db}} {{key}}",
                ),
                (
                    "max by (namespace, kvsstore, db, key) (increase(kvs_queue_returned_jobs_total{W}[R]))",
                    "returned: {{kvsstore}} db{{db}} {{key}}",
                ),
                (
                    "max by (namespace, kvsstore, db, key) (kvs_queue_abandoned_jobs{W})",
                    "abandoned: {{kvsstore}} db{{db}} {{key}}",
                ),
                (
                    "sum by (namespace, kvsstore) (increase(kvs_queue_unheld_jobs_total{W}[R]))",
                    "without a hold: {{kvsstore}}",
                ),
            ],
            "How many popped jobs have not been confirmed by a worker?",
        )
    },
];
