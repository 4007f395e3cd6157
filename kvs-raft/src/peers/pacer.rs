//! Decides when the leader sends its appends to one follower, and merges those that wait. openraft makes an append for
//! each entry, and a *notice*, an append without entries, for each commit. An append waits unless a client needs it:
//!
//! | follower | entries | notices |
//! |---|---|---|
//! | it has listeners, or lacks the commit of an urgent entry | at once | at once; in a burst after [`HEAD_START`] |
//! | commits need it | at once | with entries, each [`INTERVAL`], so that it applies them together |
//! | it is *spare*: others have been faster | each [`INTERVAL`], or if a commit is [`HEAD_START`] late | with the next entries |
//!
//! Invariants:
//! * nothing waits for longer than [`MAX_DELAY`];
//! * only the appends of one stream are merged. openraft matches responses by their log position, so one response
//!   answers all of them.

use std::collections::VecDeque;
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use openraft::raft::AppendEntriesRequest;
use openraft::{EntryPayload, Instant as _};

use super::followers::Followers;
use crate::base::tasks::{Instant, sleep};
use crate::storage::leadership::MAX_LAG_ENTRIES;
use crate::storage::types::{Entry, LogId, Types, proposed_bytes};

/// How long an append waits for the event that would make it needless, while a client may be waiting too.
const HEAD_START: Duration = Duration::from_millis(2);
/// The first entry after this time goes to a spare follower too, which can so become the faster one.
const INTERVAL: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_millis(20);
/// Entries of this size or number don't wait, so that a spare follower always counts as caught up.
const MAX_BYTES: usize = 256 * 1024;
const MAX_ENTRIES: u64 = MAX_LAG_ENTRIES / 4;

type Append = AppendEntriesRequest<Types>;

/// The appends for the follower `node`. It counts as having listeners until `reports_from`.
pub(super) fn pace(
    requests: impl Stream<Item = Append> + Send + Unpin,
    followers: &Followers,
    node: u64,
    reports_from: Instant,
) -> impl Stream<Item = Append> + Send + Unpin {
    let state = (requests.fuse(), Pacer::default());
    Box::pin(stream::unfold(state, move |(mut requests, mut pacer)| async move {
        loop {
            let (follower, now) = (followers.get(node), Instant::now());
            let has_listeners = reports_from > now || follower.hurries_until > Some(now);
            let delay = pacer.due(has_listeners, follower.is_spare).map(|due| due.max(now) - now);
            if delay == Some(Duration::ZERO) {
                return Some((pacer.take(!has_listeners)?, (requests, pacer)));
            }
            tokio::select! {
                biased;
                request = requests.next() => match request {
                    Some(request) => pacer.add(request),
                    None => return Some((pacer.take(false)?, (requests, pacer))),
                },
                () = followers.hurried.notified(), if delay.is_some() => {}
                () = sleep(delay.unwrap_or_default()), if delay.is_some() => {}
            }
        }
    }))
}

#[derive(Default)]
struct Pacer {
    /// The merged appends, and since when the first one waits.
    held: Option<(Append, Instant)>,
    /// The last entry of each append that is not committed, and when it arrived.
    uncommitted: VecDeque<(Option<LogId>, Instant)>,
    /// How long the last commit took.
    commit_time: Duration,
    /// The last urgent entry, until its commit is sent.
    urgent: Option<LogId>,
    /// The commit that the follower has received, and when the follower has its next turn.
    announced: Option<LogId>,
    turn_at: Option<Instant>,
    /// When the last notice arrived, unless entries have followed it.
    last_notice: Option<Instant>,
    /// Whether entries have followed a notice closely, as they probably will again.
    is_burst: bool,
}

impl Pacer {
    fn add(&mut self, mut request: Append) {
        let now = Instant::now();
        if request.entries.is_empty() {
            self.last_notice = Some(now);
        } else {
            self.is_burst = self.last_notice.take().map_or(self.is_burst, |arrived| now - arrived < HEAD_START);
            self.uncommitted.push_back((request.last_log_id(), now));
        }
        while let Some((_, arrived)) = self.uncommitted.pop_front_if(|(last, _)| *last <= request.leader_commit) {
            self.commit_time = now - arrived;
        }
        let is_urgent = |entry: &&Entry| !matches!(&entry.payload, EntryPayload::Normal(it) if !it.is_urgent());
        self.urgent = request.entries.iter().rfind(is_urgent).map(|entry| entry.log_id).or(self.urgent);
        match &mut self.held {
            Some((held, _)) => {
                held.entries.append(&mut request.entries);
                held.leader_commit = request.leader_commit;
            }
            None => self.held = Some((request, now)),
        }
    }

    /// When to send the held appends.
    fn due(&self, has_listeners: bool, is_spare: bool) -> Option<Instant> {
        let (Append { entries, prev_log_id, .. }, since) = self.held.as_ref()?;
        if has_listeners || self.urgent.is_some() {
            let may_wait = self.is_burst && entries.is_empty() && self.last_notice == Some(*since);
            return Some(if may_wait { *since + HEAD_START } else { *since });
        }
        let is_full =
            entries.len() as u64 >= MAX_ENTRIES || entries.iter().map(proposed_bytes).sum::<usize>() >= MAX_BYTES;
        let has_turn = self.uncommitted.back().map(|(_, arrived)| *arrived) >= self.turn_at;
        if !entries.is_empty() && (!is_spare || is_full || has_turn) {
            return Some(*since);
        }
        let unsent = self.uncommitted.iter().find(|(last, _)| last > prev_log_id);
        let late_at = unsent.map(|(_, arrived)| *arrived + INTERVAL.min(self.commit_time + HEAD_START));
        late_at.into_iter().chain([*since + MAX_DELAY]).min()
    }

    /// Takes the held appends. If `may_keep_notice` is set, their commit waits for the follower's next turn.
    fn take(&mut self, may_keep_notice: bool) -> Option<Append> {
        let (mut request, since) = self.held.take()?;
        if !may_keep_notice || self.urgent.is_some() || self.turn_at <= Some(Instant::now()) {
            self.urgent.take_if(|urgent| Some(*urgent) <= request.leader_commit);
            (self.announced, self.turn_at) = (request.leader_commit, Some(Instant::now() + INTERVAL));
        } else if request.leader_commit > self.announced {
            self.held = Some((Append { prev_log_id: request.last_log_id(), entries: Vec::new(), ..request }, since));
            request.leader_commit = self.announced;
        }
        Some(request)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures::future::join;

    use super::*;
    use crate::base::platform::simulate;
    use crate::storage::proposal::{Batch, Proposal};
    use crate::storage::types::{Membership, Vote};

    /// The followers: one that has been faster than the other, and one that has not reported its listeners yet.
    const NEEDED: u64 = 1;
    const SPARE: u64 = 2;
    const NEW: u64 = 3;

    /// Paces a timeline with one character for each millisecond: `E` for an entry, `U` for an urgent one, `M` for many,
    /// `n` for a notice, and `L` for a new listener. The result has the number of entries of each append, or `M`.
    fn paced(node: u64, timeline: &str) -> String {
        simulate(0, async {
            let (followers, id) = (&Followers::default(), |index| LogId::new_term_index(1, index));
            let members = Membership::new_with_defaults(vec![BTreeSet::from([0, NEEDED, SPARE])], []);
            [NEEDED, SPARE, NEW].into_iter().for_each(|node| followers.acknowledge(node, Some(id(0)), 0, &members));
            let ((sender, requests), began) = (futures::channel::mpsc::unbounded(), Instant::now());
            let produce = async move {
                let (mut last, mut leader_commit) = (0, None);
                for event in timeline.chars() {
                    let count = if event == 'M' { MAX_ENTRIES } else { u64::from("EU".contains(event)) };
                    let payload = EntryPayload::Normal(Proposal::new(Batch { raw: event == 'U', ..Batch::raw([]) }));
                    let entries = (1..=count).map(|it| Entry { log_id: id(last + it), payload: payload.clone() });
                    let (vote, prev_log_id, entries) = (Vote::new(1, 0), Some(id(last)), entries.collect());
                    (last, leader_commit) = (last + count, if event == 'n' { prev_log_id } else { leader_commit });
                    match event {
                        '.' => {}
                        'L' => followers.hurry(node, INTERVAL),
                        _ => sender.unbounded_send(Append { vote, prev_log_id, entries, leader_commit }).unwrap(),
                    }
                    sleep(Duration::from_millis(1)).await;
                }
            };
            let note = async |sent: String, request: Append| {
                let now = usize::try_from(began.elapsed().as_millis()).unwrap();
                format!("{sent:.<now$}{}", "n123456789".chars().nth(request.entries.len()).unwrap_or('M'))
            };
            let sent =
                pace(requests, followers, node, if node == NEW { began + Duration::from_secs(1) } else { began });
            join(produce, sent.fold(String::new(), note)).await.1
        })
    }

    #[test]
    fn a_new_follower_counts_as_listening_and_misses_notices_only_in_a_burst() {
        assert_eq!(paced(NEW, "En...En...En..."), "1n...1n...1n");
        assert_eq!(paced(NEW, "EnEnEnEn.....En..."), "1n1.1.1..n...1n");
        assert_eq!(paced(NEW, "EnEn"), "1n1.n", "the stream ends while a notice waits");
    }

    #[test]
    fn a_follower_without_listeners_gets_only_the_last_notice() {
        assert_eq!(paced(NEEDED, "En...En......................."), "1....1...............n");
    }

    #[test]
    fn a_commit_that_was_kept_back_follows_for_a_listener_and_at_the_end_of_the_stream() {
        assert_eq!(paced(NEEDED, "EnE.L.."), "1.1.n");
        assert_eq!(paced(NEEDED, "EnE.."), "1.1..n");
        assert_eq!(paced(NEEDED, "EnE.......E.."), "1.1.......1", "the last entry has carried it");
    }

    #[test]
    fn a_spare_follower_gets_its_entries_together() {
        assert_eq!(paced(SPARE, "EnEnEnEnEnEnEn......................"), "1.........5....................1");
        assert_eq!(paced(SPARE, "EnM.."), "1.M..n");
    }

    #[test]
    fn a_spare_follower_gets_an_entry_that_is_not_committed_in_time() {
        assert_eq!(paced(SPARE, "EnEnE....."), "1......2..n");
    }

    #[test]
    fn a_listener_or_an_urgent_entry_ends_the_wait() {
        assert_eq!(paced(SPARE, "EnEn.L..En......En..."), "1....1..1n...........1");
        assert_eq!(paced(SPARE, "EnEn...Un..En..."), "1......2n.......1");
    }
}
