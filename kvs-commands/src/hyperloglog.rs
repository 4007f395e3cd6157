//! Implements HyperLogLog in the string format of Redis, so that a counter moves between the two servers as a string.
//!
//! A string has a header of 16 bytes: `HYLL`, the encoding, three unused bytes, and a cached count whose highest bit
//! marks it as outdated. The dense encoding has six bits for each register. The sparse one has runs of equal registers.

/// The number of a hash's bits that choose the register, and of those whose zeros are counted.
const INDEX_BITS: u32 = 14;
const RANK_BITS: u32 = 64 - INDEX_BITS;
const REGISTERS: usize = 1 << INDEX_BITS;
const HEADER_BYTES: usize = 16;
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

/// An estimate of the number of distinct elements.
pub(crate) struct Counter {
    registers: Vec<u8>,
    is_dense: bool,
}

impl Default for Counter {
    fn default() -> Self {
        Self { registers: vec![0; REGISTERS], is_dense: false }
    }
}

impl Counter {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Invalid> {
        match bytes.split_at_checked(HEADER_BYTES) {
            Some(([b'H', b'Y', b'L', b'L', 0, ..], body)) if bytes.len() == DENSE_BYTES => {
                let four = |three: &[u8]| {
                    let bits = u32::from_le_bytes([three[0], three[1], three[2], 0]);
                    [0, 6, 12, 18].map(|shift| (bits >> shift & 63) as u8)
                };
                Ok(Self { registers: body.chunks_exact(3).flat_map(four).collect(), is_dense: true })
            }
            Some(([b'H', b'Y', b'L', b'L', 1, ..], runs)) => {
                Ok(Self { registers: expand(runs).ok_or(Invalid::Runs)?, is_dense: false })
            }
            _ => Err(Invalid::Header),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let sparse = (!self.is_dense).then(|| compress(&self.registers)).flatten();
        let sparse = sparse.filter(|runs| HEADER_BYTES + runs.len() <= MAX_SPARSE_BYTES);
        let three = |four: &[u8]| {
            let [low, middle, high, _] = four.iter().rfold(0, |bits, rank| bits << 6 | u32::from(*rank)).to_le_bytes();
            [low, middle, high]
        };
        let mut bytes = [b"HYLL", &[u8::from(sparse.is_some())][..], &[0; 10], &[0x80]].concat();
        bytes.extend(sparse.unwrap_or_else(|| self.registers.chunks_exact(4).flat_map(three).collect()));
        bytes
    }

    /// Adds an element; returns whether a register has changed.
    pub(crate) fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur(element);
        let index = usize::try_from(hash % REGISTERS as u64).expect("the remainder is small");
        let rank = u8::try_from((hash >> INDEX_BITS).trailing_zeros().min(RANK_BITS) + 1).expect("a hash has 64 bits");
        let old = self.registers[index];
        self.registers[index] = old.max(rank);
        rank > old
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.registers.iter_mut().zip(&other.registers).for_each(|(own, other)| *own = (*own).max(*other));
        self.is_dense |= other.is_dense;
    }

    /// The improved estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    pub(crate) fn count(&self) -> i64 {
        let (mut shares, registers) = ([0.0; 64], REGISTERS as f64);
        self.registers.iter().for_each(|rank| shares[usize::from(*rank)] += 1.0);
        let highest = RANK_BITS as usize + 1;
        let of_highest = registers * tau(1.0 - shares[highest] / registers);
        let sum = shares[1..highest].iter().rfold(of_highest, |sum, share| (sum + share) / 2.0);
        let sum = sum + registers * sigma(shares[0] / registers);
        (registers * registers / (2.0 * std::f64::consts::LN_2 * sum)).round() as i64
    }
}

/// Decodes the runs `00llllll` and `01llllll llllllll` of zeros, and `1rrrrrll` of other ranks. Lengths and ranks are
/// stored minus one.
fn expand(mut runs: &[u8]) -> Option<Vec<u8>> {
    let mut registers = Vec::with_capacity(REGISTERS);
    while let Some(&first) = runs.split_off_first().filter(|_| registers.len() <= REGISTERS) {
        let (rank, length) = match first >> 6 {
            0 => (0, usize::from(first)),
            1 => (0, usize::from(first & 63) << 8 | usize::from(*runs.split_off_first()?)),
            _ => ((first >> 2 & 31) + 1, usize::from(first & 3)),
        };
        registers.resize(registers.len() + length + 1, rank);
    }
    (registers.len() == REGISTERS).then_some(registers)
}

/// The inverse of [`expand`]; `None` if a rank is too high for it.
fn compress(registers: &[u8]) -> Option<Vec<u8>> {
    let mut runs = Vec::new();
    for run in registers.chunk_by(PartialEq::eq) {
        let [high, low] = u16::try_from(run.len() - 1).ok()?.to_be_bytes();
        match run[0] {
            0 if run.len() <= 64 => runs.push(low),
            0 => runs.extend([0x40 | high, low]),
            rank @ ..=32 => {
                runs.extend(run.chunks(4).map(|some| 0x80 | (rank - 1) << 2 | (some.len() - 1).to_le_bytes()[0]))
            }
            _ => return None,
        }
    }
    Some(runs)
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
                assert_eq!(Counter::decode(&bytes).map(|it| it.registers), Ok(counter.registers.clone()));
                assert!((counter.count() - added).abs() * 50 <= added, "{} for {added}", counter.count());
            }
        }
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
