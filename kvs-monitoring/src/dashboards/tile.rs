//! Defines `Tile`: one number or text at the top of a dashboard, with a colour that says whether it is in order.

use super::panel::{Panel, Scale, number};

/// The label whose value a tile shows instead of its number. The number then only selects the colour.
pub(crate) const TEXT_LABEL: &str = "text";
/// The legend of a tile that shows [`TEXT_LABEL`].
pub(super) const TEXT: &str = "{{text}}";
/// The text of a tile whose query has no result.
pub(crate) const NO_DATA: &str = "no data";

/// The state that a tile's colour stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    /// The tile does not apply, or has no data.
    Neutral,
    Good,
    Warning,
    Critical,
}

/// A panel with one query, which returns at most one series and is evaluated at the end of the time range.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tile {
    pub(crate) panel: Panel,
    /// The width in Grafana's columns.
    pub(crate) columns: usize,
    /// The lowest value of each level, in ascending order from 0. Negative values are neutral.
    pub(crate) thresholds: &'static [(f64, Level)],
    /// Negative values that stand for a text, such as `no TLS`.
    pub(crate) texts: &'static [(i8, &'static str)],
}

impl Tile {
    /// A tile that is an eighth of the dashboard wide.
    pub(super) const fn new(
        title: &'static str,
        scale: Scale,
        query: &'static [(&'static str, &'static str); 1],
        thresholds: &'static [(f64, Level)],
        description: &'static str,
    ) -> Self {
        Self { panel: number(title, scale, query, description), columns: 3, thresholds, texts: &[] }
    }

    /// Whether the tile shows the label [`TEXT_LABEL`]. Its query must then always have a result, because Grafana
    /// would leave the tile blank.
    pub(crate) fn shows_text(&self) -> bool {
        self.panel.queries[0].1 == TEXT
    }

    pub(crate) fn level(&self, value: f64) -> Level {
        self.thresholds.iter().rfind(|(lowest, _)| value >= *lowest).map_or(Level::Neutral, |(_, level)| *level)
    }
}
