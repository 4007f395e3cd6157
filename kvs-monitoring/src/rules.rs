//! Generates the text of the Prometheus rule file from the alerts and the recording rules. No I/O.
//!
//! Expressions use placeholders:
//! * `@5m` is a duration, and `#3600` is a number of seconds. Tests divide both by a scale, so that the production
//!   rules fire sooner in a test.
//! * `%server` expands to a list of labels (see [`By`]). With these shared lists, all alerts identify a target by the
//!   same labels.
//!
//! For each alert, tests/stories.yaml has input series that make the alert fire and input series that do not.

mod alert;
mod alerts;
mod recorded;
mod unit_tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::Serialize;

pub use alert::{Alert, By, Severity};
pub use alerts::ALERTS;
pub use recorded::{RECORDED, Recorded};
pub use unit_tests::unit_tests;

/// The path of the runbooks in the repository, in the tarball, and below /usr/share/doc/aryavarth-kvs.
pub(crate) const RUNBOOKS: &str = "docs/runbooks.md";

/// The template that replaces `{target}` in alert descriptions. The template prints the pod's name or, for a server
/// outside Kubernetes, the server's address.
const TARGET: &str =
    "{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }}";

#[derive(Serialize)]
struct RuleFile {
    groups: Vec<Group>,
}

#[derive(Serialize)]
struct Group {
    name: String,
    rules: Vec<Rule>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Rule {
    Recording {
        record: String,
        expr: String,
    },
    Alerting {
        alert: &'static str,
        expr: String,
        #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
        wait: Option<String>,
        labels: BTreeMap<&'static str, &'static str>,
        annotations: BTreeMap<&'static str, String>,
    },
}

/// Generates the Prometheus rule file, with every duration divided by `scale`.
#[must_use]
pub fn rule_file(scale: u32) -> String {
    let recordings = RECORDED.iter().flat_map(|recorded| {
        recorded.ranges.iter().map(move |range| Rule::Recording {
            record: format!("{}{range}", recorded.name),
            expr: spelled(&recorded.expression.replace("@RANGE", &format!("@{range}")), scale),
        })
    });
    let alerts = ALERTS.iter().map(|alert| Rule::Alerting {
        alert: alert.name,
        expr: spelled(alert.expression, scale),
        wait: (alert.wait != "0m").then(|| duration(alert.wait, scale)),
        labels: BTreeMap::from([("severity", alert.severity.as_str())]),
        annotations: BTreeMap::from([
            ("summary", alert.summary.to_owned()),
            ("description", alert.description.replace("{target}", TARGET)),
            ("runbook_url", runbook(alert.name)),
        ]),
    });
    let groups = vec![
        Group { name: "kvs-recorded".into(), rules: recordings.collect() },
        Group { name: "kvs-alerts".into(), rules: alerts.collect() },
    ];
    serde_yaml::to_string(&RuleFile { groups }).expect("texts have a YAML form")
}

/// The alerts that may fire for the same cause as the alert `name`. Two alerts are related if either lists the other in
/// `with`.
#[must_use]
pub fn company(name: &str) -> BTreeSet<&'static str> {
    let mut company = BTreeSet::new();
    for alert in ALERTS {
        if alert.name == name {
            company.extend(alert.with);
        } else if alert.with.contains(&name) {
            company.insert(alert.name);
        }
    }
    company.remove(name);
    company
}

/// The relative URL of an alert's runbook. The chart value `monitoring.rules.runbooks` replaces the part before the
/// fragment.
#[must_use]
pub(crate) fn runbook(alert: &str) -> String {
    format!("{RUNBOOKS}#{}", alert.to_ascii_lowercase())
}

/// Expands the placeholders in `expression` to plain PromQL, and divides its durations by `scale`.
#[must_use]
pub fn spelled(expression: &str, scale: u32) -> String {
    let mut text = String::new();
    let mut rest = expression;
    while let Some(place) = rest.find(['@', '#', '%']) {
        let (before, marked) = rest.split_at(place);
        text.push_str(before);
        let (mark, behind) = marked.split_at(1);
        let end = behind.find(|character: char| !character.is_ascii_alphanumeric()).unwrap_or(behind.len());
        let (word, after) = behind.split_at(end);
        rest = after;
        match mark {
            "@" => text.push_str(&duration(word, scale)),
            "%" => text.push_str(&By::of_word(word).labels().join(", ")),
            _ => {
                let seconds: f64 = word.parse().expect("a number of seconds follows #");
                let _ = write!(text, "{}", seconds / f64::from(scale));
            }
        }
    }
    text.push_str(rest);
    text
}

/// Divides a duration such as `5m` by `scale`, in Prometheus' format.
///
/// # Panics
/// If the text is not a duration. The tests catch such a bug.
#[must_use]
pub(crate) fn duration(text: &str, scale: u32) -> String {
    if scale == 1 {
        return text.to_owned();
    }
    format!("{}ms", milliseconds(text) / u64::from(scale))
}

/// A duration such as `5m` in milliseconds.
///
/// # Panics
/// If the text is not a duration. The tests catch such a bug.
#[must_use]
pub fn milliseconds(text: &str) -> u64 {
    let (number, unit) = text.split_at(text.len() - 1);
    let number: u64 = number.parse().expect("a duration is a number and a letter");
    number
        * match unit {
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            "d" => 86_400_000,
            _ => panic!("{text} is no duration"),
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_get_scaled_times_and_expanded_labels() {
        let text = "rate(x{le=\"0.5\"}[@5m]) > 14.4 * 0.001 and time() - y < #3600";
        assert_eq!(spelled(text, 1), "rate(x{le=\"0.5\"}[5m]) > 14.4 * 0.001 and time() - y < 3600");
        assert_eq!(spelled(text, 60), "rate(x{le=\"0.5\"}[5000ms]) > 14.4 * 0.001 and time() - y < 60");
        assert_eq!(spelled("sum by (%store, le) (x)", 1), "sum by (cluster, namespace, kvsstore, le) (x)");
    }

    #[test]
    fn the_relation_between_alerts_is_symmetric() {
        assert!(company("KvsLatencyBudgetBurn").contains("KvsFsyncSlow"), "the other alert names it");
        for alert in ALERTS {
            let company_of_it = company(alert.name);
            assert!(!company_of_it.contains(alert.name), "{} must not name itself", alert.name);
            for other in company_of_it {
                assert!(company(other).contains(alert.name), "{other} does not know {}", alert.name);
            }
        }
    }
}
