//! `Listpack` builds Redis' compact list of integers and strings. An RDB file has no other encoding for stream entries.
//!
//! | bytes | meaning |
//! |---|---|
//! | 4 | the size of the listpack, little-endian |
//! | 2 | the number of elements, little-endian; 65,535 stands for any higher number too |
//! | for each element | its header, its content, and its *back-length*: the size of both, which is read backwards |
//! | 1 | `FF` |

/// The size of the two numbers at the start, and of the last byte.
const FRAME_BYTES: usize = 7;
/// The size of the header of a string with at least 4,096 bytes.
const LONG_HEADER_BYTES: usize = 5;
/// The sizes of elements whose back-length has two forms. The next such size, 256 MiB, exceeds the longest value.
const BOUNDARY_SIZES: [usize; 2] = [(1 << 14) - 1, (1 << 21) - 1];
const END: u8 = 0xff;

/// The form of a back-length at one of the [`BOUNDARY_SIZES`]. A server that expects the other form refuses the file, or
/// crashes when it reads the element. No sequence of bytes is valid in both forms.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BackLength {
    /// With a leading zero byte.
    Standard,
    /// Without that byte.
    Short,
}

/// Whether the encoding of a string depends on the [`BackLength`].
pub(super) fn has_two_forms(string: &[u8]) -> bool {
    BOUNDARY_SIZES.contains(&(LONG_HEADER_BYTES + string.len()))
}

/// The elements of a listpack.
pub(super) struct Listpack {
    elements: Vec<u8>,
    count: usize,
    back_length: BackLength,
}

impl Listpack {
    pub(super) fn new(back_length: BackLength) -> Self {
        Self { elements: Vec::new(), count: 0, back_length }
    }

    pub(super) fn push_integer(&mut self, integer: i64) {
        let bytes = integer.to_le_bytes();
        match integer {
            0..0x80 => self.push(&[], &bytes[..1]),
            -0x8000..0x8000 => self.push(&[0xf1], &bytes[..2]),
            -0x8000_0000..0x8000_0000 => self.push(&[0xf3], &bytes[..4]),
            _ => self.push(&[0xf4], &bytes),
        }
    }

    pub(super) fn push_count(&mut self, count: usize) {
        self.push_integer(count.try_into().expect("a count of items in memory is below 2^63"));
    }

    pub(super) fn push_string(&mut self, string: &[u8]) {
        let length = u32::try_from(string.len()).expect("a value is shorter than 4 GiB").to_le_bytes();
        match string.len() {
            ..0x40 => self.push(&[0x80 | length[0]], string),
            0x40..0x1000 => self.push(&[0xe0 | length[1], length[0]], string),
            _ => self.push(&[0xf0, length[0], length[1], length[2], length[3]], string),
        }
    }

    /// The whole listpack.
    pub(super) fn into_bytes(self) -> Vec<u8> {
        let size = u32::try_from(FRAME_BYTES + self.elements.len()).expect("a stream entry is shorter than 4 GiB");
        let count = u16::try_from(self.count).unwrap_or(u16::MAX);
        [&size.to_le_bytes()[..], &count.to_le_bytes(), &self.elements, &[END]].concat()
    }

    fn push(&mut self, header: &[u8], content: &[u8]) {
        self.elements.extend_from_slice(header);
        self.elements.extend_from_slice(content);
        self.push_back_length(header.len() + content.len());
        self.count += 1;
    }

    /// Writes a size in groups of seven bits, the highest first. All bytes except the first have their top bit set.
    fn push_back_length(&mut self, size: usize) {
        let has_leading_zero = self.back_length == BackLength::Standard && BOUNDARY_SIZES.contains(&size);
        let highest_group = size.ilog2() / 7 + u32::from(has_leading_zero);
        for group in (0..=highest_group).rev() {
            let bits = u8::try_from((size >> (7 * group)) & 0x7f).expect("seven bits fit into a byte");
            self.elements.push(if group == highest_group { bits } else { 0x80 | bits });
        }
    }
}
