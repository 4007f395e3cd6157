//! Defines `Layout`: the tiles at the top of a dashboard, and the rows of panels below them.

use super::panel::Panel;
use super::tile::Tile;

/// Panels under one heading, two side by side.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    /// The heading; empty for a row without one.
    pub(crate) title: &'static str,
    pub(crate) panels: &'static [Panel],
}

/// The arrangement of a dashboard's panels.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) tiles: &'static [Tile],
    pub(crate) rows: &'static [Row],
}

impl Layout {
    /// The number of tiles and panels.
    pub(super) const fn count(&self) -> usize {
        let (mut count, mut row) = (self.tiles.len(), 0);
        while row < self.rows.len() {
            count += self.rows[row].panels.len();
            row += 1;
        }
        count
    }

    /// The panels of the tiles, then those of the rows. `COUNT` must be [`count`](Self::count).
    pub(super) const fn panels<const COUNT: usize>(&self) -> [Panel; COUNT] {
        let mut panels = [self.rows[0].panels[0]; COUNT];
        let mut place = 0;
        while place < self.tiles.len() {
            panels[place] = self.tiles[place].panel;
            place += 1;
        }
        let mut row = 0;
        while row < self.rows.len() {
            let (first, of_row) = (place, self.rows[row].panels);
            while place < first + of_row.len() {
                panels[place] = of_row[place - first];
                place += 1;
            }
            row += 1;
        }
        panels
    }
}
