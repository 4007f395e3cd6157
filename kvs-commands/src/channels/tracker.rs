//! `Tracker`: one connection's part in [tracking](super::tracking), and the form of its invalidations.

use std::sync::Arc;

use kvs_protocol::resp::Version;

use super::Channels;
use super::inbox::{Frame, Inbox, Needed};
use super::tracking::{Courier, Receiver};
use super::unconfirmed::Span;
use crate::encoding::write_value;
use crate::registrations::{Registration, Registrations};
use crate::value::{Result, Value};

/// The channel on which a client of RESP2 receives invalidations.
pub(crate) const CHANNEL: &[u8] = b"__redis__:invalidate";
/// The memory that a prefix takes besides the two copies of its bytes.
const PREFIX_BYTES: usize = 80;

/// The options of `CLIENT TRACKING`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) mode: Mode,
    pub(crate) prefixes: Vec<Vec<u8>>,
    pub(crate) redirect: Option<u64>,
    pub(crate) no_loop: bool,
}

/// Which keys a connection tracks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Those that it reads.
    #[default]
    Reads,
    /// Those that it reads after `CLIENT CACHING YES`.
    OptIn,
    /// Those that it reads, except after `CLIENT CACHING NO`.
    OptOut,
    /// Those with one of its prefixes.
    Broadcast,
}

/// A connection tracks keys until this value is dropped.
#[derive(Debug)]
pub(crate) struct Tracker {
    number: u64,
    channels: Arc<Channels>,
    pub(crate) options: Options,
    /// The memory of the prefixes, which only grow.
    registration: Registration,
}

impl Tracker {
    pub(crate) fn new(number: u64, channels: &Arc<Channels>) -> Self {
        channels.keep_strings();
        Self {
            number,
            channels: Arc::clone(channels),
            options: Options::default(),
            registration: Registration::default(),
        }
    }

    /// Begins to track, or changes the options.
    pub(crate) fn set(&mut self, options: Options, receiver: Receiver, all: &Arc<Registrations>) -> Result<()> {
        let bytes = options.prefixes.iter().map(|prefix| 2 * prefix.len() + PREFIX_BYTES).sum();
        self.registration.grow_to(bytes, all)?;

        let prefixes = (options.mode == Mode::Broadcast).then(|| options.prefixes.clone());
        self.channels.tracking.begin(self.number, receiver, prefixes);
        self.options = options;
        Ok(())
    }

    /// Remembers stored keys that the connection is about to read.
    pub(crate) fn remember(&self, keys: impl Iterator<Item = Vec<u8>>) {
        self.channels.tracking.remember(&*self.channels, self.number, keys);
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.channels.tracking.end(self.number);
    }
}

impl Courier for Channels {
    fn deliver(&self, receiver: &Receiver, keys: &Value, needed: Needed) {
        let push = |inbox: &Inbox, span, start: &[&[u8]], version| {
            let (words, mut frame) = (start.iter().copied().map(Value::bytes).chain([keys.clone()]), Vec::new());
            write_value(&mut frame, &Value::Array(words.collect()), version);
            inbox.push_message(&Frame::of_message(frame, &self.held_bytes), needed, span);
        };
        match receiver {
            Receiver::Pushes(inbox) => push(inbox, Span::default(), &[b"invalidate"], Version::Three),
            Receiver::Subscriber(number) => {
                let lists = self.lock();
                let listener = lists.channels.get(CHANNEL).and_then(|audience| audience.listener(*number));
                listener.inspect(|listener| push(&listener.inbox, listener.span, &[b"message", CHANNEL], Version::Two));
            }
        }
    }
}
