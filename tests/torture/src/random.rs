//! Pseudorandom numbers, which are the same for the same seed.

/// The xorshift64* generator (Vigna 2014). It is simple, and good enough to choose keys and delays.
#[derive(Debug, Clone)]
pub struct Random {
    state: u64,
}

impl Random {
    /// Creates a generator; every seed is valid.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        // Multiply so that similar seeds give very different states. Set the lowest bit, because a zero state would
        // stay zero forever.
        Self { state: seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1 }
    }

    /// The next number.
    #[must_use]
    pub const fn number(&mut self) -> u64 {
        self.state ^= self.state >> 12;
        self.state ^= self.state << 25;
        self.state ^= self.state >> 27;
        self.state.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    /// A number below `limit`, which must be above zero.
    #[must_use]
    pub const fn below(&mut self, limit: u64) -> u64 {
        // The upper bits are more random.
        (self.number() >> 32) % limit
    }
}
