//! Finds the patches that turn one version of a node into the next.
//!
//! Invariant: a patch never changes which pages a node owns. So the sweep can free a tree by its images alone. A
//! branch owns only its children, so its patches replace one entry each.

use std::ops::Range;

use super::write_patch;
use crate::pages::head::node::Node;

/// After this many removed and added entries without an equal pair, one patch covers the rest of the node.
const MAX_DISTANCE: usize = 8;

/// Appends the patches from `old` to `new`; none if they are equal. Returns `false` if `new` needs an image.
pub(crate) fn diff(old: &Node, new: &Node, patches: &mut Vec<u8>) -> bool {
    if old.height() != new.height() || !old.is_leaf() && old.len() != new.len() {
        return false;
    }
    let (mut from, mut to) = (0, 0);
    loop {
        let difference = old.offset(from) + common_start(old.text_from(from), new.text_from(to));
        let equal = old.entries_before(difference) - from;
        (from, to) = (from + equal, to + equal);
        // Most nodes have one edit, and then the numbers of their entries tell its size.
        let (mut removed, mut added) = match (old.len() - from, new.len() - to) {
            (0, 0) => return true,
            (left, right) if left == right => (from..from + 1, to..to + 1),
            (left, right) => (from..from + left.saturating_sub(right), to..to + right.saturating_sub(left)),
        };
        let is_last = old.text_from(removed.end) == new.text_from(added.end);
        if !is_last && old.is_leaf() {
            (removed, added) = until_equal(old, from, new, to);
        }
        let (old_text, new_text) = (old.text(removed.clone()), new.text(added.clone()));
        // Most entries have no long item, and need no parsing.
        let may_own = |text: &[u8]| !text.is_empty() && memchr::memchr(b'@', text).is_some();
        let own_same_pages = match old.is_leaf() {
            true => {
                !may_own(old_text) && !may_own(new_text)
                    || pages_of(old, removed.clone()) == pages_of(new, added.clone())
            }
            false => old.child(from).page == new.child(to).page,
        };
        if !own_same_pages {
            return false;
        }
        write_difference(old_text, new_text, difference - old.offset(from), new.offset(to), patches);
        if is_last {
            return true;
        }
        (from, to) = (removed.end, added.end);
    }
}

/// The fewest entries of both nodes after which the next ones are equal.
fn until_equal(old: &Node, from: usize, new: &Node, to: usize) -> (Range<usize>, Range<usize>) {
    let is_equal = |&(left, right): &(usize, usize)| {
        left < old.len() && right < new.len() && old.text(left..left + 1) == new.text(right..right + 1)
    };
    for sum in 1..(MAX_DISTANCE + 1).min(old.len() - from + new.len() - to) {
        if let Some((left, right)) = (0..sum + 1).map(|part| (from + part, to + sum - part)).find(is_equal) {
            return (from..left, to..right);
        }
    }
    (from..old.len(), to..new.len())
}

fn pages_of(leaf: &Node, indexes: Range<usize>) -> Vec<u64> {
    indexes.flat_map(|index| leaf.entry(index).item_pages()).collect()
}

/// Leaves out the equal bytes at both ends. It cuts no character of UTF-8, so that the record stays text.
fn write_difference(old: &[u8], new: &[u8], equal_start: usize, offset: usize, patches: &mut Vec<u8>) {
    if old.is_empty() || new.is_empty() {
        return write_patch(offset, old.len(), new, patches);
    }
    let may_cut = |at: usize| new.get(at).is_none_or(|byte| byte & 0xc0 != 0x80);
    let start = (0..equal_start + 1).rfind(|at| may_cut(*at)).unwrap_or(0);
    let equal = old[start..].iter().rev().zip(new[start..].iter().rev()).take_while(|(one, other)| one == other);
    let kept = (0..equal.count() + 1).rfind(|kept| may_cut(new.len() - kept)).unwrap_or(0);
    write_patch(offset + start, old.len() - start - kept, &new[start..new.len() - kept], patches);
}

/// The number of equal bytes at the start.
fn common_start(one: &[u8], other: &[u8]) -> usize {
    equal_until::<1>(one, other, equal_until::<16>(one, other, equal_until::<256>(one, other, 0)))
}

/// Where the equal chunks of `BYTES` bytes end that follow `start`.
fn equal_until<const BYTES: usize>(one: &[u8], other: &[u8], start: usize) -> usize {
    let chunks = one[start..].as_chunks::<BYTES>().0.iter().zip(other[start..].as_chunks::<BYTES>().0);
    start + BYTES * chunks.take_while(|(one, other)| one == other).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::head::entry::{Entry, Item, Parser};
    use crate::pages::journal::{Journal, write_part};

    fn patches_of(old: &str, new: &str) -> Option<String> {
        let ([old, new], mut patches) = ([old, new].map(|text| Node::parse(&mut Parser(text.as_bytes()))), Vec::new());
        diff(&old.unwrap(), &new.unwrap(), &mut patches).then(|| String::from_utf8(patches).unwrap())
    }

    #[test]
    fn a_patch_has_only_the_changed_characters_and_no_new_page() {
        assert_eq!(patches_of("1[10/1;20/2;30/3;]", "1[11/1;20/2;9/3;]").unwrap(), ",1,1,1:1,10,2,1:9");
        assert_eq!(patches_of("0[2:é;]", "0[2:è;]").unwrap(), ",2,2,2:è");
        assert_eq!(patches_of("0[1:a;]", "0[1:a;]").unwrap(), "");
        assert_eq!(patches_of("1[10/1;]", "1[10/1;1/2;]"), None);
        assert_eq!(patches_of("1[10/1;20/2;]", "1[11/1;20/12;]"), None);
        assert_eq!(patches_of("0[1:a;1:b;1:c;]", "0[1:b;1:c;1:d;]").unwrap(), ",0,4,0:,8,0,4:1:d;");
        assert_eq!(patches_of("0[1:a;600@1;]", "0[1:a;]"), None);
    }

    #[test]
    fn patches_turn_any_leaf_into_any_other() {
        let (mut random, words) = (fastrand::Rng::with_seed(1), ["", "a", "aa", "é", "1:a;", "è;", &"long".repeat(20)]);
        for _ in 0..5000 {
            let mut leaf = || {
                let word = |_| Entry::element(b"", Item::Inline(words[random.usize(..words.len())].as_bytes()), None);
                let entries: Vec<_> = (0..20).map(word).collect();
                Node::new(0, entries.into_iter().take(random.usize(..20)))
            };
            let (old, new, mut journal) = (leaf(), leaf(), Journal::default());
            let [mut patches, mut record, mut text, mut expected] = Default::default();
            assert!(diff(&old, &new, &mut patches));
            write_part(0, Some(old.text(0..old.len())), &patches, &mut record);
            journal.push(&record).unwrap();
            old.write(&mut text);
            new.write(&mut expected);
            journal.chain(0).inspect(|chain| chain.apply(&mut text).unwrap());
            assert_eq!(text, expected);
            assert!(str::from_utf8(&record).is_ok());
        }
    }
}
