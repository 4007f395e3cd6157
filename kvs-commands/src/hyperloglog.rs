//! Implements HyperLogLog in the string format of Redis, so that a counter moves between the two servers as a string.
//!
//! A string has a header of 16 bytes: `HYLL`, the encoding, three unused bytes, and a cached count whose highest bit
//! marks it as outdated. The dense encoding has six bits for each register. The sparse one has runs of equal registers.

use std::ops::Range;

/// The number of a hash's bits that choose the register, and of those whose zeros are counted.
const INDEX_BITS: u32 = 14;
const RANK_BITS: u32 = 64 - INDEX_BITS;
const REGISTERS: usize = 1 << INDEX_BITS;
pub(crate) const HEADER_BYTES: usize = 16;
/// The header of a dense string whose cached count is outdated.
pub(crate) const DENSE_HEADER: [u8; HEADER_BYTES] = header(0);
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// A longer sparse string becomes dense, as with the default of Redis.
const MAX_SPARSE_BYTES: usize = 3000;
/// The seed that Redis gives its hash function.
const SEED: u64 = 0xadc8_3b19;

/// Why a string is not a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Invalid {
    Header,
    Runs,
}

/// An estimate of the number of distinct elements. Its form follows the encoding, so that a command visits only the
/// registers that it needs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Counter {
    /// The registers that are not zero, in ascending order.
    Sparse(Vec<Register>),
    /// The registers as they are stored.
    Dense(Vec<Packed>),
}

/// One of the registers, and the highest rank among its elements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Register {
    index: u16,
    rank: u8,
}

impl Register {
    /// The register of an element.
    pub(crate) fn of(element: &[u8]) -> Self {
        let hash = murmur(element);
        let index = u16::try_from(hash % REGISTERS as u64).expect("the remainder is small");
        let rank = u8::try_from((hash >> INDEX_BITS).trailing_zeros().min(RANK_BITS) + 1).expect("a hash has 64 bits");
        Self { index, rank }
    }

    /// The bytes of a dense string that have this register and three others.
    pub(crate) fn place(self) -> Range<usize> {
        let start = HEADER_BYTES + usize::from(self.index / 4) * size_of::<Packed>();
        start..start + size_of::<Packed>()
    }

    /// Raises the register in the bytes of its [place](Self::place). Returns whether it has changed.
    pub(crate) fn raise_in(self, place: &mut [u8]) -> bool {
        raise_packed(place.as_chunks_mut().0, Self { index: self.index % 4, ..self }) < self.rank
    }
}

/// Whether a string with this start and this length is a dense counter.
pub(crate) fn is_dense(start: &[u8], length: usize) -> bool {
    start.starts_with(b"HYLL\0") && length == DENSE_BYTES
}

const fn header(encoding: u8) -> [u8; HEADER_BYTES] {
    [b'H', b'Y', b'L', b'L', encoding, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80]
}

/// The ranks of four registers, beginning with the lowest bits.
type Packed = [u8; 3];

impl Default for Counter {
    fn default() -> Self {
        Self::Sparse(Vec::new())
    }
}

impl Counter {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Invalid> {
        match bytes.split_at_checked(HEADER_BYTES) {
            Some((start, body)) if is_dense(start, bytes.len()) => Ok(Self::Dense(body.as_chunks().0.to_vec())),
            Some(([b'H', b'Y', b'L', b'L', 1, ..], runs)) => expand(runs).map(Self::Sparse).ok_or(Invalid::Runs),
            _ => Err(Invalid::Header),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let with_header = |encoding: u8, body: &[u8]| [&header(encoding), body].concat();
        match self {
            Self::Dense(packed) => with_header(0, packed.as_flattened()),
            Self::Sparse(registers) => match compress(registers) {
                Some(runs) if HEADER_BYTES + runs.len() <= MAX_SPARSE_BYTES => with_header(1, &runs),
                _ => Self::dense(registers).encode(),
            },
        }
    }

    /// Adds an element; returns whether a register has changed.
    pub(crate) fn add(&mut self, element: &[u8]) -> bool {
        self.raise(Register::of(element))
    }

    pub(crate) fn merge(&mut self, other: Self) {
        match (&mut *self, other) {
            (Self::Dense(own), Self::Dense(other)) => {
                for (own, other) in own.iter_mut().zip(other) {
                    *own = highest(*own, other);
                }
            }
            (Self::Sparse(own), other) if own.is_empty() => *self = other,
            (_, Self::Sparse(registers)) => {
                for register in registers {
                    self.raise(register);
                }
            }
            (Self::Sparse(_), dense) => {
                let sparse = std::mem::replace(self, dense);
                self.merge(sparse);
            }
        }
    }

    /// The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    pub(crate) fn count(&self) -> i64 {
        let shares = self.histogram().map(|share| share as f64);
        let registers = REGISTERS as f64;
        let highest = RANK_BITS as usize + 1;
        let of_highest = registers * tau(1.0 - shares[highest] / registers);
        let sum = shares[1..highest].iter().rfold(of_highest, |sum, share| (sum + share) / 2.0);
        let sum = sum + registers * sigma(shares[0] / registers);
        (registers * registers / (2.0 * std::f64::consts::LN_2 * sum)).round() as i64
    }

    fn dense(registers: &[Register]) -> Self {
        let mut counter = Self::Dense(vec![Packed::default(); REGISTERS / 4]);
        for register in registers {
            counter.raise(*register);
        }
        counter
    }

    /// Gives a register this rank, unless it has a higher one. Returns whether it has changed.
    fn raise(&mut self, new: Register) -> bool {
        let old = match self {
            Self::Dense(packed) => raise_packed(packed, new),
            Self::Sparse(registers) => raise_listed(registers, new),
        };

        // So many registers take more than a byte each, and further insertions would be slow.
        if let Self::Sparse(registers) = self
            && registers.len() > MAX_SPARSE_BYTES
        {
            *self = Self::dense(registers);
        }
        new.rank > old
    }

    /// The number of registers with each rank.
    fn histogram(&self) -> [usize; 64] {
        let mut shares = [0; 64];
        match self {
            Self::Dense(packed) => {
                for four in packed {
                    for rank in unpack(*four) {
                        shares[usize::from(rank)] += 1;
                    }
                }
            }
            Self::Sparse(registers) => {
                shares[0] = REGISTERS - registers.len();
                for register in registers {
                    shares[usize::from(register.rank)] += 1;
                }
            }
        }
        shares
    }
}

/// Returns the old rank.
fn raise_packed(packed: &mut [Packed], new: Register) -> u8 {
    let four = &mut packed[usize::from(new.index / 4)];
    let place = usize::from(new.index % 4);
    let mut ranks = unpack(*four);
    let old = ranks[place];

    ranks[place] = old.max(new.rank);
    *four = pack(ranks);
    old
}

/// Returns the old rank.
fn raise_listed(registers: &mut Vec<Register>, new: Register) -> u8 {
    match registers.binary_search_by_key(&new.index, |register| register.index) {
        Ok(at) => {
            let old = registers[at].rank;
            registers[at].rank = old.max(new.rank);
            old
        }
        Err(at) => {
            registers.insert(at, new);
            0
        }
    }
}

fn unpack([low, middle, high]: Packed) -> [u8; 4] {
    [low & 63, (low >> 6 | middle << 2) & 63, (middle >> 4 | high << 4) & 63, high >> 2]
}

fn pack([first, second, third, fourth]: [u8; 4]) -> Packed {
    [first | second << 6, second >> 2 | third << 4, third >> 4 | fourth << 2]
}

/// The higher rank of each register.
fn highest(one: Packed, other: Packed) -> Packed {
    let [one, other] = [one, other].map(|[low, middle, high]| u32::from_le_bytes([low, middle, high, 0]));
    let of = |shift: u32| (one & 63 << shift).max(other & 63 << shift);
    let [low, middle, high, _] = (of(0) | of(6) | of(12) | of(18)).to_le_bytes();
    [low, middle, high]
}

/// Decodes the runs `00llllll` and `01llllll llllllll` of zeros, and `1rrrrrll` of other ranks. Lengths and ranks are
/// stored minus one.
fn expand(mut runs: &[u8]) -> Option<Vec<Register>> {
    let mut registers = Vec::with_capacity(runs.len().min(REGISTERS));
    let mut next = 0;
    while let Some(&first) = runs.split_off_first() {
        let (rank, length) = match first >> 6 {
            0 => (0, u16::from(first)),
            1 => (0, u16::from_be_bytes([first & 63, *runs.split_off_first()?])),
            _ => ((first >> 2 & 31) + 1, u16::from(first & 3)),
        };
        let end = next + length + 1;
        if usize::from(end) > REGISTERS {
            return None;
        }

        if rank > 0 {
            registers.extend((next..end).map(|index| Register { index, rank }));
        }
        next = end;
    }
    (usize::from(next) == REGISTERS).then_some(registers)
}

/// The inverse of [`expand`]; `None` if a rank is too high for it.
fn compress(registers: &[Register]) -> Option<Vec<u8>> {
    let mut runs = Vec::with_capacity(3 * registers.len() + 2);
    let mut next = 0;
    let equal_neighbors = registers.chunk_by(|one, other| one.index + 1 == other.index && one.rank == other.rank);
    for run in equal_neighbors.flat_map(|all| all.chunks(4)) {
        let Register { index, rank: rank @ ..=32 } = run[0] else { return None };
        push_zeros(&mut runs, usize::from(index) - next);
        runs.push(0x80 | (rank - 1) << 2 | (run.len() - 1).to_le_bytes()[0]);
        next = usize::from(index) + run.len();
    }

    push_zeros(&mut runs, REGISTERS - next);
    Some(runs)
}

fn push_zeros(runs: &mut Vec<u8>, length: usize) {
    let [low, high, ..] = length.saturating_sub(1).to_le_bytes();
    match length {
        0 => {}
        1..=64 => runs.push(low),
        _ => runs.extend([0x40 | high, low]),
    }
}

/// The sum of `x^(2^k) * 2^(k-1)` for all positive k, plus x.
fn sigma(x: f64) -> f64 {
    let (mut sum, mut power, mut weight) = (x, x * x, 1.0);
    while sum + power * weight != sum {
        (sum, power, weight) = (sum + power * weight, power * power, weight * 2.0);
    }
    sum
}

/// A third of: 1 - x, minus the sum of `(1 - x^(2^-k))^2 * 2^-k` for all positive k.
fn tau(x: f64) -> f64 {
    let (mut sum, mut root, mut weight) = (1.0 - x, x.sqrt(), 0.5);
    while sum - (1.0 - root).powi(2) * weight != sum {
        (sum, root, weight) = (sum - (1.0 - root).powi(2) * weight, root.sqrt(), weight / 2.0);
    }
    sum / 3.0
}

/// The hash function MurmurHash64A.
fn murmur(bytes: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let (times, fold) = (|word: u64| word.wrapping_mul(FACTOR), |word: u64| word ^ word >> 47);
    let (words, rest) = bytes.as_chunks::<8>();
    let mix = |hash, word: &[u8; 8]| times(hash ^ times(fold(times(u64::from_le_bytes(*word)))));
    let hash = words.iter().fold(SEED ^ times(bytes.len() as u64), mix);
    let tail = rest.iter().rfold(0, |tail, byte| tail << 8 | u64::from(*byte));
    fold(times(fold(if rest.is_empty() { hash } else { times(hash ^ tail) })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_close_and_survive_both_encodings() {
        let mut counter = Counter::default();
        assert_eq!(counter.count(), 0);
        for added in 1..=100_000_i64 {
            counter.add(added.to_string().as_bytes());
            if [1, 10, 1_000, 10_000, 100_000].contains(&added) {
                let bytes = counter.encode();
                assert_eq!(bytes.len() == DENSE_BYTES, added > 1_000, "{added}");
                assert_eq!(Counter::decode(&bytes).as_ref(), Ok(&counter));
                assert!((counter.count() - added).abs() * 50 <= added, "{} for {added}", counter.count());
            }
        }
    }

    #[test]
    fn a_merge_equals_the_counter_of_all_elements_in_both_encodings() {
        let of = |elements: Range<u32>| {
            let mut counter = Counter::default();
            elements.for_each(|element| _ = counter.add(&element.to_le_bytes()));
            Counter::decode(&counter.encode()).unwrap()
        };
        for first in [0, 100, 1_500, 5_000] {
            for second in [0, 100, 1_500, 5_000] {
                let overlap = first.min(second) / 10;
                let mut merged = of(0..first);
                merged.merge(of(first - overlap..first + second));
                assert_eq!(merged.encode(), of(0..first + second).encode(), "{first} and {second}");
            }
        }
    }

    #[test]
    fn a_sparse_counter_joins_equal_neighbors_and_has_no_high_ranks() {
        let mut counter = Counter::default();
        for index in [64, 65, 66, 67, 68, 134, 16_383] {
            assert!(counter.raise(Register { index, rank: 32 }) && !counter.raise(Register { index, rank: 31 }));
        }
        assert_eq!(counter.encode()[HEADER_BYTES..], [0x3f, 0xff, 0xfc, 0x40, 0x40, 0xfc, 0x7f, 0x77, 0xfc]);

        counter.raise(Register { index: 1, rank: 33 });
        let dense = Counter::decode(&counter.encode()).unwrap();
        assert!(matches!(dense, Counter::Dense(_)));
        assert_eq!(dense.histogram(), counter.histogram());
    }

    #[test]
    fn runs_must_cover_each_register_once() {
        let empty = Counter::default().encode();
        for damaged in [&empty[..16], &empty[..17], &[&empty[..], &[0]].concat(), &[&empty[..], &[0, 0]].concat()] {
            assert_eq!(Counter::decode(damaged).err(), Some(Invalid::Runs));
        }
        assert_eq!(Counter::decode(&empty[..15]).err(), Some(Invalid::Header));
    }
}
