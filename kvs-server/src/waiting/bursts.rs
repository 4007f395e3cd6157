//! A *burst* serves as many waiters as a key has elements. Each of them gets a `Seat`, and prepares its try as usual.
//! The tries are then submitted together, in the order of the waiters, so that they share a commit.
//!
//! Invariant: a connection that is late delays the others by at most [`PATIENCE`], and then submits its own try.

use std::time::Duration;

use kvs_engine::Run;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// A burst ends when no further try arrives for this long. A thread that merely waits for a CPU must not break the order.
const PATIENCE: Duration = Duration::from_millis(500);

/// The place of a waiter in a burst. Dropping it gives the place up.
pub(crate) struct Seat {
    place: usize,
    tries: UnboundedSender<(usize, Run)>,
}

pub(crate) struct Burst(UnboundedReceiver<(usize, Run)>);

impl Seat {
    /// Adds a try to the burst. Returns the try if the burst has ended.
    pub(crate) fn fill(self, own: Run) -> Option<Run> {
        self.tries.send((self.place, own)).err().map(|refused| refused.0.1)
    }
}

impl Burst {
    /// A burst, and its seats in their order.
    pub(super) fn new() -> (Self, impl Iterator<Item = Seat>) {
        let (tries, receiver) = unbounded_channel();
        (Self(receiver), (0..).map(move |place| Seat { place, tries: tries.clone() }))
    }

    /// Waits until each seat is filled or dropped, and returns the tries in the order of their seats.
    pub(crate) async fn gather(mut self) -> Vec<Run> {
        let mut tries = Vec::new();
        loop {
            match tokio::time::timeout(PATIENCE, self.0.recv()).await {
                Ok(Some(next)) => tries.push(next),
                Ok(None) => break,
                Err(_) => {
                    self.0.close();
                    tries.extend(std::iter::from_fn(|| self.0.try_recv().ok()));
                    break;
                }
            }
        }
        tries.sort_unstable_by_key(|(place, _)| *place);
        tries.into_iter().map(|(_, own)| own).collect()
    }
}
