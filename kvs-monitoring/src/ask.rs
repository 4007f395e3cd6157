//! Runs every query of the dashboards and rules against a Prometheus, over HTTP. The servers are expected to be under
//! load, so each query that returns no result is reported.
//!
//! Invariants: a query that Prometheus refuses is an error. The series that an alert reads must exist on a healthy
//! store, because otherwise the alert could never fire.

use crate::dashboards;
use crate::prometheus::{Api, Error};
use crate::rules::{ALERTS, RECORDED, spelled};

/// The result of running all queries.
#[derive(Debug, Default)]
pub struct Asked {
    /// The number of queries.
    pub questions: usize,
    /// The queries that returned no result. Each entry also names the dashboard or rule of its query.
    pub silent: Vec<String>,
}

impl Asked {
    fn note(&mut self, place: &str, question: &str, has_answer: bool) {
        self.questions += 1;
        if !has_answer {
            self.silent.push(format!("{place}: {question}"));
        }
    }
}

/// Runs all queries. Durations in rules are divided by `scale`. Dashboard queries compute their rates over `range`.
///
/// # Errors
/// The error of [`Api::query`] if a query is refused.
pub fn everything(api: &Api, scale: u32, range: &str) -> Result<Asked, Error> {
    let mut asked = Asked::default();
    for dashboard in dashboards::ALL {
        for panel in dashboard.panels {
            for (expression, _) in panel.queries {
                let query = dashboard.filled_in(expression, range);
                let result = api.query(&query)?;
                let has_number = result.iter().any(|series| series.points.iter().any(|(_, value)| value.is_finite()));
                let place = format!("dashboard {}, {}", dashboard.name, panel.title);
                asked.note(&place, &query, has_number || panel.may_be_empty);
            }
        }
    }
    for recorded in RECORDED {
        for range in recorded.ranges {
            let name = format!("{}{range}", recorded.name);
            asked.note("recording rule", &name, !api.query(&name)?.is_empty());
        }
    }
    for alert in ALERTS {
        // Most alerts return nothing on a healthy store, so this only checks that Prometheus accepts the expression.
        let expression = spelled(alert.expression, scale);
        api.query(&expression)?;
        asked.note(alert.name, &expression, true);
        for selector in selectors(alert.expression) {
            asked.note(&format!("alert {}", alert.name), selector, !api.query(selector)?.is_empty());
        }
    }
    Ok(asked)
}

/// The series selectors in an expression, except those inside `absent` or `absent_over_time`.
#[must_use]
pub(crate) fn selectors(expression: &str) -> Vec<&str> {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '_' | ':');
    let mut found = Vec::new();
    let mut from = 0;
    while let Some(begin) =
        expression[from..].find(|letter: char| letter.is_ascii_alphabetic()).map(|place| from + place)
    {
        let rest = &expression[begin..];
        let mut end = begin + rest.find(|letter| !is_part(letter)).unwrap_or(rest.len());
        let name = &expression[begin..end];
        if expression[end..].starts_with('{') {
            end += expression[end..].find('}').map_or(0, |place| place + 1);
        }
        let is_series = ["kvs_", "kvs:", "process_"].iter().any(|prefix| name.starts_with(prefix)) || name == "up";
        let must_be_absent = ["absent(", "absent_over_time("].iter().any(|word| expression[..begin].ends_with(word));
        // Skip selectors with `pod=""`. They match only processes outside Kubernetes, but all targets in the tests have
        // a `pod` label.
        let is_of_no_pod = expression[begin..end].contains("pod=\"\"");
        if is_series && !must_be_absent && !is_of_no_pod {
            found.push(&expression[begin..end]);
        }
        from = end.max(begin + 1);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_are_found_with_their_labels() {
        let expression =
            "sum by (pod) (rate(kvs_auth_failures_total{a=\"b c\"}[@5m])) / kvs:x:ratio_rate1h > 1 and up == 1";
        assert_eq!(selectors(expression), ["kvs_auth_failures_total{a=\"b c\"}", "kvs:x:ratio_rate1h", "up"]);
        assert!(selectors("absent(up{job=\"kvs-server\"})").is_empty());
        for alert in ALERTS {
            let found = selectors(alert.expression);
            assert!(!found.is_empty() || alert.expression.starts_with("absent("), "{}", alert.name);
        }
    }
}
