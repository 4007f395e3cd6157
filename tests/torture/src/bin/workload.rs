//! The `workload` program: opens or creates the store in the given directory, and reports its contents on standard
//! output. It then runs a `Script` that sets and removes keys, and reports each operation. One script also writes a
//! backup next to the data directory. `kvs_torture::report` defines the format of the reports.
//!
//! Invariants: the program keeps writing after an error, so that the test can detect a write that the store wrongly
//! acknowledges. The program exits when its standard output is closed.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use kvs_engine::{Error, KvStore, KvsEngine as _, Mutation};
use kvs_testing::EngineCalls as _;
use kvs_torture::judge::BACKUP;
use kvs_torture::report::{key_of, stored, unstored, value_of};
use kvs_torture::{Change, Random, Report, Script, Task};

/// The exit code for wrong arguments.
const EXIT_USAGE: u8 = 2;
/// The exit code if the output is closed.
const EXIT_OUTPUT_CLOSED: i32 = 4;
/// Maximum number of changes in a batch.
const MAX_BATCH: u64 = 4;
/// Maximum length of a value in a report, in characters. Every valid value is shorter.
const MAX_REPORTED_CHARS: usize = 1_000;
/// Enough sets to fill more than two of the smallest segments.
const FILLING_SETS: usize = 24;
/// Most operations use only the first `1 / HOT_SHARE` of the keys.
const HOT_SHARE: u64 = 10;
/// Maximum time that a step waits for the background threads to become idle.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let Some(task) = Task::parse(&arguments) else {
        let _ = writeln!(
            std::io::stderr(),
            "workload: invalid arguments; only the tests of kvs-torture should start this program"
        );
        return ExitCode::from(EXIT_USAGE);
    };
    let output = match std::io::stdout().as_fd().try_clone_to_owned() {
        Ok(output) => File::from(output),
        Err(_) => return ExitCode::FAILURE,
    };
    let workload = Workload { task, output, numbers: AtomicU64::new(1), trouble: Mutex::new(None) };
    match workload.run() {
        Ok(()) => {
            let trouble = workload.trouble.lock().unwrap_or_else(PoisonError::into_inner).take();
            workload.report(&Report::End(trouble.unwrap_or_else(|| "ok".to_owned())));
            ExitCode::SUCCESS
        }
        Err(error) => {
            workload.report_trouble("opening", &error);
            workload.report(&Report::End(format!("not-open {}", error_name(&error))));
            ExitCode::FAILURE
        }
    }
}

/// The name of an error in reports.
fn error_name(error: &Error) -> &'static str {
    match error {
        Error::KeyNotFound => "absent",
        Error::TooLarge { .. } => "too-large",
        Error::Corruption { .. } => "corruption",
        Error::Poisoned { .. } => "poisoned",
        Error::NoSpace => "no-space",
        Error::Locked { .. } => "locked",
        Error::WrongFolder { .. } => "wrong-folder",
        Error::Closed => "closed",
        Error::Io { .. } => "io",
        _ => "other",
    }
}

/// Whether all other threads are blocked, according to the kernel.
fn others_are_blocked() -> bool {
    let own = std::fs::read_link("/proc/thread-self").ok();
    let own = own.as_ref().and_then(|path| path.file_name());
    std::fs::read_dir("/proc/self/task").is_ok_and(|tasks| {
        tasks.flatten().filter(|task| Some(task.file_name().as_os_str()) != own).all(|task| {
            // The state follows the thread name, which is in parentheses.
            let stat = std::fs::read_to_string(task.path().join("stat")).unwrap_or_default();
            stat.rsplit(')').next().is_some_and(|rest| rest.starts_with(" S"))
        })
    })
}

struct Workload {
    task: Task,
    /// The standard output. It is unbuffered, so that a kill can't lose a line that was already reported.
    output: File,
    numbers: AtomicU64,
    /// The name of the first error, for the last report. The error `poisoned` replaces any other.
    trouble: Mutex<Option<String>>,
}

impl Workload {
    fn report(&self, report: &Report) {
        if (&self.output).write_all(format!("{report}\n").as_bytes()).is_err() {
            std::process::exit(EXIT_OUTPUT_CLOSED);
        }
    }

    /// Reports an error with its name in brackets, so that tests need not match the error's message.
    fn report_trouble(&self, what: &str, error: &Error) {
        self.report(&Report::Trouble(format!("{what}: [{}] {error}", error_name(error))));
    }

    fn phase(&self, name: &str) {
        self.report(&Report::Phase(name.to_owned()));
    }

    fn run(&self) -> Result<(), Error> {
        self.phase("open");
        match self.task.script {
            Script::Probe => {
                let store = self.open()?;
                self.phase("probe");
                self.write(&store, vec![Change::Set(0)]);
                self.close(&store);
            }
            Script::EveryOperation => self.every_operation()?,
            Script::Short => self.short()?,
            Script::Mixed => self.mixed()?,
            Script::Read => {
                let store = self.open()?;
                loop {
                    (0..self.task.keys).for_each(|key| self.read(&store, key));
                }
            }
        }
        Ok(())
    }

    /// Opens the store and reports its contents.
    fn open(&self) -> Result<KvStore, Error> {
        let store = KvStore::open_with(&self.task.directory, self.task.options())?;
        self.report(&Report::Opened(store.stats().torn_bytes));
        for key in 0..self.task.keys {
            let value = store.get(key_of(key))?.map(|value| self.value_in(&value));
            self.report(&Report::Value(key, value));
        }
        self.report(&Report::Dumped);
        Ok(store)
    }

    fn close(&self, store: &KvStore) {
        let closed = store.close();
        self.check("closing", closed);
    }

    /// If `result` is an error, reports it. Used for calls that have no operation number.
    fn check(&self, what: &str, result: Result<(), Error>) {
        if let Err(error) = result {
            self.report_trouble(what, &error);
            self.record_error(&error);
        }
    }

    fn record_error(&self, error: &Error) {
        let mut trouble = self.trouble.lock().unwrap_or_else(PoisonError::into_inner);
        if trouble.is_none() || matches!(error, Error::Poisoned { .. }) {
            *trouble = Some(error_name(error).to_owned());
        }
    }

    /// Applies changes, and reports both the intent and the result. Returns whether the store accepts more operations.
    fn write(&self, store: &KvStore, changes: Vec<Change>) -> bool {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        let value = || stored(&value_of(self.task.run, number), self.task.value_bytes).into_bytes();
        self.report(&Report::Intent(number, changes.clone()));
        let result = match changes[..] {
            [Change::Set(key)] => store.set(key_of(key), value()),
            [Change::Remove(key)] => store.remove(key_of(key)),
            _ => store.write_batch(
                changes
                    .iter()
                    .map(|change| match *change {
                        Change::Set(key) => Mutation::Set { key: key_of(key).into(), value: value() },
                        Change::Remove(key) => Mutation::Remove { key: key_of(key).into() },
                    })
                    .collect(),
            ),
        };
        match result {
            Ok(()) => self.report(&Report::Done(number)),
            Err(error) => {
                let name = error_name(&error).to_owned();
                match error {
                    Error::KeyNotFound => self.report(&Report::Refused(number, name)),
                    Error::NoSpace | Error::Closed | Error::TooLarge { .. } => {
                        self.record_error(&error);
                        self.report(&Report::Refused(number, name));
                    }
                    _ => {
                        self.record_error(&error);
                        self.report(&Report::Failed(number, name));
                        return false;
                    }
                }
            }
        }
        true
    }

    /// Removes the padding of a stored value, and shortens the value for a report.
    fn value_in(&self, bytes: &[u8]) -> String {
        let text = String::from_utf8_lossy(bytes);
        unstored(&text, self.task.value_bytes).chars().take(MAX_REPORTED_CHARS).collect()
    }

    /// Reads a key and reports its value. The oracle then requires that value to be durable.
    fn read(&self, store: &KvStore, key: usize) {
        match store.get(key_of(key)) {
            Ok(Some(value)) => self.report(&Report::Read(key, self.value_in(&value))),
            Ok(None) => {}
            Err(error) => {
                self.record_error(&error);
                self.report_trouble("reading", &error);
            }
        }
    }

    /// Runs every kind of operation on one thread, in a fixed order that varies slightly with the seed.
    ///
    /// With an odd seed, each step waits until the background threads are idle, so that every run makes the same calls
    /// in the same order. With an even seed, the background threads run concurrently.
    fn every_operation(&self) -> Result<(), Error> {
        let mut random = Random::new(self.task.seed);
        let keys = self.task.keys;
        let mut key = || usize::try_from(random.below(keys as u64)).unwrap_or(0);
        let step = |store: &KvStore, changes: Vec<Change>| {
            self.write(store, changes);
            self.wait_until_idle();
        };
        let store = self.open()?;
        self.wait_until_idle();
        self.phase("set");
        (0..keys.min(6)).for_each(|key| step(&store, vec![Change::Set(key)]));
        self.phase("remove");
        (3..6).for_each(|key| step(&store, vec![Change::Remove(key)]));
        self.phase("batch");
        step(&store, vec![Change::Set(0), Change::Remove(1), Change::Set(2)]);
        step(&store, vec![Change::Remove(0), Change::Set(1), Change::Set(4)]);
        self.phase("rotate");
        (0..FILLING_SETS).for_each(|_| step(&store, vec![Change::Set(key())]));
        self.read(&store, 0);
        self.phase("compact");
        self.check("compacting", store.compact());
        self.wait_until_idle();
        self.phase("set");
        step(&store, vec![Change::Set(key())]);
        step(&store, vec![Change::Remove(key())]);
        self.phase("flush");
        self.check("flushing", store.flush());
        self.phase("backup");
        let copy = store.backup(self.task.directory.with_file_name(BACKUP), &[]).map(|_| ());
        self.check("making a backup", copy);
        self.phase("close");
        self.close(&store);
        drop(store);
        self.phase("open");
        let store = self.open()?;
        self.wait_until_idle();
        self.phase("set");
        step(&store, vec![Change::Set(key())]);
        self.phase("close");
        self.close(&store);
        Ok(())
    }

    /// Runs sets that rotate segments, a removal, a compaction, a clean shutdown and a restart. This script makes few
    /// system calls, even with large values.
    fn short(&self) -> Result<(), Error> {
        let step = |store: &KvStore, changes: Vec<Change>| {
            self.write(store, changes);
            self.wait_until_idle();
        };
        let store = self.open()?;
        self.wait_until_idle();
        self.phase("rotate");
        (0..3 * self.task.keys).for_each(|number| step(&store, vec![Change::Set(number % self.task.keys)]));
        self.phase("remove");
        step(&store, vec![Change::Remove(1)]);
        self.phase("compact");
        self.check("compacting", store.compact());
        self.wait_until_idle();
        self.phase("close");
        self.close(&store);
        drop(store);
        self.phase("open");
        let store = self.open()?;
        self.wait_until_idle();
        self.phase("set");
        step(&store, vec![Change::Set(0)]);
        self.phase("close");
        self.close(&store);
        Ok(())
    }

    /// With an odd seed, waits until all other threads are blocked.
    fn wait_until_idle(&self) {
        if self.task.seed.is_multiple_of(2) {
            return;
        }
        let deadline = Instant::now() + IDLE_TIMEOUT;
        while Instant::now() < deadline && !others_are_blocked() {
            std::thread::sleep(Duration::from_micros(200));
        }
    }

    /// Runs random operations on many threads, until each thread has done `task.operations` or the store is poisoned.
    fn mixed(&self) -> Result<(), Error> {
        let store = self.open()?;
        self.phase("mixed");
        let store = Arc::new(store);
        std::thread::scope(|scope| {
            for writer in 0..self.task.writers {
                let store = Arc::clone(&store);
                scope.spawn(move || {
                    let mut random = Random::new(self.task.seed.wrapping_mul(1_000).wrapping_add(writer));
                    for _ in 0..self.task.operations {
                        if !self.random_operation(&store, &mut random) {
                            return;
                        }
                    }
                });
            }
        });
        self.phase("close");
        self.close(&store);
        Ok(())
    }

    fn random_operation(&self, store: &KvStore, random: &mut Random) -> bool {
        let keys = self.task.keys as u64;
        // Most operations use a few hot keys. A cold key's value then stays in a rarely compacted segment, while its
        // tombstone lands in a segment that is compacted soon.
        let key = |random: &mut Random| {
            let limit = if random.below(8) == 0 { keys } else { keys / HOT_SHARE };
            usize::try_from(random.below(limit.max(1))).unwrap_or(0)
        };
        let chance = random.below(100);
        if chance < 5 {
            self.read(store, key(random));
            return true;
        }
        let changes = match chance {
            5..20 => vec![Change::Remove(key(random))],
            20..30 => {
                let mut changes: Vec<Change> = Vec::new();
                for _ in 0..2 + random.below(MAX_BATCH - 1) {
                    let key = key(random);
                    if changes.iter().all(|change| change.key() != key) {
                        changes.push(if random.below(4) == 0 { Change::Remove(key) } else { Change::Set(key) });
                    }
                }
                changes
            }
            _ => vec![Change::Set(key(random))],
        };
        self.write(store, changes)
    }
}
