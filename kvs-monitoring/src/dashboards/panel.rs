//! Defines `Dashboard` and `Panel`, and expands the abbreviations in their queries.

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
    /// All panels, in reading order.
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

impl Panel {
    /// Whether only a standby, or a store with shards, an archive or named queues, has data for this panel.
    pub(crate) fn is_optional(&self) -> bool {
        self.queries.iter().all(|(expression, _)| {
            ["kvs_shard_", "kvs_archive_", "kvs_queue_", "kvs_operator_standby_"]
                .iter()
                .any(|it| expression.contains(it))
        })
    }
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

/// The Grafana variable for the time window of `rate()`. Grafana replaces the variable with a duration.
pub const RATE_INTERVAL: &str = "$__rate_interval";

impl Dashboard {
    /// Expands `{S}`, `{T}`, `{W}`, `{O}` and `[R]` in `expression`. The result is the query for the dashboard's JSON file.
    #[must_use]
    pub fn query(&self, expression: &str) -> String {
        let labels: String = self.labels.iter().map(|label| format!(",{label}=~\"${label}\"")).collect();
        expression
            .replace("{S", &format!("{{job=~\"$job\"{labels}"))
            .replace("{T", r#"{job=~"$job",namespace=~"$namespace",kvsstore=~"$kvsstore""#)
            .replace("{W", r#"{job=~"$job",namespace=~"$namespace",kvsstore=~"($kvsstore)(-s\\d+)?""#)
            .replace("{O", r#"{store_namespace=~"$namespace",store=~"$kvsstore""#)
            .replace("[R]", &format!("[{RATE_INTERVAL}]"))
    }

    /// Expands `expression` into a query that Prometheus can run without Grafana. The query selects all targets and
    /// computes rates over `range`.
    #[must_use]
    pub fn filled_in(&self, expression: &str, range: &str) -> String {
        let labels = self
            .labels
            .iter()
            .fold(self.query(expression), |query, label| query.replace(&format!("\"${label}\""), "\".*\""));
        let labels = labels.replace("($kvsstore)", "(.*)");
        labels.replace("\"$job\"", &format!("\"{}\"", self.job)).replace(RATE_INTERVAL, range)
    }
}
