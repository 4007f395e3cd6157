//! `Network`: a network for three members, which can delay or drop the packets from one member to another.
//!
//! Each member has its own network namespace. The test is the router between the members, and can always reach all of
//! them. The router also has its own namespace, so the host's network is unchanged. The namespaces have no names, so
//! the kernel removes them when their last process exits. Requires root, `cc` and the `ip` command.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::AsRawFd as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns, unshare};

use crate::replication::native;
use crate::support::until;

/// The number of members in a network.
const MEMBERS: usize = 3;
/// The timeout for establishing a connection.
const PATIENCE: Duration = Duration::from_millis(500);

pub(crate) struct Network {
    namespaces: Vec<File>,
    /// The process of delay.c. All packets between members pass through it.
    delayer: Child,
}

impl Network {
    /// Runs `test` with a new network. Uses a new thread, because the calling thread may later run other tests, which
    /// need the host's network.
    pub(crate) fn with(test: impl FnOnce(Self) + Send) {
        // The new thread cannot take the permit for its members.
        kvs_testing::take_permit();
        std::thread::scope(|scope| scope.spawn(|| test(Self::enter())).join().unwrap());
    }

    /// Moves this thread into a new network namespace, the router's, and connects one namespace per member to it.
    /// Threads and processes that this thread starts later inherit the router's namespace.
    fn enter() -> Self {
        assert!(
            rustix::process::geteuid().is_root(),
            "this test makes networks of its own, which needs root; run it with: sudo --preserve-env=PATH,HOME,KVS_TORTURE cargo test"
        );
        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap();
        let namespaces = (0..MEMBERS).map(|_| {
            let new = || {
                unshare(CloneFlags::CLONE_NEWNET).unwrap();
                File::open("/proc/thread-self/ns/net").unwrap()
            };
            std::thread::scope(|scope| scope.spawn(new).join().unwrap())
        });
        let network = Self { namespaces: namespaces.collect(), delayer: start_delayer() };
        for (number, namespace) in network.namespaces.iter().enumerate() {
            let (member, router) = (Self::address(number), Ipv4Addr::new(10, 0, u8::try_from(number).unwrap(), 2));
            let other_end = format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
            ip(&format!("link add member{number} type veth peer name eth0 netns {other_end}"));
            ip(&format!("address add {router}/24 dev member{number}"));
            ip(&format!("link set member{number} up"));
            ip(&format!("rule add iif member{number} lookup 1"));
            network.inside(number, || {
                ip("link set lo up");
                ip(&format!("address add {member}/24 dev eth0"));
                ip("link set eth0 up");
                ip(&format!("route add default via {router}"));
            });
        }
        network
    }

    /// The address of a member.
    pub(crate) fn address(member: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, u8::try_from(member).unwrap(), 1)
    }

    /// Runs `act` in the network namespace of `member`.
    pub(crate) fn inside<T: Send>(&self, member: usize, act: impl FnOnce() -> T + Send) -> T {
        let enter_and_act = || {
            setns(&self.namespaces[member], CloneFlags::CLONE_NEWNET).unwrap();
            act()
        };
        std::thread::scope(|scope| scope.spawn(enter_and_act).join().unwrap())
    }

    /// Starts or stops dropping all packets from one member to another.
    pub(crate) fn lose(&self, (from, to): (usize, usize), is_lost: bool) {
        let change = if is_lost { "add" } else { "delete" };
        ip(&format!("rule {change} from {} to {} blackhole", Self::address(from), Self::address(to)));
    }

    /// Sets the round trip between all members, and the additional time that a new connection takes.
    pub(crate) fn delay(&self, round_trip_ms: u64, connect_ms: u64) {
        let line = format!("{} {}\n", round_trip_ms * 1_000 / 2, connect_ms * 1_000);
        self.delayer.stdin.as_ref().unwrap().write_all(line.as_bytes()).unwrap();
        // No program listens on this port, so the attempt takes one round trip.
        let (closed, expected) = ((Self::address(1), 1).into(), Duration::from_millis(round_trip_ms + connect_ms));
        until("packets are delayed", || {
            let begin = Instant::now();
            (!self.connects(0, &closed) && begin.elapsed() >= expected.min(PATIENCE)).then_some(())
        });
    }

    /// Whether a member can connect to this address.
    pub(crate) fn connects(&self, member: usize, to: &SocketAddr) -> bool {
        self.inside(member, || TcpStream::connect_timeout(to, PATIENCE).is_ok())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Waiting closes the delayer's standard input, which ends it.
        let _ = self.delayer.wait();
    }
}

/// Starts delay.c, and makes its device the only route of the routing table 1.
fn start_delayer() -> Child {
    let mut command = Command::new(native::delayer());
    let mut delayer = command.arg("delay").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(delayer.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "ready\n", "the test needs /dev/net/tun");
    // A delayed packet comes from another device than the one that leads to its sender.
    for device in ["all", "delay"] {
        std::fs::write(format!("/proc/sys/net/ipv4/conf/{device}/rp_filter"), "0").unwrap();
    }
    // The queue holds several full TCP windows, so that the device drops no packets.
    ip("link set delay up txqueuelen 20000");
    ip("route add default dev delay table 1");
    delayer
}

fn ip(arguments: &str) {
    let status = Command::new("ip").args(arguments.split(' ')).status().expect("install the package iproute2");
    assert!(status.success(), "ip {arguments}: {status}");
}
