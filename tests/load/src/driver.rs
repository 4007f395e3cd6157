//! `Driver`: sends the requests of one `Group` over its TCP connections, and records the responses.

use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::event::epoll::{self, EventData, EventFlags};

use crate::group::{Group, Pace};
use crate::keys::{Numbers, Values, key};
use crate::outcome::Outcome;
use crate::socket::{PendingRequest, Socket};
use crate::wire::{Commands, Reply};

/// Maximum number of due requests that an open loop sends before it checks the sockets again.
const DUE_AT_ONCE: usize = 256;
/// Number of due requests that are sent together on one connection. With a system call for each request, the generator
/// would be the bottleneck.
const DUE_TOGETHER: usize = 32;

/// The connections of one group.
pub(crate) struct Driver<'a> {
    group: Group,
    commands: Commands,
    epoll: &'a OwnedFd,
    sockets: Vec<Socket>,
    /// The index of this group's first socket among the sockets of all groups.
    first: usize,
    /// The numbers of the keys to use; empty for the numbers from 0 on.
    keys: &'a [u64],
    numbers: Numbers,
    values: Values,
    /// The number of the next key to write. Used only if the group has `once_from` set.
    next_key: u64,
    /// When the next request of an open loop is due, and the interval between requests.
    due_ns: f64,
    interval_ns: f64,
    /// The next socket in round-robin order.
    turn: usize,
    /// Sockets with unsent data.
    unsent: Vec<usize>,
    begun: bool,
    is_over: bool,
    /// Whether a due request is blocked because every connection has reached its limit of pending requests.
    is_full: bool,
    outcome: Outcome,
}

impl<'a> Driver<'a> {
    pub(crate) fn connect(
        addr: SocketAddr,
        commands: Commands,
        group: &Group,
        numbers: Numbers,
        values: Values,
        epoll: &'a OwnedFd,
        first: usize,
    ) -> io::Result<Self> {
        let mut sockets = Vec::with_capacity(group.connections);
        for slot in 0..group.connections {
            let socket = Socket::connect(addr)?;
            let number = EventData::new_u64((first + slot) as u64);
            epoll::add(epoll, &socket.stream, number, EventFlags::IN)?;
            sockets.push(socket);
        }
        let interval_ns = match group.pace {
            Pace::Closed => 0.0,
            Pace::PerSecond(rate) => 1e9 / rate,
        };
        Ok(Self {
            commands,
            epoll,
            sockets,
            first,
            keys: &[],
            numbers,
            values,
            next_key: group.once_from.unwrap_or(0),
            due_ns: 0.0,
            interval_ns,
            turn: 0,
            unsent: Vec::new(),
            begun: false,
            is_over: false,
            is_full: false,
            outcome: Outcome::default(),
            group: group.clone(),
        })
    }

    pub(crate) fn on_keys(self, keys: &'a [u64]) -> Self {
        Self { keys, ..self }
    }

    pub(crate) fn sockets(&self) -> usize {
        self.sockets.len()
    }

    pub(crate) fn has(&self, number: usize) -> bool {
        (self.first..self.first + self.sockets.len()).contains(&number)
    }

    /// When an open loop must send the next request; `None` if it must wait for a response first.
    pub(crate) fn next_due_ns(&self) -> Option<u64> {
        let is_open = self.group.pace != Pace::Closed && !self.is_over && !self.is_full;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the time since the start is positive and small"
        )]
        let due_ns = self.due_ns as u64;
        is_open.then_some(due_ns)
    }

    /// Whether all requests have been sent and all responses received.
    pub(crate) fn is_done(&self) -> bool {
        let has_sent_all = self.is_over || self.has_set_all();
        has_sent_all && self.sockets.iter().all(|socket| socket.pending.is_empty() || socket.is_closed)
    }

    fn has_set_all(&self) -> bool {
        self.group.once_from.is_some() && self.next_key >= self.group.keys
    }

    /// Sends the requests that are due.
    pub(crate) fn send_due(&mut self, now_ns: u64, is_over: bool) -> io::Result<()> {
        self.is_over = is_over;
        if !is_over {
            match self.group.pace {
                Pace::Closed if self.begun => {}
                Pace::Closed => (0..self.sockets.len()).for_each(|slot| self.fill(slot, now_ns)),
                Pace::PerSecond(_) => self.queue_due_requests(now_ns),
            }
            self.begun = true;
        }
        self.send()
    }

    /// Distributes the requests of an open loop to the connections in turn. Skips connections that are at their limit
    /// of pending requests.
    fn queue_due_requests(&mut self, now_ns: u64) {
        let slots = self.sockets.len();
        self.is_full = false;
        for count in 0..DUE_AT_ONCE {
            let Some(due_ns) = self.next_due_ns().filter(|due_ns| *due_ns <= now_ns) else { return };
            let has_room = |socket: &Socket| socket.pending.len() < self.group.depth && !socket.is_closed;
            let first = if count % DUE_TOGETHER == 0 { self.turn + 1 } else { self.turn };
            let free = (0..slots).map(|step| (first + step) % slots).find(|slot| has_room(&self.sockets[*slot]));
            // The request stays due until a response frees a connection.
            let Some(slot) = free else {
                self.is_full = true;
                return;
            };
            self.turn = slot;
            self.outcome.sent_late.record(now_ns - due_ns);
            self.due_ns += self.interval_ns;
            self.push(slot, due_ns);
        }
    }

    /// Queues the next `depth` requests of a closed loop on the socket `slot`.
    fn fill(&mut self, slot: usize, now_ns: u64) {
        for _ in 0..self.group.depth {
            if self.has_set_all() {
                return;
            }
            self.push(slot, now_ns);
        }
    }

    fn push(&mut self, slot: usize, due_ns: u64) {
        let socket = &mut self.sockets[slot];
        let is_get = self.group.once_from.is_none() && self.numbers.below(100) >= self.group.set_percent;
        let index = if self.group.once_from.is_some() { self.next_key } else { self.numbers.below(self.group.keys) };
        let index = usize::try_from(index).ok().and_then(|place| self.keys.get(place)).map_or(index, |number| *number);
        self.next_key += 1;
        if is_get {
            self.commands.get(&key(index), &mut socket.output);
        } else {
            self.commands.set(&key(index), self.values.value(self.numbers.number()), &mut socket.output);
        }
        // A closed loop queues several requests with the same due time. List the socket only once, so that one system
        // call sends them all.
        if socket.pending.back().is_none_or(|last| last.due_ns != due_ns) {
            self.unsent.push(slot);
        }
        socket.pending.push_back(PendingRequest { due_ns, is_get });
    }

    /// Sends the requests that were added since the last call.
    fn send(&mut self) -> io::Result<()> {
        while let Some(slot) = self.unsent.pop() {
            self.send_to(slot)?;
        }
        Ok(())
    }

    fn send_to(&mut self, slot: usize) -> io::Result<()> {
        let socket = &mut self.sockets[slot];
        let waits = !socket.send();
        if waits != socket.waits_to_send && !socket.is_closed {
            socket.waits_to_send = waits;
            let flags = if waits { EventFlags::IN | EventFlags::OUT } else { EventFlags::IN };
            let number = EventData::new_u64((self.first + slot) as u64);
            epoll::modify(self.epoll, &socket.stream, number, flags)?;
        }
        Ok(())
    }

    /// Handles an event of the socket `number`. `time_ns` is the time at which the load stops sending.
    pub(crate) fn handle_event(
        &mut self,
        number: usize,
        flags: EventFlags,
        now_ns: u64,
        time_ns: u64,
        buffer: &mut [u8],
    ) -> io::Result<()> {
        let slot = number - self.first;
        if flags.intersects(EventFlags::IN | EventFlags::ERR | EventFlags::HUP) {
            let (outcome, socket) = (&mut self.outcome, &mut self.sockets[slot]);
            socket.receive(self.commands.wire(), buffer, |request, reply, response| {
                record_response(outcome, request, reply, response, [now_ns, time_ns]);
            })?;
            if socket.is_closed {
                self.outcome.closed += 1;
                self.outcome.unanswered += socket.pending.len() as u64;
                socket.pending.clear();
                return Ok(epoll::delete(self.epoll, &socket.stream)?);
            }
            if self.group.pace == Pace::Closed && socket.pending.is_empty() && now_ns < time_ns {
                self.fill(slot, now_ns);
            }
        }
        if flags.contains(EventFlags::OUT) {
            self.send_to(slot)?;
        }
        self.send()
    }

    /// Returns the group's results. Requests that are still pending count as unanswered.
    pub(crate) fn end(mut self, now_ns: u64, seconds: f64) -> Outcome {
        let left: usize = self.sockets.iter().map(|socket| socket.pending.len()).sum();
        self.outcome.unanswered += left as u64;
        if self.interval_ns > 0.0 {
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count of requests")]
            let due = ((now_ns as f64 - self.due_ns).max(0.0) / self.interval_ns) as u64;
            self.outcome.unsent = due;
        }
        self.outcome.seconds = seconds;
        self.outcome
    }
}

fn record_response(
    outcome: &mut Outcome,
    request: PendingRequest,
    reply: Reply,
    response: &[u8],
    [now_ns, time_ns]: [u64; 2],
) {
    if matches!(reply, Reply::Busy | Reply::Error) {
        outcome.first_error.get_or_insert_with(|| String::from_utf8_lossy(response).trim_end().to_owned());
    }
    match reply {
        Reply::Busy => outcome.busy += 1,
        Reply::Error => outcome.errors += 1,
        Reply::Done | Reply::Value => {
            outcome.done += u64::from(now_ns <= time_ns);
            outcome.late += u64::from(now_ns > time_ns);
            outcome.missing += u64::from(request.is_get && reply == Reply::Done);
            outcome.record_latency(request.due_ns, now_ns.saturating_sub(request.due_ns));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::keys::VALUE_BYTES;
    use crate::wire::Wire;

    #[test]
    fn open_loop_waits_for_a_response_when_all_connections_are_full() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (addr, numbers, values) = (listener.local_addr().unwrap(), Numbers::new(1), Values::new(VALUE_BYTES));
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).unwrap();
        // One request is due each microsecond.
        let group = Group::gets(2, 3, 10).at(Pace::PerSecond(1e6));
        let mut driver =
            Driver::connect(addr, Commands::Strings(Wire::Resp), &group, numbers, values, &epoll, 0).unwrap();
        driver.send_due(2_500, false).unwrap();
        assert_eq!(driver.next_due_ns(), Some(3_000));
        driver.send_due(1_000_000, false).unwrap();
        assert_eq!(driver.next_due_ns(), None, "every connection has its maximum of pending requests");
        driver.sockets[0].pending.clear();
        driver.send_due(1_000_000, false).unwrap();
        assert_eq!((driver.sockets[0].pending.len(), driver.next_due_ns()), (3, None), "a due request is sent later");
    }
}
