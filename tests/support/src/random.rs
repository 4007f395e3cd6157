//! Random choices that a seed repeats.

/// A seeded generator.
#[derive(Debug, Clone)]
pub struct Random(fastrand::Rng);

impl Random {
    /// Every seed is valid.
    pub fn new(seed: u64) -> Self {
        Self(fastrand::Rng::with_seed(seed))
    }

    /// Any number.
    pub fn number(&mut self) -> u64 {
        self.0.u64(..)
    }

    /// A number below `end`, which must be above 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.0.u64(..end)
    }

    /// An index below `length`, or 0 if `length` is 0.
    pub fn index(&mut self, length: usize) -> usize {
        self.0.usize(..length.max(1))
    }

    /// True in one of `times` calls, on average.
    pub fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// Text of up to `longest_bytes` bytes. It includes spaces and `@`, because a single bit flip turns either
    /// character into a zero byte.
    pub fn text(&mut self, longest_bytes: u64) -> String {
        const CHARACTERS: &[u8] = b"abcdefgh 01234567@ABC  ";
        let length = self.below(longest_bytes + 1);
        (0..length).map(|_| char::from(CHARACTERS[self.index(CHARACTERS.len())])).collect()
    }
}
