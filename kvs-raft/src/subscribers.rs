//! `SubscriberCounts` holds the numbers of subscribers that the members have reported to this leader. They are only in
//! memory, so each new leader gets them again.
//!
//! Invariant: the subscribers of a member count while its [`Registration`] lasts, unless the member is silent.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_protocol::link::{Direction, Link, Subject, Subscribers};
use kvs_protocol::resp::Pattern;
use openraft::Instant as _;

use crate::base::lock::Lock as _;
use crate::base::tasks::Instant;

pub(crate) struct SubscriberCounts {
    link: Arc<Link>,
    /// Rounds take this lock. Only the feed's listener is called under it.
    members: Mutex<BTreeMap<u64, MemberCounts>>,
}

/// The subscribers of one member.
struct MemberCounts {
    /// Shared with the registration that these counts belong to.
    token: Arc<()>,
    term: u64,
    /// When the member last reported or responded to a probe.
    heard_at: Instant,
    is_silent: bool,
    channels: HashMap<Vec<u8>, usize>,
    patterns: HashMap<Vec<u8>, (Option<Pattern>, usize)>,
}

/// A series of reports of one member. Dropping it removes their counts.
pub(crate) struct Registration {
    counts: Arc<SubscriberCounts>,
    member: u64,
    token: Arc<()>,
}

impl SubscriberCounts {
    pub(crate) fn new(link: Arc<Link>) -> Self {
        Self { link, members: Mutex::default() }
    }

    /// Replaces the counts of a member by none.
    pub(crate) fn register(self: &Arc<Self>, member: u64, term: u64) -> Registration {
        let token = Arc::new(());
        let counts = MemberCounts {
            token: Arc::clone(&token),
            term,
            heard_at: Instant::now(),
            is_silent: false,
            channels: HashMap::new(),
            patterns: HashMap::new(),
        };
        let replaced = self.members.locked().insert(member, counts);
        self.forget(replaced);
        Registration { counts: Arc::clone(self), member, token }
    }

    /// Whether a member has reported in this term or a later one.
    pub(crate) fn has_reported(&self, member: u64, term: u64) -> bool {
        self.members.locked().get(&member).is_some_and(|counts| counts.term >= term)
    }

    /// Leaves out the members that have given no sign of life for `silence`, and counts the others again.
    pub(crate) fn check_silence(&self, silence: Duration, responded_at: impl Fn(u64) -> Option<Instant>) {
        for (member, counts) in self.members.locked().iter_mut() {
            counts.heard_at = responded_at(*member).map_or(counts.heard_at, |at| at.max(counts.heard_at));
            counts.is_silent = counts.heard_at.elapsed() >= silence;
        }
    }

    fn forget(&self, counts: Option<MemberCounts>) {
        let Some(MemberCounts { channels, patterns, .. }) = counts else { return };
        for subject in channels.into_keys().map(Subject::Channel).chain(patterns.into_keys().map(Subject::Pattern)) {
            self.tell_clients(&subject, Direction::Unsubscribe);
        }
    }

    fn tell_clients(&self, subject: &Subject, direction: Direction) {
        if let Some(clients) = self.link.clients() {
            clients.count_subject(subject, direction);
        }
    }

    /// Folds the counts of the members that are not silent.
    fn fold<T: Default>(&self, add: impl FnMut(T, &MemberCounts) -> T) -> T {
        self.members.locked().values().filter(|counts| !counts.is_silent).fold(T::default(), add)
    }
}

impl Subscribers for SubscriberCounts {
    fn of_channel(&self, channel: &[u8]) -> usize {
        self.fold(|sum: usize, member| sum + member.channels.get(channel).unwrap_or(&0))
    }

    fn of_patterns(&self, channel: &[u8]) -> usize {
        self.fold(|sum: usize, member| sum + member.matching(channel))
    }

    fn channels(&self) -> Vec<Vec<u8>> {
        self.fold(|names: Vec<_>, member| names.into_iter().chain(member.channels.keys().cloned()).collect())
    }

    fn patterns(&self) -> Vec<Vec<u8>> {
        self.fold(|names: Vec<_>, member| names.into_iter().chain(member.patterns.keys().cloned()).collect())
    }
}

impl MemberCounts {
    /// Returns whether the subject had a subscriber before.
    fn set(&mut self, subject: &Subject, count: usize) -> bool {
        match (subject, count) {
            (Subject::Channel(name), 0) => self.channels.remove(name).is_some(),
            (Subject::Channel(name), _) => self.channels.insert(name.clone(), count).is_some(),
            (Subject::Pattern(text), 0) => self.patterns.remove(text).is_some(),
            (Subject::Pattern(text), _) => self.patterns.insert(text.clone(), (Pattern::new(text), count)).is_some(),
        }
    }

    fn matching(&self, channel: &[u8]) -> usize {
        let matches = |pattern: &Option<Pattern>| pattern.as_ref().is_some_and(|pattern| pattern.matches(channel));
        self.patterns.values().filter(|(pattern, _)| matches(pattern)).map(|(_, count)| count).sum()
    }
}

impl Registration {
    /// Stores new numbers of subscribers. Returns `false` if a later registration of the member has replaced this one.
    pub(crate) fn update(&self, changed: &[(Subject, usize)]) -> bool {
        let mut members = self.counts.members.locked();
        let Some(counts) = members.get_mut(&self.member).filter(|counts| self.owns(counts)) else { return false };
        counts.heard_at = Instant::now();
        counts.is_silent = false;
        for (subject, count) in changed {
            match (counts.set(subject, *count), count) {
                (false, 1..) => self.counts.tell_clients(subject, Direction::Subscribe),
                (true, 0) => self.counts.tell_clients(subject, Direction::Unsubscribe),
                _ => {}
            }
        }
        true
    }

    fn owns(&self, counts: &MemberCounts) -> bool {
        Arc::ptr_eq(&self.token, &counts.token)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut members = self.counts.members.locked();
        if members.get(&self.member).is_some_and(|counts| self.owns(counts)) {
            self.counts.forget(members.remove(&self.member));
        }
    }
}
