//! Implements `LCS`, the longest common subsequence of two strings.

use kvs_engine::Kind;

use crate::args::{Args, Key, TWO_KEYS};
use crate::draft::Draft;
use crate::row::{READ, Row, row};
use crate::value::{Failure, Result, Value};

/// The product of both lengths. It bounds the time of the command, and its table of two bytes for each pair.
const MAX_PAIRS: usize = 1 << 24;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("lcs key key [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]", -3, READ, TWO_KEYS, lcs,
        "Returns the longest common subsequence of two strings."),
];

/// Bytes that follow each other in both strings.
struct Run {
    starts: [usize; 2],
    length: usize,
}

fn lcs(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (one, other) = (string(draft, &args.key())?, string(draft, &args.key())?);
    let (mut wants_length, mut wants_runs, mut with_lengths, mut min_length) = (false, false, false, 0);
    while let Some(option) = args.option() {
        match &option[..] {
            "len" => wants_length = true,
            "idx" => wants_runs = true,
            "withmatchlen" => with_lengths = true,
            "minmatchlen" => min_length = usize::try_from(args.integer()?).unwrap_or(0),
            _ => return Err(Failure::syntax()),
        }
    }
    if wants_length && wants_runs {
        return Err(Failure::invalid("If you want both the length and indexes, please just use IDX."));
    }
    if one.len().saturating_mul(other.len()) > MAX_PAIRS {
        return Err(Failure::too_large(format_args!("the product of both lengths exceeds the limit of {MAX_PAIRS}")));
    }
    let runs = if one.is_empty() || other.is_empty() { Vec::new() } else { common_runs(&one, &other) };
    let length = Value::count(runs.iter().map(|run| run.length).sum::<usize>());
    let describe = |&Run { starts, length }: &Run| {
        let ranges = starts.map(|start| Value::Array([start, start + length - 1].map(Value::count).into()));
        Value::Array(ranges.into_iter().chain(with_lengths.then(|| Value::count(length))).collect())
    };
    Ok(if wants_runs {
        let matches = runs.iter().filter(|run| run.length >= min_length).map(describe).collect();
        Value::fields([("matches", Value::Array(matches)), ("len", length)])
    } else if wants_length {
        length
    } else {
        Value::Bytes(runs.iter().rev().flat_map(|run| &one[run.starts[0]..][..run.length]).copied().collect())
    })
}

fn string(draft: &mut Draft, key: &Key) -> Result<Vec<u8>> {
    match draft.get(key)? {
        Some(held) if held.kind != Kind::String => {
            Err(Failure::invalid("The specified keys must contain string values"))
        }
        held => Ok(held.map(|held| held.value).unwrap_or_default()),
    }
}

/// The runs of the subsequence, from the last to the first. Among equally long ones, it chooses that of Redis.
fn common_runs(one: &[u8], other: &[u8]) -> Vec<Run> {
    // The length for each pair of beginnings. The shorter string has at most 4,096 bytes.
    let (width, mut lengths) = (other.len() + 1, vec![0u16; (one.len() + 1) * (other.len() + 1)]);
    for (row, left) in (1..).zip(one) {
        for (at, right) in (row * width + 1..).zip(other) {
            lengths[at] =
                if left == right { lengths[at - width - 1] + 1 } else { lengths[at - width].max(lengths[at - 1]) };
        }
    }
    let (mut runs, mut row, mut column): (Vec<Run>, _, _) = (Vec::new(), one.len(), other.len());
    while row > 0 && column > 0 {
        let at = row * width + column;
        if one[row - 1] == other[column - 1] {
            let length = runs.pop_if(|run| run.starts == [row, column]).map_or(0, |run| run.length) + 1;
            (row, column) = (row - 1, column - 1);
            runs.push(Run { starts: [row, column], length });
        } else if lengths[at - width] > lengths[at - 1] {
            row -= 1;
        } else {
            column -= 1;
        }
    }
    runs
}
