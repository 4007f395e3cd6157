//! Provides the random numbers that must differ between processes, such as ids and the keys of hashes.

/// A number from the kernel.
#[must_use]
pub fn random_id() -> u64 {
    getrandom::u64().expect("the kernel has random numbers")
}
