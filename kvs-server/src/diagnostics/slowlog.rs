//! Keeps the latest slow requests in memory, each with a breakdown of its latency.
//!
//! Invariants:
//! * the slow log contains no key and no value, because users who may read metrics can read the slow log and copy it
//!   into tickets;
//! * the slow log has at most `ENTRIES` requests, and the oldest one is removed first;
//! * the text of an entry is generated only when a user reads the slow log, because under overload all requests are
//!   slow.
//!
//! | time | from | to |
//! |---|---|---|
//! | queue | the request was read | a job began it |
//! | index | a job began it | it was completed, if it needed no commit |
//! | log | | the remaining time: the wait for the previous commit group, and the write of its own group |
//! | sync | the fsync of its group began | the fsync ended |
//! | answer | the request was completed | its response was written, after earlier responses, if the client reads them |

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvs_engine::LogThrottle;
use kvs_protocol::{ErrorCode, RequestId};
use serde_json::{Value, json};

use super::failed_requests::RequestName;
use crate::operation::OperationName;

/// Maximum number of requests in the log: enough to analyse an incident, at a few hundred bytes each.
const ENTRIES: usize = 128;

/// The latency breakdown of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Parts {
    /// The time until a job began the request.
    pub(crate) queue: Duration,
    /// The time for which the request ran, if it needed no commit.
    pub(crate) index: Duration,
    /// The duration of the fsync of the request's commit group.
    pub(crate) sync: Duration,
    /// The time from the completion of the request until its response was written.
    pub(crate) answer: Duration,
}

impl Parts {
    /// Shortens the parts so that their sum does not exceed the total. If a job was still running during the fsync,
    /// that time counts as fsync.
    pub(crate) fn within(self, took: Duration) -> Self {
        let queue = self.queue.min(took);
        let sync = self.sync.min(took - queue);
        let answer = self.answer.min(took - queue - sync);
        let index = self.index.min(took - queue - sync - answer);
        Self { queue, index, sync, answer }
    }
}

/// One slow request.
#[derive(Debug, Clone)]
pub(crate) struct SlowRequest {
    pub(crate) operation: OperationName,
    pub(crate) error: Option<ErrorCode>,
    pub(crate) name: RequestName,
    pub(crate) took: Duration,
    pub(crate) parts: Parts,
}

/// The latest slow requests.
#[derive(Debug, Default)]
pub(crate) struct SlowLog {
    /// The latest requests. The lock is held only to add a request or to copy the list.
    last: Mutex<Last>,
    logged: LogThrottle,
}

#[derive(Debug, Default)]
struct Last {
    /// The number of slow requests since the start, which is also the number of the last one.
    total: u64,
    /// Each request with its number and time.
    requests: VecDeque<(u64, SystemTime, SlowRequest)>,
}

impl SlowLog {
    /// Records a request. The server's log gets a line at most once in ten seconds.
    pub(crate) fn note(&self, request: SlowRequest) {
        // The request is cloned only if it gets a log line, because under overload all requests are slow.
        let to_log = self.logged.count().map(|slow| (slow, request.clone()));
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.total += 1;
        let number = last.total;
        if last.requests.len() >= ENTRIES {
            last.requests.pop_front();
        }
        last.requests.push_back((number, SystemTime::now(), request));
        drop(last);
        if let Some((slow, request)) = to_log {
            tracing::warn!(
                slow,
                number,
                op = request.operation.as_str(),
                took_us = micros(request.took),
                queue_us = micros(request.parts.queue),
                index_us = micros(request.parts.index),
                log_us = micros(request.log()),
                sync_us = micros(request.parts.sync),
                answer_us = micros(request.parts.answer),
                connection = request.name.connection,
                request = request.name.request,
                id = request.name.id.as_ref().map(tracing::field::display),
                "{slow} slow requests; this line shows the latest one, and `info slowlog` lists the last {ENTRIES}"
            );
        }
    }

    /// Builds the section `slowlog` of the `info` response, with the newest request first.
    pub(crate) fn section(&self) -> Value {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let (total, requests) = (last.total, last.requests.clone());
        drop(last);
        let requests: Vec<Value> =
            requests.iter().rev().map(|(number, at, request)| request.fields(*number, *at)).collect();
        json!({ "total": total, "requests": requests })
    }
}

impl SlowRequest {
    /// The time that the request waited for the previous commit group and for the write of its own group. It is not
    /// measured, but computed as the total duration minus all other parts.
    fn log(&self) -> Duration {
        let Parts { queue, index, sync, answer } = self.parts;
        [queue, index, sync, answer].into_iter().fold(self.took, Duration::saturating_sub)
    }

    fn fields(&self, number: u64, at: SystemTime) -> Value {
        let Parts { queue, index, sync, answer } = self.parts;
        json!({
            "number": number,
            "atMs": at.duration_since(UNIX_EPOCH).map_or(0, |since_1970| since_1970.as_secs() * 1_000 + u64::from(since_1970.subsec_millis())),
            "op": self.operation.as_str(),
            "outcome": self.error.map_or("ok", ErrorCode::as_str),
            "connection": self.name.connection,
            "request": self.name.request,
            "id": match &self.name.id {
                None => Value::Null,
                Some(RequestId::Number(number)) => (*number).into(),
                Some(RequestId::Text(text)) => text.as_str().into(),
            },
            "tookUs": micros(self.took),
            "queueUs": micros(queue),
            "indexUs": micros(index),
            "logUs": micros(self.log()),
            "syncUs": micros(sync),
            "answerUs": micros(answer),
        })
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(took_ms: u64, parts: Parts) -> SlowRequest {
        let took = Duration::from_millis(took_ms);
        let name = RequestName { connection: 3, request: 9, id: Some(RequestId::Number(7)) };
        SlowRequest { operation: OperationName::Set, error: None, name, took, parts }
    }

    #[test]
    fn overlapping_parts_are_capped_at_the_total_duration() {
        let ms = Duration::from_millis;
        let parts = Parts { queue: ms(12), index: ms(25), sync: ms(2), answer: ms(1) };
        let Parts { queue, index, sync, answer } = parts.within(ms(38));
        assert_eq!((queue, index, sync, answer), (ms(12), ms(23), ms(2), ms(1)));
        let Parts { queue, index, sync, answer } = parts.within(ms(13));
        assert_eq!((queue, index, sync, answer), (ms(12), ms(0), ms(1), ms(0)));
    }

    #[test]
    fn log_drops_the_oldest_and_lists_the_newest_first() {
        let log = SlowLog::default();
        for took_ms in 1..=ENTRIES as u64 + 5 {
            log.note(request(took_ms, Parts::default()));
        }
        let section = log.section();
        let requests = section["requests"].as_array().unwrap();
        assert_eq!((requests.len(), section["total"].as_u64()), (ENTRIES, Some(ENTRIES as u64 + 5)));
        assert_eq!(requests[0]["tookUs"], (ENTRIES as u64 + 5) * 1000);
        assert_eq!(requests[ENTRIES - 1]["number"], 6);
        assert!(requests[0]["atMs"].as_u64() > Some(0), "{section}");
    }

    #[test]
    fn parts_add_up_to_the_total_duration() {
        let ms = Duration::from_millis;
        let entry =
            request(100, Parts { queue: ms(20), index: ms(5), sync: ms(60), answer: ms(3) }).fields(1, UNIX_EPOCH);
        assert_eq!(entry["logUs"], 12_000);
        assert_eq!(entry["answerUs"], 3_000);
        assert_eq!(entry["id"], 7);
        let measured_apart =
            request(10, Parts { queue: ms(6), index: ms(6), ..Parts::default() }).fields(1, UNIX_EPOCH);
        assert_eq!(measured_apart["logUs"], 0, "no part is negative if the clocks differ slightly");
    }
}
