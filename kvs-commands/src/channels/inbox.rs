//! `Inbox` passes messages from the threads that commit to the connection of one subscriber. The confirmations of
//! `SUBSCRIBE` and `UNSUBSCRIBE` take the same way, so they are in order with the messages.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use kvs_protocol::resp::Version;

use crate::limits::MAX_LAG_BYTES;
use crate::scope::Scope;

/// Why a subscriber has lost messages, and must be disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The subscriber lags by more than [`MAX_LAG_BYTES`].
    Lag,
    /// This member has installed a snapshot, and has skipped the messages before it.
    Gap,
}

/// The frames that wait for one connection.
#[derive(Debug, Default)]
pub struct Inbox {
    /// Last in the lock order.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Each frame is an array of RESP. The subscribers of a message share its frame.
    frames: Vec<Arc<Vec<u8>>>,
    /// The size of the messages in `frames`, in bytes.
    queued_bytes: usize,
    /// The size of the messages that are in the connection's output, in bytes.
    unread_bytes: usize,
    loss: Option<Loss>,
    waker: Option<Waker>,
    /// The databases whose notifications the subscriber may receive.
    scope: Scope,
}

impl Inbox {
    /// Takes the frames, and appends them to the connection's output, of which the client has not read `unread_bytes`.
    pub fn write(&self, version: Version, unread_bytes: usize, out: &mut Vec<u8>) {
        let mut state = self.lock();
        state.unread_bytes = state.unread_bytes.min(unread_bytes) + std::mem::take(&mut state.queued_bytes);
        let frames = std::mem::take(&mut state.frames);
        drop(state);
        for frame in frames {
            out.push(if version == Version::Three { b'>' } else { b'*' });
            out.extend_from_slice(&frame[1..]);
        }
    }

    /// Why the connection must be closed; `None` if no message is lost.
    pub fn loss(&self) -> Option<Loss> {
        self.lock().loss
    }

    /// Waits for a loss. If `wants_frames` is set, also waits for a frame.
    pub fn poll(&self, context: &mut Context<'_>, wants_frames: bool) -> Poll<()> {
        let mut state = self.lock();
        if state.loss.is_some() || wants_frames && !state.frames.is_empty() {
            return Poll::Ready(());
        }
        state.waker = Some(context.waker().clone());
        Poll::Pending
    }

    pub(crate) fn set_scope(&self, scope: Scope) {
        self.lock().scope = scope;
    }

    /// Adds a message, if the subscriber has the scope that it needs.
    pub(super) fn push_message(&self, frame: &Arc<Vec<u8>>, needed: Scope) {
        let mut state = self.lock();
        if !state.scope.covers(needed) {
            return;
        }
        if state.queued_bytes + state.unread_bytes > MAX_LAG_BYTES {
            state.loss.get_or_insert(Loss::Lag);
        }
        if state.loss.is_none() {
            state.queued_bytes += frame.len();
            state.frames.push(Arc::clone(frame));
        }
        wake(state);
    }

    /// Adds a confirmation. The end of its command wakes the connection.
    pub(super) fn push_confirmation(&self, frame: Vec<u8>) {
        self.lock().frames.push(Arc::new(frame));
    }

    /// Wakes the connection for confirmations that none of its commands has caused.
    pub(crate) fn wake(&self) {
        wake(self.lock());
    }

    pub(super) fn lose(&self, loss: Loss) {
        let mut state = self.lock();
        state.loss.get_or_insert(loss);
        wake(state);
    }

    /// Drops all frames.
    pub(super) fn clear(&self) {
        let mut state = self.lock();
        (state.frames, state.queued_bytes) = (Vec::new(), 0);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    waker.into_iter().for_each(Waker::wake);
}
