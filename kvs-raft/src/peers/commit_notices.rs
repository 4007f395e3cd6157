//! Saves the messages that only announce a commit. openraft sends such a *notice*, an append without entries, after each
//! commit. Under load, the next entries follow at once, and carry the same news.
//!
//! Invariants:
//! * a notice is dropped only for a later request of the same stream. openraft matches responses by their log position,
//!   so the response to that request answers both;
//! * entries never wait. A notice waits only if entries followed the previous one closely.

use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use openraft::Instant as _;
use openraft::raft::AppendEntriesRequest;

use crate::base::tasks::{Instant, timeout};
use crate::storage::types::Types;

/// How long a notice waits for the next request. Subscribers and blocked clients of the follower wait with it.
const MAX_DELAY: Duration = Duration::from_millis(2);

type Append = AppendEntriesRequest<Types>;

/// The same requests, without the notices that the next request replaces in time.
pub(super) fn merge(requests: impl Stream<Item = Append> + Send + Unpin) -> impl Stream<Item = Append> + Send + Unpin {
    let merger = Merger { requests: requests.fuse(), last_notice: None, is_busy: false };
    Box::pin(stream::unfold(merger, |mut merger| async move { Some((merger.next().await?, merger)) }))
}

struct Merger<S> {
    requests: S,
    /// When the last notice arrived, unless entries have followed it.
    last_notice: Option<Instant>,
    is_busy: bool,
}

impl<S: Stream<Item = Append> + Send + Unpin> Merger<S> {
    async fn next(&mut self) -> Option<Append> {
        let mut request = self.requests.next().await?;
        if request.entries.is_empty() {
            self.last_notice = Some(Instant::now());
            if self.is_busy
                && let Ok(Some(next)) = timeout(MAX_DELAY, self.requests.next()).await
            {
                request = next;
            }
        }
        if let Some(arrived) = self.last_notice.take_if(|_| !request.entries.is_empty()) {
            self.is_busy = arrived.elapsed() < MAX_DELAY;
        }
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::base::platform::simulate;
    use crate::base::tasks::{sleep, spawn};
    use crate::storage::types::{Entry, LogId, Vote};

    /// Merges a timeline with one character for each millisecond: `E` for entries, and `n` for a notice.
    fn merged(timeline: &'static str) -> String {
        simulate(0, async {
            let ((sender, requests), began) = (futures::channel::mpsc::unbounded(), Instant::now());
            drop(spawn(async move {
                for event in timeline.chars() {
                    let entry = Entry { log_id: LogId::new_term_index(1, 1), payload: EntryPayload::Blank };
                    let (vote, entries) = (Vote::new(1, 1), Vec::from_iter((event == 'E').then_some(entry)));
                    if event != '.' {
                        sender
                            .unbounded_send(Append { vote, prev_log_id: None, entries, leader_commit: None })
                            .unwrap();
                    }
                    sleep(Duration::from_millis(1)).await;
                }
            }));
            let (mut requests, mut sent) = (merge(requests), String::new());
            while let Some(request) = requests.next().await {
                let now = usize::try_from(began.elapsed().as_millis()).unwrap();
                sent = format!("{sent:.<now$}{}", if request.entries.is_empty() { 'n' } else { 'E' });
            }
            sent
        })
    }

    #[test]
    fn notices_of_a_quiet_group_do_not_wait() {
        assert_eq!(merged("En...En...En..."), "En...En...En");
    }

    #[test]
    fn a_burst_drops_notices_but_not_its_last_one() {
        assert_eq!(merged("EnEnEnEn.....En..."), "EnE.E.E..n...En");
        assert_eq!(merged("EnEn"), "EnE.n", "the stream ends while a notice waits");
    }
}
