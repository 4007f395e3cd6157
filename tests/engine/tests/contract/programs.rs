//! Guarantees of `KvsEngine::run`: a program is one atomic step.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use kvs_engine::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
use kvs_engine::{
    Action, Backend, Completion, Draft, Error, Expected, KvsEngine, Measure, Observer, Operation, Options, Outcome,
    Program, Result, Run, Work,
};
use kvs_testing::EngineCalls as _;

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{get, set};
use crate::contract::values::Gate;

/// How long a test waits for a result.
const TIMEOUT: Duration = Duration::from_secs(60);
const ACCOUNTS: usize = 4;

/// A program that does not declare its keys.
pub(crate) struct Script<F> {
    pub(crate) is_read_only: bool,
    pub(crate) code: F,
}

impl<F: Fn(&mut Draft<'_>) -> Result<Outcome> + Send + Sync + 'static> Program for Script<F> {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        None
    }

    fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        (self.code)(draft)
    }
}

fn start(
    engine: &impl Backend,
    is_read_only: bool,
    code: impl Fn(&mut Draft<'_>) -> Result<Outcome> + Send + Sync + 'static,
) -> Receiver<Result<Outcome>> {
    let (sender, result) = channel();
    engine.begin(Run::now(
        Work::Program(Box::new(Script { is_read_only, code })),
        Completion::call(move |result| drop(sender.send(result))),
    ));
    engine.kick();
    result
}

/// Runs a program and waits for its result.
pub(crate) fn run(
    engine: &impl Backend,
    code: impl Fn(&mut Draft<'_>) -> Result<Outcome> + Send + Sync + 'static,
) -> Result<Outcome> {
    start(engine, false, code).recv_timeout(TIMEOUT).unwrap()
}

fn add(draft: &mut Draft<'_>, account: usize, by: i64) -> Result<i64> {
    let key = format!("account {}", account % ACCOUNTS).into();
    match draft.apply(Operation::Update { key, condition: Expected::Anything, action: Action::Add { by } })? {
        Outcome::Number(balance) => Ok(balance),
        other => panic!("{other:?}"),
    }
}

pub(crate) fn programs_with_undeclared_keys_preserve_the_total<F: Fixture>() {
    const ROUNDS: usize = 15;
    let fixture = F::new();
    let engine = fixture.open();
    let transfer = |from| {
        move |draft: &mut Draft<'_>| {
            let plain = draft.apply(get("plain"))?;
            add(draft, from, -7)?;
            // Give other threads time to interfere.
            thread::sleep(Duration::from_micros(200));
            add(draft, from + 1, 7)?;
            assert_eq!(draft.apply(get("plain"))?, plain, "a set ran during the program");
            draft.apply(set("between", "never visible"))?;
            draft.remove(b"between")?;
            (0..ACCOUNTS).map(|account| add(draft, account, 0)).sum::<Result<_>>().map(Outcome::Number)
        }
    };
    thread::scope(|scope| {
        let engine = &engine;
        let transfers = (0..ACCOUNTS - 1).map(|from| {
            scope.spawn(move || {
                (0..ROUNDS).for_each(|_| assert_eq!(run(engine, transfer(from)), Ok(Outcome::Number(0))))
            })
        });
        let transfers: Vec<_> = transfers.collect();
        for round in (0..).take_while(|_| transfers.iter().any(|thread| !thread.is_finished())) {
            engine.set("plain", round.to_string()).unwrap();
            assert_eq!(engine.get("plain").unwrap(), Some(round.to_string().into()));
            assert_eq!(engine.get("between").unwrap(), None);
        }
    });
    let balances: Vec<_> = (0..ACCOUNTS).map(|account| engine.add(format!("account {account}"), 0).unwrap()).collect();
    assert_eq!(balances, [-105, 0, 0, 105]);
}

pub(crate) fn panic_in_a_program_changes_nothing_and_releases_its_keys<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    engine.set("key", "old").unwrap();
    let panics = |draft: &mut Draft<'_>| draft.apply(set("key", "half")).map(|_| panic!("a panic injected by a test"));
    assert!(catch_unwind(AssertUnwindSafe(|| run(&engine, panics))).is_err());
    assert_eq!((engine.get("key").unwrap(), engine.fatal()), (Some(b"old".to_vec()), None));
    // Write on another thread, so that a deadlock fails the test.
    let ((sender, written), writer) = (channel(), engine.clone());
    thread::spawn(move || sender.send(writer.set("key", "new")));
    assert_eq!(written.recv_timeout(TIMEOUT), Ok(Ok(())));
    assert_eq!(run(&engine, |draft| draft.apply(get("key"))), Ok(Outcome::Value(Some(b"new".to_vec()))));
}

pub(crate) fn program_over_the_batch_limit_changes_nothing<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    let result = run(&engine, |draft| {
        for key in 0..MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES {
            draft.apply(Operation::Set { key: key.to_string().into(), value: vec![0; DEFAULT_MAX_VALUE_BYTES] })?;
        }
        Ok(Outcome::Done)
    });
    assert!(matches!(result, Err(Error::TooLarge { what: Measure::Batch, .. })), "{result:?}");
    assert_eq!(engine.count(None).unwrap(), 0);
}

pub(crate) fn read_only_program_waits_until_its_reads_are_durable<F: Fixture>() {
    let fixture = F::new();
    let gate = Arc::new(Gate::default());
    let observer = Arc::clone(&gate) as Arc<dyn Observer>;
    let engine = fixture.try_open_with(Options { observer, ..Options::default() }).unwrap();
    engine.set("goes", "old").unwrap();
    let closed = gate.0.lock().unwrap();
    engine.submit(set("comes", "new"), Completion::call(drop));
    engine.submit(Operation::Remove { key: b"goes".to_vec() }, Completion::call(drop));
    let results = ["comes", "goes"].map(|key| start(&engine, true, move |draft| draft.apply(get(key))));
    assert!(results.iter().all(|result| result.try_recv().is_err()));
    drop(closed);
    let results = results.map(|result| result.recv_timeout(TIMEOUT).unwrap());
    assert_eq!(results, [Ok(Outcome::Value(Some(b"new".to_vec()))), Ok(Outcome::Value(None))]);
}
