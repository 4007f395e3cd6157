//! The tiles at the top of the overview, which say whether anything is wrong.
//!
//! Invariants:
//! * With several stores selected, a tile shows the worst one; the tiles that count show the sum.
//! * The tiles describe whole stores, so they ignore the variable `pod`.
//! * A tile is green only on evidence. Without TLS, backups, requests or data, it is neutral and says so.
//! * Servers without the label `kvsstore`, as outside of Kubernetes, count as one store.

use super::panel::Scale::{Count, Seconds, Share};
use super::tile::Level::{Critical, Good, Warning};
use super::tile::{Level, TEXT, Tile};
use crate::space::low_space;

/// Aggregates an expression by store.
macro_rules! by_store {
    ($function:literal, $($inner:expr),+) => {
        concat!($function, " by (cluster, namespace, kvsstore) (", $($inner),+, ")")
    };
}

/// The maximum by store of one of the operator's metrics, with the labels that the store's servers have.
macro_rules! of_operator {
    ($series:literal) => {
        by_store!(
            "max",
            "label_replace(label_replace(",
            $series,
            r#", "namespace", "$1", "store_namespace", "(.*)"), "kvsstore", "$1", "store", "(.*)")"#
        )
    };
}

/// The number of servers that each store has. Prometheus does not scrape a pod that is pending or deleted, so the
/// operator's list of unavailable stores adds those without a target.
macro_rules! stores {
    () => {
        concat!(
            "(",
            by_store!("count", "up{T}"),
            " or ",
            of_operator!("kvs_operator_store_not_ready_seconds{O} > 0"),
            " ^ 0)"
        )
    };
}

/// The number of members that each store should have. The remaining members report the size of their group.
macro_rules! expected {
    () => {
        concat!("(", by_store!("max", "kvs_replication_members{T}"), " > ", stores!(), " or ", stores!(), ")")
    };
}

/// Gives an expression the label `text`.
macro_rules! with_text {
    ($text:literal, $($inner:expr),+) => {
        concat!("label_replace(", $($inner),+, r#", "text", ""#, $text, r#"", "", "")"#)
    };
}

/// The value is the lowest share of ready members in a store.
const MEMBERS: &str = concat!(
    "max by (text) (label_join((min(",
    by_store!("sum", "kvs_ready{T}"),
    " / ",
    expected!(),
    " or 0 * ",
    stores!(),
    ") or vector(0))",
    r#" * on () group_left (ready) count_values("ready", sum(kvs_ready{T}) or vector(0))"#,
    r#" * on () group_left (expected) count_values("expected", sum("#,
    expected!(),
    r#") or vector(0)), "text", " of ", "ready", "expected"))"#
);

/// The value is 1 if a store has neither a leader nor a single server that is ready.
const LEADER: &str = concat!(
    "max by (text) (label_replace(",
    with_text!(
        "none",
        "topk(1, ",
        stores!(),
        " ^ 0 unless ",
        by_store!(
            "max",
            "kvs_replication_leader{T} == 1 or (kvs_ready{T} == 1 unless on (cluster, namespace, kvsstore) \
             kvs_replication_members{T})"
        ),
        ")"
    ),
    r#", "text", "none in $1", "kvsstore", "(.+)")"#,
    " or on () ",
    with_text!("one per store", "0 * (count(", by_store!("max", "kvs_replication_leader{T} == 1"), ") > 1)"),
    r#" or on () label_replace(label_replace(0 * topk(1, kvs_replication_leader{T} == 1), "#,
    r#""text", "$1", "instance", "(.+)"), "text", "$1", "pod", "(.+)")"#,
    " or on () ",
    with_text!("not replicated", "0 * count(up{T}) - 1"),
    " or on () ",
    with_text!("no data", "vector(-1)"),
    ")"
);

/// Appends the value -1 for servers that are scraped but give an expression no result.
macro_rules! or_unused {
    ($($inner:expr),+) => {
        concat!($($inner),+, " or 0 * count(kvs_ready{T}) - 1")
    };
}

const FAILED: &str = or_unused!(
    "max(",
    by_store!("sum", r#"rate(kvs_requests_total{T,outcome="failed"}[R])"#),
    " / (",
    by_store!("sum", "rate(kvs_requests_total{T}[R])"),
    " > 0))"
);

macro_rules! p99 {
    ($operation:literal) => {
        or_unused!(
            "max(histogram_quantile(0.99, sum by (cluster, namespace, kvsstore, le) \
             (rate(kvs_request_duration_seconds_bucket{T,op=\"",
            $operation,
            "\"}[R]))) > 0)"
        )
    };
}

/// The age of the last backup of each store that has one. The backups of a deleted store are left out.
macro_rules! backup_ages {
    () => {
        concat!(
            "(clamp_min(time() - ",
            of_operator!("kvs_operator_last_backup_timestamp_seconds{O}"),
            ", 0) and ",
            stores!(),
            ")"
        )
    };
}

/// The stores that can have a KvsBackup of their own. A further shard is in the backup of shard 0.
macro_rules! whole_stores {
    () => {
        concat!("(", stores!(), r#" unless on (cluster, namespace, kvsstore) kvs_shard_slots{T,shard!="0"})"#)
    };
}

/// A late backup is worse than a store without backups, which is often intended. Only an operator that is scraped can
/// tell that a store has no backup.
const BACKUP: &str = concat!(
    "max(",
    backup_ages!(),
    ") >= 26 * 3600 or (0 * count(",
    whole_stores!(),
    " unless ",
    backup_ages!(),
    ") - 2 and count(",
    backup_ages!(),
    ")) or max(",
    backup_ages!(),
    ") or (0 * count(",
    stores!(),
    ") - 1 and count(kvs_operator_backups))"
);

const CERTIFICATE: &str =
    or_unused!("clamp_min(floor((min(kvs_tls_certificate_expiry_timestamp_seconds{T} > 0) - time()) / 86400), 0)");

/// The firing alerts of the selected stores, and those that name no store, such as the operator's.
macro_rules! firing {
    ($labels:literal) => {
        concat!(
            "count(",
            firing!($labels, r#"kvsstore!="",namespace=~"$namespace",kvsstore=~"$kvsstore""#),
            " or ",
            firing!($labels, r#"store!="",store_namespace=~"$namespace",store=~"$kvsstore""#),
            " or ",
            firing!($labels, r#"kvsstore="",store="""#),
            ")"
        )
    };
    ($labels:literal, $stores:literal) => {
        concat!(r#"ALERTS{alertname=~"Kvs.+",alertstate="firing","#, $labels, $stores, "}")
    };
}

/// The value is 1 for warnings and 2 for a critical alert. The recorded series shows that the rules are loaded.
const ALERTS: &str = concat!(
    r#"count_values("text", "#,
    firing!(""),
    " or 0 * count(kvs:requests_failed:ratio_rate5m)) * on () group_left () (0 * ",
    firing!(r#"severity="critical","#),
    " + 2 or ",
    firing!(""),
    " ^ 0 or vector(0)) or on () ",
    with_text!("no data", "vector(-1)")
);

macro_rules! used_percent {
    () => {
        "round(100 - 100 * kvs_engine_disk_available_bytes{T} / (kvs_engine_disk_capacity_bytes{T} > 0))"
    };
}

/// The used percentage of the volume in the worst state, plus 1000 times that state.
macro_rules! worst_volume {
    () => {
        concat!(
            concat!(
                "max(2000 + ",
                used_percent!(),
                " and (kvs_engine_read_only{T} == 1 or ",
                used_percent!(),
                " >= 95)"
            ),
            concat!(" or 1000 + ", used_percent!(), " and (", low_space!("{T}"), ")"),
            concat!(" or ", used_percent!(), ")")
        )
    };
}

/// The value is 1 under the condition of the alert `KvsDiskSpaceLow`, which depends on the size of the volume. It is 2
/// if writes are refused, and from 95 % on.
const DISK: &str = concat!(
    r#"label_replace(count_values("text", "#,
    worst_volume!(),
    r#" % 1000), "text", "$1%", "text", "(.+)") * on () group_left () floor("#,
    worst_volume!(),
    " / 1000) or on () ",
    with_text!("no data", "vector(-1)")
);

/// The first threshold is that of the latency budget.
const LATENCY: &[(f64, Level)] = &[(0.0, Good), (0.081_92, Warning), (0.5, Critical)];
const NO_REQUESTS: &[(i8, &str)] = &[(-1, "idle")];

pub(super) const TILES: &[Tile] = &[
    Tile::new(
        "Members ready",
        Count,
        &[(MEMBERS, TEXT)],
        &[(0.0, Critical), (0.51, Warning), (1.0, Good)],
        "How many of the expected members accept requests, and does each store have a majority?",
    ),
    Tile::new(
        "Leader",
        Count,
        &[(LEADER, TEXT)],
        &[(0.0, Good), (1.0, Critical)],
        "Does each store have a leader, and which member is it?",
    ),
    Tile {
        texts: NO_REQUESTS,
        ..Tile::new(
            "Failed requests",
            Share,
            &[(FAILED, "failed")],
            // The error budget, and the rate at which KvsErrorBudgetBurn fires.
            &[(0.0, Good), (0.001, Warning), (0.0144, Critical)],
            "What share of requests failed because of a server error?",
        )
    },
    Tile {
        columns: 2,
        texts: NO_REQUESTS,
        ..Tile::new("p99 of get", Seconds, &[(p99!("get"), "get")], LATENCY, "How long do the slowest reads take?")
    },
    Tile {
        columns: 2,
        texts: NO_REQUESTS,
        ..Tile::new("p99 of set", Seconds, &[(p99!("set"), "set")], LATENCY, "How long do the slowest writes take?")
    },
    Tile {
        columns: 2,
        ..Tile::new(
            "Disk used",
            Count,
            &[(DISK, TEXT)],
            &[(0.0, Good), (1.0, Warning), (2.0, Critical)],
            "How full is the fullest volume?",
        )
    },
    Tile {
        texts: &[(-1, "no KvsBackup"), (-2, "not every store")],
        ..Tile::new(
            "Last backup",
            Seconds,
            &[(BACKUP, "age")],
            // One and two missed runs of a daily schedule.
            &[(0.0, Good), (26.0 * 3600.0, Warning), (50.0 * 3600.0, Critical)],
            "How long ago did the last KvsBackup complete?",
        )
    },
    Tile {
        texts: &[(-1, "no TLS")],
        ..Tile::new(
            "Certificate days",
            Count,
            &[(CERTIFICATE, "days")],
            &[(0.0, Critical), (2.0, Warning), (14.0, Good)],
            "In how many days does the first certificate expire?",
        )
    },
    Tile::new(
        "Firing alerts",
        Count,
        &[(ALERTS, TEXT)],
        &[(0.0, Good), (1.0, Warning), (2.0, Critical)],
        "How many alerts fire for these stores or for the operator, and is one of them critical?",
    ),
];
