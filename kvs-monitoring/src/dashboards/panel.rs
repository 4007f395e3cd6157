//! Defines `Dashboard` and `Panel`, and converts them to Grafana's JSON format.

use serde_json::{Value, json};

/// A dashboard.
#[derive(Debug, Clone, Copy)]
pub struct Dashboard {
    /// The short name, which appears in the dashboard's file name and URL.
    pub name: &'static str,
    /// The title that Grafana shows.
    pub title: &'static str,
    /// A text that lists the questions that the dashboard answers.
    pub description: &'static str,
    /// The default value of the dashboard variable `job`.
    pub job: &'static str,
    /// The labels that have a dashboard variable, in order from namespace to pod.
    pub labels: &'static [&'static str],
    /// A metric that every target exports. Grafana reads this metric's labels to list the choices for each dashboard
    /// variable.
    pub lists: &'static str,
    /// The panels, which are laid out two per row.
    pub panels: &'static [Panel],
}

/// How a panel shows its series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Look {
    /// Lines over time.
    Lines,
    /// One number.
    Number,
    /// A heat map of histogram buckets over time.
    HeatMap,
}

/// The unit of a panel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// A number of things.
    Count,
    /// Events per second.
    Rate,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
    /// Bytes per second.
    ByteRate,
    /// A fraction from 0 to 1.
    Share,
}

impl Scale {
    /// The name of the unit in Grafana.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Count => "short",
            Self::Rate => "cps",
            Self::Seconds => "s",
            Self::Bytes => "bytes",
            Self::ByteRate => "Bps",
            Self::Share => "percentunit",
        }
    }
}

/// A panel.
#[derive(Debug, Clone, Copy)]
pub struct Panel {
    /// The title that Grafana shows.
    pub title: &'static str,
    /// The question that the panel answers.
    pub description: &'static str,
    /// The unit of the values.
    pub scale: Scale,
    /// How the panel shows its series.
    pub look: Look,
    /// Pairs of a query and its legend template.
    pub queries: &'static [(&'static str, &'static str)],
    /// Whether the panel may be empty even for a healthy store under load.
    pub may_be_empty: bool,
}

/// A panel with lines.
pub(super) const fn lines(
    title: &'static str,
    scale: Scale,
    queries: &'static [(&'static str, &'static str)],
    description: &'static str,
) -> Panel {
    Panel { title, description, scale, look: Look::Lines, queries, may_be_empty: false }
}

/// A panel with one number.
pub(super) const fn number(
    title: &'static str,
    scale: Scale,
    queries: &'static [(&'static str, &'static str)],
    description: &'static str,
) -> Panel {
    Panel { look: Look::Number, ..lines(title, scale, queries, description) }
}

/// A heat map of a histogram.
pub(super) const fn heat_map(
    title: &'static str,
    queries: &'static [(&'static str, &'static str)],
    description: &'static str,
) -> Panel {
    Panel { look: Look::HeatMap, ..lines(title, Scale::Seconds, queries, description) }
}

/// The Prometheus jobs that have dashboards.
const JOBS: [&str; 2] = ["kvs-operator", "kvs-server"];

/// The Grafana variable for the time window of `rate()`. Grafana replaces the variable with a duration.
pub const RATE_INTERVAL: &str = "$__rate_interval";

impl Dashboard {
    /// Expands `{S}` and `[R]` in `expression`. The result is the query for the dashboard's JSON file.
    #[must_use]
    pub fn query(&self, expression: &str) -> String {
        let labels: String = self.labels.iter().map(|label| format!(",{label}=~\"${label}\"")).collect();
        expression.replace("{S", &format!("{{job=~\"$job\"{labels}")).replace("[R]", &format!("[{RATE_INTERVAL}]"))
    }

    /// Expands `expression` into a query that Prometheus can run without Grafana. The query selects all targets and
    /// computes rates over `range`.
    #[must_use]
    pub fn filled_in(&self, expression: &str, range: &str) -> String {
        let labels = self
            .labels
            .iter()
            .fold(self.query(expression), |query, label| query.replace(&format!("\"${label}\""), "\".*\""));
        labels.replace("\"$job\"", &format!("\"{}\"", self.job)).replace(RATE_INTERVAL, range)
    }

    /// The dashboard as a JSON file for Grafana.
    #[must_use]
    pub fn json(&self) -> String {
        let panels: Vec<Value> =
            self.panels.iter().enumerate().map(|(place, panel)| self.panel(place, panel)).collect();
        let mut variables = vec![
            json!({ "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus" }),
            self.variable("job", &format!("label_values({}, job)", self.lists), Some(self.job)),
        ];
        let mut chosen = "job=~\"$job\"".to_owned();
        for label in self.labels {
            let query = format!("label_values({}{{{chosen}}}, {label})", self.lists);
            variables.push(self.variable(label, &query, None));
            chosen.push_str(&format!(",{label}=~\"${label}\""));
        }
        let file = json!({
            "title": self.title,
            "description": self.description,
            "uid": format!("kvs-{}", self.name),
            "tags": ["aryavarth-kvs", self.job],
            "schemaVersion": 39,
            "editable": true,
            "graphTooltip": 1,
            "refresh": "30s",
            "time": { "from": "now-1h", "to": "now" },
            "templating": { "list": variables },
            "annotations": { "list": [self.restarts()] },
            "links": self.links(),
            "panels": panels,
        });
        serde_json::to_string_pretty(&file).expect("texts have a JSON form") + "\n"
    }

    /// Links to the other dashboards, which Grafana finds by the tag of their job. A link keeps the selected variable
    /// values only if both dashboards have the same job, because the targets of another job have different labels.
    fn links(&self) -> Vec<Value> {
        let link = |job: &str| {
            json!({
                "title": job,
                "type": "dashboards",
                "icon": "external link",
                "tooltip": "",
                "tags": [job],
                "asDropdown": false,
                "targetBlank": false,
                "includeVars": job == self.job,
                "keepTime": true,
            })
        };
        // Dashboards of the same job come first.
        let others = JOBS.into_iter().filter(|job| *job != self.job);
        [self.job].into_iter().chain(others).map(link).collect()
    }

    fn variable(&self, name: &str, query: &str, only: Option<&str>) -> Value {
        let (text, value) = only.map_or(("All", "$__all"), |only| (only, only));
        json!({
            "name": name,
            "label": name,
            "type": "query",
            "datasource": datasource(),
            "query": { "query": query, "refId": "Variables" },
            "refresh": 2,
            "sort": 1,
            "multi": true,
            "includeAll": true,
            "allValue": ".*",
            "current": { "text": [text], "value": [value] },
        })
    }

    fn restarts(&self) -> Value {
        json!({
            "name": "Starts",
            "enable": true,
            "iconColor": "orange",
            "datasource": datasource(),
            "expr": self.query("changes(process_start_time_seconds{S}[R]) > 0"),
            "titleFormat": "a start",
        })
    }

    fn panel(&self, place: usize, panel: &Panel) -> Value {
        const WIDTH: usize = 12;
        const HEIGHT: usize = 8;
        let targets: Vec<Value> = panel
            .queries
            .iter()
            .enumerate()
            .map(|(number, (expression, legend))| {
                json!({
                    "refId": char::from(b'A' + u8::try_from(number).expect("a panel has few queries")).to_string(),
                    "datasource": datasource(),
                    "expr": self.query(expression),
                    "legendFormat": legend,
                    "format": if panel.look == Look::HeatMap { "heatmap" } else { "time_series" },
                })
            })
            .collect();
        let kind = match panel.look {
            Look::Lines => "timeseries",
            Look::Number => "stat",
            Look::HeatMap => "heatmap",
        };
        json!({
            "id": place + 1,
            "title": panel.title,
            "description": panel.description,
            "type": kind,
            "datasource": datasource(),
            "gridPos": { "x": place % 2 * WIDTH, "y": place / 2 * HEIGHT, "w": WIDTH, "h": HEIGHT },
            "fieldConfig": { "defaults": { "unit": panel.scale.as_str(), "min": 0 }, "overrides": [] },
            "options": options(panel),
            "targets": targets,
        })
    }
}

/// The Grafana options of a panel. Options with default values are included, because strict validators require them.
fn options(panel: &Panel) -> Value {
    match panel.look {
        Look::HeatMap => json!({
            "calculate": false,
            "color": {
                "mode": "scheme",
                "scheme": "Oranges",
                "fill": "dark-orange",
                "exponent": 0.5,
                "steps": 64,
                "reverse": false,
            },
            "exemplars": { "color": "rgba(255,0,255,0.7)" },
            "legend": { "show": true },
            "showValue": "never",
            "tooltip": { "mode": "single", "yHistogram": false },
            "yAxis": { "unit": panel.scale.as_str() },
        }),
        Look::Number => json!({
            "colorMode": "value",
            "graphMode": "area",
            "justifyMode": "auto",
            "orientation": "auto",
            "percentChangeColorMode": "standard",
            "reduceOptions": { "calcs": ["lastNotNull"], "fields": "", "values": false },
            "showPercentChange": false,
            "textMode": "auto",
            "wideLayout": true,
        }),
        Look::Lines => json!({
            "legend": { "displayMode": "list", "placement": "bottom", "showLegend": true, "calcs": [] },
            "tooltip": { "mode": "multi", "sort": "desc" },
        }),
    }
}

fn datasource() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}
