//! Backs up and restores a store with two shards.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_protocol::refusal::Refusal;
use kvs_protocol::shards::{Map, Shard, Status};
use kvs_protocol::{Answer, BackupEnd, BackupPart, Response};
use serde_json::{Value, json};

use crate::support::s3::S3;
use crate::support::shards::Shards;
use crate::support::{Outcome, Server, client, fake, programs, run, until};

/// A key of shard 0, and one of shard 1. Their slots are 3300 and 15495.
const KEYS: [&str; 2] = ["b", "a"];

fn ask(addr: SocketAddr, request: &Value) -> Value {
    let mut stream = TcpStream::connect(addr).unwrap();
    writeln!(stream, "{request}").unwrap();
    serde_json::from_str(&BufReader::new(stream).lines().next().unwrap().unwrap()).unwrap()
}

/// Repeats a request until one of the servers runs it. Returns the result.
fn ask_owner(servers: &[Server], request: &Value) -> Value {
    until("a shard serves the key", || servers.iter().find_map(|it| ask(it.addr, request).get("ok").cloned()))
}

fn set_all(servers: &[Server], value: &str) {
    KEYS.iter().for_each(|key| drop(ask_owner(servers, &json!({"set": {"key": key, "value": value}}))));
}

fn get_all(servers: &[Server]) -> [Value; 2] {
    KEYS.map(|key| ask_owner(servers, &json!({"get": {"key": key}})))
}

/// Runs the commands of both programs in a directory, with an S3 server if there is one.
struct Scene {
    here: tempfile::TempDir,
    s3: Option<S3>,
}

impl Scene {
    fn run(&self, line: &str) -> Outcome {
        let mut words = line.split(' ');
        let mut command = kvs_testing::clean_command(programs().join(words.next().unwrap()));
        self.s3.iter().for_each(|s3| s3.configure(&mut command));
        run(command.args(words).current_dir(self.here.path()))
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        let outcome = self.run(line);
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
        serde_json::from_str(outcome.text()).unwrap()
    }

    /// Backs up into `root`, whose files are in `files`, and restores from there.
    fn back_up_and_restore(&self, root: &str, files: &Path) {
        let (here, store) = (self.here.path(), Shards::new(2));
        let mut servers = store.start_all(here, "first-");
        let backup = |shard: usize, rest: &str| {
            format!("kvs-client -o json --addr {} backup {root}/{rest}", store.clients[shard])
        };
        set_all(&servers, "monday");
        self.json(&backup(0, "monday --parents"));
        set_all(&servers, "tuesday");
        // An interrupted backup has left a part behind.
        let remains = files.join(if self.s3.is_some() { "tuesday/shard-2" } else { "tuesday.partial/shard-2" });
        fs::create_dir_all(&remains).unwrap();
        fs::write(remains.join("BACKUP"), "").unwrap();
        self.s3.iter().for_each(|s3| s3.write("orders/tuesday.partial", ""));
        let made = self.json(&backup(1, "tuesday --remove monday"));
        assert_eq!(made["shards"], json!([0, 1]));
        assert!(!files.join("monday").exists() && !files.join("tuesday/shard-2").exists());
        let checked =
            Command::new("sha256sum").args(["--quiet", "--check", "tuesday.sha256"]).current_dir(files).status();
        assert!(checked.unwrap().success());

        let mut reused = self.json(&backup(1, "tuesday --reuse"));
        reused.as_object_mut().unwrap().remove("made_at").unwrap();
        // Only a new backup counts the keys, here those of both shards.
        reused["keys"] = 2.into();
        assert_eq!(reused, made);
        let listed = self.json(&format!("kvs-client -o json backups {root}"));
        assert_eq!(
            ["path", "store", "storeId", "bytes", "lastSequence"].map(|field| &listed[field]),
            [&json!("tuesday"), &json!("shop/orders"), &made["store_id"], &made["bytes"], &made["last_sequence"]]
        );

        // Shard 1 loses its data. The store has no complete backup until the shard is restored.
        set_all(&servers, "wednesday");
        servers.pop().unwrap().kill();
        assert_ne!(self.run(&backup(0, "wednesday")).code, Some(0));
        let restore = |shard: usize, to: &str| {
            let store = if shard == 0 { "shop/orders".to_owned() } else { format!("shop/orders-s{shard}") };
            self.json(&format!(
                "kvs-server restore --json --from {root} --newest --shard {shard} --store {store} --data-dir {to}"
            ))
        };
        assert_eq!(restore(1, "alone")["backup"], "tuesday");
        servers.push(store.start(1, &here.join("alone")));
        assert_eq!(get_all(&servers), ["wednesday", "tuesday"]);
        drop(servers);

        // The whole store returns at other addresses, and with one more shard.
        let empty = [0, 1, 2].map(|shard| restore(shard, &format!("second-{shard}"))["empty"] == true);
        assert_eq!(empty, [false, false, true]);
        assert_eq!(get_all(&Shards::new(3).start_all(here, "second-")), ["tuesday", "tuesday"]);
        assert_eq!(restore(0, "second-0")["restoredBefore"], true);
        assert_eq!(restore(2, "second-2")["restoredBefore"], true);
    }
}

#[test]
fn one_backup_in_a_directory_restores_one_shard_or_all() {
    let scene = Scene { here: tempfile::tempdir().unwrap(), s3: None };
    scene.back_up_and_restore("orders", &scene.here.path().join("orders"));
    assert_eq!(scene.json("kvs-server verify --json --data-dir orders/tuesday")["sound"], true);
    let list = scene.here.path().join("orders/tuesday/BACKUP");
    fs::write(&list, fs::read_to_string(&list).unwrap().replace("\"shard\":1", "\"shard\":3")).unwrap();
    let restore = "kvs-server restore --from orders/tuesday --shard 1 --data-dir third";
    scene.run(restore).assert_fails_naming(65, &["tuesday/BACKUP", "SHA-256"]);
}

#[cfg(feature = "object-storage")]
#[test]
#[ignore = "needs an S3 server"]
fn one_backup_in_a_bucket_restores_one_shard_or_all() {
    let s3 = S3::start(&[]);
    let files = s3.file("orders");
    Scene { here: tempfile::tempdir().unwrap(), s3: Some(s3) }.back_up_and_restore("s3://backups/orders", &files);
}

/// A fake shard. Shard 1 gives 100 slots to shard 0 when it gets its first request for a backup, so after shard 0 has
/// sent its part. The only file of a part has the slots of the shard.
fn fake_shard(number: u32, first: Option<SocketAddr>, has_moved: Arc<AtomicBool>) -> SocketAddr {
    let respond = move |line: &str, own: SocketAddr| {
        let request: Value = serde_json::from_str(line).unwrap();
        let is_backup = request.get("backup").is_some();
        has_moved.fetch_or(is_backup && request["shard"] == 1, Ordering::SeqCst);
        let epoch = u64::from(has_moved.load(Ordering::SeqCst));
        let slots = [["0-99", "100-16383"], ["0-199", "200-16383"]][usize::from(epoch == 1)];
        let shard = |number: u32, addr: SocketAddr| Shard {
            number,
            address: addr.to_string(),
            members: Vec::new(),
            slots: slots[number as usize].parse().unwrap(),
        };
        let map = Map { epoch, shards: vec![shard(0, first.unwrap_or(own)), shard(1, own)], ..Map::default() };
        let status = Status { number, slots: shard(number, own).slots, map: Some(map), ..Status::default() };
        let data = slots[number as usize].as_bytes();
        let end = BackupEnd { files: 1, bytes: data.len() as u64, crc32c: crc32c::crc32c(data), last_sequence: 1 };
        let json = match () {
            () if request.get("ping").is_some() => json!({"ok": "pong"}),
            () if !is_backup => json!({"ok": {"shards": status}}),
            () if request["shard"].is_null() => {
                json!({"error": {"code": "invalid_request", "message": Refusal::NeedsShard.opening()}})
            }
            () => {
                let mut lines = Vec::new();
                for part in
                    [BackupPart::File("slots".to_owned()), BackupPart::Data(data.to_vec()), BackupPart::End(end)]
                {
                    Response { body: Ok(Answer::Part(part)), id: None }.encode(&mut lines);
                }
                return lines;
            }
        };
        format!("{json}\n").into_bytes()
    };
    fake::listen(move |mut stream| {
        let (respond, lines) = (respond.clone(), BufReader::new(stream.try_clone().unwrap()).lines());
        std::thread::spawn(move || {
            lines.map_while(Result::ok).try_for_each(|line| stream.write_all(&respond(&line, stream.local_addr()?)))
        });
    })
}

#[test]
fn a_handover_between_two_parts_starts_the_backup_again() {
    let (here, has_moved) = (tempfile::tempdir().unwrap(), Arc::new(AtomicBool::new(false)));
    let second = fake_shard(1, Some(fake_shard(0, None, Arc::clone(&has_moved))), has_moved);
    let outcome = run(client(["--addr", &second.to_string(), "backup", "monday"]).current_dir(here.path()));
    assert!(outcome.text().contains("--shard NUMBER"), "{}", outcome.errors);
    let slots =
        [0, 1].map(|shard| fs::read_to_string(here.path().join(format!("monday/shard-{shard}/slots"))).unwrap());
    assert_eq!(slots, ["0-199", "200-16383"]);
}
