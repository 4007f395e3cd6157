//! Generates the text of docs/metrics.md and docs/dashboards.md. The metrics page has tables of the server's and the
//! operator's metrics.

use std::fmt::Write as _;

use kvs_protocol::metric::{Kind, Metric};

use crate::dashboards;
use crate::metrics::PROCESS;

/// The section of docs/dashboards.md on the first row of the overview.
const TILES: &str = "
## The first row of the overview

![The tiles of the overview](pictures/health.svg)

With several stores selected, each tile shows the worst store, and the counts are sums. The tiles ignore the variable `pod`.

| tile | shows | orange | red | grey |
|---|---|---|---|---|
| Members ready | ready members of the expected ones | a member is missing | a store has no majority, or no server is found | |
| Leader | the leader's pod or address | | a store has no leader, or its single server is not ready | `not replicated` |
| Failed requests | the share of requests with a server error | from 0.1 % | from 1.44 % | `idle` |
| p99 of get, p99 of set | the time in the server | from 82 ms | from 500 ms | `idle` |
| Disk used | the fullest volume | as the alert `KvsDiskSpaceLow`: from 85 %, and earlier below 5 GiB | writes are refused, or from 95 % | |
| Last backup | the age of the newest complete KvsBackup | from 26 hours | from 50 hours | `no KvsBackup`; `not every store` has one |
| Certificate days | whole days until the first certificate expires | below 14 | below 2 | `no TLS` |
| Firing alerts | the alerts of the selected stores, and those that name no store | warnings | a critical alert | |

* A grey `no data` means that Prometheus lacks the metrics. Last backup needs the operator's metrics, and Firing alerts needs the rules.
* Backups that you make with `kvs-client backup` or `kvs-server backup` do not appear.
* The thresholds suit daily backups and certificates that last for months. Otherwise, change them in Grafana.
* Outside of Kubernetes, name the job `kvs-server`, and give each target the labels `namespace`, `kvsstore` and `pod`. Without
  these labels, all servers count as one store and share one line in each panel.

## Queues

The Queues row of the overview has the depth of the [queues that you name](reference/queues.md). The picture lacks it.

## Stores with shards

The Shards row of the overview has the slots, keys, requests and CPU time of each [shard](reference/shards.md), and the progress of moves. The
picture lacks it, because its store has no shards. For the store `orders`, this row includes `orders-s1` and the other shards. In all other
rows, each shard is a store of its own. Outside of Kubernetes, give the servers of shard N the label `kvsstore` with the value `NAME-sN`, and
those of shard 0 `NAME`. The alerts need these labels, too.
";

/// The text of docs/metrics.md.
#[must_use]
pub fn metrics() -> String {
    let mut text = String::from(
        "# Metrics\n\n<!-- Made by deploy/generate; change its source instead. -->\n\n\
         Look up the Prometheus metrics of server and operator. Start with [the five to watch](production.md#monitoring), the \
         [dashboards](dashboards.md)\nand the [alerts](runbooks.md), whose rules are in deploy/monitoring/rules.\n\n\
         * Both programs export `/metrics` on their admin ports (`--admin-addr`; port 9090 in a pod).\n\
         * All values are in base units, and each label has a fixed set of values.\n\
         * A server has at most 700 series, and a member of a replicated store at most 750.\n\
         * The engine `sled` has no metrics for keys, live and reclaimable bytes, files, index, checkpoints, compactions and \
         stalls.\n",
    );
    section(&mut text, "Server", kvs_server::catalogue::ALL);
    section(&mut text, "Operator", kvs_operator::telemetry::metrics::catalogue::ALL);
    text.push_str("\n## Process\n\nServer and operator also export these metrics of their process: ");
    let names: Vec<String> = PROCESS.iter().map(|name| format!("`{name}`")).collect();
    let _ = writeln!(text, "{}.", names.join(", "));
    text
}

/// The text of docs/dashboards.md.
#[must_use]
pub fn dashboards() -> String {
    let mut text = String::from(
        "# Dashboards\n\n<!-- Made by deploy/generate; change its source instead. -->\n\n\
         Watch stores and the operator in Grafana. Import the files in deploy/dashboards, or [let the \
         chart](production.md#monitoring) create a\nConfigMap for each, which Grafana's sidecar loads. Our own program has drawn the pictures from the same queries. They show a store \
         of three members on one machine, with the shipped\nprograms, under 500 requests/s. The operator in them runs against a simulated \
         API server that\ndiscards writes, so it writes more often than in a cluster.\n",
    );
    text.push_str(TILES);
    for dashboard in dashboards::ALL {
        let _ = write!(
            text,
            "\n## {}\n\n{}\n\n![{}](pictures/{}.svg)\n",
            dashboard.title, dashboard.description, dashboard.title, dashboard.name
        );
    }
    text
}

fn section(text: &mut String, title: &str, metrics: &[Metric]) {
    let _ = write!(text, "\n## {title}\n\n| metric | kind, unit | labels | meaning |\n|---|---|---|---|\n");
    for metric in metrics {
        let Metric { name, kind, unit, labels, help, .. } = metric;
        let kind = match kind {
            Kind::Counter => "counter".to_owned(),
            Kind::Gauge => "gauge".to_owned(),
            Kind::Histogram { first, factor, count } => {
                let last = first * factor.powi(i32::try_from(*count).unwrap_or(0) - 1);
                format!("histogram from {first} to {last:.3}, ×{factor}")
            }
        };
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let _ = writeln!(text, "| `{name}` | {kind}, {} | {} | {help} |", unit.as_str(), labels.join(", "));
    }
}
