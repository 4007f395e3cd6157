//! Checks metrics, rules, dashboards and runbooks for mistakes that the compiler can't find. If a check fails,
//! `kvs-monitoring generate` writes no file. As a result, the check that the generated files are up to date also fails.
//!
//! Invariants: each reported problem names its location and its cause. The checks write no files and use no network.

use std::collections::{BTreeMap, BTreeSet};

use kvs_protocol::metric::{Kind, Metric};

use crate::dashboards;
use crate::metrics::{all, bucket, unknown_in, uses};
use crate::rules::{ALERTS, Alert, RECORDED};

/// The page with a section for each alert.
const RUNBOOKS: &str = include_str!("../../docs/runbooks.md");
/// The parts that the runbook of each alert must have.
const SECTIONS: [&str; 4] = ["Meaning", "Impact", "Diagnosis", "Mitigation"];
/// Metrics that are meant only for manual queries, and so need no panel or alert.
const FOR_MANUAL_QUERIES: [&str; 10] = [
    "kvs_blocked_clients",
    "kvs_config_last_reload_success_timestamp_seconds",
    "kvs_engine_keys_by_type",
    "kvs_log_lines_lost_total",
    "kvs_messages_total",
    "kvs_queue_protected_pops_total",
    "kvs_server_info",
    "kvs_subscribers",
    "kvs_trash_records",
    "kvs_watchers",
];

/// Runs all checks and returns the problems that they find.
#[must_use]
pub fn problems() -> Vec<String> {
    let mut problems = catalogues();
    problems.extend(registrations());
    problems.extend(unknown_names());
    problems.extend(unused_metrics());
    problems.extend(alerts());
    problems.extend(pages(RUNBOOKS));
    problems
}

/// Every PromQL expression, paired with the name of the dashboard, alert or recording rule that contains it.
fn expressions() -> Vec<(String, &'static str)> {
    let mut all: Vec<(String, &str)> = Vec::new();
    for dashboard in dashboards::ALL {
        for panel in dashboard.panels {
            let place = format!("dashboard {}, {}", dashboard.name, panel.title);
            all.extend(panel.queries.iter().map(|(expression, _)| (place.clone(), *expression)));
        }
    }
    all.extend(ALERTS.iter().map(|alert| (format!("alert {}", alert.name), alert.expression)));
    all.extend(RECORDED.iter().map(|one| (format!("recording rule {}", one.name), one.expression)));
    all
}

fn catalogues() -> Vec<String> {
    let mut names = BTreeSet::new();
    let twice =
        all().filter(|metric| !names.insert(metric.name)).map(|metric| format!("{} is listed twice", metric.name));
    let mut problems: Vec<String> = twice.collect();
    problems.extend(all().filter_map(|metric| metric.check().err()));
    problems
}

/// Compares the registered metrics of server and operator with their catalogues.
fn registrations() -> Vec<String> {
    let operator = kvs_operator::telemetry::metrics::registered();
    let mut problems = Vec::new();
    for (program, registered, catalogue) in [
        ("server", kvs_server::registered_metrics(), kvs_server::catalogue::ALL),
        ("operator", operator.iter().map(String::as_str).collect(), kvs_operator::telemetry::metrics::catalogue::ALL),
    ] {
        let listed: BTreeSet<&str> = catalogue.iter().map(|metric| metric.name).collect();
        problems.extend(
            listed.difference(&registered).map(|name| format!("the {program} lists {name} but does not register it")),
        );
        problems.extend(
            registered.difference(&listed).map(|name| format!("the {program} registers {name} but does not list it")),
        );
    }
    problems
}

fn unknown_names() -> Vec<String> {
    let unknown = |(place, expression): (String, &'static str)| -> Vec<String> {
        unknown_in(expression).into_iter().map(|name| format!("{place}: no catalogue has {name}")).collect()
    };
    expressions().into_iter().flat_map(unknown).collect()
}

fn unused_metrics() -> Vec<String> {
    let expressions = expressions();
    let mut problems = Vec::new();
    for metric in all() {
        let used = expressions.iter().any(|(_, expression)| uses(expression, metric));
        match (used, FOR_MANUAL_QUERIES.contains(&metric.name)) {
            (false, false) => problems.push(format!("{} is in no panel, rule or alert", metric.name)),
            (true, true) => problems.push(format!("{} is listed for manual queries only, but is used", metric.name)),
            (true, false) | (false, true) => {}
        }
    }
    problems
}

/// Finds each `histogram_quantile` threshold that is not a bucket boundary of its histogram. Within a bucket, a
/// quantile is only an estimate.
fn between_bounds(expression: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for part in expression.split("histogram_quantile(").skip(1) {
        let mut open = 1;
        let end = part.find(|letter: char| {
            open += i32::from(letter == '(') - i32::from(letter == ')');
            open == 0
        });
        let (inside, rest) = part.split_at(end.unwrap_or(part.len()));
        let threshold = rest.strip_prefix(") > ").and_then(|rest| rest.split(' ').next()).unwrap_or_default();
        let is_bound = |metric: &Metric| match metric.kind {
            Kind::Histogram { count, .. } => {
                (0..).take(count).any(|number: u16| uses(inside, metric) && bucket(metric.name, number) == threshold)
            }
            Kind::Counter | Kind::Gauge => false,
        };
        if !all().any(is_bound) {
            found.push(threshold);
        }
    }
    found
}

fn alerts() -> Vec<String> {
    let names: BTreeSet<&str> = ALERTS.iter().map(|alert| alert.name).collect();
    let recorded: BTreeSet<String> =
        RECORDED.iter().flat_map(|one| one.ranges.iter().map(move |range| format!("{}{range}", one.name))).collect();
    let mut problems = Vec::new();
    if names.len() != ALERTS.len() {
        problems.push("two alerts have the same name".to_owned());
    }
    for alert in ALERTS {
        let Alert { name, expression, summary, description, with, .. } = alert;
        let mut problem = |text: String| problems.push(format!("alert {name}: {text}"));
        for word in expression.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_' && letter != ':') {
            if word.contains(':') && !recorded.contains(word) {
                problem(format!("no rule records {word}"));
            }
        }
        for threshold in between_bounds(expression) {
            problem(format!("{threshold} lies between two buckets, so the alert fires below its threshold"));
        }
        if !(name.starts_with("Kvs") && summary.ends_with('.') && description.ends_with('.')) {
            problem("needs a name with Kvs, and a summary and a description in sentences".to_owned());
        }
        for label in description.split("{{ $labels.").skip(1).filter_map(|rest| rest.split(' ').next()) {
            let is_grouped_by = [',', ')'].iter().any(|end| expression.contains(&format!(", {label}{end}")));
            if !alert.by.labels().contains(&label) && !is_grouped_by {
                problem(format!("its description names {label}, which the alert does not have"));
            }
        }
        if description.contains("{target}") && !alert.by.labels().contains(&"pod") {
            problem("its description names a target, but the alert is about several".to_owned());
        }
        for other in with.iter().filter(|other| !names.contains(*other)) {
            problem(format!("it names {other}, which is not an alert"));
        }
    }
    problems
}

/// Checks the text of the runbooks and returns the problems.
fn pages(text: &str) -> Vec<String> {
    let pages: BTreeMap<&str, &str> = text.split("\n## ").skip(1).filter_map(|page| page.split_once('\n')).collect();
    let mut problems = Vec::new();
    for alert in ALERTS {
        let Some(page) = pages.get(alert.name) else {
            problems.push(format!("docs/runbooks.md has no section for {}", alert.name));
            continue;
        };
        for title in SECTIONS {
            let part = page.split_once(&format!("**{title}.** ")).map(|(_, rest)| rest);
            let words =
                part.and_then(|rest| rest.split("\n\n").next()).map_or(0, |part| part.split_whitespace().count());
            if words < 2 {
                problems.push(format!("docs/runbooks.md, {}: {title} is missing or empty", alert.name));
            }
        }
    }
    let is_alert = |page: &&&str| ALERTS.iter().any(|alert| alert.name == **page);
    problems.extend(
        pages.keys().filter(|page| !is_alert(page)).map(|page| format!("docs/runbooks.md: there is no alert {page}")),
    );
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sources_have_no_problems() {
        assert_eq!(problems(), Vec::<String>::new());
    }

    #[test]
    fn a_threshold_between_bucket_bounds_is_reported() {
        let asks = |threshold| {
            let p99 = "histogram_quantile(0.99, sum by (pod, le) (rate(kvs_wal_fsync_duration_seconds_bucket[@5m])))";
            format!("{p99} > {threshold} and up == 1")
        };
        // With a threshold of 0.1, fsyncs of 60 ms would be estimated as longer than 100 ms.
        assert_eq!(between_bounds(&asks("0.1")), ["0.1"]);
        assert_eq!(between_bounds(&asks("0.1024")), Vec::<&str>::new());
    }

    #[test]
    fn an_empty_section_and_a_runbook_without_an_alert_are_reported() {
        let damaged = RUNBOOKS.replacen("**Impact.** ", "**Impact.**\n\n", 1);
        assert!(pages(&damaged).iter().any(|problem| problem.contains("KvsDown: Impact")), "{:?}", pages(&damaged));
        let more = format!("{RUNBOOKS}\n## KvsNobody\n\ntext\n");
        assert_eq!(pages(&more), ["docs/runbooks.md: there is no alert KvsNobody"]);
        assert_eq!(pages("").len(), ALERTS.len());
    }
}
