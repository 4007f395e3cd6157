//! Lets a request wait for the sweep of a [flush](kvs_engine::flushes), without a thread. Such a request is *postponed*:
//! it keeps the job of its connection, so the later requests of that connection wait too.
//!
//! Invariant: a wait ends with an error if the sweep keeps failing, or the server stops.

use std::cell::Cell;
use std::time::Instant;

use kvs_commands::Request;
use kvs_engine::Backend;
use kvs_engine::flushes::Flushes;
use kvs_protocol::WireError;
use tokio::sync::watch;

use crate::limits::CLEAR_PATIENCE;
use crate::responses::reply::Reply;

/// The result of the sweeper's last step: an error if no end of a flush can be expected.
pub(crate) type SweepState = watch::Sender<Result<(), WireError>>;

/// Where a request notes that it must wait.
pub(super) type WaitSlot = Cell<Option<FlushWait>>;

/// The flushes that a request waits for.
pub(crate) struct FlushWait {
    ids: Vec<u64>,
    purpose: Purpose,
}

/// Why a request waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It counts keys, and the index still counts the hidden ones.
    Count,
    /// It is a transaction that would read all hidden keys while all keys are locked.
    Listing,
    /// It is a flush that another one is in the way of.
    NextFlush,
    /// It is the flush itself, which has taken effect.
    OwnFlush,
}

/// A request that waits.
pub(crate) struct Postponed {
    pub(super) wait: FlushWait,
    pub(super) request: Request,
    /// The reply, unless the request runs again.
    pub(super) reply: Option<Reply>,
}

/// How a postponed request goes on.
pub(crate) enum Sequel {
    Run(Request),
    Reply(Reply),
}

impl FlushWait {
    /// A wait for the flushes that are running in a database; `None` stands for all databases.
    pub(super) fn new(flushes: &Flushes, database: Option<u8>, purpose: Purpose) -> Self {
        Self { ids: flushes.running_in(database).map(|flush| flush.id).collect(), purpose }
    }

    async fn ended(&self, store: &dyn Backend, sweep: &SweepState) -> Result<(), WireError> {
        let mut steps = sweep.subscribe();
        loop {
            let last_step = steps.borrow_and_update().clone();
            if !store.flushes().running_in(None).any(|flush| self.ids.contains(&flush.id)) {
                return Ok(());
            }
            last_step?;
            steps.changed().await.expect("the sender is borrowed");
        }
    }
}

impl Postponed {
    /// A request that has not run yet.
    pub(crate) fn before(request: Request, wait: FlushWait) -> Self {
        Self { wait, request, reply: None }
    }

    /// Waits for the flushes. `since` is when the request was first postponed.
    pub(super) async fn wait(self, store: &dyn Backend, sweep: &SweepState, since: Instant) -> Sequel {
        let Self { wait, request, reply } = self;
        let ended = wait.ended(store, sweep);
        let reply = || Sequel::Reply(reply.expect("the request has run"));
        match wait.purpose {
            Purpose::Count => match ended.await {
                Ok(()) => Sequel::Run(request),
                Err(error) => Sequel::Reply(Reply::Refused(error)),
            },
            Purpose::Listing => {
                // The transaction gives the right result in any case.
                let _ = ended.await;
                Sequel::Run(request)
            }
            Purpose::NextFlush => match tokio::time::timeout_at((since + CLEAR_PATIENCE).into(), ended).await {
                Ok(Ok(())) if since.elapsed() < CLEAR_PATIENCE => Sequel::Run(request),
                _ => reply(),
            },
            Purpose::OwnFlush => {
                // The keys are gone for good, even if their removal must go on later.
                let _ = ended.await;
                reply()
            }
        }
    }
}
