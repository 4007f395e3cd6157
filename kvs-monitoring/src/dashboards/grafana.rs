//! Converts a dashboard to Grafana's JSON format.

use std::iter;

use serde_json::{Value, json};

use super::all::tiles_and_rows;
use super::panel::{Dashboard, Look, Panel};
use super::tile::{Level, NO_DATA, Tile};

/// The Prometheus jobs that have dashboards.
const JOBS: [&str; 2] = ["kvs-operator", "kvs-server"];
/// Dimensions in the cells of Grafana's grid.
const COLUMNS: usize = 24;
const TILE_HEIGHT: usize = 4;
const PANEL_HEIGHT: usize = 8;

impl Dashboard {
    /// The dashboard as a JSON file for Grafana.
    #[must_use]
    pub fn json(&self) -> String {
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
            "panels": self.grid(),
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
        let mut variable = json!({
            "name": name,
            "label": name,
            "type": "query",
            "datasource": datasource(),
            "query": { "query": query, "refId": "Variables" },
            "refresh": 2,
            "sort": 1,
            "multi": true,
            "includeAll": true,
            "current": { "text": [text], "value": [value] },
        });
        // "All" must match a server that lacks the label, but not `up` and `process_*` of other programs' jobs.
        if name != "job" {
            variable["allValue"] = ".*".into();
        }
        variable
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

    /// The tiles, headings and panels, each with its ID and position.
    fn grid(&self) -> Vec<Value> {
        let (tiles, rows) = tiles_and_rows(self);
        let mut grid = Vec::new();
        let mut add = |mut item: Value, [x, y, width, height]: [usize; 4]| {
            item["id"] = (grid.len() + 1).into();
            item["gridPos"] = json!({ "x": x, "y": y, "w": width, "h": height });
            grid.push(item);
        };
        let mut x = 0;
        for tile in tiles {
            add(self.tile(tile), [x, 0, tile.columns, TILE_HEIGHT]);
            x += tile.columns;
        }
        let mut y = if tiles.is_empty() { 0 } else { TILE_HEIGHT };
        for row in rows {
            if !row.title.is_empty() {
                add(json!({ "type": "row", "title": row.title, "collapsed": false, "panels": [] }), [0, y, COLUMNS, 1]);
                y += 1;
            }
            for pair in row.panels.chunks(2) {
                for (place, panel) in pair.iter().enumerate() {
                    add(self.panel(panel), [place * COLUMNS / 2, y, COLUMNS / 2, PANEL_HEIGHT]);
                }
                y += PANEL_HEIGHT;
            }
        }
        grid
    }

    fn tile(&self, tile: &Tile) -> Value {
        let mut panel = self.panel(&tile.panel);
        // A query over the time range would keep showing the last value of a server that has since stopped.
        panel["targets"][0]["instant"] = true.into();
        panel["targets"][0]["range"] = false.into();
        panel["options"]["textMode"] = if tile.shows_text() { "name" } else { "value" }.into();
        let steps = tile.thresholds.iter().map(|(lowest, level)| json!({ "value": lowest, "color": colour(*level) }));
        let base = json!({ "value": null, "color": colour(Level::Neutral) });
        let texts = tile
            .texts
            .iter()
            .map(|(value, text)| json!({ "type": "value", "options": { value.to_string(): { "text": text } } }));
        panel["fieldConfig"]["defaults"] = json!({
            "unit": tile.panel.scale.as_str(),
            "noValue": NO_DATA,
            "color": { "mode": "thresholds" },
            "thresholds": { "mode": "absolute", "steps": iter::once(base).chain(steps).collect::<Value>() },
            "mappings": texts.collect::<Value>(),
        });
        panel
    }

    fn panel(&self, panel: &Panel) -> Value {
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
            "title": panel.title,
            "description": panel.description,
            "type": kind,
            "datasource": datasource(),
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
            "colorMode": "background",
            "graphMode": "none",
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

const fn colour(level: Level) -> &'static str {
    match level {
        Level::Neutral => "#6e7079",
        Level::Good => "green",
        Level::Warning => "orange",
        Level::Critical => "red",
    }
}

fn datasource() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}
