//! Removes the marks of an export or a dump, which are on other keys from run to run.

/// The lines of an export without its marks. Panics unless the export has both of them.
#[must_use]
#[track_caller]
pub fn unmarked(export: &str) -> String {
    if export == "\n" {
        return String::new();
    }
    let last_mark = format!(",\"totalLines\":{}}}\n", export.lines().count());
    let lines = export.strip_suffix(&last_mark).expect("the last line has the number of lines");
    let (first, rest) = lines.split_once(r#","firstLine":true"#).expect("a line is marked as the first");
    assert!(!first.contains('\n'), "the mark is on the first line");
    format!("{first}{rest}}}\n")
}
