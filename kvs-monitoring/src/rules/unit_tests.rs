//! Generates the tests for `promtool test rules` from the test cases ("stories") in tests/stories.yaml.
//!
//! Each alert has at least two test cases. In the first, the alert fires with its production `for` duration, and only
//! related alerts may fire with it. In the second, the series stay just short of the threshold, and the alert does not
//! fire.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_yaml::Mapping;

use super::{ALERTS, Alert, company, runbook};

const STORIES: &str = include_str!("../../tests/stories.yaml");
/// The labels of a server's pod in a test case.
const POD: &str = r#"job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0""#;
/// The labels of a server in a test case.
const SERVER: &str = r#"job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090""#;
/// The labels of an operator in a test case.
const OPERATOR: &str = r#"job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090""#;

/// A test case: input series, and whether an alert fires for them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Story {
    /// An optional title, which distinguishes several test cases of one alert.
    what: Option<String>,
    /// The time at which promtool evaluates the alert.
    at: String,
    /// The labels that the firing alert must have, except `severity`. `None` if the alert must not fire.
    fires: Option<BTreeMap<String, String>>,
    /// The input series in promtool's notation, with one value per minute. `S`, `P` and `O` stand for the labels of a
    /// server, its pod and an operator. `full_series` adds the default series of a healthy installation. To omit a
    /// default series, give it an empty value.
    #[serde(default)]
    series: Mapping,
}

#[derive(Serialize)]
struct TestFile {
    rule_files: Vec<&'static str>,
    evaluation_interval: &'static str,
    tests: Vec<Test>,
}

#[derive(Serialize)]
struct Test {
    name: String,
    interval: &'static str,
    input_series: Vec<Series>,
    alert_rule_test: Vec<Expectation>,
}

#[derive(Serialize)]
struct Series {
    series: String,
    values: String,
}

#[derive(Serialize)]
struct Expectation {
    eval_time: String,
    alertname: &'static str,
    exp_alerts: Vec<Firing>,
}

#[derive(Serialize)]
struct Firing {
    exp_labels: BTreeMap<String, String>,
    exp_annotations: BTreeMap<&'static str, String>,
}

/// The text of the promtool test file. `rule_file` is the name of the rule file, which must be in the same directory.
///
/// # Panics
/// If an alert has fewer than two test cases, or a test case names an unknown alert. The tests catch such a bug.
#[must_use]
pub fn unit_tests(rule_file: &'static str) -> String {
    let mut stories: BTreeMap<String, Vec<Story>> = serde_yaml::from_str(STORIES).expect("the stories are YAML");
    let mut tests = Vec::new();
    for alert in ALERTS {
        let stories = stories.remove(alert.name).unwrap_or_default();
        assert!(stories.len() > 1, "{} needs a story in which it fires and one in which it does not", alert.name);
        tests.extend(stories.into_iter().map(|story| test(alert, story)));
    }
    assert!(stories.is_empty(), "there is no alert of the name {:?}", stories.keys());
    serde_yaml::to_string(&TestFile { rule_files: vec![rule_file], evaluation_interval: "1m", tests })
        .expect("texts have a YAML form")
}

fn test(alert: &Alert, story: Story) -> Test {
    let Story { what, at, fires, series } = story;
    let outcome = if fires.is_some() { "fires" } else { "stays quiet" };
    let name = format!("{} {outcome}{}", alert.name, what.map_or_else(String::new, |what| format!(": {what}")));
    let expect = |alert: &Alert, exp_alerts| Expectation { eval_time: at.clone(), alertname: alert.name, exp_alerts };
    let alert_rule_test = match fires {
        None => vec![expect(alert, Vec::new())],
        Some(labels) => {
            let company = company(alert.name);
            let others = ALERTS.iter().filter(|other| other.name != alert.name && !company.contains(other.name));
            let own = expect(alert, vec![firing(alert, labels)]);
            [own].into_iter().chain(others.map(|other| expect(other, Vec::new()))).collect()
        }
    };
    Test { name, interval: "1m", input_series: full_series(series), alert_rule_test }
}

/// The result that promtool must see when `alert` fires with `labels`.
fn firing(alert: &Alert, mut labels: BTreeMap<String, String>) -> Firing {
    // A template inserts nothing for a missing label.
    let label = |name: &str| labels.get(name).map_or("", String::as_str);
    let target = match label("pod") {
        "" => label("instance").to_owned(),
        pod => format!("{}/{pod}", label("namespace")),
    };
    let names = alert.by.labels().iter().copied().chain(labels.keys().map(String::as_str));
    let description = names.fold(alert.description.replace("{target}", &target), |text, name| {
        text.replace(&format!("{{{{ $labels.{name} }}}}"), label(name))
    });
    let exp_annotations = BTreeMap::from([
        ("summary", alert.summary.to_owned()),
        ("description", description),
        ("runbook_url", runbook(alert.name)),
    ]);
    labels.insert("severity".into(), alert.severity.as_str().into());
    Firing { exp_labels: labels, exp_annotations }
}

/// Expands the label abbreviations in `series`, and adds the default series of a healthy installation.
fn full_series(series: Mapping) -> Vec<Series> {
    let text = |value: serde_yaml::Value| value.as_str().expect("series and values are texts").to_owned();
    let spelled = |name: String| {
        let short = [("{S", SERVER), ("{P", POD), ("{O", OPERATOR)];
        short.into_iter().fold(name, |name, (short, labels)| name.replace(short, &format!("{{{labels}")))
    };
    let mut series: Vec<Series> =
        series.into_iter().map(|(name, values)| Series { series: spelled(text(name)), values: text(values) }).collect();
    for usual in ["up{S}", "up{O}", "kvs_operator_leader{O}"].map(|name| spelled(name.to_owned())) {
        if !series.iter().any(|one| one.series == usual) {
            series.push(Series { series: usual, values: "1x5000".to_owned() });
        }
    }
    series.retain(|one| !one.values.is_empty());
    series
}
