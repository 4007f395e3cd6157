//! Draws a tile with the text and the colour that Grafana would give it.

use std::fmt::Write as _;

use super::text::{escaped, short};
use crate::dashboards::{Level, NO_DATA, TEXT_LABEL, Tile};
use crate::prometheus::Series;

/// Dimensions in pixels.
pub(super) const HEIGHT: f64 = 76.0;
pub(super) const GAP: f64 = 6.0;
const LARGEST_FONT: f64 = 20.0;
/// The width of a bold character, as a share of the font size.
const LETTER: f64 = 0.68;

/// Draws `tile` with the result of its query.
pub(super) fn draw(svg: &mut String, tile: &Tile, result: Option<&Series>, width: f64) {
    let (text, level) = reading(tile, result).unwrap_or_else(|| (NO_DATA.to_owned(), Level::Neutral));
    let size = LARGEST_FONT.min((width - 8.0) / LETTER / text.chars().count() as f64);
    let _ = writeln!(
        svg,
        "<rect width=\"{width:.1}\" height=\"{HEIGHT}\" rx=\"3\" fill=\"{}\"/><g fill=\"white\" text-anchor=\"middle\"><text \
         x=\"{middle:.1}\" y=\"20\">{}<title>{}</title></text><text x=\"{middle:.1}\" y=\"54\" font-size=\"{size:.1}\" \
         font-weight=\"bold\">{}</text></g>",
        colour(level),
        escaped(tile.panel.title),
        escaped(tile.panel.description),
        escaped(&text),
        middle = width / 2.0
    );
}

fn reading(tile: &Tile, result: Option<&Series>) -> Option<(String, Level)> {
    let (_, value) = *result?.points.last()?;
    let text = match tile.texts.iter().find(|(code, _)| f64::from(*code).total_cmp(&value).is_eq()) {
        Some((_, text)) => (*text).to_owned(),
        None if tile.shows_text() => result?.label(TEXT_LABEL).to_owned(),
        None => short(value, tile.panel.scale),
    };
    Some((text, tile.level(value)))
}

pub(super) const fn colour(level: Level) -> &'static str {
    match level {
        Level::Neutral => "#6e7079",
        Level::Good => "#1f7f4c",
        Level::Warning => "#b85c00",
        Level::Critical => "#c4162a",
    }
}
