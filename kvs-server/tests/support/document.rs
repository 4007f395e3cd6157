//! Parses the examples in PROTOCOL.md, and compares them with the responses of a server.

use kvs_protocol::{ErrorCode, Response};

pub const DOCUMENT: &str = include_str!("../../../PROTOCOL.md");

/// Returns the code blocks in PROTOCOL.md that are tagged `kind`, each with its starting line number.
pub fn blocks(kind: &str) -> Vec<(usize, Vec<&'static str>)> {
    let mut blocks = Vec::new();
    let mut open: Option<(bool, usize, Vec<&str>)> = None;
    for (number, line) in DOCUMENT.lines().enumerate() {
        match (&mut open, line.strip_prefix("```")) {
            (None, Some(found)) => open = Some((found == kind, number + 2, Vec::new())),
            (Some(_), Some("")) => {
                let (wanted, number, lines) = open.take().unwrap();
                if wanted {
                    blocks.push((number, lines));
                }
            }
            (Some((_, _, lines)), _) => lines.push(line),
            (None, None) => {}
        }
    }
    assert!(open.is_none(), "a code block has no end");
    blocks
}

/// Whether a line matches an example, in which `…` matches any text.
pub fn fits(expected: &str, found: &str) -> bool {
    let mut parts = expected.split('…');
    let Some(mut rest) = parts.next().and_then(|first| found.strip_prefix(first)) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, middle)) = parts.split_last() else { return rest.is_empty() };
    for part in middle {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    rest.ends_with(last)
}

/// Checks that `response` is an error with this `code`, and that its message matches the example in PROTOCOL.md.
pub fn assert_documented(response: &str, code: ErrorCode) {
    let error_of = |line: &str| Response::decode(line.as_bytes()).unwrap().body.expect_err("an error is documented");
    let found = error_of(response);
    assert_eq!(found.code, code, "{response}");
    let shown = shown_by_others();
    let expected = shown.iter().map(|line| error_of(line)).find(|error| error.code == found.code);
    let expected = expected.unwrap_or_else(|| panic!("PROTOCOL.md has no `response` for {response}"));
    assert!(fits(&expected.message, &found.message), "PROTOCOL.md says {:?}: {response}", expected.message);
}

/// The example responses in PROTOCOL.md that occur only after a fault. The tests that inject faults check them.
pub fn shown_by_others() -> Vec<&'static str> {
    let lines = blocks("response").into_iter().flat_map(|(_, lines)| lines);
    lines.map(|line| line.strip_prefix("< ").unwrap_or_else(|| panic!("not a response: {line}"))).collect()
}

/// The error codes that occur only after a failure. For each code, a test produces the error and compares it with
/// PROTOCOL.md.
pub const IN_TROUBLE: [ErrorCode; 8] = [
    ErrorCode::Busy,
    ErrorCode::NoSpace,
    ErrorCode::NoLeader,
    ErrorCode::OutcomeUnknown,
    ErrorCode::ShuttingDown,
    ErrorCode::Poisoned,
    ErrorCode::Corruption,
    ErrorCode::Internal,
];
