//! `Part`: consecutive elements of one collection.

use kvs_protocol::Expiry;

use super::groups::GroupPart;
use super::kind::Kind;
use super::word::StreamId;

/// The size of a line in a file, and of a transaction, in bytes. A longer element gets one of its own.
pub(super) const PIECE_BYTES: usize = 1024 * 1024;
/// What a word costs besides its bytes: its length in a command, or its quotes in a line.
const WORD_BYTES: usize = 16;
/// About the size of a part of a group.
const GROUP_PART_BYTES: usize = 128;

/// The words of an element.
///
/// | type | words |
/// |---|---|
/// | list, set | the element |
/// | hash | field, value, and [its time](super::field_times) if it expires |
/// | sorted set | member, score |
/// | stream | id, then fields and values |
pub(super) type Element = Vec<Vec<u8>>;

/// Consecutive elements of a collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) key: Vec<u8>,
    pub(crate) kind: Kind,
    pub(super) elements: Vec<Element>,
    /// Parts of the consumer groups of a stream.
    pub(super) groups: Vec<GroupPart>,
    /// The number of elements and of parts of groups in earlier parts.
    pub(crate) before: usize,
    pub(crate) is_last: bool,
    /// The expiry in the last part is that of the collection.
    pub(crate) expiry: Expiry,
    /// The highest id that a stream has ever had.
    pub(super) last_id: Option<StreamId>,
}

impl Part {
    /// The size of the key and the elements, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + bytes_of(&self.elements) + self.groups.len() * GROUP_PART_BYTES
    }

    pub(crate) const fn count_elements(&self) -> usize {
        self.elements.len()
    }

    /// Whether the collection expires, or a field in this part.
    pub(crate) fn has_expiry(&self) -> bool {
        self.expiry != Expiry::Never || any_expires(self.kind, &self.elements)
    }

    /// The value of `before` in the next part.
    pub(super) fn end(&self) -> usize {
        self.before + self.elements.len() + self.groups.len()
    }
}

/// Whether any of these elements is a field that expires.
pub(super) fn any_expires(kind: Kind, elements: &[Element]) -> bool {
    kind == Kind::Hash && elements.iter().any(|element| element.len() > 2)
}

/// The size of elements, in bytes.
pub(super) fn bytes_of(elements: &[Element]) -> usize {
    elements.iter().flatten().map(|word| word.len() + WORD_BYTES).sum()
}

/// Splits elements into runs of at most `max_bytes`, or of one longer element. Each element counts `extra_bytes` more
/// than its size. No elements make one empty run.
pub(super) fn split(elements: &[Element], max_bytes: usize, extra_bytes: usize) -> Vec<&[Element]> {
    let (mut runs, mut start, mut bytes) = (Vec::new(), 0, 0);
    for index in 0..elements.len() {
        let size = bytes_of(&elements[index..=index]) + extra_bytes;
        if index > start && bytes + size > max_bytes {
            runs.push(&elements[start..index]);
            (start, bytes) = (index, 0);
        }
        bytes += size;
    }
    runs.push(&elements[start..]);
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_element_gets_a_run_of_its_own() {
        let elements = [1, 1, 1, 500, 1].map(|length| vec![vec![0; length]]);
        let lengths = |elements| split(elements, 40, 3).iter().map(|run| run.len()).collect::<Vec<_>>();
        assert_eq!(lengths(&elements), [2, 1, 1, 1]);
        assert_eq!(lengths(&[]), [0]);
    }

    #[test]
    fn the_next_id_carries_into_the_time() {
        let next = |id: String| StreamId::parse(id.as_bytes()).unwrap().next().map(|id| id.to_string());
        assert_eq!(next(format!("5-{}", u64::MAX)).as_deref(), Some("6-0"));
        assert_eq!(next(format!("{0}-{0}", u64::MAX)), None);
    }
}
