//! `Lists` holds the subscribers of each channel and each pattern on one server.

use std::collections::HashMap;
use std::sync::Arc;

use kvs_protocol::channels::SHARD;
use kvs_protocol::link::{Subject, Subscribers};
use kvs_protocol::resp::Pattern;

use super::inbox::Inbox;
use super::unconfirmed::Span;

#[derive(Debug, Default)]
pub(super) struct Lists {
    pub(super) channels: HashMap<Vec<u8>, Audience>,
    pub(super) patterns: HashMap<Vec<u8>, Audience>,
}

/// The subscribers of one channel or pattern.
#[derive(Debug)]
pub(super) struct Audience {
    /// `None` for a channel.
    pattern: Option<Pattern>,
    /// Sorted by number. Most channels have one subscriber, for which a tree would take ten times the memory.
    pub(super) listeners: Vec<Listener>,
}

/// One subscription.
#[derive(Debug)]
pub(super) struct Listener {
    /// The number of the connection.
    pub(super) number: u64,
    pub(super) inbox: Arc<Inbox>,
    pub(super) span: Span,
}

impl Audience {
    pub(super) fn listener(&self, number: u64) -> Option<&Listener> {
        self.position(number).ok().map(|position| &self.listeners[position])
    }

    /// Where the listener with this number is, or else where it belongs.
    fn position(&self, number: u64) -> Result<usize, usize> {
        self.listeners.binary_search_by_key(&number, |listener| listener.number)
    }
}

impl Lists {
    /// Lists a subscription, in place of one that is about to end. Returns whether there was none.
    pub(super) fn add(&mut self, subject: &Subject, listener: Listener) -> bool {
        let new = || {
            let pattern = if let Subject::Pattern(text) = subject { Pattern::new(text) } else { None };
            Audience { pattern, listeners: Vec::with_capacity(1) }
        };
        let audience = self.list_of(subject).entry(subject.name().to_vec()).or_insert_with(new);
        let position = audience.position(listener.number);
        match position {
            Ok(position) => audience.listeners[position] = listener,
            Err(position) => audience.listeners.insert(position, listener),
        }
        position.is_err()
    }

    /// Records which command of the connection ends a subscription.
    pub(super) fn set_end(&mut self, subject: &Subject, number: u64, command: u64) {
        if let Some(audience) = self.list_of(subject).get_mut(subject.name())
            && let Ok(position) = audience.position(number)
        {
            audience.listeners[position].span.end = Some(command);
        }
    }

    /// Removes a subscription if it has this end, which a later `SUBSCRIBE` resets. Returns whether it was removed.
    pub(super) fn remove(&mut self, subject: &Subject, number: u64, end: Option<u64>) -> bool {
        let list = self.list_of(subject);
        let Some(audience) = list.get_mut(subject.name()) else { return false };
        let Ok(position) = audience.position(number) else { return false };
        if audience.listeners[position].span.end != end {
            return false;
        }

        audience.listeners.remove(position);
        if audience.listeners.is_empty() {
            list.remove(subject.name());
        } else if audience.listeners.len() < audience.listeners.capacity() / 4 {
            audience.listeners.shrink_to_fit();
        }
        true
    }

    /// The patterns that begin with `prefix` and match a channel.
    pub(super) fn matching<'a>(
        &'a self,
        channel: &[u8],
        prefix: &[u8],
    ) -> impl Iterator<Item = (&'a Vec<u8>, &'a Audience)> {
        self.patterns.iter().filter(move |(text, audience)| {
            let matches = || audience.pattern.as_ref().is_some_and(|pattern| pattern.matches(channel));
            text.starts_with(prefix) && !channel.starts_with(SHARD) && matches()
        })
    }

    fn list_of(&mut self, subject: &Subject) -> &mut HashMap<Vec<u8>, Audience> {
        match subject {
            Subject::Channel(_) => &mut self.channels,
            Subject::Pattern(_) => &mut self.patterns,
        }
    }
}

impl Subscribers for Lists {
    fn of_channel(&self, channel: &[u8]) -> usize {
        self.channels.get(channel).map_or(0, |audience| audience.listeners.len())
    }

    fn of_patterns(&self, channel: &[u8]) -> usize {
        self.matching(channel, b"").map(|(_, audience)| audience.listeners.len()).sum()
    }

    fn channels(&self) -> Vec<Vec<u8>> {
        self.channels.keys().cloned().collect()
    }

    fn patterns(&self) -> Vec<Vec<u8>> {
        self.patterns.keys().cloned().collect()
    }
}
