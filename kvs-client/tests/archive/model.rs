//! Makes mistakes in a seeded order. After each, every form of `--until` must give what the client has recorded, or
//! refuse, and the status must agree. `KVS_SEED` runs one order.

#[cfg(feature = "kubernetes")]
mod backlog;

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use kvs_objects::archive::{Until, time};
use kvs_protocol::archive::Lead;
use kvs_testing::resp::{Client, ok};
use kvs_testing::{Group, Running, ServerProcess, sized};
use serde_json::Value;

use super::{Scene, progress};
use crate::support::{free_address, until_slowly};

#[derive(Debug, Clone, Copy)]
enum Step {
    Flush,
    KillArchiver,
    LoseDisk,
    PutOldDiskBack,
    MoveClock,
    Restore,
    StartCopy,
    Expire,
    Damage,
}
use Step::{Damage, Expire, Flush, KillArchiver, LoseDisk, MoveClock, PutOldDiskBack, Restore, StartCopy};

/// Each key is written once.
type Keys = BTreeSet<String>;

/// The keys that a flush has removed.
struct Flushed {
    keys: Keys,
    /// The number of times that the store had got other data.
    epoch: u32,
    /// Whether the archiver was down, so that the flush may be lost with its disk.
    may_be_lost: bool,
}

struct World {
    server: Option<ServerProcess>,
    archiver: Option<Running>,
    scene: Scene,
    random: fastrand::Rng,
    addresses: [SocketAddr; 2],
    keys: Keys,
    /// The keys on the old disk.
    old_keys: Keys,
    /// Each state of the store, with a time at which the store had it.
    moments: Vec<(u64, Keys)>,
    flushes: Vec<Flushed>,
    epoch: u32,
    /// Whether the present data is an accident; `None` after a restore that may have continued one.
    is_accident: Option<bool>,
    is_damaged: bool,
    /// The distance between a moment and the writes around it.
    margin: Duration,
    /// The numbers of successes and of refusals.
    counts: (u32, u32),
}

impl World {
    fn new(seed: u64) -> Self {
        let scene = Scene::new(None);
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/archive/ahead.c");
        assert!(
            Command::new("cc")
                .args(["-shared", "-fPIC", source, "-o"])
                .arg(scene.path("ahead.so"))
                .status()
                .unwrap()
                .success()
        );
        let mut world = Self {
            server: None,
            archiver: None,
            scene,
            random: fastrand::Rng::with_seed(seed),
            addresses: [free_address(), free_address()],
            keys: Keys::new(),
            old_keys: Keys::new(),
            moments: Vec::new(),
            flushes: Vec::new(),
            epoch: 0,
            is_accident: Some(false),
            is_damaged: false,
            margin: Duration::from_millis(3),
            counts: (0, 0),
        };
        world.start();
        world.start_archiver("1d");
        world.write();
        world.server = None;
        world.scene.copy("data", "old");
        world.old_keys = world.keys.clone();
        world.start();
        world.write();
        world.wait_until_archived();
        world
    }

    fn serve(&self, directory: &str, [addr, peer]: [SocketAddr; 2]) -> ServerProcess {
        let flags = Group::at([peer]).flags(0).join(" ");
        let line = format!("kvs-server --addr {addr} --data-dir {directory} {flags} --admin-addr 127.0.0.1:0");
        let server = ServerProcess::spawn(self.scene.command(&line).env("LD_PRELOAD", self.scene.path("ahead.so")));
        until_slowly("the server is ready", || {
            (self.scene.run(&format!("kvs-client --addr {addr} count")).code == Some(0)).then_some(())
        });
        server
    }

    fn start(&mut self) {
        self.server = Some(self.serve("data", self.addresses));
        self.record();
    }

    fn start_archiver(&mut self, keep: &str) {
        self.archiver = None;
        self.archiver = Some(self.scene.start_archiver(self.addresses[0], &format!("--interval 50ms --keep {keep}")));
        self.wait_until_archived();
    }

    fn wait_until_archived(&self) {
        let since = time::now() + Lead::TOLERANCE_MS;
        until_slowly("the status says that the archive is current", || {
            progress(self.addresses[0]).filter(|it| !it.is_halted && it.range_ms.is_some_and(|(_, end)| end > since))
        });
    }

    fn record(&mut self) {
        sleep(self.margin);
        self.moments.push((time::now(), self.keys.clone()));
        sleep(self.margin);
    }

    fn write(&mut self) {
        let key = format!("key-{}", self.moments.len());
        assert_eq!(Client::connect(self.addresses[0]).run(&format!("SET {key} value")), ok());
        self.keys.insert(key);
        self.record();
    }

    /// Kills the server, and starts it with the keys that `change` has left in its directory.
    fn replace_disk(&mut self, change: impl FnOnce(&Self) -> Keys) {
        self.server = None;
        (self.keys, self.epoch, self.is_accident) = (change(self), self.epoch + 1, Some(true));
        self.start();
    }

    fn take(&mut self, step: Step) {
        match step {
            Flush => {
                assert_eq!(Client::connect(self.addresses[0]).run("FLUSHALL"), ok());
                let keys = std::mem::take(&mut self.keys);
                self.flushes.push(Flushed { keys, epoch: self.epoch, may_be_lost: self.archiver.is_none() });
                self.record();
            }
            KillArchiver => self.archiver = None,
            LoseDisk => {
                self.replace_disk(|world| fs::remove_dir_all(world.scene.path("data")).map(|()| Keys::new()).unwrap())
            }
            PutOldDiskBack => self.replace_disk(|world| {
                world.scene.copy("old", "data");
                world.old_keys.clone()
            }),
            MoveClock => {
                fs::write(self.scene.path("ahead"), "").unwrap();
                assert_eq!(
                    Client::connect(self.addresses[0]).run(&format!("SET {} again", self.keys.last().unwrap())),
                    ok()
                );
                fs::remove_file(self.scene.path("ahead")).unwrap();
                self.margin = Duration::from_millis(Lead::TOLERANCE_MS + 10);
            }
            Restore => self.restore_in_place(),
            StartCopy => self.start_copy(),
            Expire => {
                self.start_archiver("1s");
                sleep(Duration::from_millis(1_500));
                self.start_archiver("1d");
            }
            Damage => {
                // Most files are objects of the log.
                let (mut files, is_of_log) = (files(&self.scene.path("target")), self.random.bool());
                files.retain(|file| (file.extension() == Some("gz".as_ref())) == is_of_log);
                let file = self.random.choice(files).unwrap();
                eprintln!("  {}", file.display());
                let bytes = fs::read(&file).unwrap_or_default();
                self.is_damaged = true;
                // The file may have been a temporary one.
                let _ = if self.random.bool() {
                    fs::write(&file, &bytes[..bytes.len() / 2])
                } else {
                    fs::remove_file(&file)
                };
            }
        }
    }

    /// Goes back to the first of some moments that is not refused.
    fn restore_in_place(&mut self) {
        self.server = None;
        for (at, keys) in self.random.choose_multiple(self.moments.clone(), 4) {
            let line =
                format!("kvs-server restore --replace --from TARGET --until {} --data-dir data", Until::Time(at));
            if self.scene.run(&line).code == Some(0) {
                (self.keys, self.epoch) = (keys, self.epoch + 1);
                self.is_accident = self.is_accident.filter(|is_accident| !is_accident);
                break;
            }
        }
        self.start();
    }

    /// Archives a second store into the same path: a restored one, or the old disk.
    fn start_copy(&mut self) {
        self.start_archiver("1d");
        if self.random.bool() || self.restored(Until::LatestBy(time::now())).is_none() {
            self.scene.copy("old", "copy");
        }
        let copy = self.serve("copy", [free_address(), free_address()]);
        assert_eq!(Client::connect(copy.addr).run("SET of-the-copy value"), ok());
        let _archiver = self.scene.start_archiver(copy.addr, "--interval 500ms");
        until_slowly("the copy reports its mistake", || {
            progress(copy.addr)?.fault(time::now()).filter(|it| it.contains("another store"))
        });
    }

    /// The keys of a restored store; `None` after a refusal.
    fn restored(&mut self, until: Until) -> Option<Keys> {
        let _ = fs::remove_dir_all(self.scene.path("copy"));
        let outcome = self.scene.run(&format!("kvs-server restore --from TARGET --until {until} --data-dir copy"));
        eprint!("  {until}: {}{}", outcome.text(), outcome.errors);
        if outcome.code != Some(0) {
            assert!(outcome.code == Some(2) || self.is_damaged && outcome.code == Some(65));
            self.counts.1 += 1;
            return None;
        }
        self.counts.0 += 1;
        let key = |line| serde_json::from_str::<Value>(line).unwrap()["key"].as_str().unwrap().to_owned();
        let dump = self.scene.succeed("kvs-server dump --data-dir copy");
        Some(kvs_testing::unmarked(&dump).lines().map(key).collect())
    }

    fn check_the_past(&mut self) {
        let number = self.random.usize(..self.moments.len());
        let (at, expected) = self.moments[number].clone();
        match self.restored(Until::Time(at)) {
            Some(keys) => assert_eq!(keys, expected),
            None => {
                let earlier = self.restored(Until::LatestBy(at));
                // A flush removes its keys in one entry here, so each state has a moment.
                assert!(earlier.is_none_or(|keys| self.moments[..=number].iter().any(|(_, had)| *had == keys)));
            }
        }
    }

    fn check_the_present(&mut self) {
        self.wait_until_archived();
        let (now, latest) = (self.restored(Until::Time(self.moments.last().unwrap().0)), self.restored(Until::Latest));
        [&now, &latest].into_iter().flatten().for_each(|keys| assert_eq!(*keys, self.keys));
        if !self.is_damaged {
            assert!(self.is_accident.is_none_or(|is_accident| latest.is_none() == is_accident));
            let has_former_data = progress(self.addresses[0]).unwrap().former_data_ms.is_some();
            assert_eq!(has_former_data, latest.is_none());
            // A disk of an earlier group may be another store, so only `latest@` chooses it.
            let chosen = now.or_else(|| self.restored(Until::LatestBy(time::now())).filter(|_| has_former_data));
            assert_eq!(chosen.as_ref(), Some(&self.keys));
        }
        if let Some(keys) = self.restored(Until::BeforeFlush(None)) {
            // Flushes of the same data within seconds count as one.
            let sure = self.flushes.iter().rfind(|flush| !flush.may_be_lost || flush.epoch == self.epoch);
            assert!(
                self.flushes.iter().any(|flush| flush.keys == keys && Some(flush.epoch) >= sure.map(|it| it.epoch))
            );
        }
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

#[test]
fn a_restore_equals_the_model_or_refuses() {
    let only = std::env::var("KVS_SEED").ok().map(|seed| seed.parse().unwrap());
    for seed in only.map_or(0..sized(1, 10, 60), |seed| seed..seed + 1) {
        let mut world = World::new(seed);
        let mut steps = vec![
            Flush,
            Flush,
            KillArchiver,
            KillArchiver,
            LoseDisk,
            PutOldDiskBack,
            MoveClock,
            Restore,
            Restore,
            StartCopy,
            Expire,
        ];
        world.random.shuffle(&mut steps);
        // Damage excuses any refusal, so it comes late.
        steps.insert(steps.len() - world.random.usize(..3), Damage);
        let mut steps_without_archiver = 0;
        for step in steps {
            eprintln!("seed {seed}: {step:?}");
            world.take(step);
            steps_without_archiver = if world.archiver.is_some() { 0 } else { steps_without_archiver + 1 };
            match steps_without_archiver {
                0 => world.wait_until_archived(),
                1 | 2 => {}
                _ => world.start_archiver("1d"),
            }
            world.write();
            if world.archiver.is_some() {
                world.check_the_present();
            }
            world.check_the_past();
        }
        let (successes, refusals) = world.counts;
        eprintln!("seed {seed}: {successes} restores, {refusals} refusals");
        assert!(3 * successes >= refusals && refusals > 0);
    }
}
