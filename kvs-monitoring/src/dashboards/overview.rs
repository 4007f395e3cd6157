//! The Overview dashboard: the health tiles, then traffic, replication, compaction, pool load, queues, shards and the
//! archive, then details.

use super::layout::{Layout, Row};
use super::panel::Scale::{ByteRate, Bytes, Count, Rate, Seconds, Share};
use super::panel::{Dashboard, Panel, lines};
use super::{archive, engine, health, pool, queues, shards};

/// The dashboard to start with.
pub(super) const OVERVIEW: Dashboard = Dashboard {
    name: "overview",
    title: "Aryavarth KVS / Overview",
    description: "Are the stores healthy, how many requests do they serve, and which errors occur?",
    job: "kvs-server",
    labels: &["namespace", "kvsstore", "pod"],
    lists: "kvs_build_info",
    panels: &LAYOUT.panels::<{ LAYOUT.count() }>(),
};

pub(super) const LAYOUT: Layout = Layout {
    tiles: health::TILES,
    rows: &[
        Row { title: "Traffic", panels: TRAFFIC },
        Row { title: "Replication", panels: REPLICATION },
        Row { title: "Compaction", panels: &[engine::LOG_BYTES, engine::COMPACTION_THROUGHPUT] },
        Row { title: "Pool load", panels: &[pool::UTILISATION, pool::QUEUEING_TIME] },
        Row { title: "Queues", panels: queues::PANELS },
        Row { title: "Shards", panels: shards::PANELS },
        Row { title: "Archive", panels: archive::PANELS },
        Row { title: "Requests in detail", panels: REQUESTS },
        Row { title: "Clients", panels: CLIENTS },
        Row { title: "Servers", panels: SERVERS },
    ],
};

const TRAFFIC: &[Panel] = &[
    lines(
        "Requests",
        Rate,
        &[("sum by (op) (rate(kvs_requests_total{S}[R])) > 0", "{{op}}")],
        "How many requests do the stores serve, by operation?",
    ),
    lines(
        "Latency by operation, p99",
        Seconds,
        &[(
            "histogram_quantile(0.99, sum by (op, le) (rate(kvs_request_duration_seconds_bucket{S}[R]))) > 0",
            "{{op}}",
        )],
        "Which operations are slow?",
    ),
    Panel {
        may_be_empty: true,
        ..lines(
            "Errors",
            Rate,
            &[
                ("sum(rate(kvs_request_errors_total{S}[R]))", "all"),
                ("sum by (code) (rate(kvs_request_errors_total{S}[R])) > 0", "{{code}}"),
            ],
            "Which error codes do clients receive?",
        )
    },
    lines(
        "Network",
        ByteRate,
        &[
            ("sum(rate(kvs_network_received_bytes_total{S}[R]))", "received"),
            ("sum(rate(kvs_network_sent_bytes_total{S}[R]))", "sent"),
        ],
        "How many bytes do clients send and receive?",
    ),
];

/// These panels are empty for a store with only one member.
const REPLICATION: &[Panel] = &[
    Panel {
        may_be_empty: true,
        ..lines(
            "Members and leader",
            Count,
            &[
                ("max by (namespace, kvsstore) (kvs_replication_members{S})", "members: {{namespace}}/{{kvsstore}}"),
                (
                    "min by (namespace, kvsstore) (kvs_replication_spare_members{S})",
                    "may fail: {{namespace}}/{{kvsstore}}",
                ),
                (
                    "max by (namespace, kvsstore) (kvs_replication_damaged_members{S})",
                    "damaged: {{namespace}}/{{kvsstore}}",
                ),
                ("max by (namespace, pod) (kvs_replication_leader{S}) > 0", "leader: {{namespace}}/{{pod}}"),
            ],
            "How many members does each store have, how many of them may fail, and which one leads?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Missing log entries",
            Count,
            &[(
                "max by (namespace, kvsstore, member) (kvs_replication_missing_entries{S})",
                "{{namespace}}/{{kvsstore}}: {{member}}",
            )],
            "Which members are behind their leader?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Elections and failed proposals",
            Rate,
            &[
                (
                    "max by (namespace, kvsstore) (rate(kvs_replication_elections_total{S}[R]))",
                    "elections: {{namespace}}/{{kvsstore}}",
                ),
                (
                    "sum by (namespace, kvsstore) (rate(kvs_replication_failed_proposals_total{S}[R]))",
                    "failed proposals: {{namespace}}/{{kvsstore}}",
                ),
            ],
            "How often does the leader change, and do writes fail because of it?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Commit latency",
            Seconds,
            &[
                (
                    "histogram_quantile(0.5, sum by (le) (rate(kvs_replication_commit_duration_seconds_bucket{S}[R])))",
                    "p50",
                ),
                (
                    "histogram_quantile(0.99, sum by (le) (rate(kvs_replication_commit_duration_seconds_bucket{S}[R])))",
                    "p99",
                ),
            ],
            "How long does it take until a majority has a write on disk?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Round trips",
            Seconds,
            &[(
                "max by (namespace, pod, member) (kvs_replication_round_trip_seconds{S})",
                "{{namespace}}/{{pod}} to {{member}}",
            )],
            "Are the round trips between members below the setting replication.roundTripMs?",
        )
    },
    Panel {
        may_be_empty: true,
        ..lines(
            "Difference between clocks",
            Seconds,
            &[(
                "max by (namespace, pod, member) (abs(kvs_replication_clock_offset_seconds{S}))",
                "{{namespace}}/{{pod}} and {{member}}",
            )],
            "Are the clocks of the members synchronized?",
        )
    },
];

const REQUESTS: &[Panel] = &[
    lines(
        "Latency of requests",
        Seconds,
        &[
            ("histogram_quantile(0.5, sum by (le) (rate(kvs_request_duration_seconds_bucket{S}[R])))", "p50"),
            ("histogram_quantile(0.99, sum by (le) (rate(kvs_request_duration_seconds_bucket{S}[R])))", "p99"),
            ("histogram_quantile(0.999, sum by (le) (rate(kvs_request_duration_seconds_bucket{S}[R])))", "p99.9"),
        ],
        "How long does the server take for a request?",
    ),
    lines(
        "Oldest pending request",
        Seconds,
        &[("max by (namespace, pod) (kvs_request_longest_wait_seconds{S})", "{{namespace}}/{{pod}}")],
        "Does a request hang that the latency panels do not show yet?",
    ),
    lines(
        "Slow requests",
        Rate,
        &[("sum by (namespace, pod) (rate(kvs_slow_requests_total{S}[R]))", "{{namespace}}/{{pod}}")],
        "Are there slow requests to look up in the slow log?",
    ),
    lines(
        "Reads",
        Rate,
        &[("sum by (result) (rate(kvs_reads_total{S}[R]))", "{{result}}")],
        "How many reads find a value?",
    ),
];

const CLIENTS: &[Panel] = &[
    lines(
        "Connections",
        Count,
        &[
            ("sum by (namespace, pod) (kvs_connections{S,listener=\"client\"})", "{{namespace}}/{{pod}}"),
            ("sum(kvs_tls_plain_connections{S})", "admitted without TLS"),
        ],
        "How many clients are connected?",
    ),
    lines(
        "Connections opened and closed",
        Rate,
        &[
            ("sum(rate(kvs_connections_accepted_total{S,listener=\"client\"}[R]))", "opened"),
            (
                "sum by (reason) (rate(kvs_connections_closed_total{S,listener=\"client\"}[R])) > 0",
                "closed: {{reason}}",
            ),
            ("sum(rate(kvs_accept_errors_total{S}[R]))", "not accepted"),
        ],
        "Do clients keep reconnecting, and why are connections closed?",
    ),
    lines(
        "Frames by protocol",
        Rate,
        &[
            ("sum by (protocol) (rate(kvs_frames_received_total{S}[R]))", "{{protocol}}"),
            ("sum(rate(kvs_cross_slot_requests_total{S}[R]))", "resp, across slots"),
        ],
        "Which protocol do clients use?",
    ),
    lines(
        "TLS and tokens",
        Rate,
        &[
            ("sum by (result) (rate(kvs_tls_handshakes_total{S}[R]))", "handshakes: {{result}}"),
            ("sum(rate(kvs_auth_failures_total{S}[R]))", "unknown tokens"),
            ("sum(rate(kvs_auth_refused_requests_total{S}[R]))", "requests without permission"),
        ],
        "Can clients connect and authenticate, and does a client try unknown tokens?",
    ),
];

const SERVERS: &[Panel] = &[
    lines(
        "CPU",
        Share,
        &[("sum by (namespace, pod) (rate(process_cpu_seconds_total{S}[R]))", "{{namespace}}/{{pod}}")],
        "How many cores does each server use?",
    ),
    lines(
        "Resident memory",
        Bytes,
        &[("sum by (namespace, pod) (process_resident_memory_bytes{S})", "{{namespace}}/{{pod}}")],
        "How much memory does each server use?",
    ),
    lines(
        "Limits used",
        Share,
        &[
            (
                "max(kvs_connections{S,listener=\"client\"} / kvs_connection_limit{S,listener=\"client\"})",
                "connections",
            ),
            ("max(kvs_in_flight_bytes{S} / (kvs_in_flight_limit_bytes{S} > 0))", "memory of large requests"),
        ],
        "How close is the busiest server to its limits of connections and of memory for large requests?",
    ),
    lines(
        "Versions",
        Count,
        &[("count by (version) (kvs_build_info{S})", "{{version}}"), ("sum(kvs_draining{S})", "shutting down")],
        "Which versions are running, and is a server shutting down?",
    ),
];
