//! Defines *receipts*, from which a follower gets the results of its forwarded requests after it has lost the leader.
//!
//! A follower gives each forwarding connection a random id, and both sides count its requests. An entry has the number
//! and the result of each forwarded request that has an effect or a short result, unless it is a read for which the
//! follower wants none. Receipts travel as a message on a reserved shard channel. Older members find no subscriber for
//! it, so an upgrade can be rolled back.
//!
//! Invariant: once no request of a connection can reach the log any more, and this member has applied the log up to
//! that point, a request without a receipt has had no effect. A snapshot skips receipts, and is the exception.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;

use kvs_engine::{Outcome, Result};
use kvs_protocol::channels::RECEIPTS;

use crate::base::lock::Lock as _;
use crate::storage::proposal::Message;
use crate::storage::wire_result::WireResult;

/// A longer result would make its entry too large, so its receipt only shows that the request has run.
const MAX_RESULT_BYTES: usize = 8 * 1024 * 1024;
/// A request without an effect gets a receipt only for a result of up to this size, because it can usually run again.
const MAX_HARMLESS_BYTES: usize = 1024;

/// Names a forwarded request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    pub(crate) connection: u64,
    pub(crate) number: u64,
}

/// The receipts of one round, by connection.
#[derive(Default)]
pub(crate) struct Issued(BTreeMap<u64, Vec<(u64, WireResult)>>);

impl Issued {
    pub(crate) fn add(&mut self, Ticket { connection, number }: Ticket, result: &Result<Outcome>, has_effect: bool) {
        let bytes = result.as_ref().map_or(0, Outcome::value_bytes);
        if has_effect || bytes <= MAX_HARMLESS_BYTES {
            let result = if bytes <= MAX_RESULT_BYTES { result.clone().into() } else { WireResult::OutcomeUnknown };
            self.0.entry(connection).or_default().push((number, result));
        }
    }

    /// The channel and the payload of each message.
    pub(crate) fn into_messages(self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let encode = |receipts| serde_json::to_vec(&receipts).expect("results can be written as JSON");
        self.0.into_iter().map(move |(connection, receipts)| (channel_of(connection), encode(receipts)))
    }
}

fn channel_of(connection: u64) -> Vec<u8> {
    [RECEIPTS, format!("{connection:x}").as_bytes()].concat()
}

/// What became of a forwarded request whose response is lost.
pub(crate) enum Fate {
    Ran(Result<Outcome>),
    NoEffect,
    Unknown,
}

/// The receipts that this member has applied for the pending requests of its forwarding connection.
#[derive(Default)]
pub(crate) struct Receipts(Mutex<State>);

#[derive(Default)]
struct State {
    channel: Vec<u8>,
    /// The numbers of the requests without a response.
    pending: Range<u64>,
    /// A snapshot may contain the requests with lower numbers.
    known_from: u64,
    results: BTreeMap<u64, WireResult>,
}

impl Receipts {
    /// Begins to collect the receipts of a new connection.
    pub(crate) fn begin(&self, connection: u64) {
        *self.0.locked() = State { channel: channel_of(connection), ..State::default() };
    }

    pub(crate) fn record_sent(&self, requests: usize) {
        self.0.locked().pending.end += requests as u64;
    }

    pub(crate) fn record_answered(&self, requests: usize) {
        let state = &mut *self.0.locked();
        state.pending.start += requests as u64;
        state.results = state.results.split_off(&state.pending.start);
    }

    pub(crate) fn record_snapshot(&self) {
        let state = &mut *self.0.locked();
        state.known_from = state.pending.end;
    }

    /// Records a message with receipts of a committed entry.
    pub(crate) fn record(&self, message: &Message) {
        let State { channel, pending, known_from, results } = &mut *self.0.locked();
        if message.channel != *channel || pending.is_empty() {
            return;
        }
        match serde_json::from_slice::<Vec<(u64, WireResult)>>(&message.payload) {
            Ok(receipts) => results.extend(receipts.into_iter().filter(|(number, _)| pending.contains(number))),
            Err(_) => *known_from = pending.end,
        }
    }

    /// Ends the connection, and returns the fate of each pending request. `is_settled` means that this member has
    /// applied every entry that can ever contain one of them.
    pub(crate) fn end(&self, is_settled: bool) -> Vec<Fate> {
        let State { pending, known_from, mut results, .. } = std::mem::take(&mut *self.0.locked());
        let fate_of = |number| match results.remove(&number) {
            Some(result) => Fate::Ran(result.into()),
            None if is_settled && number >= known_from => Fate::NoEffect,
            None => Fate::Unknown,
        };
        pending.map(fate_of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_receipt_proves_nothing_about_requests_from_before_a_snapshot() {
        let (receipts, mut issued) = (Receipts::default(), Issued::default());
        receipts.begin(7);
        receipts.record_sent(2);
        receipts.record_answered(1);
        receipts.record_snapshot();
        receipts.record_sent(2);
        for (connection, number) in [(7, 0), (7, 2), (8, 3)] {
            issued.add(Ticket { connection, number }, &Ok(Outcome::Number(number.cast_signed())), true);
        }
        issued.into_messages().for_each(|(channel, payload)| receipts.record(&Message { after: 0, channel, payload }));
        assert!(matches!(receipts.end(true)[..], [Fate::Unknown, Fate::Ran(Ok(Outcome::Number(2))), Fate::NoEffect]));
    }
}
