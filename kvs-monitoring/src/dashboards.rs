//! Lists all Grafana dashboards, and checks their panels and queries.
//!
//! Invariants:
//! * A query uses only metrics from the server's and the operator's catalogues.
//! * A query filters by the dashboard's variables. Expressions abbreviate that filter as `{S}` or `{S,kind="dead"}`.
//!   `{T}` selects whole stores, whichever pod is chosen, and `{O}` selects these stores in the operator's metrics.
//!   `{W}` selects these stores with all their shards.
//! * A panel shows a limit as the share that is used. A line for the limit would flatten the other lines.
//! * A query computes rates over `$__rate_interval`, which expressions abbreviate as `[R]`.
//! * A panel has a unit, and its description is the question that the panel answers.

mod all;
mod archive;
mod engine;
mod grafana;
mod health;
mod layout;
mod operator;
mod overview;
mod panel;
mod pool;
mod queues;
mod shards;
mod tile;

pub use all::ALL;
pub(crate) use all::tiles_and_rows;
pub(crate) use layout::Row;
pub use panel::{Dashboard, Look, Panel, RATE_INTERVAL, Scale};
pub(crate) use tile::{Level, NO_DATA, TEXT_LABEL, Tile};

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn panels_have_a_description_and_select_by_the_variables() {
        let mut names = BTreeSet::new();
        for dashboard in ALL {
            assert!(names.insert(dashboard.name), "{} comes twice", dashboard.name);
            let mut titles = BTreeSet::new();
            for panel in dashboard.panels {
                let place = format!("{}: {}", dashboard.name, panel.title);
                assert!(titles.insert(panel.title), "{place} comes twice");
                assert!(
                    panel.description.ends_with('?') && panel.description.len() > 15,
                    "{place}: {}",
                    panel.description
                );
                assert!(!panel.queries.is_empty(), "{place} has no query");
                for (expression, legend) in panel.queries {
                    assert!(!legend.is_empty(), "{place}: a query without a legend");
                    let query = dashboard.query(expression);
                    for metric in query.split("kvs_").skip(1) {
                        let rest =
                            metric.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric() || letter == '_');
                        assert!(
                            rest.starts_with("{job=~\"$job\"")
                                || dashboard.job == "kvs-server" && metric.starts_with("operator_"),
                            "{place}: {query} does not select by the variables"
                        );
                    }
                    // Pod names are unique only within a namespace, so a query that groups by pod must also group by
                    // namespace.
                    for labels in query.split("by (").skip(1).filter_map(|rest| rest.split(')').next()) {
                        let names: Vec<&str> = labels.split(", ").collect();
                        assert!(!names.contains(&"pod") || names.contains(&"namespace"), "{place}: {query}");
                    }
                    for range in query.split('[').skip(1) {
                        assert!(range.starts_with(RATE_INTERVAL), "{place}: {query} has a range of its own");
                    }
                    let counts = query.contains("_total") || query.contains("_bucket") || query.contains("_sum");
                    assert!(!counts || query.contains(RATE_INTERVAL), "{place}: {query} shows a counter as it is");
                }
            }
        }
    }

    #[test]
    fn dashboard_files_have_variables_ids_and_units() {
        for dashboard in ALL {
            let file: Value = serde_json::from_str(&dashboard.json()).unwrap();
            let variables: Vec<&str> =
                file["templating"]["list"].as_array().unwrap().iter().filter_map(|one| one["name"].as_str()).collect();
            assert!(variables.starts_with(&["datasource", "job"]), "{variables:?}");
            let ids: BTreeSet<u64> =
                file["panels"].as_array().unwrap().iter().filter_map(|one| one["id"].as_u64()).collect();
            assert_eq!(ids.len(), file["panels"].as_array().unwrap().len());
            let panels = file["panels"].as_array().unwrap().iter().filter(|panel| panel["type"] != "row");
            assert!(panels.clone().map(|panel| &panel["title"]).eq(dashboard.panels.iter().map(|panel| panel.title)));
            for panel in panels {
                assert_eq!(panel["datasource"]["uid"], "${datasource}");
                assert!(!panel["fieldConfig"]["defaults"]["unit"].as_str().unwrap().is_empty());
            }
        }
    }

    #[test]
    fn the_overview_opens_with_one_full_row_of_current_values() {
        let file: Value = serde_json::from_str(&ALL[0].json()).unwrap();
        let (tiles, rest): (Vec<&Value>, Vec<&Value>) =
            file["panels"].as_array().unwrap().iter().partition(|panel| panel["gridPos"]["y"] == 0);
        assert_eq!(tiles.iter().filter_map(|tile| tile["gridPos"]["w"].as_u64()).sum::<u64>(), 24);
        for tile in tiles {
            assert_eq!(tile["targets"][0]["instant"], true, "{}", tile["title"]);
            assert!(tile["fieldConfig"]["defaults"]["thresholds"]["steps"].as_array().unwrap().len() > 2);
        }
        let rows = rest.iter().filter(|panel| panel["type"] == "row").map(|row| &row["title"]);
        assert!(rows.take(4).eq(["Traffic", "Replication", "Compaction", "Pool load"]));
    }

    #[test]
    fn limits_appear_only_as_the_divisor_of_a_share() {
        for panel in ALL.iter().flat_map(|dashboard| dashboard.panels) {
            for (expression, _) in panel.queries {
                let dividend = expression.split(" / ").next().unwrap();
                let limits = ["_limit", "_capacity", "kvs_pool_workers", "process_max_fds"];
                assert!(!limits.iter().any(|limit| dividend.contains(limit)), "{}: {expression}", panel.title);
            }
        }
    }

    #[test]
    fn links_pass_variables_only_to_dashboards_of_the_same_job() {
        let files = ALL.iter().map(|dashboard| serde_json::from_str(&dashboard.json()).unwrap());
        let files: Vec<(&str, Value)> = ALL.iter().map(|dashboard| dashboard.job).zip(files).collect();
        for (job, from) in &files {
            for (other_job, to) in &files {
                let is_tagged = |tag: &Value| to["tags"].as_array().unwrap().contains(tag);
                let links = from["links"].as_array().unwrap().iter();
                let found = links.filter(|link| link["tags"].as_array().unwrap().iter().all(is_tagged));
                let kept: Vec<&Value> = found.map(|link| &link["includeVars"]).collect();
                assert_eq!(kept, [&Value::from(job == other_job)], "from {} to {}", from["title"], to["title"]);
            }
        }
    }
}
