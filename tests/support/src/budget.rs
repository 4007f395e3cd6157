//! Limits how many heavy tests run at once, in all test programs of one build. A test is heavy if it starts several
//! members or moves bulk data.
//!
//! A permit is a bound name of an abstract Unix socket. Such a name has no file and no owner, and the kernel releases it
//! when a program is killed.
//!
//! Invariant: a test has at most one permit, and never waits for a second one. So the budget cannot deadlock.

use std::cell::OnceCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::ErrorKind;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::thread;
use std::time::Duration;

use crate::programs::build_directory;

/// The pause between two searches for a free permit.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Members often wait for a timer, so even one core has time for this many tests.
const MIN_PERMITS: usize = 2;

thread_local! {
    static PERMIT: OnceCell<UnixDatagram> = const { OnceCell::new() };
}

/// Waits for a permit, which the running test keeps until it ends. Call this before any deadline begins.
///
/// Only the test's own thread waits. In a thread without a name, as a test spawns it, this function returns at once.
pub fn take_permit() {
    if thread::current().name().is_some() {
        PERMIT.with(|permit| _ = permit.get_or_init(wait_for_permit));
    }
}

fn wait_for_permit() -> UnixDatagram {
    let mut build = DefaultHasher::new();
    build_directory().hash(&mut build);
    let budget = format!("kvs-tests-{:x}", build.finish());
    let permits = thread::available_parallelism().map_or(1, usize::from).max(MIN_PERMITS);

    loop {
        match free_permit(&budget, permits) {
            Some(permit) => return permit,
            None => thread::sleep(RETRY_PAUSE),
        }
    }
}

fn free_permit(budget: &str, permits: usize) -> Option<UnixDatagram> {
    (0..permits).find_map(|number| {
        let name = SocketAddr::from_abstract_name(format!("{budget}-{number}")).unwrap();
        match UnixDatagram::bind_addr(&name) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => None,
            bound => Some(bound.unwrap()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spent_budget_has_a_permit_again_when_one_is_dropped() {
        let budget = format!("kvs-budget-{:x}", fastrand::u64(..));
        let [first, second, third] = [(); 3].map(|()| free_permit(&budget, 2));
        assert!(first.is_some() && second.is_some() && third.is_none());

        drop(first);
        assert!(free_permit(&budget, 2).is_some());
    }

    #[test]
    fn a_thread_that_a_test_spawns_takes_no_permit() {
        let has_permit = thread::spawn(|| {
            take_permit();
            PERMIT.with(|permit| permit.get().is_some())
        });
        assert!(!has_permit.join().unwrap());
    }
}
