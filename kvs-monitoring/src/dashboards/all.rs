//! Lists the dashboards, and finds the layout of each.

use super::layout::Row;
use super::panel::Dashboard;
use super::tile::Tile;
use super::{engine, operator, overview, pool};

/// Every dashboard.
pub const ALL: &[&Dashboard] = &[&overview::OVERVIEW, &engine::ENGINE, &pool::POOL, &operator::OPERATOR];

/// The tiles and the rows of a dashboard. A dashboard without a layout has one row with all of its panels.
pub(crate) fn tiles_and_rows(dashboard: &Dashboard) -> (&'static [Tile], Vec<Row>) {
    let layouts = [(overview::OVERVIEW.name, overview::LAYOUT), (operator::OPERATOR.name, operator::LAYOUT)];
    match layouts.into_iter().find(|(name, _)| *name == dashboard.name) {
        Some((_, layout)) => (layout.tiles, layout.rows.to_vec()),
        None => (&[], vec![Row { title: "", panels: dashboard.panels }]),
    }
}
