//! Marks the first and the last line of a JSON export or dump, so that an import detects missing lines. `Marked` writes
//! the marks, `Marks` reads those of one line, and `Tally` checks those of a whole input.
//!
//! ```text
//! {"key":"a","value":"1","firstLine":true}
//! {"key":"b","value":"2"}
//! {"key":"c","value":"3","totalLines":3}
//! ```
//!
//! Invariants: the marks are fields, so each line is still an entry. A whole export is never empty: without keys, it is
//! a newline.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde_json::value::RawValue;

const FIRST_LINE: &str = "firstLine";
const TOTAL_LINES: &str = "totalLines";
/// The end of each line. It is written with the next line, because the last line needs its mark before it.
const LINE_END: &[u8] = b"}\n";

/// Adds the marks to the JSON lines that are written through it. Each write must consist of whole lines.
#[derive(Debug)]
pub struct Marked<W> {
    out: W,
    lines: u64,
}

impl<W: Write> Marked<W> {
    /// Begins an export.
    pub const fn new(out: W) -> Self {
        Self::after(0, out)
    }

    /// Continues an export that has this number of lines.
    pub const fn after(lines: u64, out: W) -> Self {
        Self { out, lines }
    }

    /// The number of lines so far.
    pub const fn lines(&self) -> u64 {
        self.lines
    }

    /// Ends the export.
    ///
    /// # Errors
    /// Those of the output.
    pub fn finish(mut self) -> io::Result<()> {
        match self.lines {
            0 => writeln!(self.out),
            lines => writeln!(self.out, r#","{TOTAL_LINES}":{lines}}}"#),
        }
    }

    fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        if self.lines > 0 {
            self.out.write_all(LINE_END)?;
        }
        self.out.write_all(line.strip_suffix(LINE_END).expect("each line is a JSON object"))?;
        if self.lines == 0 {
            write!(self.out, r#","{FIRST_LINE}":true"#)?;
        }
        self.lines += 1;
        Ok(())
    }
}

impl<W: Write> Write for Marked<W> {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let mut start = 0;
        for newline in memchr::memchr_iter(b'\n', lines) {
            self.write_line(&lines[start..=newline])?;
            start = newline + 1;
        }
        Ok(start)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// The marks of one line.
#[derive(Debug, Default, Clone, Copy)]
pub struct Marks {
    is_first: bool,
    total_lines: Option<u64>,
}

impl Marks {
    /// Returns the marks of an object, and the object without them; `None` if it has none, or invalid ones.
    #[must_use]
    pub fn split_off(object: &[u8]) -> Option<(Self, Vec<u8>)> {
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(object).ok()?;
        let first = fields.remove(FIRST_LINE).map(RawValue::get);
        let total = fields.remove(TOTAL_LINES).map(RawValue::get);
        first.or(total)?;

        // Data frames fill missing fields with null, and write whole numbers with `.0`.
        let is_first = !matches!(first, None | Some("null" | "false"));
        let total = total.filter(|text| *text != "null");
        let total_lines = total.map(|text| text.trim_end_matches(".0").parse()).transpose().ok()?;
        Some((Self { is_first, total_lines }, serde_json::to_vec(&fields).ok()?))
    }
}

/// Counts the lines of an input, which may join several exports and lines without marks.
#[derive(Debug, Default)]
pub struct Tally {
    lines: u64,
    /// The number of lines before the export that has begun and not ended.
    start: Option<u64>,
    /// The number of first lines less the number of last lines.
    unended: i64,
    /// The sum of the numbers in the last lines.
    announced: u64,
    /// The first mark that does not fit.
    fault: Option<String>,
}

impl Tally {
    /// Counts a line.
    pub fn add(&mut self, Marks { is_first, total_lines }: Marks) {
        if is_first {
            self.fault = self.fault.take().or_else(|| self.missing_end());
            self.start = Some(self.lines);
            self.unended += 1;
        }
        self.lines += 1;

        let Some(total) = total_lines else { return };
        self.unended -= 1;
        self.announced = self.announced.saturating_add(total);
        let fault = match self.start.take().map(|start| self.lines - start) {
            None => Some("the first line of an export is missing".to_owned()),
            Some(lines) => (lines != total).then(|| format!("an export of {total} lines has {lines} lines here")),
        };
        self.fault = self.fault.take().or(fault);
    }

    /// Whether an export has begun and not ended.
    #[must_use]
    pub const fn is_within_export(&self) -> bool {
        self.start.is_some()
    }

    /// Says what the input lacks; `None` if it is whole.
    #[must_use]
    pub fn fault(&self) -> Option<String> {
        // The lines of a sorted export are complete, although its marks are in other places.
        let is_complete = self.unended == 0 && self.announced == self.lines;
        self.fault.clone().or_else(|| self.missing_end()).filter(|_| !is_complete)
    }

    fn missing_end(&self) -> Option<String> {
        self.start.map(|start| format!("an export is cut off after {} lines", self.lines - start))
    }
}
