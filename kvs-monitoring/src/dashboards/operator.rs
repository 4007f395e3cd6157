//! The Operator dashboard: leadership, reconciles, the state of stores and backups.

use super::layout::{Layout, Row};
use super::panel::Scale::{Bytes, Count, Rate, Seconds, Share};
use super::panel::{Dashboard, Panel, lines};
use super::tile::Level::{Critical, Good, Warning};
use super::tile::Tile;

/// The dashboard for the operator.
pub(super) const OPERATOR: Dashboard = Dashboard {
    name: "operator",
    title: "Aryavarth KVS / Operator",
    description: "Does the operator apply changes in time, and if not, why?",
    job: "kvs-operator",
    labels: &["namespace", "pod"],
    lists: "kvs_operator_build_info",
    panels: &LAYOUT.panels::<{ LAYOUT.count() }>(),
};

pub(super) const LAYOUT: Layout = Layout { tiles: TILES, rows: &[Row { title: "", panels: PANELS }] };

const TILES: &[Tile] = &[
    Tile {
        columns: 12,
        ..Tile::new(
            "Leaders",
            Count,
            &[("sum(kvs_operator_leader{S})", "leaders")],
            &[(0.0, Critical), (1.0, Good), (2.0, Critical)],
            "Is there exactly one leader?",
        )
    },
    Tile {
        columns: 12,
        ..Tile::new(
            "Objects waiting for a retry",
            Count,
            &[("max(kvs_operator_objects_in_backoff{S})", "objects")],
            &[(0.0, Good), (1.0, Warning)],
            "How many stores, backups and schedules can the operator not reconcile?",
        )
    },
];

const PANELS: &[Panel] = &[
    lines(
        "Stores",
        Count,
        // A standby operator reports the same stores as the leader, so `max` avoids counting them twice.
        &[("sum by (state) (max by (namespace, state) (kvs_operator_stores{S}))", "{{state}}")],
        "Are there stores that do not serve requests?",
    ),
    Panel {
        may_be_empty: true,
        ..lines(
            "Longest outage",
            Seconds,
            &[(
                "max by (store_namespace, store) (kvs_operator_store_not_ready_seconds{S}) > 0",
                "{{store_namespace}}/{{store}}",
            )],
            "Which stores are unavailable, and for how long?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Lag of standby stores",
            Seconds,
            &[(
                "clamp_min(time() - max by (store_namespace, store) (kvs_operator_standby_timestamp_seconds{S} > 0), 0)",
                "{{store_namespace}}/{{store}}",
            )],
            "How far is a standby behind?",
        )
    },
    lines(
        "Reconciles",
        Rate,
        &[("sum by (result) (rate(kvs_operator_reconcile_duration_seconds_count{S}[R]))", "{{result}}")],
        "How many reconciles run, and how many fail?",
    ),
    lines(
        "Reconcile duration",
        Seconds,
        &[
            (
                "histogram_quantile(0.5, sum by (le) (rate(kvs_operator_reconcile_duration_seconds_bucket{S}[R])))",
                "p50",
            ),
            (
                "histogram_quantile(0.99, sum by (le) (rate(kvs_operator_reconcile_duration_seconds_bucket{S}[R])))",
                "p99",
            ),
        ],
        "How quickly does the operator apply changes?",
    ),
    lines(
        "Reconcile errors",
        Rate,
        &[("sum by (reason) (rate(kvs_operator_reconcile_errors_total{S}[R]))", "{{reason}}")],
        "Why do reconciles fail?",
    ),
    Panel {
        may_be_empty: true,
        ..lines(
            "Writes to the API server",
            Rate,
            &[(
                "sum by (kind, verb, outcome) (rate(kvs_operator_api_writes_total{S}[R]))",
                "{{verb}} {{kind}}: {{outcome}}",
            )],
            "Does the operator write when nothing changes?",
        )
    },
    lines(
        "Watch errors",
        Rate,
        &[("sum by (kind) (rate(kvs_operator_watch_errors_total{S}[R]))", "{{kind}}")],
        "Does the operator receive changes from the API server?",
    ),
    lines(
        "Backups",
        Count,
        &[("sum by (state) (max by (namespace, state) (kvs_operator_backups{S}))", "{{state}}")],
        "Have backups failed?",
    ),
    lines(
        "Backup schedules",
        Count,
        &[("sum by (state) (max by (namespace, state) (kvs_operator_backup_schedules{S}))", "{{state}}")],
        "Are there stores whose last backup is too old?",
    ),
    lines(
        "CPU",
        Share,
        &[("sum by (namespace, pod) (rate(process_cpu_seconds_total{S}[R]))", "{{namespace}}/{{pod}}")],
        "How many cores does the operator use?",
    ),
    lines(
        "Memory",
        Bytes,
        &[("sum by (namespace, pod) (process_resident_memory_bytes{S})", "{{namespace}}/{{pod}}")],
        "How much memory does the operator use?",
    ),
    lines(
        "Versions",
        Count,
        &[("count by (version) (kvs_operator_build_info{S})", "{{version}}")],
        "Which versions are running?",
    ),
];
