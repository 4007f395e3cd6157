//! Random choices and pauses for the clients and faults of a simulation.

use std::time::Duration;

use crate::base::platform::random;
use crate::base::tasks::sleep;

pub(super) fn random_below(limit: usize) -> usize {
    usize::try_from(random()).unwrap() % limit
}

pub(super) async fn wait_up_to(milliseconds: u64) {
    sleep(Duration::from_micros(random() % (milliseconds * 1000))).await;
}
