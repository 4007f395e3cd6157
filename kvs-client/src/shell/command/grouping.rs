//! Groups keys by the words at their start, so that `celery-task-meta-<id>` and `bull:mail:<id>` each become one line.
//!
//! Invariant: each key counts in exactly one group.

use crate::escape;

/// The bytes that end a word.
const SEPARATORS: &[u8] = b":-_./|";
/// A word needs this share of the whole weight for a group of its own.
const MIN_SHARE: f64 = 0.005;
/// A word with a digit is probably an id, unless it has this share of the weight with the same start.
const MIN_SHARE_OF_ID: f64 = 0.25;

/// One key, or a group of keys. The key of a sample stands for several.
#[derive(Default)]
pub(super) struct Sum {
    pub(super) database: u8,
    pub(super) prefix: Vec<u8>,
    /// Whether other groups have further keys with this prefix.
    pub(super) is_rest: bool,
    pub(super) keys: f64,
    /// The bytes of the keys, or their requests.
    pub(super) weight: f64,
    /// The weight of the keys without a TTL.
    pub(super) lasting_weight: f64,
}

impl Sum {
    pub(super) fn of_key(database: u8, key: Vec<u8>, weight: f64) -> Self {
        Self { database, prefix: key, keys: 1.0, weight, ..Self::default() }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "this is a sum of counts")]
    pub(super) fn whole_keys(&self) -> u64 {
        self.keys.round() as u64
    }

    /// The only key, or the prefix with a `*`.
    pub(super) fn name(&self) -> String {
        let prefix = escape::bytes(&self.prefix);
        match (self.whole_keys(), self.is_rest) {
            (1, _) => prefix,
            (_, true) => format!("{prefix}* (the rest)"),
            (_, false) => format!("{prefix}*"),
        }
    }

    pub(super) fn scale(&mut self, factor: f64) {
        self.keys *= factor;
        self.weight *= factor;
        self.lasting_weight *= factor;
    }

    /// The word at an offset, with its separator.
    fn word_at(&self, offset: usize) -> &[u8] {
        self.prefix[offset..].split_inclusive(|byte| SEPARATORS.contains(byte)).next().unwrap_or_default()
    }
}

/// The groups of some keys, the heaviest first.
pub(super) fn group(mut keys: Vec<Sum>) -> Vec<Sum> {
    keys.sort_unstable_by(|one, other| (one.database, &one.prefix).cmp(&(other.database, &other.prefix)));
    let (min_weight, mut groups) = (MIN_SHARE * weight_of(&keys), Vec::new());
    for of_database in keys.chunk_by(|one, next| one.database == next.database) {
        split(of_database, 0, min_weight, &mut groups);
    }
    groups.sort_by(|one, other| other.weight.total_cmp(&one.weight));
    groups
}

/// Adds the groups of sorted keys that share their first `offset` bytes.
fn split(keys: &[Sum], offset: usize, min_weight: f64, groups: &mut Vec<Sum>) {
    let (min_weight_of_id, mut rest) = (min_weight.max(MIN_SHARE_OF_ID * weight_of(keys)), Vec::new());
    for part in keys.chunk_by(|one, next| one.word_at(offset) == next.word_at(offset)) {
        let word = part[0].word_at(offset);
        let is_id = word.iter().any(u8::is_ascii_digit);
        // Without --by-prefix, the command lists the single keys below a prefix.
        let is_single = part.len() == 1 && offset > 0;
        let needed_weight = if is_id { min_weight_of_id } else { min_weight };
        if !word.is_empty() && !is_single && weight_of(part) > needed_weight {
            split(part, offset + word.len(), min_weight, groups);
        } else {
            rest.extend(part);
        }
    }
    let Some((first, last)) = rest.first().zip(rest.last()) else { return };
    let shared = first.prefix.iter().zip(&last.prefix).take_while(|(one, other)| one == other);
    let mut prefix = Vec::from_iter(shared.map(|(byte, _)| *byte));
    // Ids that count up share their first digits.
    while rest.len() > 1 && prefix.len() > offset && prefix.pop_if(|byte| byte.is_ascii_digit()).is_some() {}
    let is_rest = keys.iter().filter(|key| key.prefix.starts_with(&prefix)).count() > rest.len();
    let mut sum = Sum { database: first.database, prefix, is_rest, ..Sum::default() };
    for key in rest {
        sum.keys += key.keys;
        sum.weight += key.weight;
        sum.lasting_weight += key.lasting_weight;
    }
    groups.push(sum);
}

fn weight_of(keys: &[Sum]) -> f64 {
    keys.iter().map(|key| key.weight).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_usual_libraries_form_one_group_each() {
        let patterns =
            ["celery-task-meta-#-a#", "bull:mail:100#", ":1:sessions.cache#", "bull:video:#:logs", "user:#:cart"];
        let mut keys = vec![Sum::of_key(0, b"celery".into(), 5_000.0)];
        for (pattern, bytes) in patterns.into_iter().zip([500.0, 400.0, 300.0, 200.0, 100.0]) {
            keys.extend((0..100).map(|id| Sum::of_key(0, pattern.replace('#', &id.to_string()).into(), bytes)));
        }
        let found = Vec::from_iter(group(keys).iter().map(|it| format!("{} {}", it.prefix.escape_ascii(), it.keys)));
        let expected =
            "celery-task-meta- 100, bull:mail: 100, :1:sessions.cache 100, bull:video: 100, user: 100, celery 1";
        assert_eq!(found.join(", "), expected);
    }
}
