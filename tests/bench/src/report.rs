//! Writes results as JSON lines, as tables for the terminal, and into the table of a document.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;

use crate::row::{Beside, Measured, OURS, Row, RowResult};
use crate::{Result, machine};

/// Appends rows to a file, one JSON object each.
pub fn append(path: &Path, rows: &[RowResult]) -> Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    for row in rows {
        writeln!(file, "{}", serde_json::to_string(row)?)?;
    }
    Ok(())
}

/// Appends the raw metrics of all rounds of a figure to a file.
pub fn append_rounds(path: &Path, figure: &str, measured: &Measured) -> Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    for (peer, rounds) in &measured.metrics {
        for (round, metrics) in (1..).zip(rounds) {
            let line = serde_json::json!({ "figure": figure, "store": peer, "round": round, "metrics": metrics });
            writeln!(file, "{line}")?;
        }
    }
    Ok(())
}

/// Reads the rows that a run wrote.
pub fn read(path: &Path) -> Result<Vec<RowResult>> {
    fs::read_to_string(path)?.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
}

/// Formats a row with one line per store: median, minimum, maximum, ratio and costs.
pub fn block(row: &RowResult) -> String {
    let mut text = format!("{} ({}, {} is better, rounds {})\n", row.bench, row.unit, row.better, row.rounds);
    let stores =
        std::iter::once(("ours", row.ours)).chain(row.peers.iter().map(|(name, value)| (name.as_str(), *value)));
    for (name, value) in stores {
        let [least, greatest] = row.spread.get(name).copied().unwrap_or([value; 2]);
        let ratio = row.ratio.get(name).map(|ratio| format!("ratio {}", short(*ratio))).unwrap_or_default();
        let range = format!("[{} .. {}]", short(least), short(greatest));
        let _ = write!(text, "  {name:<8} {:>9} {range:<22} {ratio:<12}", short(value));
        for (title, value) in row.beside.get(name).into_iter().flat_map(Beside::noted) {
            let _ = write!(text, "  {title} {}", short(value));
        }
        text.truncate(text.trim_end().len());
        text.push('\n');
    }
    text
}

/// A line of a table: its cells by column title.
type Line = BTreeMap<String, String>;

/// Formats all rows as one Markdown table that is also readable on a terminal. The cost columns are for our store.
pub fn table(rows: &[RowResult]) -> String {
    format_table(&rows.iter().map(line).collect::<Vec<_>>())
}

fn line(row: &RowResult) -> Line {
    let mut line = Line::new();
    let mut put = |title: &str, cell: String| line.insert(title.to_owned(), cell);
    put("figure", row.bench.clone());
    put("unit", row.unit.clone());
    put(OURS, short(row.ours));
    for (name, value) in &row.peers {
        let ratio = row.ratio.get(name).map(|ratio| format!(" ({}x)", short(*ratio)));
        put(name, short(*value) + &ratio.unwrap_or_default());
    }
    for (title, value) in row.beside.get(OURS).into_iter().flat_map(Beside::noted) {
        put(title, short(value));
    }
    line
}

/// Parses a formatted table.
fn lines(table: &str) -> Vec<Line> {
    let cells = |line: &str| line.split('|').map(|cell| cell.trim().to_owned()).collect::<Vec<_>>();
    let titles = table.lines().next().map(cells).unwrap_or_default();
    let line =
        |line: &str| -> Line { titles.iter().cloned().zip(cells(line)).filter(|(_, cell)| !cell.is_empty()).collect() };
    // Skip the header and the separator line.
    table.lines().skip(2).map(line).collect()
}

fn format_table(rows: &[Line]) -> String {
    let titles: BTreeSet<&str> = rows.iter().flat_map(|row| row.keys().map(String::as_str)).collect();
    let first = vec!["figure", "unit", OURS];
    let mut last = Beside::TITLES.to_vec();
    last.retain(|title| titles.contains(title));
    let peers = titles.iter().copied().filter(|title| !first.contains(title) && !last.contains(title)).collect();
    let columns: Vec<&str> = [first, peers, last].concat();
    let mut lines: Vec<Vec<String>> = vec![columns.iter().map(|title| (*title).to_owned()).collect()];
    for row in rows {
        lines.push(columns.iter().map(|title| row.get(*title).cloned().unwrap_or_default()).collect());
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..lines[0].len()).map(width).collect();
    let mut text = String::new();
    for (place, line) in lines.iter().enumerate() {
        for (cell, width) in line.iter().zip(&widths) {
            let _ = write!(text, "| {cell:<width$} ");
        }
        text.push_str("|\n");
        if place == 0 {
            for width in &widths {
                let _ = write!(text, "|{}", "-".repeat(width + 2));
            }
            text.push_str("|\n");
        }
    }
    text
}

/// Formats a number with only its significant digits.
pub fn short(value: f64) -> String {
    let size = value.abs();
    if value == 0.0 {
        return "0".to_owned();
    }
    if size >= 10_000.0 {
        // Group the digits in threes.
        let digits = format!("{size:.0}");
        let grouped = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect::<Vec<_>>().join(",");
        return if value < 0.0 { format!("-{grouped}") } else { grouped };
    }
    let decimals = match size {
        _ if size >= 100.0 => 0,
        _ if size >= 10.0 => 1,
        _ if size >= 0.1 => 2,
        _ => 4,
    };
    format!("{value:.decimals$}")
}

/// Updates the generated section of a document with the rows of a run. If `below` is given, it replaces the text below
/// the table. Rows that the run did not measure are kept.
pub fn document(path: &Path, command: &str, all: &[Row], measured: &[RowResult], below: Option<&str>) -> Result<()> {
    let (begin_mark, end_mark) =
        (format!("<!-- generated by {command}: begin -->"), format!("<!-- generated by {command}: end -->"));
    let text = fs::read_to_string(path)?;
    let (Some(begin), Some(end)) = (text.find(&begin_mark), text.find(&end_mark)) else {
        return Err(
            format!("{} has no generated section; add one that begins with {begin_mark}", path.display()).into()
        );
    };
    let before = &text[..begin + begin_mark.len()];
    let after = &text[end..];
    let generated = updated_section(&text[before.len()..end], all, measured, below);
    Ok(fs::write(path, format!("{before}\n{}{generated}\n{after}", machine::description()))?)
}

/// The updated content of a generated section, without the description of the machine. `all` selects and orders the
/// rows: a row of the document that is missing from `all` is dropped.
fn updated_section(generated: &str, all: &[Row], measured: &[RowResult], below: Option<&str>) -> String {
    // Empty lines separate the machine description, the table and the text below the table.
    let mut parts = generated.trim().splitn(3, "\n\n").skip(1);
    let mut known = lines(parts.next().unwrap_or_default());
    known.extend(measured.iter().map(line));
    let newest = |row: &Row| known.iter().rfind(|line| line.get("figure") == Some(&row.name)).cloned();
    let rows: Vec<Line> = all.iter().filter_map(newest).collect();
    let mixed = if rows.len() > measured.len() { "; some rows are of earlier runs" } else { "" };
    let below = below.or(parts.next()).unwrap_or_default();
    format!("{mixed}\n\n{}\n{below}", format_table(&rows)).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::Metrics;
    use crate::row::Better;

    #[test]
    fn rows_that_a_run_did_not_measure_stay_in_the_document() {
        let document = "
another machine

| figure | unit | ours | heed         |
|--------|------|------|--------------|
| gone   | s    | 9.00 |              |
| second | s    | 2.00 | 2.00 (1.00x) |
| third  | s    | 3.00 | 6.00 (2.00x) |

the rest
";
        let all = ["first", "second", "third"].map(|name| Row::new(name, "s", "seconds", Better::Lower));
        let rounds = |seconds| vec![Metrics::from([("seconds".to_owned(), seconds)])];
        let metrics = BTreeMap::from([(OURS.to_owned(), rounds(1.0)), ("redb".to_owned(), rounds(4.0))]);
        let second = all[1].result(&Measured { metrics, ..Measured::default() }).unwrap();
        let expected = "; some rows are of earlier runs

| figure | unit | ours | heed         | redb         |
|--------|------|------|--------------|--------------|
| second | s    | 1.00 |              | 4.00 (4.00x) |
| third  | s    | 3.00 | 6.00 (2.00x) |              |

the rest";
        assert_eq!(updated_section(document, &all, &[second], None), expected);
    }

    #[test]
    fn numbers_are_rounded_and_grouped() {
        let written = [152_345.6, 9_999.4, 57.25, 1.234, 0.043_21, -12_345.0].map(short);
        assert_eq!(written, ["152,346", "9999", "57.2", "1.23", "0.0432", "-12,345"]);
    }
}
