//! `Inbox` passes messages from the threads that commit to the connection of one subscriber. The confirmations of
//! `SUBSCRIBE` and `UNSUBSCRIBE` take the same way, so they are in order with the messages.
//!
//! Invariant: the subscribers of a message share one [`Frame`], and each copies only as much as its socket takes next.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use kvs_memory::{ACCOUNT, caps};
use kvs_protocol::resp::Version;

use super::unconfirmed::{Span, Unconfirmed};
use crate::limits::MAX_LAG_BYTES;
use crate::rights::Rights;

/// Replaces [`MAX_LAG_BYTES`] while the messages of all subscribers take twice their limit.
const SHORT_LAG_BYTES: usize = 256 * 1024;
/// An empty inbox keeps room for this many frames.
const KEPT_FRAMES: usize = 64;
/// An inbox asks for memory whenever it has grown by this many frames.
const CHECKED_FRAMES: usize = 1024;

/// An array of RESP.
#[derive(Debug)]
pub(super) struct Frame {
    bytes: Vec<u8>,
    /// The size of all messages that wait in inboxes; `None` for a confirmation.
    held_bytes: Option<Arc<AtomicUsize>>,
}

impl Frame {
    /// A message, which counts in `held_bytes` until its last subscriber has taken it.
    pub(super) fn of_message(bytes: Vec<u8>, held_bytes: &Arc<AtomicUsize>) -> Arc<Self> {
        held_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
        Arc::new(Self { bytes, held_bytes: Some(Arc::clone(held_bytes)) })
    }

    fn of_confirmations(bytes: Vec<Vec<u8>>) -> impl Iterator<Item = Arc<Self>> {
        bytes.into_iter().map(|bytes| Arc::new(Self { bytes, held_bytes: None }))
    }

    fn held_bytes(&self) -> usize {
        self.held_bytes.as_ref().map_or(0, |bytes| bytes.load(Ordering::Relaxed))
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        self.held_bytes.as_ref().inspect(|bytes| _ = bytes.fetch_sub(self.bytes.len(), Ordering::Relaxed));
    }
}

/// Why a subscriber has lost messages, and must be disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The subscriber lags by more than [`MAX_LAG_BYTES`].
    Lag,
    /// This member has installed a snapshot, and has skipped the messages before it.
    Gap,
    /// The client's token no longer permits one of its subscriptions.
    Forbidden,
}

/// The name that a client's token must permit, for the client to receive a message.
#[derive(Debug, Clone, Copy)]
pub(super) enum Needed<'a> {
    Nothing,
    Channel(&'a [u8]),
    Key { database: u8, name: &'a [u8] },
}

/// The frames that wait for one connection.
#[derive(Debug, Default)]
pub struct Inbox {
    /// Last in the lock order.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    frames: VecDeque<Arc<Frame>>,
    unconfirmed: Unconfirmed<Arc<Frame>>,
    /// The part of the first frame that is in the connection's output, in bytes.
    written_bytes: usize,
    /// The size of the rest of the messages in `frames` and in `unconfirmed`, in bytes.
    queued_bytes: usize,
    /// The size of the messages that are in the connection's output, in bytes.
    unread_bytes: usize,
    loss: Option<Loss>,
    waker: Option<Waker>,
    rights: Rights,
}

impl State {
    /// Whether the list of frames can't grow. Many stalled subscribers of short messages have lists that exceed the messages.
    fn lacks_memory(&self) -> bool {
        (self.frames.len() + 1).is_multiple_of(CHECKED_FRAMES) && !ACCOUNT.has_free(ACCOUNT.kept_bytes() / 2)
    }

    fn push(&mut self, frame: Arc<Frame>, span: Span) {
        match self.unconfirmed.place_for(span) {
            Some(held) => held.push(frame),
            None => self.frames.push_back(frame),
        }
    }
}

impl Inbox {
    /// Moves the frames to the connection's output, of which the client has not read `unread_bytes`.
    pub fn write(&self, version: Version, unread_bytes: usize, out: &mut Vec<u8>) {
        self.write_some(version, unread_bytes, usize::MAX, out);
    }

    /// Like [`write`](Self::write), for up to `room_bytes`. That may end inside of a frame, so call it without a limit
    /// before any reply is written.
    pub fn write_some(&self, version: Version, unread_bytes: usize, mut room_bytes: usize, out: &mut Vec<u8>) {
        let state = &mut *self.lock();
        state.unread_bytes = state.unread_bytes.min(unread_bytes);
        while let Some(frame) = state.frames.front().filter(|_| room_bytes > 0) {
            let (rest, start) = (&frame.bytes[state.written_bytes..], out.len());
            let bytes = rest.len().min(room_bytes);
            out.extend_from_slice(&rest[..bytes]);
            if state.written_bytes == 0 && version == Version::Three {
                out[start] = b'>';
            }
            if frame.held_bytes.is_some() {
                (state.queued_bytes, state.unread_bytes) = (state.queued_bytes - bytes, state.unread_bytes + bytes);
            }
            (room_bytes, state.written_bytes) = (room_bytes - bytes, state.written_bytes + bytes);
            if bytes == rest.len() {
                state.frames.pop_front();
                state.written_bytes = 0;
            }
        }
        if state.frames.is_empty() {
            state.frames.shrink_to(KEPT_FRAMES);
        }
    }

    /// Whether this inbox has messages while those of all subscribers exceed their limit.
    pub fn holds_scarce_memory(&self) -> bool {
        self.lock().frames.front().is_some_and(|frame| frame.held_bytes() > caps::MESSAGES.bytes())
    }

    /// The size of the messages that are not written yet, in bytes.
    pub fn queued_bytes(&self) -> usize {
        self.lock().queued_bytes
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

    pub(crate) fn set_rights(&self, rights: &Rights) {
        self.lock().rights.clone_from(rights);
    }

    /// Adds a message, if the subscriber has the right that it needs.
    pub(super) fn push_message(&self, frame: &Arc<Frame>, needed: Needed, span: Span) {
        let mut state = self.lock();
        let is_permitted = match needed {
            Needed::Nothing => true,
            Needed::Channel(name) => state.rights.permit_channel(name),
            Needed::Key { database, name } => state.rights.permit_key_in(database, name),
        };
        if !is_permitted {
            return;
        }
        let max_bytes = if frame.held_bytes() > 2 * caps::MESSAGES.bytes() { SHORT_LAG_BYTES } else { MAX_LAG_BYTES };
        if state.queued_bytes + state.unread_bytes > max_bytes || state.lacks_memory() {
            state.loss.get_or_insert(Loss::Lag);
        }
        if state.loss.is_none() {
            state.queued_bytes += frame.bytes.len();
            state.push(Arc::clone(frame), span);
        }
        wake(state);
    }

    /// Keeps the confirmations of a command back until [`confirm`](Self::confirm). Returns the number of the command.
    pub(super) fn hold_confirmations(&self, confirmations: Vec<Vec<u8>>) -> u64 {
        self.lock().unconfirmed.add(Frame::of_confirmations(confirmations).collect())
    }

    /// Adds confirmations that wait only for those of earlier commands. Returns the number of the last such command.
    pub(super) fn push_confirmations(&self, confirmations: Vec<Vec<u8>>) -> u64 {
        let mut state = self.lock();
        let begin = state.unconfirmed.last_number();
        for frame in Frame::of_confirmations(confirmations) {
            state.push(frame, Span { begin, end: None });
        }
        wake(state);
        begin
    }

    /// Releases the confirmations of the oldest pending command. Call it in place of writing that command's reply.
    pub fn confirm(&self) {
        let state = &mut *self.lock();
        state.frames.extend(state.unconfirmed.confirm());
    }

    pub(super) fn lose(&self, loss: Loss) {
        let mut state = self.lock();
        state.loss.get_or_insert(loss);
        wake(state);
    }

    /// Drops all frames, except the confirmations of pending commands.
    pub(super) fn clear(&self) {
        let mut state = self.lock();
        (state.frames, state.written_bytes, state.queued_bytes) = (VecDeque::new(), 0, 0);
        state.unconfirmed.retain(|frame| frame.held_bytes.is_none());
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_held_once_and_leaves_in_pieces() {
        let (held_bytes, inboxes) = (Arc::default(), [(); 2].map(|()| Inbox::default()));
        let frame = Frame::of_message(b"*1\r\n$4\r\nnews\r\n".to_vec(), &held_bytes);
        inboxes.iter().for_each(|inbox| inbox.push_message(&frame, Needed::Nothing, Span::default()));
        drop(frame);
        for inbox in &inboxes {
            assert_eq!(held_bytes.load(Ordering::Relaxed), 14);
            let mut out = Vec::new();
            inbox.write_some(Version::Three, 0, 5, &mut out);
            assert_eq!(out, b">1\r\n$");
            inbox.write(Version::Three, 5, &mut out);
            assert_eq!(out, b">1\r\n$4\r\nnews\r\n");
        }
        assert_eq!(held_bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn the_subscribers_of_different_channels_share_one_limit() {
        let (held_bytes, inboxes) = (Arc::default(), [(); 40].map(|()| Inbox::default()));
        for inbox in inboxes.iter().cycle().take(4 * inboxes.len()) {
            inbox.push_message(&Frame::of_message(vec![0; 1 << 20], &held_bytes), Needed::Nothing, Span::default());
        }
        assert!(held_bytes.load(Ordering::Relaxed) <= 2 * caps::MESSAGES.bytes());
        assert!(inboxes.iter().all(|inbox| inbox.loss() == Some(Loss::Lag) && inbox.holds_scarce_memory()));
    }
}
