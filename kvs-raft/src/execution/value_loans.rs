//! `ValueLoans` gets the memory for the copies that a leader makes of a large operation, before its round begins. A program
//! gets its loan while it runs.
//!
//! Invariant: an operation that lacks memory delays the requests behind it for at most [`PATIENCE`].

use std::time::Duration;

use kvs_engine::{Error, Measure, Work};
use kvs_memory::{ACCOUNT, Loan, caps};
use openraft::Instant as _;

use crate::base::tasks::Instant;
use crate::requests::pending::PendingBatch;
use crate::requests::queue::Queue;

/// The copies of a value that exist until its entry is applied: in the round, the entry, both logs and the messages.
const COPIES: usize = 7;
/// How long an operation waits for that memory. The loan of a reply or of an earlier entry usually returns sooner.
const PATIENCE: Duration = Duration::from_millis(250);

/// What becomes of a batch.
pub(super) enum Decision {
    Run(Loan),
    Wait,
    /// The batch has only the operation that gets this error.
    Refuse(Error),
}

#[derive(Default)]
pub(super) struct ValueLoans {
    waiting_since: Option<Instant>,
}

impl ValueLoans {
    pub(super) fn is_waiting(&self) -> bool {
        self.waiting_since.is_some()
    }

    /// Without enough memory, returns all requests but the first to the queue, so that only a large one waits.
    pub(super) fn decide(&mut self, batch: &mut PendingBatch, queue: &Queue) -> Decision {
        let (bytes, limit_bytes) = match lend(batch) {
            Ok(loan) => {
                self.waiting_since = None;
                return Decision::Run(loan);
            }
            Err(shortage) => shortage,
        };
        if batch.requests().count() > 1 {
            queue.requeue_after(batch, 1);
            return self.decide(batch, queue);
        }

        if self.waiting_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE {
            return Decision::Wait;
        }
        self.waiting_since = None;
        Decision::Refuse(Error::TooLarge { what: Measure::BatchMemory, bytes, limit_bytes })
    }
}

/// The error has the needed bytes, and the free ones.
fn lend(batch: &PendingBatch) -> Result<Loan, (usize, usize)> {
    let bytes_of = |work: &Work| if let Work::Operation(operation) = work { operation.payload_bytes() } else { 0 };
    let bytes = COPIES * batch.requests().map(bytes_of).sum::<usize>();

    let mut loan = Loan::default();
    if bytes > caps::granted_changes(ACCOUNT.assigned_bytes()) {
        loan.grow_to(bytes).map_err(|free_bytes| (bytes, free_bytes))?;
    }
    Ok(loan)
}
