//! Simulates elections with a controlled clock, API server and faults. Each run is determined by its seed.

use kvs_testing::Random;

use super::*;

/// Converts milliseconds since the start of a simulation to an `Instant`.
#[derive(Clone, Copy)]
struct Clock(Instant);

impl Clock {
    fn at(self, milliseconds: u64) -> Instant {
        self.0 + Duration::from_millis(milliseconds)
    }

    /// The time of day on a clock that is off by `skew_seconds`.
    fn day(milliseconds: u64, skew_seconds: i64) -> MicroTime {
        let microseconds = i64::try_from(milliseconds).unwrap() * 1000 + (1_800_000_000 + skew_seconds) * 1_000_000;
        MicroTime(Timestamp::from_microsecond(microseconds).unwrap())
    }
}

/// An API server with a single Lease.
#[derive(Default)]
struct Server {
    lease: Option<Lease>,
    version: u64,
    /// Every process that has held the Lease, in order.
    holders: Vec<String>,
}

impl Server {
    fn response(&mut self, call: &Call) -> Response {
        let found =
            |lease: &Option<Lease>| lease.clone().map_or(Response::Absent, |lease| Response::Found(Box::new(lease)));
        match (call, &self.lease) {
            (Call::Read, lease) => found(lease),
            (Call::Create(_), Some(_)) => Response::Conflict,
            (Call::Replace(_), None) => Response::Absent,
            (Call::Replace(new), Some(old)) if new.metadata.resource_version != old.metadata.resource_version => {
                Response::Conflict
            }
            // As in Kubernetes, a write without a change creates no new version.
            (Call::Replace(new), Some(old)) if new.spec == old.spec => found(&self.lease),
            (Call::Create(new) | Call::Replace(new), before) => {
                if before.as_ref().and_then(holder) != holder(new) {
                    self.holders.extend(holder(new).map(str::to_owned));
                }
                self.version += 1;
                let mut stored = new.as_ref().clone();
                stored.metadata.resource_version = Some(self.version.to_string());
                self.lease = Some(stored);
                found(&self.lease)
            }
        }
    }
}

/// A call in progress.
struct PendingCall {
    call: Call,
    sent: u64,
    /// When the API server will execute the call; `None` if the request was lost or was already executed.
    commit: Option<u64>,
    /// The response in transit to the caller; `None` until the API server executes the call.
    response: Option<Response>,
    /// The time at which the caller receives the response or gives up.
    received: u64,
    is_lost: bool,
}

struct Candidate {
    election: Election,
    skew_seconds: i64,
    /// Whether the wall clock of this candidate is frozen.
    is_frozen: bool,
    /// The process is suspended until this time.
    paused_until: u64,
    pending: Option<PendingCall>,
}

/// The time limit of a call, as in `leader.rs`.
const CALL_LIMIT_MS: u64 = 2000;

struct World {
    clock: Clock,
    random: Random,
    server: Server,
    candidates: Vec<Candidate>,
    /// Calls that the API server still executes after their sender has timed out.
    stray: Vec<(u64, Call)>,
    now: u64,
    faults: bool,
}

impl World {
    fn new(seed: u64, candidates: u64) -> Self {
        let clock = Clock(Instant::now());
        let mut random = Random::new(seed);
        let candidates = (0..candidates)
            .map(|number| Candidate {
                election: Election::new(format!("operator-{number}"), clock.at(0)),
                skew_seconds: i64::try_from(random.below(7200)).unwrap() - 3600,
                is_frozen: random.one_in(4),
                paused_until: 0,
                pending: None,
            })
            .collect();
        Self { clock, random, server: Server::default(), candidates, stray: Vec::new(), now: 0, faults: true }
    }

    /// The candidates that currently consider themselves the leader.
    fn leaders(&self) -> Vec<usize> {
        let now = self.clock.at(self.now);
        let leads = |candidate: &Candidate| candidate.election.leads_until().is_some_and(|until| until > now);
        (0..self.candidates.len()).filter(|number| leads(&self.candidates[*number])).collect()
    }

    /// The time of a candidate's next event.
    fn next(&self, candidate: &Candidate) -> u64 {
        let due = match &candidate.pending {
            Some(PendingCall { commit: Some(commit), .. }) => return *commit,
            Some(pending) => pending.received,
            None => {
                let due = candidate.election.due().saturating_duration_since(self.clock.0);
                u64::try_from(due.as_millis()).unwrap() + 1
            }
        };
        due.max(candidate.paused_until).max(self.now)
    }

    fn step(&mut self) {
        let stray = self.stray.iter().map(|(at, _)| *at).min();
        let (number, at) = (0..self.candidates.len())
            .map(|number| (number, self.next(&self.candidates[number])))
            .min_by_key(|(_, at)| *at)
            .unwrap();
        if let Some(first) = stray.filter(|first| *first <= at) {
            let index = self.stray.iter().position(|(at, _)| *at == first).unwrap();
            let (_, call) = self.stray.swap_remove(index);
            self.now = self.now.max(first);
            self.server.response(&call);
            return;
        }
        self.now = self.now.max(at);
        if self.faults && self.random.one_in(40) {
            self.candidates[number].paused_until = self.now + self.random.below(30_000);
        }
        match self.candidates[number].pending.take() {
            None => self.send(number),
            Some(mut pending) if pending.commit.is_some() => {
                pending.commit = None;
                pending.response = Some(self.server.response(&pending.call));
                self.candidates[number].pending = Some(pending);
            }
            Some(pending) => {
                let response = pending.response.filter(|_| !pending.is_lost).unwrap_or(Response::Lost);
                let (sent, now) = (self.clock.at(pending.sent), self.clock.at(self.now));
                self.candidates[number].election.answered(&pending.call, sent, now, response);
            }
        }
    }

    fn send(&mut self, number: usize) {
        let candidate = &self.candidates[number];
        let day = Clock::day(if candidate.is_frozen { 0 } else { self.now }, candidate.skew_seconds);
        let call = candidate.election.call(self.clock.at(self.now), &day);
        let there = 1 + self.random.below(100);
        let back = 1 + self.random.below(100);
        let mut pending = PendingCall {
            call,
            sent: self.now,
            commit: Some(self.now + there),
            response: None,
            received: self.now + there + back,
            is_lost: false,
        };
        if self.faults && self.random.one_in(5) {
            pending.is_lost = true;
            pending.received = self.now + CALL_LIMIT_MS;
            match self.random.below(3) {
                // The request is lost, the response is lost, or the call takes effect after its sender gave up.
                0 => pending.commit = None,
                1 => {}
                _ => {
                    pending.commit = None;
                    self.stray.push((pending.received + self.random.below(3000), pending.call.clone()));
                }
            }
        }
        self.candidates[number].pending = Some(pending);
    }

    fn run_until(&mut self, end: u64) {
        while self.now < end {
            self.step();
            assert!(self.leaders().len() <= 1, "{:?} lead at {} ms", self.leaders(), self.now);
        }
    }
}

#[test]
fn faults_never_cause_two_leaders_and_one_is_elected_afterwards() {
    for seed in 0..1000 {
        let candidates = 2 + seed % 3;
        let mut world = World::new(seed, candidates);
        world.run_until(120_000);
        world.faults = false;
        for candidate in &mut world.candidates {
            candidate.paused_until = 0;
        }
        let calm = world.now;
        // Allow time for one last lost call, and for the Lease of a suspended holder to expire.
        world.run_until(calm + 40_000);
        assert_eq!(world.leaders().len(), 1, "seed {seed}: there is no leader without faults");
        let holders = world.server.holders.len();
        world.run_until(world.now + 60_000);
        assert_eq!(world.server.holders.len(), holders, "seed {seed}: the leader changed without a fault");
    }
}

#[test]
fn exactly_one_of_two_simultaneous_candidates_wins() {
    for seed in 0..10_000 {
        let mut world = World::new(seed, 2);
        world.faults = false;
        world.run_until(3000);
        assert_eq!(world.server.holders.len(), 1, "seed {seed}");
        assert_eq!(world.leaders().len(), 1, "seed {seed}");
    }
}

/// Makes the next call of a candidate, without faults.
fn turn(server: &mut Server, election: &mut Election, clock: Clock, at: u64) -> (Call, Response) {
    let call = election.call(clock.at(at), &Clock::day(at, 0));
    let response = server.response(&call);
    election.answered(&call, clock.at(at), clock.at(at), response.clone());
    (call, response)
}

/// Returns a candidate that created the Lease and became the leader at time 0.
fn leader(server: &mut Server, clock: Clock) -> Election {
    let mut election = Election::new("one".into(), clock.at(0));
    assert!(matches!(turn(server, &mut election, clock, 0), (Call::Read, Response::Absent)));
    assert!(matches!(turn(server, &mut election, clock, 0), (Call::Create(_), Response::Found(_))));
    assert_eq!(election.leads_until(), Some(clock.at(10_000)));
    election
}

#[test]
fn a_released_lease_is_acquired_at_the_next_poll() {
    let (mut server, clock) = (Server::default(), Clock(Instant::now()));
    let mut one = leader(&mut server, clock);
    let mut two = Election::new("two".into(), clock.at(0));
    turn(&mut server, &mut two, clock, 0);
    assert_eq!(two.due(), clock.at(1000), "the Lease is read once a second");

    let release = one.release(&Clock::day(500, 0)).unwrap();
    let response = server.response(&release);
    one.answered(&release, clock.at(500), clock.at(500), response);
    assert_eq!((one.leads_until(), one.holder()), (None, None));
    assert_eq!(one.release(&Clock::day(500, 0)), None, "the Lease is already released");
    turn(&mut server, &mut two, clock, 1000);
    assert_eq!(two.due(), clock.at(1000), "the Lease is taken at once");
    turn(&mut server, &mut two, clock, 1000);
    assert_eq!(two.leads_until(), Some(clock.at(11_000)));
    let spec = server.lease.unwrap().spec.unwrap();
    assert_eq!((spec.lease_transitions, spec.lease_duration_seconds), (Some(1), Some(15)));
}

#[test]
fn an_unrenewed_lease_is_acquired_after_exactly_fifteen_seconds() {
    let (mut server, clock) = (Server::default(), Clock(Instant::now()));
    leader(&mut server, clock);
    let mut two = Election::new("two".into(), clock.at(0));
    let mut at = 300;
    turn(&mut server, &mut two, clock, at);
    while matches!(two.call(clock.at(at), &Clock::day(at, 3600)), Call::Read) {
        turn(&mut server, &mut two, clock, at);
        at = u64::try_from(two.due().duration_since(clock.0).as_millis()).unwrap();
        assert!(at < 20_000);
    }
    assert_eq!(at, 15_300, "counted from the candidate's own read, not from the times in the Lease");
}

#[test]
fn a_leader_recovers_from_a_lost_renewal_response() {
    let (mut server, clock) = (Server::default(), Clock(Instant::now()));
    let mut one = leader(&mut server, clock);
    let renewal = one.call(clock.at(2000), &Clock::day(2000, 0));
    server.response(&renewal);
    one.answered(&renewal, clock.at(2000), clock.at(4000), Response::Lost);
    assert_eq!(one.leads_until(), Some(clock.at(10_000)), "an unconfirmed write does not count");
    assert!(matches!(turn(&mut server, &mut one, clock, 6000).0, Call::Read));
    assert!(matches!(turn(&mut server, &mut one, clock, 6000), (Call::Replace(_), Response::Found(_))));
    assert_eq!(one.leads_until(), Some(clock.at(16_000)));
    assert_eq!(server.holders, ["one"], "the holder never changed");
}

#[test]
fn a_leader_whose_lease_was_deleted_or_taken_stops_at_once() {
    for taken in [false, true] {
        let (mut server, clock) = (Server::default(), Clock(Instant::now()));
        let mut one = leader(&mut server, clock);
        server.lease = None;
        if taken {
            leader(&mut server, clock);
            server.lease.as_mut().unwrap().spec.as_mut().unwrap().holder_identity = Some("two".into());
            // The Lease's resource version differs from the version that the first leader last saw.
            server.lease.as_mut().unwrap().metadata.resource_version = Some("77".into());
            assert!(matches!(turn(&mut server, &mut one, clock, 2000).1, Response::Conflict));
        }
        turn(&mut server, &mut one, clock, 2100);
        assert_eq!(one.leads_until(), None, "taken: {taken}");
    }
}

#[test]
fn a_restarted_leader_with_the_same_identity_resumes_at_once() {
    let (mut server, clock) = (Server::default(), Clock(Instant::now()));
    leader(&mut server, clock);
    let mut again = Election::new("one".into(), clock.at(1000));
    turn(&mut server, &mut again, clock, 1000);
    assert_eq!(again.leads_until(), None, "a read does not confirm the leadership");
    turn(&mut server, &mut again, clock, 1000);
    assert_eq!(again.leads_until(), Some(clock.at(11_000)));
    assert_eq!(server.lease.unwrap().spec.unwrap().lease_transitions, Some(0));
}

#[test]
fn renewals_change_the_lease_even_if_the_clock_is_frozen() {
    let (mut server, clock) = (Server::default(), Clock(Instant::now()));
    let mut one = leader(&mut server, clock);
    for at in [2000, 4000, 6000] {
        let before = server.version;
        let call = one.call(clock.at(at), &Clock::day(0, 0));
        let response = server.response(&call);
        one.answered(&call, clock.at(at), clock.at(at), response);
        assert_eq!(server.version, before + 1, "the renewal at {at} ms changed nothing");
    }
}
