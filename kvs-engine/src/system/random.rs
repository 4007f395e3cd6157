//! Provides the random numbers that must differ between processes, such as ids and the keys of hashes.

use std::cell::RefCell;

use fastrand::Rng;

/// A number from the kernel.
#[must_use]
pub fn random_id() -> u64 {
    getrandom::u64().expect("the kernel has random numbers")
}

/// A number that needs no system call, but that a client could predict. The kernel seeds the generator of each thread.
pub(crate) fn quick_random() -> u64 {
    thread_local! {
        static GENERATOR: RefCell<Rng> = RefCell::new(Rng::with_seed(random_id()));
    }
    GENERATOR.with_borrow_mut(|generator| generator.u64(..))
}
