//! Tests what the overview's tiles show for each kind of installation and failure in tests/tiles.yaml. promtool runs
//! the tiles' queries on the given series.

use std::collections::BTreeMap;
use std::fs;

use kvs_monitoring::dashboards;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::tempdir;

use crate::support::promtool;

/// The stores that a case selects, and the series that Prometheus has.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    /// The value of the variable `kvsstore`; all stores by default.
    selected: Option<String>,
    /// The values of each series, one a minute. A single number stands for a constant.
    series: BTreeMap<String, Value>,
    /// The text and the value of each tile, by title; `null` for a query without a result.
    tiles: BTreeMap<String, Option<(String, f64)>>,
}

/// Expands `{orders-0` to the labels of that pod, and `{:1` to the labels of a server outside of Kubernetes.
fn with_labels(series: &str) -> String {
    let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap();
    let (server, rest) = labels.split_once(',').unwrap_or((labels, ""));
    let labels = match server.rsplit_once('-') {
        _ if server.contains('=') => return series.to_owned(),
        Some((store, _)) => format!(r#"namespace="shop",kvsstore="{store}",pod="{server}",instance="{server}:9090""#),
        None => format!(r#"instance="127.0.0.1{server}""#),
    };
    format!(r#"{name}{{job="kvs-server",{labels},{rest}}}"#)
}

fn promtool_test(name: &str, case: &Case) -> Value {
    let series = case.series.iter().map(|(series, values)| {
        let values = values.as_str().map_or_else(|| format!("{values}+0x5"), str::to_owned);
        json!({ "series": with_labels(series), "values": values })
    });
    let overview = dashboards::ALL[0];
    let tiles = case.tiles.iter().map(|(title, expected)| {
        let (query, _) = overview.panels.iter().find(|panel| panel.title == title).expect(title).queries[0];
        let query = overview.query(query).replace("$kvsstore", case.selected.as_deref().unwrap_or(".*"));
        // No pod has this name: the tiles must ignore the variable.
        let query = overview.filled_in(&query.replace("$pod", "other"), "2m");
        // promtool compares exactly, so compare whole thousandths.
        let samples = expected.iter().map(|(text, value)| {
            let labels = if text.is_empty() { "{}".to_owned() } else { format!("{{text={text:?}}}") };
            json!({ "labels": labels, "value": (value * 1000.0).round() })
        });
        let rounded = format!("round(1000 * ({query}))");
        json!({ "expr": rounded, "eval_time": "5m", "exp_samples": samples.collect::<Value>() })
    });
    let (series, tiles): (Value, Value) = (series.collect(), tiles.collect());
    json!({ "name": name, "interval": "1m", "input_series": series, "promql_expr_test": tiles })
}

#[test]
#[ignore = "needs Prometheus"]
fn the_tiles_tell_the_truth_about_each_kind_of_store() {
    let cases: BTreeMap<String, Case> = serde_yaml::from_str(include_str!("../tiles.yaml")).unwrap();
    let tests: Value = cases.iter().map(|(name, case)| promtool_test(name, case)).collect();
    let directory = tempdir().unwrap();
    fs::write(directory.path().join("tiles.yaml"), json!({ "tests": tests }).to_string()).unwrap();
    promtool(directory.path(), &["test", "rules", "tiles.yaml"]);
}
