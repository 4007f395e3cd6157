//! `Cluster`: a store with shards, or a Valkey Cluster. Starts its servers, changes its number of shards, and sends each
//! key to the shard that `CLUSTER NODES` names. Both systems fsync each write; Valkey replicates asynchronously.

use std::fs;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};

use kvs_bench::{Result, ask, member_flags};
use kvs_load::{Group, Load, Outcome, Wire, keys};

use crate::flags::Flags;
use crate::process::{Addresses, Process};
use crate::slot::{SLOTS, slot_of};

/// The time limit for starting, loading or moving.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    Ours,
    Valkey,
}

impl System {
    pub const ALL: [Self; 2] = [Self::Ours, Self::Valkey];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Ours => "Aryavarth KVS",
            Self::Valkey => "Valkey Cluster",
        }
    }
}

/// The number of shards that run, of those that own slots, and of the members of each.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub shards: usize,
    pub owners: usize,
    pub members: usize,
}

/// The address of each shard that owns slots, with the numbers of its keys.
pub type Routes = Vec<(SocketAddr, Vec<u64>)>;

type Slots = Vec<RangeInclusive<u16>>;

pub struct Cluster {
    pub system: System,
    /// The members of each shard. Clients connect to the first one, which starts as the leader or the primary.
    pub shards: Vec<Vec<Process>>,
}

impl Cluster {
    /// Starts the servers in the subdirectories `SHARD-MEMBER` of `directory`, and waits until each slot is served.
    pub fn start(flags: &Flags, system: System, shape: Shape, directory: &Path) -> Result<Self> {
        let addresses: Vec<Vec<_>> =
            (0..shape.shards).map(|_| (0..shape.members).map(|_| Addresses::free()).collect()).collect();
        let start = |shard: usize, member: usize| {
            let (directory, own) = (directory.join(format!("{shard}-{member}")), addresses[shard][member]);
            fs::create_dir_all(&directory)?;
            let Addresses { client, peer, admin } = own;
            if system == System::Valkey {
                let arguments = format!(
                    "--bind 127.0.0.1 --port {} --cluster-enabled yes --cluster-port {} --appendonly yes --appendfsync \
                     always --auto-aof-rewrite-percentage 0 --save  --repl-diskless-sync-delay 0 --loglevel warning \
                     --cluster-allow-replica-migration no",
                    client.port(),
                    peer.port()
                );
                return Process::start(&flags.valkey, &arguments, &directory, own);
            }
            fs::write(directory.join("kvs.yaml"), settings(shard, shape.owners, &addresses))?;
            let arguments = format!(
                "--config kvs.yaml --data-dir data --log-level warn --addr {client} --admin-addr {admin} {}",
                member_flags(peer, addresses[shard].iter().map(|member| member.peer))
            );
            Process::start(&flags.server, &arguments, &directory, own)
        };
        let shards = (0..shape.shards).map(|shard| (0..shape.members).map(|member| start(shard, member)).collect());
        let cluster = Self { system, shards: shards.collect::<Result<_>>()? };
        if system == System::Valkey {
            cluster.join_valkey(shape.owners)?;
        }
        for server in cluster.servers() {
            cluster.wait_until("all shards serve", || cluster.is_settled(server, shape.owners))?;
        }
        Ok(cluster)
    }

    pub fn servers(&self) -> impl Iterator<Item = &Process> {
        self.shards.iter().flatten()
    }

    /// Assigns the slots, and makes the other members replicas of the first one.
    fn join_valkey(&self, owners: usize) -> Result<()> {
        let tell = |server: &Process, line: &str| {
            self.wait_until(line, || ask::command(server.addresses.client, line).map(|_| true))
        };
        let Addresses { client, peer, .. } = self.shards[0][0].addresses;
        for (number, members) in self.shards.iter().enumerate().take(owners) {
            let [first, end] = [number, number + 1].map(|number| number * usize::from(SLOTS) / owners);
            tell(&members[0], &format!("CLUSTER ADDSLOTSRANGE {first} {}", end - 1))?;
        }
        let meet = format!("CLUSTER MEET 127.0.0.1 {} {}", client.port(), peer.port());
        self.servers().skip(1).try_for_each(|server| tell(server, &meet))?;
        for members in &self.shards {
            let id = ask::command(members[0].addresses.client, "CLUSTER MYID")?;
            members[1..].iter().try_for_each(|replica| tell(replica, &format!("CLUSTER REPLICATE {id}")))?;
        }
        Ok(())
    }

    /// Whether a server is ready, and reports that this number of shards has all slots.
    fn is_settled(&self, server: &Process, count: usize) -> Result<bool> {
        let Addresses { client, admin, .. } = server.addresses;
        if self.system == System::Valkey {
            return Ok(ask::command(client, "CLUSTER INFO")?.contains("cluster_state:ok")
                && !ask::command(client, "INFO replication")?.contains("master_link_status:down")
                && owners(client)?.len() == count);
        }
        let status: serde_json::Value = serde_json::from_str(&ask::page(admin, "/status")?)?;
        let map = &status["shards"]["map"];
        let is_settled = if map.is_null() { count == 1 } else { map["isSettled"] == true && map["count"] == count };
        Ok(is_settled && ask::metric(admin, "kvs_ready")? == 1.0)
    }

    /// Moves half of the slots from shard 0 to shard 1, and waits until shard 0 has removed its copy.
    pub fn split(&self) -> Result<()> {
        let source = &self.shards[0][0];
        if self.system == System::Valkey {
            let target = ask::command(self.shards[1][0].addresses.client, "CLUSTER MYID")?;
            let line = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {} {} NODE {target}", SLOTS / 2, SLOTS - 1);
            ask::command(source.addresses.client, &line)?;
        } else {
            let addresses: Vec<Vec<_>> =
                self.shards.iter().map(|members| members.iter().map(|member| member.addresses).collect()).collect();
            for member in &self.shards[0] {
                fs::write(member.directory.join("kvs.yaml"), settings(0, 2, &addresses))?;
                member.reload()?;
            }
        }
        self.wait_until("the move ends", || self.is_settled(source, 2))
    }

    fn wait_until(&self, what: &str, check: impl Fn() -> Result<bool>) -> Result<()> {
        let began = Instant::now();
        loop {
            match check() {
                Ok(true) => return Ok(()),
                last if began.elapsed() > TIMEOUT => {
                    let logs: String = self.servers().map(Process::end_of_log).collect();
                    return Err(format!("{}: timed out: {what}: {last:?}\n{logs}", self.system.name()).into());
                }
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Divides the keys with these numbers among their shards.
    pub fn route(&self, numbers: impl Iterator<Item = u64> + Clone) -> Result<Routes> {
        let of_shard = |(addr, slots): (SocketAddr, Slots)| {
            let is_own = |slot| slots.iter().any(|range| range.contains(&slot));
            (addr, numbers.clone().filter(|number| is_own(slot_of(&keys::key(*number)))).collect::<Vec<_>>())
        };
        let routes = owners(self.shards[0][0].addresses.client)?.into_iter().map(of_shard);
        Ok(routes.filter(|(_, keys)| !keys.is_empty()).collect())
    }
}

/// Runs a load on each shard at the same time. `group` gets the number of the shard's keys.
pub fn drive(routes: &Routes, time: Duration, value_bytes: usize, group: fn(u64) -> Group) -> Result<Vec<Outcome>> {
    let run = |(addr, keys): &(SocketAddr, Vec<u64>)| {
        Load { value_bytes, ..Load::new(*addr, Wire::Resp, time, vec![group(keys.len() as u64)]) }.run_on_keys(keys)
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = routes.iter().map(|route| scope.spawn(move || run(route))).collect();
        threads.into_iter().map(|thread| Ok(thread.join().map_err(|_| "a load panicked")??.remove(0))).collect()
    })
}

/// Sets each key once. Returns the first problem, if a request has failed.
pub fn fill(routes: &Routes, value_bytes: usize) -> Result<Option<String>> {
    let once = |keys| Group { once_from: Some(0), ..Group::sets(8, 64, keys) };
    Ok(drive(routes, TIMEOUT, value_bytes, once)?.iter().find_map(Outcome::trouble))
}

/// The address and the slots of each shard that has some.
fn owners(addr: SocketAddr) -> Result<Vec<(SocketAddr, Slots)>> {
    let nodes = ask::command(addr, "CLUSTER NODES")?;
    // The second field is HOST:PORT@PORT, and the slots begin at the ninth. A Valkey without peers omits its host.
    let lines = nodes.lines().map(|line| line.split(' ').collect::<Vec<_>>()).filter(|fields| fields.len() > 8);
    let range = |text: &&str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Ok(first.parse()?..=last.parse()?)
    };
    let owner = |fields: Vec<&str>| {
        let port = fields[1].split([':', '@']).nth(1).ok_or("a node has no port")?.parse()?;
        Ok((SocketAddr::new(addr.ip(), port), fields[8..].iter().map(range).collect::<Result<_>>()?))
    };
    lines.map(owner).collect()
}

/// The configuration file of the members of a shard.
fn settings(shard: usize, count: usize, addresses: &[Vec<Addresses>]) -> String {
    if shard > 0 {
        return format!("shards: {{number: {shard}}}\n");
    }
    let groups: Vec<_> = addresses.iter().map(|all| format!("{}={}", all[0].client, peers(all))).collect();
    format!("shards: {{count: {count}, groups: '{}'}}\n", groups.join(","))
}

fn peers(members: &[Addresses]) -> String {
    members.iter().map(|member| member.peer.to_string()).collect::<Vec<_>>().join("+")
}
