//! Encodes and tracks groups, which are lines that take effect atomically. The first line of a group is called its
//! announcement, and says how many lines follow. These groups are unrelated to the groups of `commit.rs`, which only
//! share an fsync.
//!
//! One line with many mutations would be atomic as well. But to get one mutation, a reader would have to read, verify
//! and search the whole line.
//!
//! Invariants: a group is in one segment; if a log ends before the last line of a group, recovery discards the whole
//! group.

const BEFORE_LINES: &[u8] = br#"{"group":{"lines":"#;
const AFTER_LINES: &[u8] = b"}}";

/// Encodes the first line's payload for a group of `lines` lines.
pub(crate) fn announcement(lines: usize) -> Vec<u8> {
    [BEFORE_LINES, lines.to_string().as_bytes(), AFTER_LINES].concat()
}

/// The number of lines that a payload announces; `None` for an ordinary payload.
pub(crate) fn announced(payload: &[u8]) -> Option<u64> {
    let digits = payload.strip_prefix(BEFORE_LINES)?.strip_suffix(AFTER_LINES)?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// A group whose last line has not been read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unfinished {
    /// The offset of the group's first line, the announcement.
    pub(crate) offset: usize,
    /// The sequence of the announcement.
    pub(crate) sequence: u64,
    /// Number of lines that are still missing.
    left: u64,
}

impl Unfinished {
    /// Advances the unfinished group `open`, if any, by one line. Returns the group that is unfinished after that line,
    /// if any.
    pub(crate) fn after(open: Option<Self>, offset: usize, sequence: u64, payload: &[u8]) -> Option<Self> {
        let next = match open {
            Some(open) => Self { left: open.left - 1, ..open },
            None => Self { offset, sequence, left: announced(payload)? },
        };
        (next.left > 0).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcement_contains_the_line_count() {
        assert_eq!(announcement(3), br#"{"group":{"lines":3}}"#);
        assert_eq!(announced(&announcement(10_000)), Some(10_000));
        assert_eq!(announced(br#"{"set":{"key":"group","value":"lines"}}"#), None);
        assert_eq!(announced(br#"{"group":{"lines":-1}}"#), None);
    }

    #[test]
    fn a_group_is_unfinished_until_its_last_line() {
        let first = Unfinished::after(None, 100, 7, &announcement(2));
        assert_eq!(first.map(|group| (group.offset, group.sequence)), Some((100, 7)));
        let second = Unfinished::after(first, 150, 8, b"{}");
        assert!(second.is_some());
        assert_eq!(Unfinished::after(second, 200, 9, b"{}"), None);
        assert_eq!(Unfinished::after(None, 250, 10, b"{}"), None);
    }
}
