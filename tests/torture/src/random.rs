//! Pseudorandom numbers, which are the same for the same seed.

pub use kvs_load::keys::Numbers as Random;
