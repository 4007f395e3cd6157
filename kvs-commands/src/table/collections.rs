//! Holds what the commands of several types share: ranks, scans, random samples and waiting.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use kvs_protocol::limits::MAX_PAGE_ENTRIES;
use kvs_protocol::resp::Pattern;

use crate::args::{Args, Key, float, lower};
use crate::limits::MAX_REPLY_BYTES;
use crate::value::{Blocked, Failure, Result, Value};

/// Default number of elements in a page of a scan, as in Redis.
pub(super) const DEFAULT_COUNT: usize = 10;
/// What an element counts towards [`MAX_REPLY_BYTES`] besides its bytes: its memory before it is encoded.
pub(super) const ELEMENT_BYTES: usize = 64;
pub(super) const NOT_POSITIVE: &str = "value is out of range, must be positive";

/// The ranks from `first` to `last`, inclusive, among `len` elements. Negative ranks count from the end.
pub(super) fn ranks(first: i64, last: i64, len: u64) -> Range<u64> {
    let from_start = |rank: i64| u64::try_from(rank).ok().or_else(|| len.checked_add_signed(rank));
    let end = from_start(last).map_or(0, |last| len.min(last + 1));
    from_start(first).unwrap_or(0).min(end)..end
}

/// The ranks of the first or last `count` of `len` elements.
pub(super) fn end_ranks(count: u64, len: u64, is_last: bool) -> Range<u64> {
    if is_last { len.saturating_sub(count)..len } else { 0..count.min(len) }
}

pub(super) fn reversed_if<T>(is_reversed: bool, mut items: Vec<T>) -> Vec<T> {
    if is_reversed {
        items.reverse();
    }
    items
}

/// Reads the cursor of a scan. As in Redis, an empty one is 0.
pub(super) fn cursor(args: &mut Args) -> Result<u64> {
    let digits = str::from_utf8(args.word()).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    digits.and_then(|digits| format!("0{digits}").parse().ok()).ok_or_else(|| Failure::invalid("invalid cursor"))
}

/// `[MATCH pattern] [COUNT count]`, and `[TYPE type]` for SCAN, `[NOVALUES]` for HSCAN and `[NOSCORES]` for ZSCAN.
pub(super) struct ScanOptions<'a> {
    pub(super) pattern: Pattern,
    pub(super) count: usize,
    pub(super) kind: Option<&'a [u8]>,
    /// The number of words of an element in the reply, at most.
    pub(super) words: usize,
}

impl<'a> ScanOptions<'a> {
    pub(super) fn parse(mut args: Args<'a>) -> Result<Self> {
        let mut options = Self { pattern: everything(), count: DEFAULT_COUNT, kind: None, words: 2 };
        while let Some(option) = args.option() {
            match &option[..] {
                "match" => options.pattern = args.pattern()?,
                "count" => {
                    let count = usize::try_from(args.integer()?).ok().filter(|count| *count > 0);
                    options.count = count.ok_or_else(Failure::syntax)?.min(MAX_PAGE_ENTRIES as usize);
                }
                "type" if args.command == "scan" => options.kind = Some(args.value()?),
                "novalues" if args.command == "hscan" => options.words = 1,
                "noscores" if args.command == "zscan" => options.words = 1,
                _ => return Err(Failure::syntax()),
            }
        }
        Ok(options)
    }
}

/// The reply of a scan.
pub(super) fn page(next: u64, strings: impl IntoIterator<Item = Vec<u8>>) -> Value {
    Value::Array(vec![Value::bytes(next.to_string()), Value::strings(strings)])
}

pub(super) fn everything() -> Pattern {
    Pattern::new(b"*").expect("the pattern is short")
}

/// Picks `count` distinct elements at random. With a negative count, an element can be picked again. `read` returns
/// the elements with some ranks, and `bytes_of` the size of one.
pub(super) fn sample<T>(
    len: u64,
    count: i64,
    mut read: impl FnMut(Range<u64>) -> kvs_engine::Result<Vec<T>>,
    bytes_of: fn(&T) -> usize,
) -> Result<Vec<T>> {
    let wanted = count.unsigned_abs();
    if len == 0 || count >= 0 && wanted >= len {
        return Ok(read(0..len)?);
    }
    let mut distinct = BTreeSet::new();
    // Floyd's algorithm: one random number for each element, and every subset is equally likely.
    for highest in (len.saturating_sub(wanted)..len).take_while(|_| count > 0) {
        let rank = Some(fastrand::u64(0..=highest)).filter(|rank| !distinct.contains(rank));
        distinct.insert(rank.unwrap_or(highest));
    }
    let repeated = (0..wanted).take_while(|_| count < 0).map(|_| fastrand::u64(0..len));
    let (mut picked, mut bytes) = (Vec::new(), 0);
    // In ascending order, each page is read once.
    for rank in distinct.into_iter().chain(repeated) {
        picked.extend(read(rank..rank + 1)?);
        bytes += ELEMENT_BYTES + picked.last().map_or(0, bytes_of);
        if bytes > MAX_REPLY_BYTES {
            return Err(Failure::reply_too_large());
        }
    }
    Ok(picked)
}

/// Reads the count for [`sample`].
pub(super) fn sample_count(args: &mut Args) -> Result<i64> {
    let (least, most) = (-i64::MAX, i64::MAX);
    let too_low = || Failure::invalid(format_args!("value is out of range, value must between {least} and {most}"));
    Some(args.integer()?).filter(|count| *count >= least).ok_or_else(too_low)
}

/// Reads the `[count [option]]` of a command that picks random elements. Returns the count, and whether the option is
/// there.
pub(super) fn sample_options(mut args: Args, option: &str) -> Result<Option<(i64, bool)>> {
    if args.rest().is_empty() {
        return Ok(None);
    }
    let count = sample_count(&mut args)?;
    match args.rest() {
        [] => Ok(Some((count, false))),
        [word] if lower(word) != option => Err(Failure::syntax()),
        [_] if count.unsigned_abs() > i64::MAX.unsigned_abs() / 2 => Err(Failure::invalid("value is out of range")),
        [_] => Ok(Some((count, true))),
        _ => Err(Failure::syntax()),
    }
}

/// Reads `numkeys key [key ...] FIRST | LAST [COUNT count]` of LMPOP and ZMPOP, in which `ends` names the two ends.
/// Returns the keys, whether to pop the last elements, and their number.
pub(super) fn multi_pop<'a>(args: &mut Args<'a>, ends: [&str; 2]) -> Result<(Vec<Key<'a>>, bool, u64)> {
    let count = args.at_least(1, "numkeys should be greater than 0")?;
    let keys = args.computed_keys(count.cast_signed())?;
    let is_last = end(args, ends)?;
    let count = match args.option().as_deref() {
        None => 1,
        Some("count") if !args.rest().is_empty() => args.at_least(1, "count should be greater than 0")?,
        Some(_) => return Err(Failure::syntax()),
    };
    args.end().map(|()| (keys, is_last, count))
}

/// Reads one of the two names in `ends`; returns whether it is the second.
pub(super) fn end(args: &mut Args, ends: [&str; 2]) -> Result<bool> {
    let name = lower(args.value()?);
    ends.iter().position(|end| *end == name).map(|position| position == 1).ok_or_else(Failure::syntax)
}

/// Reads the `[LIMIT limit]` of SINTERCARD and ZINTERCARD. 0 means no limit.
pub(super) fn cardinality_limit(mut args: Args) -> Result<usize> {
    let mut limit = 0;
    while let Some(option) = args.option() {
        if option != "limit" || args.rest().is_empty() {
            return Err(Failure::syntax());
        }
        limit = args.at_least(0, "LIMIT can't be negative")?;
    }
    Ok(usize::try_from(limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX))
}

/// Parses the timeout of a blocking command, in seconds. 0 means for ever.
pub(super) fn timeout(word: &[u8]) -> Result<Option<Duration>> {
    let seconds = float(word).map_err(|_| Failure::invalid("timeout is not a float or out of range"))?;
    if seconds < 0.0 {
        return Err(Failure::invalid("timeout is negative"));
    }
    let time = Duration::try_from_secs_f64(seconds).ok().filter(|time| i64::try_from(time.as_millis()).is_ok());
    Ok(Some(time.ok_or_else(|| Failure::invalid("timeout is out of range"))?).filter(|time| !time.is_zero()))
}

/// Waits for a change of one of the keys. `otherwise` is the reply in a transaction or script.
pub(super) fn blocked(keys: &[Key], timeout: Option<Duration>, otherwise: Value) -> Blocked {
    let keys = keys.iter().map(|key| key.stored().to_vec()).collect();
    Blocked { keys, timeout, otherwise, retry_with: None, wakes_all: false }
}

impl From<Blocked> for Value {
    fn from(blocked: Blocked) -> Self {
        Self::Blocked(Box::new(blocked))
    }
}
