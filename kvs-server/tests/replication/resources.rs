//! Tests a single server and a group under a real memory limit, and on real full volumes.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::process::Command;

use kvs_load::ControlGroup;
use kvs_torture::{FileSystem, LoopMount};
use serde_json::json;
use tempfile::TempDir;

use crate::replication::group::{MEMBERS, Members, poll, server_program};
use crate::replication::stores::{follower, store_of};
use crate::support::{Process, Wire, code_of, until};
use kvs_testing::resp::Reply::{Array, Number};
use kvs_testing::resp::{self, Client, is_error, is_error_with, ok};

/// The command for a server that joins a cgroup first, because it reads its limit at the start.
fn server_in(group: &ControlGroup) -> Command {
    let mut command = Command::new("/bin/sh");
    command.env_clear().args(["-c", r#"echo $$ >"$0" && exec "$@""#]).arg(group.procs_file()).arg(server_program());
    command
}

/// Servers that each run under a memory limit.
pub(super) struct LimitedStore {
    pub(super) members: Members,
    pub(super) groups: Vec<ControlGroup>,
    /// Files on a tmpfs would count as memory.
    _disks: [TempDir; MEMBERS],
}

impl LimitedStore {
    pub(super) fn start(name: &str, count: usize, limit_bytes: u64, arguments: &[&'static str]) -> Self {
        let limit = |number| ControlGroup::new(&format!("{name}-{count}-{number}"), Some(limit_bytes)).unwrap();
        let groups: Vec<ControlGroup> = (0..count).map(limit).collect();
        let disks = [(); MEMBERS].map(|()| tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap());
        let members = store_of(count, arguments);
        for (number, group) in groups.iter().enumerate() {
            std::os::unix::fs::symlink(&disks[number], members.data(number)).unwrap();
            let mut command = server_in(group);
            command.args(members.command(number).get_args()).current_dir(&members.directory);
            *members.processes[number].write().unwrap() = Some(Process::spawn(&mut command));
        }
        members.wait_until_ready();
        Self { members, groups, _disks: disks }
    }

    /// Whether the kernel has ended a server.
    pub(super) fn has_kills(&self) -> bool {
        self.groups.iter().any(|group| group.kills().unwrap() > 0)
    }
}

#[test]
#[ignore = "needs root, for cgroups"]
fn a_request_whose_changes_would_exceed_the_memory_limit_changes_nothing() {
    let repeating = |times: u32, words| format!("for n = 1, {times} do redis.pcall({words}) end return 1");
    for count in [1, MEMBERS] {
        let store = LimitedStore::start("kvs-changes", count, 48 << 20, &["--max-script-ms", "60000"]);
        let mut client = Client::connect(store.members.addrs[follower(&store.members)]);
        for script in [
            repeating(100_000, "'SET', n, 1, 'EX', 3600"),
            repeating(100_000, "'HSET', n, 'field', 1"),
            repeating(15_000, "'RPUSH', 'list', string.rep('x', 1000)"),
            // JSON needs six bytes for each of these.
            repeating(4_000, r"'SET', n, string.rep('\1', 1000)"),
        ] {
            let reply = client.ask(&["EVAL", &script, "0"]);
            assert!(is_error_with(&reply, &["raise the server's memory limit"]), "{script}: {reply:?}");
            assert_eq!(client.ask(&["DBSIZE"]), Number(0), "{script}");
        }
        assert_eq!(client.ask(&["EVAL", &repeating(10_000, "'SET', n, 1"), "0"]), Number(1));
        assert_eq!(client.ask(&["DBSIZE"]), Number(10_000));
        assert!(!store.has_kills());
    }
}

#[test]
#[ignore = "needs root, for cgroups"]
fn large_replies_wait_for_memory_instead_of_failing_or_exceeding_the_limit() {
    for count in [1, MEMBERS] {
        let limit = |number| ControlGroup::new(&format!("kvs-replies-{number}"), Some(64 << 20)).unwrap();
        let groups: Vec<ControlGroup> = (0..count).map(limit).collect();
        let members = store_of(count, &["--limits-in-flight-bytes", "8000000"]);
        members.start_all();
        for (number, group) in groups.iter().enumerate() {
            std::fs::write(group.procs_file(), members.with(number, |server| server.pid().to_string())).unwrap();
        }
        let (addr, element) = (members.addrs[follower(&members)], "x".repeat(500_000));
        assert_eq!(Client::connect(addr).ask(&["RPUSH", "list", &element, &element]), Number(2));
        let read = resp::command(&["LRANGE", "list", "0", "-1"]);
        let script = resp::command(&["EVAL", "return redis.call('LRANGE', 'list', 0, -1)", "0"]);
        for (request, clients, depth) in [(&read, 1, 80), (&script, 80, 1)] {
            let ask = || {
                let mut client = Client::connect(addr);
                client.send(request.repeat(depth));
                (0..depth).for_each(|_| assert!(matches!(client.reply(), Some(Array(items)) if items.len() == 2)));
            };
            std::thread::scope(|scope| (0..clients).for_each(|_| drop(scope.spawn(ask))));
        }
        assert!(groups.iter().all(|group| group.kills().unwrap() == 0));
    }
}

#[test]
#[ignore = "needs root, for cgroups"]
fn the_memory_of_a_script_returns_to_the_kernel_under_a_small_limit() {
    let (group, directory) = (ControlGroup::new("kvs-freed", Some(256 << 20)).unwrap(), tempfile::tempdir().unwrap());
    let mut command = server_in(&group);
    command.args(["--addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--max-script-ms", "40000", "--data-dir"]);
    let server = Process::spawn(command.arg(directory.path()));
    let held_kib = || -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
        status.split_once("RssAnon:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
    };
    let (mut client, before_kib) = (Client::connect(server.addr), held_kib());
    let script = "local jobs, job = {}, string.rep('j', 4000) for n = 1, 8000 do jobs[n] = job end return jobs";
    assert!(matches!(client.ask(&["EVAL", script, "0"]), Array(_)));
    until("the memory has returned", || (held_kib() < before_kib + 16_000).then_some(()));
}

#[test]
fn a_member_without_file_descriptors_does_not_report_a_full_disk() {
    let members = Members::new(tempfile::tempdir().unwrap(), None, 1);
    members.start_all();
    let (mut writer, mut observer) = (Wire::connect(members.addrs[0]), Wire::connect(members.addrs[0]));
    for client in [&mut writer, &mut observer] {
        client.ask(r#"{"ping":{}}"#);
    }
    members.with(0, |server| server.allow_descriptors(0, 1_024)).unwrap();
    // The member needs a new file when it begins the segment that it has prepared.
    let set = json!({"set": {"key": "key", "value": "x".repeat(100_000)}}).to_string();
    let refusal = until("a write is refused", || Some(writer.ask(&set)).filter(|line| line.contains("error")));
    assert!(code_of(&refusal) == "busy" && refusal.contains("ulimit"), "{refusal}");
    assert!(observer.ask(r#"{"info":{}}"#).contains(r#""readOnly":false"#));
    members.with(0, |server| server.allow_descriptors(1_024, 1_024)).unwrap();
    until("writes resume", || (!writer.ask(&set).contains("error")).then_some(()));
}

#[test]
fn large_requests_of_many_clients_wait_for_memory() {
    let store = store_of(1, &["--limits-in-flight-bytes", "8000000"]);
    store.start_all();
    let (request, connected) = (resp::command(&["SET", "key", &"x".repeat(1_000_000)]), std::sync::Barrier::new(24));
    let send = || {
        let mut client = Client::connect(store.addrs[0]);
        connected.wait();
        client.send(&request[..500_000]);
        std::thread::sleep(std::time::Duration::from_millis(1_500));
        client.send(&request[500_000..]);
        assert_eq!(client.reply(), Some(ok()));
    };
    std::thread::scope(|scope| (0..24).for_each(|_| drop(scope.spawn(send))));
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn workers_finish_their_jobs_on_a_full_volume_while_producers_are_refused() {
    let add = "redis.call('XADD', 'events', 'MAXLEN', 10, '*', 'job', 'added') return redis.call('LPUSH', 'waiting', string.rep('x', 2e5))";
    let take = "redis.call('SET', 'lock', 1) redis.call('LMOVE', 'waiting', 'active', 'RIGHT', 'LEFT') return 1";
    let renew = "redis.call('SET', 'lock', 2) return 1";
    let finish = "redis.call('RPOP', 'active') redis.call('XADD', 'events', 'MAXLEN', 10, '*', 'job', 'done') return 1";
    for (count, mebibytes) in [(1, 64), (MEMBERS, 128)] {
        let disks: Vec<_> = (0..count).map(|_| LoopMount::new(FileSystem::Ext4Ordered, mebibytes).unwrap()).collect();
        let members = store_of(count, &[]);
        for (number, disk) in disks.iter().enumerate() {
            std::fs::create_dir(disk.directory().join("data")).unwrap();
            std::os::unix::fs::symlink(disk.directory().join("data"), members.data(number)).unwrap();
        }
        members.start_all();
        let mut client = Client::connect(members.addrs[follower(&members)]);
        let (mut eval, mut jobs) = (|script| client.ask(&["EVAL", script, "0"]), 0);
        let refusal = loop {
            match eval(add) {
                Number(length) => jobs = length,
                reply => break reply,
            }
        };
        assert!(jobs > 50 && is_error(&refusal, "MISCONF"), "{jobs} jobs, then {refusal:?}");
        let mut worker = Client::connect(members.addrs[follower(&members)]);
        assert_eq!(worker.ask(&["HSET", "worker", "state", "busy"]), Number(1));
        assert_eq!(worker.ask(&["SET", "mutex", "1", "NX", "PX", "9000"]), ok());
        for job in 0..jobs {
            [take, renew, finish]
                .into_iter()
                .for_each(|script| assert_eq!(eval(script), Number(1), "{job} of {jobs}: {script}"));
        }
        poll("producers are served again", || (eval(add) == Number(1)).then_some(()));
    }
}
