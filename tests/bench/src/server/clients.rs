//! Runs clients that each send a cycle of Redis commands, one at a time. Unlike redis-benchmark, they can be spread over
//! several servers, and can send `WAIT` with each write.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use kvs_bench::{Result, ask};
use kvs_load::keys::Numbers;
use kvs_load::{Histogram, Reply, Wire};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};

use crate::redis_benchmark::expand;

/// The longest wait for any response.
const TIMEOUT_MS: u16 = 30_000;
const WAIT: &[u8] = b"*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";

/// A load.
#[derive(Debug, Clone, Copy)]
pub struct Clients {
    pub count: usize,
    /// The commands, with the placeholders of redis-benchmark. No reply may be an array. All but `get` count as writes.
    pub cycle: &'static [&'static [&'static str]],
    /// Random numbers are below this one.
    pub range: u64,
    /// Whether a write counts only when one replica has it.
    pub awaits_replica: bool,
}

/// The completed requests.
#[derive(Default)]
pub struct Served {
    /// The latency of each request, in nanoseconds.
    pub latency: Histogram,
    pub time: Duration,
}

impl Clients {
    /// Spreads the clients over the servers. As behind a Service, each client spends an equal time on each server.
    pub fn run(&self, servers: &[SocketAddr], time: Duration, seed: u64) -> Result<Served> {
        let mut served = Served::default();
        let mut numbers = Numbers::new(seed);
        for turn in 0..servers.len() {
            let addresses = servers.iter().cycle().skip(turn).take(self.count);
            let connections = addresses.enumerate().map(Connection::open).collect::<Result<Vec<_>>>()?;
            self.run_turn(connections, time / u32::try_from(servers.len())?, &mut numbers, &mut served)?;
        }
        Ok(served)
    }

    fn run_turn(
        &self,
        mut connections: Vec<Connection>,
        time: Duration,
        numbers: &mut Numbers,
        served: &mut Served,
    ) -> Result<()> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let began = Instant::now();
        for (token, connection) in (0..).zip(&mut connections) {
            epoll.add(&connection.stream, EpollEvent::new(EpollFlags::EPOLLIN, token))?;
            connection.send(self, numbers)?;
        }
        let mut events = vec![EpollEvent::empty(); self.count];
        let mut waiting = self.count;
        while waiting > 0 {
            let ready = epoll.wait(&mut events, TIMEOUT_MS)?;
            if ready == 0 {
                return Err(format!("{waiting} clients got no response in {TIMEOUT_MS} ms").into());
            }
            for event in &events[..ready] {
                let connection = &mut connections[usize::try_from(event.data())?];
                let Some(latency) = connection.receive()? else { continue };
                served.latency.record(u64::try_from(latency.as_nanos())?);
                if began.elapsed() < time {
                    connection.send(self, numbers)?;
                } else {
                    waiting -= 1;
                }
            }
        }
        served.time += began.elapsed();
        Ok(())
    }
}

struct Connection {
    stream: TcpStream,
    /// Counts through the cycle. The clients begin at different commands.
    position: usize,
    sent_at: Instant,
    missing_replies: usize,
    input: Vec<u8>,
}

impl Connection {
    fn open((position, addr): (usize, &SocketAddr)) -> Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, position, sent_at: Instant::now(), missing_replies: 0, input: Vec::new() })
    }

    fn send(&mut self, clients: &Clients, numbers: &mut Numbers) -> Result<()> {
        let command = clients.cycle[self.position % clients.cycle.len()];
        self.position += 1;
        let words = command.iter().map(|word| expand(word, numbers.below(clients.range)));
        let mut request = ask::encode(words.collect());
        self.missing_replies = 1;
        if clients.awaits_replica && command[0] != "get" {
            request.extend(WAIT);
            self.missing_replies += 1;
        }
        self.sent_at = Instant::now();
        Ok(self.stream.write_all(&request)?)
    }

    /// Reads what has arrived. Returns the latency if the request is complete.
    fn receive(&mut self) -> Result<Option<Duration>> {
        let mut piece = [0; 4096];
        match self.stream.read(&mut piece)? {
            0 => return Err("the server closed a connection".into()),
            count => self.input.extend(&piece[..count]),
        }
        while let Some((reply, bytes)) = Wire::Resp.decode_response(&self.input)? {
            if matches!(reply, Reply::Busy | Reply::Error) {
                return Err(format!("a request failed: {}", String::from_utf8_lossy(&self.input)).into());
            }
            self.input.drain(..bytes);
            self.missing_replies -= 1;
        }
        Ok((self.missing_replies == 0).then(|| self.sent_at.elapsed()))
    }
}
