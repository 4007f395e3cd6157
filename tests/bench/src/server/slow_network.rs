//! `SlowNetwork` emulates three hosts for servers. A round trip between them, or from this process, takes 0.5 ms.
//!
//! Invariant: only network namespaces of this process are changed, and all addresses are in the loopback range.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use kvs_bench::Result;
use nix::sched::{CloneFlags, unshare};

use crate::emulator;

/// The number of this process' host. The hosts of servers follow it.
const CLIENT_HOST: u8 = 1;
const LAST_HOST: u8 = 4;

/// Proves that this process has its own network namespace.
#[derive(Debug, Clone, Copy)]
pub struct Isolated(());

/// Moves this process into a new network namespace. Call it before any thread or server starts.
pub fn isolate() -> Result<Isolated> {
    unshare(CloneFlags::CLONE_NEWNET).map_err(|error| format!("a network namespace needs root: {error}"))?;
    shell(Command::new("sh"), NARROW_LOOPBACK)?;
    Ok(Isolated(()))
}

/// Leaves the rest of the loopback range to the emulated hosts.
const NARROW_LOOPBACK: &str = "ip link set lo up && ip address flush dev lo && ip address add 127.0.0.1/32 dev lo";

#[derive(Debug, Clone)]
pub struct Host {
    pub address: Ipv4Addr,
    /// The file of its network namespace.
    pub namespace: PathBuf,
}

pub struct SlowNetwork {
    pub hosts: Vec<Host>,
    emulator: Child,
    /// Each of these processes keeps the namespace of a host.
    keepers: Vec<Child>,
}

impl SlowNetwork {
    /// Compiles the emulator into a directory, and starts it.
    pub fn start(directory: &Path, _: Isolated) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let mut command = child_command();
        command.args(emulator::with_priority()).arg(emulator::compile(directory, "slow_network", &[])?);
        let emulator = start_and_wait(command.arg(LAST_HOST.to_string()))?;
        let mut network = Self { hosts: Vec::new(), emulator, keepers: Vec::new() };
        shell(Command::new("sh"), &connect(CLIENT_HOST))?;
        for number in CLIENT_HOST + 1..=LAST_HOST {
            network.add_host(number)?;
        }
        Ok(network)
    }

    fn add_host(&mut self, number: u8) -> Result<()> {
        let keeper = start_and_wait(child_command().args(["unshare", "--net", "sh", "-c", "echo; exec sleep inf"]))?;
        let pid = keeper.id();
        self.keepers.push(keeper);
        shell(Command::new("sh"), &format!("ip link set host{number} netns {pid}"))?;
        let namespace = format!("/proc/{pid}/ns/net");
        let mut inside = Command::new("nsenter");
        inside.arg(format!("--net={namespace}")).arg("sh");
        shell(inside, &format!("{NARROW_LOOPBACK} && {}", connect(number)))?;
        self.hosts.push(Host { address: address(number), namespace: namespace.into() });
        Ok(())
    }
}

impl Drop for SlowNetwork {
    fn drop(&mut self) {
        for child in std::iter::once(&mut self.emulator).chain(&mut self.keepers) {
            // Ignore errors: the process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

const fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, number)
}

/// The commands that give a host its address.
fn connect(number: u8) -> String {
    let device = format!("host{number}");
    format!(
        "echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet && ip address add {}/24 dev {device} \
         && ip link set {device} mtu 9000 up",
        address(number)
    )
}

/// A command whose arguments name a program that dies with this process.
fn child_command() -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]);
    command
}

/// Starts a program, and waits for its first line.
fn start_and_wait(command: &mut Command) -> Result<Child> {
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut output = BufReader::new(child.stdout.take().expect("the pipe was requested"));
    if output.read_line(&mut String::new())? == 0 {
        return Err(format!("{command:?}: {}", child.wait()?).into());
    }
    Ok(child)
}

fn shell(mut sh: Command, script: &str) -> Result<()> {
    let output = sh.args(["-c", script]).output()?;
    if !output.status.success() {
        return Err(format!("{script}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(())
}
