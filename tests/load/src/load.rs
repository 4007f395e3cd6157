//! `Load`: groups of connections to one server, driven by one thread for a limited time.
//!
//! Invariants: a closed loop sends the next request as soon as the previous response arrives. An open loop sends each
//! request when it is due, regardless of the server's progress, and measures latency from the due time. When the time
//! is up, no more requests are sent, and pending requests get `GRACE` to complete.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rustix::event::{Timespec, epoll};

use crate::driver::Driver;
use crate::keys::{Numbers, VALUE_BYTES, Values};
use crate::outcome::Outcome;
use crate::wire::{Commands, Wire};

pub use crate::group::{Group, Pace};

/// How long to wait for pending responses after the load's time is up.
const GRACE: Duration = Duration::from_secs(10);
/// The maximum time that the generator sleeps at once, so that it notices the end of the load promptly.
const LONGEST_SLEEP: Duration = Duration::from_millis(20);
/// Maximum number of events per system call.
const EVENTS: usize = 1024;
/// Size of the read buffer that all sockets share, in bytes. It is larger than any response.
const BUFFER_BYTES: usize = 8 << 20;

/// The load on a server.
#[derive(Debug, Clone)]
pub struct Load {
    /// The address of the server.
    pub addr: SocketAddr,
    /// The protocol.
    pub wire: Wire,
    /// Size of a value, in bytes.
    pub value_bytes: usize,
    /// How long the generator sends requests.
    pub time: Duration,
    /// Whether to busy-wait instead of sleeping. Use it if the generator has its own core, because a sleeping thread
    /// wakes about 60 us late.
    pub spin: bool,
    /// Seed for the selection of keys.
    pub seed: u64,
    /// The groups of connections.
    pub groups: Vec<Group>,
}

impl Load {
    /// Creates a load whose generator sleeps between requests instead of busy-waiting.
    #[must_use]
    pub const fn new(addr: SocketAddr, wire: Wire, time: Duration, groups: Vec<Group>) -> Self {
        Self { addr, wire, value_bytes: VALUE_BYTES, time, spin: false, seed: 1, groups }
    }

    /// Runs the load. Returns an outcome for each group.
    ///
    /// # Errors
    /// If a connection can't be opened, or a response is invalid.
    pub fn run(&self) -> io::Result<Vec<Outcome>> {
        self.run_on_keys(&[])
    }

    /// Like [`run`](Self::run), but key number N of a group is the key with the number `keys[N]`. A load on one shard
    /// lists the keys of that shard.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn run_on_keys(&self, keys: &[u64]) -> io::Result<Vec<Outcome>> {
        self.run_with(Commands::Strings(self.wire), keys)
    }

    /// Like [`run`](Self::run), with `HGET` and `HSET` in RESP. The last byte of a key is the field.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn run_on_hashes(&self) -> io::Result<Vec<Outcome>> {
        self.run_with(Commands::Hashes, &[])
    }

    fn run_with(&self, commands: Commands, keys: &[u64]) -> io::Result<Vec<Outcome>> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let mut drivers = Vec::new();
        for group in &self.groups {
            let first: usize = drivers.iter().map(Driver::sockets).sum();
            let numbers = Numbers::new(self.seed ^ ((first as u64) << 32));
            let values = Values::new(self.value_bytes);
            drivers.push(Driver::connect(self.addr, commands, group, numbers, values, &epoll, first)?.on_keys(keys));
        }
        let time_ns = nanoseconds(self.time);
        let mut buffer = vec![0; BUFFER_BYTES];
        let mut events: Vec<epoll::Event> = Vec::with_capacity(EVENTS);
        let began = Instant::now();
        loop {
            let now_ns = nanoseconds(began.elapsed());
            let is_over = now_ns >= time_ns;
            for driver in &mut drivers {
                driver.send_due(now_ns, is_over)?;
            }
            if drivers.iter().all(Driver::is_done) || now_ns >= time_ns + nanoseconds(GRACE) {
                break;
            }
            let sleep = self.sleep(&drivers, now_ns);
            events.clear();
            match epoll::wait(&epoll, rustix::buffer::spare_capacity(&mut events), Some(&sleep)) {
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            for event in &events {
                let number = usize::try_from(event.data.u64()).expect("a socket's number");
                let driver =
                    drivers.iter_mut().find(|driver| driver.has(number)).expect("each socket belongs to a driver");
                // The clock is read once for all responses that arrived together.
                let now_ns = nanoseconds(began.elapsed());
                driver.handle_event(number, event.flags, now_ns, time_ns, &mut buffer)?;
            }
        }
        let seconds = began.elapsed().min(self.time).as_secs_f64();
        let now_ns = nanoseconds(began.elapsed());
        Ok(drivers.into_iter().map(|driver| driver.end(now_ns.min(time_ns), seconds)).collect())
    }

    /// How long to sleep: until the next request is due, but at most `LONGEST_SLEEP`. Zero if `spin` is set.
    fn sleep(&self, drivers: &[Driver<'_>], now_ns: u64) -> Timespec {
        let longest = if self.spin { 0 } else { nanoseconds(LONGEST_SLEEP) };
        let due = drivers.iter().filter_map(Driver::next_due_ns).map(|due_ns| due_ns.saturating_sub(now_ns)).min();
        let sleep_ns = due.unwrap_or(longest).min(longest);
        Timespec { tv_sec: 0, tv_nsec: i64::try_from(sleep_ns).expect("the sleep is short") }
    }
}

pub(crate) fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
