//! `Network`: a network for three members, which can drop the packets from one member to another.
//!
//! Each member has its own network namespace. The test is the router between the members, and can always reach all of
//! them. The router also has its own namespace, so the host's network is unchanged. The namespaces have no names, so
//! the kernel removes them when their last process exits. Requires root and the `ip` command.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::AsRawFd as _;
use std::process::Command;
use std::time::Duration;

use nix::sched::{CloneFlags, setns, unshare};

use crate::group::MEMBERS;

/// The timeout for establishing a connection.
const PATIENCE: Duration = Duration::from_millis(500);

pub(crate) struct Network {
    namespaces: Vec<File>,
}

impl Network {
    /// Moves this thread into a new network namespace, the router's, and connects one namespace per member to it.
    /// Threads and processes that this thread starts later inherit the router's namespace.
    pub(crate) fn enter() -> Self {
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
        let network = Self { namespaces: namespaces.collect() };
        for (number, namespace) in network.namespaces.iter().enumerate() {
            let (member, router) = (Self::address(number), Ipv4Addr::new(10, 0, u8::try_from(number).unwrap(), 2));
            let other_end = format!("/proc/{}/fd/{}", std::process::id(), namespace.as_raw_fd());
            ip(&format!("link add member{number} type veth peer name eth0 netns {other_end}"));
            ip(&format!("address add {router}/24 dev member{number}"));
            ip(&format!("link set member{number} up"));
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

    /// Whether a member can connect to this address.
    pub(crate) fn connects(&self, member: usize, to: &SocketAddr) -> bool {
        self.inside(member, || TcpStream::connect_timeout(to, PATIENCE).is_ok())
    }
}

fn ip(arguments: &str) {
    let status = Command::new("ip").args(arguments.split(' ')).status().expect("install the package iproute2");
    assert!(status.success(), "ip {arguments}: {status}");
}
