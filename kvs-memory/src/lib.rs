//! Keeps a process within its memory limit. Everything that grows with the load draws from one [`Account`], and has a
//! cap in [`caps`]. The caps together exceed the limit, so they shrink when the account runs short.

mod account;
pub mod caps;
mod loan;

pub use account::{ACCOUNT, Account, Allocator, Limit};
pub use loan::Loan;
