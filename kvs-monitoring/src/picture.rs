//! Draws a dashboard as SVG: runs its queries on a Prometheus and draws the results.
//!
//! Invariants: an image shows only the results of the queries. All text in the image is XML-escaped.

mod text;
mod tile;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{SystemTime, UNIX_EPOCH};

use self::text::{escaped, short};
use crate::dashboards::{Dashboard, Look, Panel, Row, Scale, Tile, tiles_and_rows};
use crate::prometheus::{Api, Error, Series};

/// Dimensions in pixels.
const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 220.0;
const LEFT: f64 = 58.0;
const TOP: f64 = 30.0;
const FOOT: f64 = 60.0;
const GAP: f64 = 12.0;
const HEAD: f64 = 40.0;
const HEADING: f64 = 24.0;
const PAGE: f64 = 2.0 * WIDTH + 3.0 * GAP;
/// The number of points in a line.
const POINTS: u32 = 120;
/// The maximum number of series names under a panel: two lines with up to three names each.
const MAX_NAMES: usize = 6;
/// The maximum width of a character in a name, in pixels.
const LETTER: f64 = 5.1;
/// The maximum number of tick intervals on the value axis.
const STEPS: u8 = 5;
/// Colours that are readable on white and distinguishable for people with red-green colour blindness.
const COLOURS: [&str; 8] = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#d55e00", "#56b4e9", "#999999", "#000000"];

/// Draws a dashboard for the last `seconds` seconds.
///
/// # Errors
/// Every [`Error`].
pub fn draw(dashboard: &Dashboard, api: &Api, seconds: u32) -> Result<String, Error> {
    draw_part(dashboard, api, seconds, SystemTime::now(), usize::MAX)
}

/// Like [`draw`], for the time before `end`, and with only the tiles and the first `rows` rows.
///
/// # Errors
/// Every [`Error`].
pub fn draw_part(
    dashboard: &Dashboard,
    api: &Api,
    seconds: u32,
    end: SystemTime,
    rows: usize,
) -> Result<String, Error> {
    let end_s = end.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    let source = Source {
        dashboard,
        api,
        times: (end_s - f64::from(seconds), end_s),
        range: format!("{}s", (seconds / 6).max(2)),
    };
    let (tiles, all_rows) = tiles_and_rows(dashboard);
    let mut body = String::new();
    let mut y = HEAD + draw_tiles(&mut body, tiles, &source)?;
    for row in all_rows.iter().take(rows) {
        // The rows of the queues, the shards and the archive would be empty for other stores.
        if row.panels[0].is_optional() && source.series(&row.panels[0])?.is_empty() {
            continue;
        }
        y = draw_row(&mut body, row, y, &source)?;
    }
    Ok(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {PAGE} {y}\" font-family=\"sans-serif\" font-size=\"11\">\n\
         <rect width=\"{PAGE}\" height=\"{y}\" fill=\"#f4f5f5\"/>\n<text x=\"{GAP}\" y=\"26\" font-size=\"16\">{}</text>\n\
         {body}</svg>\n",
        escaped(dashboard.title)
    ))
}

/// Runs the queries of one picture.
struct Source<'a> {
    dashboard: &'a Dashboard,
    api: &'a Api,
    /// The start and the end of the picture's time range.
    times: (f64, f64),
    /// The duration over which rates are computed.
    range: String,
}

impl Source<'_> {
    /// The result of a tile's query at the end of the time range.
    fn current(&self, tile: &Tile) -> Result<Option<Series>, Error> {
        let query = self.dashboard.filled_in(tile.panel.queries[0].0, &self.range);
        Ok(self.api.query_range(&query, self.times.1, self.times.1, 1.0)?.pop())
    }

    /// The series of a panel, each with its name.
    fn series(&self, panel: &Panel) -> Result<Vec<(String, Series)>, Error> {
        let (from_s, to_s) = self.times;
        let mut found = Vec::new();
        for (expression, legend) in panel.queries {
            let query = self.dashboard.filled_in(expression, &self.range);
            for series in self.api.query_range(&query, from_s, to_s, (to_s - from_s) / f64::from(POINTS))? {
                found.push((named(legend, &series), series));
            }
        }
        Ok(found)
    }
}

/// Draws the tiles below the title, and returns the height that they take.
fn draw_tiles(svg: &mut String, tiles: &[Tile], source: &Source<'_>) -> Result<f64, Error> {
    if tiles.is_empty() {
        return Ok(0.0);
    }
    let step = (PAGE - 2.0 * GAP + tile::GAP) / tiles.len() as f64;
    for (place, one) in tiles.iter().enumerate() {
        let _ = writeln!(svg, "<g transform=\"translate({:.1},{HEAD})\">", GAP + place as f64 * step);
        tile::draw(svg, one, source.current(one)?.as_ref(), step - tile::GAP);
        svg.push_str("</g>\n");
    }
    Ok(tile::HEIGHT + GAP)
}

/// Draws a row from `y` down, and returns the y coordinate below it.
fn draw_row(svg: &mut String, row: &Row, mut y: f64, source: &Source<'_>) -> Result<f64, Error> {
    if !row.title.is_empty() {
        let _ = writeln!(svg, "<text x=\"{GAP}\" y=\"{}\" font-size=\"14\">{}</text>", y + 14.0, escaped(row.title));
        y += HEADING;
    }
    for pair in row.panels.chunks(2) {
        for (place, panel) in pair.iter().enumerate() {
            let _ = writeln!(svg, "<g transform=\"translate({},{y})\">", GAP + place as f64 * (WIDTH + GAP));
            draw_panel(svg, panel, &source.series(panel)?, source.times);
            svg.push_str("</g>\n");
        }
        y += HEIGHT + GAP;
    }
    Ok(y)
}

/// Replaces the placeholders in the template `legend` with the label values of `series`.
fn named(legend: &str, series: &Series) -> String {
    let mut text = legend.to_owned();
    for (name, value) in &series.labels {
        text = text.replace(&format!("{{{{{name}}}}}"), value.as_str().unwrap_or_default());
    }
    text
}

fn draw_panel(svg: &mut String, panel: &Panel, found: &[(String, Series)], times: (f64, f64)) {
    let _ = writeln!(
        svg,
        "<rect width=\"{WIDTH}\" height=\"{HEIGHT}\" rx=\"3\" fill=\"white\" stroke=\"#ddd\"/><text x=\"10\" y=\"18\" \
         font-weight=\"bold\">{}<title>{}</title></text>",
        escaped(panel.title),
        escaped(panel.description)
    );
    if found.iter().all(|(_, series)| series.points.is_empty()) {
        let _ = writeln!(
            svg,
            "<text x=\"{}\" y=\"{}\" fill=\"#888\">nothing to show</text>",
            WIDTH / 2.0 - 40.0,
            HEIGHT / 2.0
        );
        return;
    }
    match panel.look {
        Look::Number | Look::Lines => draw_lines(svg, panel, found, times),
        Look::HeatMap => draw_heat_map(svg, panel, found, times),
    }
}

/// The x coordinate of a time.
fn x_of(time: f64, (from, to): (f64, f64)) -> f64 {
    LEFT + (time - from) / (to - from).max(f64::MIN_POSITIVE) * (WIDTH - LEFT - 10.0)
}

fn draw_lines(svg: &mut String, panel: &Panel, found: &[(String, Series)], times: (f64, f64)) {
    let values =
        found.iter().flat_map(|(_, series)| &series.points).map(|(_, value)| *value).filter(|value| value.is_finite());
    let (step, top) = steps(values.fold(0.0, f64::max), panel.scale);
    let floor = HEIGHT - FOOT;
    let y_of = |value: f64| floor - value / top * (floor - TOP);
    for value in (0..=STEPS).map(|number| f64::from(number) * step).filter(|value| *value < top + step / 2.0) {
        scale_line(svg, y_of(value), &short(value, panel.scale));
    }
    draw_times(svg, times);
    let columns = if found.len() > 4 { 3 } else { 2 };
    for (place, (name, series)) in in_order(found).into_iter().enumerate() {
        let colour = COLOURS[place % COLOURS.len()];
        let mut path = String::new();
        for (time, value) in series.points.iter().filter(|(_, value)| value.is_finite()) {
            let letter = if path.is_empty() { 'M' } else { 'L' };
            let _ = write!(path, "{letter}{:.1} {:.1}", x_of(*time, times), y_of(*value));
        }
        let _ = writeln!(svg, "<path d=\"{path}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"1.5\"/>");
        if place < MAX_NAMES {
            draw_name(svg, (place, columns), name, colour);
        }
    }
    if found.len() > MAX_NAMES {
        draw_name(svg, (MAX_NAMES, columns), &format!("and {} more", found.len() - MAX_NAMES), "#fff");
    }
}

/// Returns the tick interval and the maximum of an axis. Both are round numbers, and the maximum is at least `most`.
fn steps(most: f64, scale: Scale) -> (f64, f64) {
    if most <= 0.0 {
        return (1.0, 1.0);
    }
    // The step is at least 1 for counts and bytes. For bytes, it is a round number of B, KiB, MiB and so on.
    let (unit, least) = match scale {
        Scale::Bytes | Scale::ByteRate => (1024_f64.powf(most.log(1024.0).floor().max(0.0)), 1.0),
        Scale::Count => (1.0, 1.0),
        Scale::Rate | Scale::Seconds | Scale::Share => (1.0, 0.0),
    };
    let smallest = most / unit / f64::from(STEPS);
    let power = 10_f64.powf(smallest.log10().floor());
    let round = [1.0, 2.0, 2.5, 5.0, 10.0].map(|step| step * power).into_iter().find(|step| *step >= smallest);
    let step = (round.unwrap_or(smallest) * unit).max(least);
    // Subtract a small number, so that a rounding error does not add a step.
    (step, step * (most / step - 1e-9).ceil())
}

/// Draws the time axis.
fn draw_times(svg: &mut String, (from, to): (f64, f64)) {
    for (share, anchor) in [(0.0, "start"), (0.5, "middle"), (1.0, "end")] {
        let ago = (to - from) * (1.0 - share);
        let text = if ago > 0.0 { format!("{} ago", short(ago, Scale::Seconds)) } else { "now".to_owned() };
        let (x, y) = (x_of(from + share * (to - from), (from, to)), HEIGHT - FOOT + 12.0);
        let _ = writeln!(
            svg,
            "<text x=\"{x:.1}\" y=\"{y}\" font-size=\"9\" text-anchor=\"{anchor}\" fill=\"#666\">{text}</text>"
        );
    }
}

/// Orders the series for the legend. If the legend is too small for all series, the series with the highest values come
/// first.
fn in_order(found: &[(String, Series)]) -> Vec<&(String, Series)> {
    let most = |(_, series): &(String, Series)| series.points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let mut order: Vec<_> = found.iter().collect();
    if order.len() > MAX_NAMES {
        order.sort_by(|one, other| most(other).total_cmp(&most(one)));
    }
    order
}

/// Draws the name of a series at its place in the legend.
fn draw_name(svg: &mut String, (place, columns): (usize, usize), name: &str, colour: &str) {
    let width = (WIDTH - 12.0) / columns as f64;
    let x = 10.0 + (place % columns) as f64 * width;
    let y = HEIGHT - FOOT + 28.0 + (place / columns) as f64 * 13.0;
    let fits = |count: usize| count as f64 * LETTER + 14.0 <= width;
    let length = name.chars().count();
    let kept = (0..=length).rev().find(|count| fits(*count)).unwrap_or(0);
    let name = if kept == length {
        name.to_owned()
    } else {
        name.chars().take(kept.saturating_sub(1)).chain(['…']).collect()
    };
    let _ = writeln!(
        svg,
        "<rect x=\"{x}\" y=\"{}\" width=\"8\" height=\"8\" fill=\"{colour}\"/><text x=\"{}\" y=\"{y}\" font-size=\"9\">{}</text>",
        y - 8.0,
        x + 12.0,
        escaped(&name)
    );
}

/// Draws a heat map. Histogram buckets are cumulative, so each row shows the difference between two adjacent buckets.
fn draw_heat_map(svg: &mut String, panel: &Panel, found: &[(String, Series)], times: (f64, f64)) {
    let mut buckets: Vec<(f64, &Series)> = found
        .iter()
        .filter_map(|(name, series)| Some((name.parse().ok().or((name == "+Inf").then_some(f64::INFINITY))?, series)))
        .collect();
    buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
    let mut below: BTreeMap<u64, f64> = BTreeMap::new();
    let mut cells = Vec::new();
    for (place, (_, series)) in buckets.iter().enumerate() {
        for (time, count) in &series.points {
            let before = below.insert(time.to_bits(), *count).unwrap_or(0.0);
            let inside = count - before;
            if inside > 0.0 {
                cells.push((place, *time, inside));
            }
        }
    }
    let most = cells.iter().map(|(_, _, inside)| *inside).fold(1.0, f64::max);
    let floor = HEIGHT - FOOT;
    let row = (floor - TOP) / buckets.len().max(1) as f64;
    for (place, (bound, _)) in buckets.iter().enumerate().filter(|(place, _)| place % 4 == 0) {
        scale_line(svg, floor - (place + 1) as f64 * row, &short(*bound, panel.scale));
    }
    draw_times(svg, times);
    let column = (WIDTH - LEFT - 10.0) / f64::from(POINTS);
    for (place, time, inside) in cells {
        let _ = writeln!(
            svg,
            "<rect x=\"{:.1}\" y=\"{:.1}\" width=\"{column:.1}\" height=\"{row:.1}\" fill=\"{}\" fill-opacity=\"{:.2}\"/>",
            x_of(time, times),
            floor - (place + 1) as f64 * row,
            COLOURS[0],
            0.08 + 0.92 * (inside / most).sqrt()
        );
    }
}

fn scale_line(svg: &mut String, y: f64, text: &str) {
    let _ = writeln!(
        svg,
        "<line x1=\"{LEFT}\" x2=\"{}\" y1=\"{y:.1}\" y2=\"{y:.1}\" stroke=\"#eee\"/><text x=\"{}\" y=\"{:.1}\" font-size=\"9\" \
         text-anchor=\"end\">{text}</text>",
        WIDTH - 10.0,
        LEFT - 4.0,
        y + 3.0
    );
}

#[cfg(test)]
mod tests;
