//! The load on a store of shards: counters, queues with a backlog and blocked workers, and keys that expire.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::store::{Router, Store};
use kvs_testing::resp::{Reply, error};

/// With three shards, the keys with these tags are on the shards 0, 1 and 2.
pub(super) const TAGS: [&str; 3] = ["{b}", "{a}", "{c}"];
const BACKLOG: usize = 3_000;

/// What the clients have met.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) requests: u64,
    /// The errors, with an empty text for a broken connection.
    pub(super) failures: Vec<String>,
    pub(super) longest: Duration,
}

struct Load<'a> {
    store: &'a Store,
    is_over: AtomicBool,
    outcome: Mutex<Outcome>,
}

/// Ends the load, also after a panic.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs the load during `act`, and then checks that no acknowledged write was lost, and that none was doubled.
pub(super) fn during(store: &Store, act: impl FnOnce()) -> Outcome {
    let mut router = Router::new(store);
    let backlog: Vec<_> = (0..BACKLOG).map(|number| format!("{number:040}")).collect();
    for tag in TAGS {
        assert_eq!(router.run(&format!("RPUSH {tag}done {}", backlog.join(" "))), Reply::Number(3_000));
    }
    let load = &Load { store, is_over: false.into(), outcome: Mutex::default() };
    let jobs = std::thread::scope(|scope| {
        let end = End(&load.is_over);
        let producers = TAGS.map(|tag| scope.spawn(move || load.produce(tag)));
        TAGS.into_iter().for_each(|tag| drop(scope.spawn(move || load.work(tag))));
        act();
        drop(end);
        producers.map(|producer| producer.join().unwrap())
    });
    let mut router = Router::new(store);
    for (tag, jobs) in TAGS.into_iter().zip(jobs) {
        let lists = ["done", "jobs"].map(|list| router.run(&format!("LRANGE {tag}{list} 0 -1")));
        let [Reply::Array(done), Reply::Array(waiting)] = lists else { panic!("{lists:?}") };
        let text = |reply| if let Reply::Bulk(bytes) = reply { String::from_utf8(bytes).unwrap() } else { panic!() };
        let found: Vec<_> = done.into_iter().chain(waiting).map(text).collect();
        let distinct = BTreeSet::from_iter(&found);
        assert_eq!(distinct.len(), found.len(), "{tag} has an element twice");
        assert!(
            !jobs.is_empty() && backlog.iter().chain(&jobs).all(|job| distinct.contains(job)),
            "{tag} has lost an element"
        );
    }
    std::mem::take(&mut load.outcome.lock().unwrap())
}

impl Load<'_> {
    /// The reply, unless the request has failed.
    fn ask(&self, router: &mut Router<'_>, line: &str) -> Option<Reply> {
        let began = Instant::now();
        let reply = router.try_run(line);
        let failure = reply.as_ref().map_or(Some(""), error);
        let mut outcome = self.outcome.lock().unwrap();
        outcome.requests += 1;
        outcome.failures.extend(failure.map(str::to_owned));
        if !line.starts_with("BLMOVE") {
            outcome.longest = outcome.longest.max(began.elapsed());
        }
        reply.clone().filter(|_| failure.is_none())
    }

    /// Counts, pushes jobs, and writes keys that expire. Returns the acknowledged jobs.
    fn produce(&self, tag: &str) -> Vec<String> {
        let (mut router, mut jobs) = (Router::new(self.store), Vec::new());
        // The range of the counter. An increment without a reply may take effect at any time.
        let (mut least, mut most) = (0, 0);
        for number in (0..).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            most += 1;
            if let Some(Reply::Number(count)) = self.ask(&mut router, &format!("INCR {tag}count")) {
                assert!(least < count && count <= most, "{tag}count is {count} after {least}, with {most} increments");
                least = count;
            }
            let job = format!("job-{number}");
            jobs.extend(self.ask(&mut router, &format!("RPUSH {tag}jobs {job}")).map(|_| job));
            let session = format!("{tag}session-{number}");
            self.ask(&mut router, &format!("HSET {session} data {:0600}", 0));
            self.ask(&mut router, &format!("PEXPIRE {session} {}", 1 + number % 500));
            std::thread::sleep(Duration::from_millis(10));
        }
        jobs
    }

    fn work(&self, tag: &str) {
        let mut router = Router::new(self.store);
        while !self.is_over.load(Ordering::Relaxed) {
            self.ask(&mut router, &format!("BLMOVE {tag}jobs {tag}done LEFT RIGHT 1"));
        }
    }
}
