//! Computes the path and content of every generated file from the metric catalogues, the rules and the dashboards. This
//! module does no I/O; main.rs writes the files.

use crate::{dashboards, document, rules};

const HEADER: &str = "# Made by deploy/generate; change its source instead.\n";
/// The directory of the Helm chart's rule files and dashboards.
const CHART: &str = "charts/kvs-operator/files";

/// The path and the content of each generated file.
#[must_use]
pub fn files() -> Vec<(String, String)> {
    let rules = format!("{HEADER}{}", rules::rule_file(1));
    let mut files = vec![
        ("docs/metrics.md".to_owned(), document::metrics()),
        ("docs/dashboards.md".to_owned(), document::dashboards()),
        (format!("{CHART}/kvs.rules.yaml"), rules.clone()),
        ("deploy/monitoring/rules/kvs.rules.yaml".to_owned(), rules),
    ];
    for dashboard in dashboards::ALL {
        for directory in ["deploy/dashboards", &format!("{CHART}/dashboards")] {
            files.push((format!("{directory}/{}.json", dashboard.name), dashboard.json()));
        }
    }
    files
}
