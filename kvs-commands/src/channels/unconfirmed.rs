//! `Unconfirmed` holds the confirmations of a connection's pending commands about subscriptions, and the messages that
//! must follow them. These commands are numbered from 1.
//!
//! Invariants:
//! * a message lies between the confirmations that begin and end its subscription;
//! * messages keep their order, unless that would put one behind the end of its subscription.

use std::collections::VecDeque;

/// The numbers of the commands that begin and end a subscription. The default stands for no subscription.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Span {
    pub(super) begin: u64,
    pub(super) end: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Unconfirmed<T> {
    /// For each pending command: its confirmations, and then the messages before those of the next command.
    commands: VecDeque<Vec<T>>,
    /// The number of the last confirmed command.
    confirmed: u64,
    /// The number of the last command that a message follows.
    last_followed: u64,
}

impl<T> Default for Unconfirmed<T> {
    fn default() -> Self {
        Self { commands: VecDeque::new(), confirmed: 0, last_followed: 0 }
    }
}

impl<T> Unconfirmed<T> {
    /// Adds a command, and returns its number.
    pub(super) fn add(&mut self, confirmations: Vec<T>) -> u64 {
        self.commands.push_back(confirmations);
        self.last_number()
    }

    pub(super) fn last_number(&self) -> u64 {
        self.confirmed + self.commands.len() as u64
    }

    /// The frames that the next message of a subscription must follow; `None` if it can be written at once.
    pub(super) fn place_for(&mut self, span: Span) -> Option<&mut Vec<T>> {
        self.last_followed = self.last_followed.max(span.begin);
        let followed = span.end.map_or(self.last_followed, |end| self.last_followed.min(end - 1));
        let position = followed.checked_sub(self.confirmed + 1)?;
        self.commands.get_mut(usize::try_from(position).ok()?)
    }

    /// Takes the frames of the oldest command.
    pub(super) fn confirm(&mut self) -> Vec<T> {
        let Some(frames) = self.commands.pop_front() else { return Vec::new() };
        self.confirmed += 1;
        if self.commands.is_empty() {
            self.commands.shrink_to_fit();
        }
        frames
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&T) -> bool) {
        for frames in &mut self.commands {
            frames.retain(&keeps);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_lies_within_its_subscription_and_otherwise_keeps_its_place() {
        let mut unconfirmed = Unconfirmed::default();
        let lasting = Span::default();
        let old = Span { begin: 0, end: Some(unconfirmed.add(vec!["-old"])) };
        let brief = Span { begin: unconfirmed.add(vec!["+brief"]), end: Some(unconfirmed.add(vec!["-brief"])) };
        let new = Span { begin: unconfirmed.add(vec!["+new"]), end: None };

        let mut written = Vec::new();
        for (span, message) in [(lasting, "first"), (new, "new"), (lasting, "second"), (old, "old"), (brief, "brief")] {
            unconfirmed.place_for(span).unwrap_or(&mut written).push(message);
        }
        written.extend((0..4).flat_map(|_| unconfirmed.confirm()));

        assert_eq!(written, ["first", "old", "-old", "+brief", "brief", "-brief", "+new", "new", "second"]);
        assert!(unconfirmed.place_for(new).is_none());
    }
}
