//! Integration tests that run the members of a replicated store in one process, with real files and sockets.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod failures;
mod group;
mod losses;
mod members;
mod old_members;
mod reads;
