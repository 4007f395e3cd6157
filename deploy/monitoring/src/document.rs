//! docs/metrics.md: both catalogues as tables, with the alerts and dashboards that use each metric.

use std::fmt::Write as _;

use kvs_protocol::metric::{Kind, Metric};

use crate::dashboards;
use crate::metrics::{PROCESS, uses};
use crate::rules::{ALERTS, RECORDED, RUNBOOKS, Severity};

/// The text of docs/metrics.md.
#[must_use]
pub fn metrics() -> String {
    let mut text = String::from(
        "# Metrics\n\n<!-- Made by deploy/generate; change its source instead. -->\n\n\
         Server and operator export Prometheus metrics under `/metrics` on their admin ports (`--admin-addr`, port 9090 in a pod). \
         All\nvalues are in base units. Each label has a fixed set of values. A server has at most 600 series, a member of a replicated store 610.\n\n\
         The alert rules are in deploy/monitoring/rules, and [the runbooks](runbooks.md) have a section for each alert. The \
         Grafana\ndashboards are in deploy/dashboards; [dashboards.md](dashboards.md) has pictures of them.\n\n\
         The engine `sled` has no metrics for keys, live and dead bytes, files, index, checkpoints, compactions and stalls.\n",
    );
    section(&mut text, "Server", kvs_server::catalogue::ALL);
    section(&mut text, "Operator", kvs_operator::metrics::catalogue::ALL);
    text.push_str("\n## Process\n\nServer and operator also export these metrics of their process: ");
    let names: Vec<String> = PROCESS.iter().map(|name| format!("`{name}`")).collect();
    let _ = writeln!(text, "{}.", names.join(", "));
    text.push_str("\n## Alerts\n\n| alert | severity | problem |\n|---|---|---|\n");
    for alert in ALERTS {
        let severity = match alert.severity {
            Severity::Page => "critical",
            Severity::Ticket => "warning",
        };
        let file = RUNBOOKS.trim_start_matches("docs/");
        let _ = writeln!(
            text,
            "| [{}]({file}#{}) | {severity} | {} |",
            alert.name,
            alert.name.to_ascii_lowercase(),
            alert.summary
        );
    }
    text
}

/// The text of docs/dashboards.md.
#[must_use]
pub fn dashboards() -> String {
    let mut text = String::from(
        "# Dashboards\n\n<!-- Made by deploy/generate; change its source instead. -->\n\n\
         The Grafana dashboards are in deploy/dashboards. With `monitoring.dashboards.enabled`, the chart kvs-operator creates a \
         ConfigMap for\neach, which Grafana's sidecar loads. The pictures show a server under load and an operator whose API \
         server sometimes fails\n(`tests/bin/dashboards`).\n",
    );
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
    let _ = write!(
        text,
        "\n## {title}\n\n| metric | kind, unit | labels | meaning | question that it answers | used by |\n|---|---|---|---|---|---|\n"
    );
    for metric in metrics {
        let Metric { name, kind, unit, labels, help, question } = metric;
        let kind = match kind {
            Kind::Counter => "counter".to_owned(),
            Kind::Gauge => "gauge".to_owned(),
            Kind::Histogram { first, factor, count } => {
                let last = first * factor.powi(i32::try_from(*count).unwrap_or(0) - 1);
                format!("histogram from {first} to {last:.3}, ×{factor}")
            }
        };
        let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
        let _ = writeln!(
            text,
            "| `{name}` | {kind}, {} | {} | {help} | {question} | {} |",
            unit.as_str(),
            labels.join(", "),
            users(metric).join(", ")
        );
    }
}

/// The dashboards and alerts that use a metric.
fn users(metric: &Metric) -> Vec<&'static str> {
    let has_panel = |dashboard: &&&dashboards::Dashboard| {
        dashboard.panels.iter().flat_map(|panel| panel.queries).any(|(expression, _)| uses(expression, metric))
    };
    let mut users: Vec<&str> = dashboards::ALL.iter().filter(has_panel).map(|dashboard| dashboard.name).collect();
    let recorded: Vec<&str> =
        RECORDED.iter().filter(|recorded| uses(recorded.expression, metric)).map(|recorded| recorded.name).collect();
    let asks = |expression: &str| uses(expression, metric) || recorded.iter().any(|name| expression.contains(name));
    users.extend(ALERTS.iter().filter(|alert| asks(alert.expression)).map(|alert| alert.name));
    users
}
