//! Operations that depend on the current value: counters, appends, comparisons, expiry and transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use kvs_engine::limits::DEFAULT_MAX_VALUE_BYTES;
use kvs_engine::{
    Action, Backend, Condition, Error, Expected, Expiry, ExpiryCondition, KvsEngine, Operation, Outcome, Result, Scan,
};
use kvs_testing::EngineCalls as _;

use crate::contract::fixture::Fixture;
use crate::contract::pipeline::{DEADLINE, Pipeline};

/// Number of threads in each test: more than most build machines have cores.
const THREADS: usize = 8;
/// The initial time of the test clocks, in milliseconds.
const BEGIN: u64 = 1_000_000;

fn update(key: &str, condition: Expected, action: Action) -> Operation {
    Operation::Update { key: key.into(), condition, action }
}

fn always(key: &str, action: Action) -> Operation {
    update(key, Expected::Anything, action)
}

fn set(value: &str, expiry: Expiry) -> Action {
    Action::Set { value: value.into(), expiry }
}

fn add(by: i64) -> Action {
    Action::Add { by }
}

fn decimal(by: &str) -> Action {
    Action::AddDecimal { by: by.into() }
}

fn expire(expiry: Expiry, condition: ExpiryCondition) -> Action {
    Action::Expire { expiry, condition }
}

fn text(value: &str) -> Result<Outcome> {
    Ok(Outcome::Value(Some(value.into())))
}

fn transaction(conditions: &[(&str, Expected)], operations: &[Operation]) -> Operation {
    let conditions = conditions.iter().map(|(key, condition)| ((*key).into(), condition.clone())).collect();
    Operation::Transaction { conditions, operations: operations.to_vec(), stops_at_error: false }
}

fn clock() -> Arc<AtomicU64> {
    Arc::new(AtomicU64::new(BEGIN))
}

fn at(milliseconds: u64) -> Expiry {
    Expiry::At(BEGIN + milliseconds)
}

pub(crate) fn update_result_depends_on_the_current_value<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open_at(&clock());
    let is_wrong = |result: &Result<Outcome>| matches!(result, Err(Error::WrongValue { .. }));
    let stored = |stored| Ok(Outcome::Stored(stored));
    let number = |number| Ok(Outcome::Number(number));
    let is = |value: &str| Expected::Value(value.into());
    for (operation, expected) in [
        (always("n", add(5)), number(5)),
        (always("n", add(-7)), number(-2)),
        (Operation::Get { key: b"n".to_vec() }, text("-2")),
        (always("n", decimal("2.1")), text("0.1")),
        (always("n", decimal("0.2")), text("0.3")),
        (always("t", Action::Append { value: b"ab".to_vec() }), number(2)),
        (always("t", Action::Append { value: b"\xff".to_vec() }), number(3)),
        (update("c", Expected::Present, set("1", Expiry::Never)), stored(false)),
        (update("c", Expected::Missing, set("1", Expiry::Never)), stored(true)),
        (update("c", Expected::Missing, set("2", Expiry::Never)), stored(false)),
        (update("c", is("2"), set("3", Expiry::Never)), stored(false)),
        (update("c", is("1"), set("3", Expiry::Never)), stored(true)),
        (update("c", is("1"), Action::Remove), stored(false)),
        (update("c", is("3"), Action::Remove), stored(true)),
        (always("c", Action::Remove), stored(false)),
        (always("c", Action::ReadExpiry), Err(Error::KeyNotFound)),
        (always("c", expire(at(9), ExpiryCondition::Always)), stored(false)),
        (always("e", set("v", at(100))), stored(true)),
        (always("e", Action::ReadExpiry), Ok(Outcome::ExpiresAt(Some(BEGIN + 100)))),
        (always("e", expire(at(50), ExpiryCondition::Later)), stored(false)),
        (always("e", expire(at(200), ExpiryCondition::Earlier)), stored(false)),
        (always("e", expire(at(200), ExpiryCondition::Missing)), stored(false)),
        (always("e", expire(at(200), ExpiryCondition::Later)), stored(true)),
        (always("e", expire(Expiry::Later(5), ExpiryCondition::Always)), stored(true)),
        (always("e", set("w", Expiry::Keep)), stored(true)),
        (always("e", Action::Append { value: b"x".to_vec() }), number(2)),
        (always("e", Action::ReadExpiry), Ok(Outcome::ExpiresAt(Some(BEGIN + 205)))),
        (always("e", expire(Expiry::Never, ExpiryCondition::Always)), stored(true)),
        (always("e", Action::ReadExpiry), Ok(Outcome::ExpiresAt(None))),
        (always("e", expire(at(5), ExpiryCondition::PresentAndEarlier)), stored(false)),
        (always("e", expire(Expiry::Later(5), ExpiryCondition::Always)), stored(false)),
        (always("e", expire(at(5), ExpiryCondition::Earlier)), stored(true)),
        (always("e", expire(at(0), ExpiryCondition::Always)), stored(true)),
        (always("e", Action::ReadExpiry), Err(Error::KeyNotFound)),
    ] {
        assert_eq!(engine.execute(operation.clone()), expected, "{operation:?}");
    }
    engine.set("max", i64::MAX.to_string()).unwrap();
    assert!(is_wrong(&engine.execute(always("max", add(1)))));
    for value in ["", " 1", "+1", "01", "1.0", "x", "9223372036854775808"] {
        engine.set("wrong", value).unwrap();
        assert!(is_wrong(&engine.execute(always("wrong", add(1)))), "{value:?}");
        assert_eq!(engine.get("wrong").unwrap().as_deref(), Some(value.as_bytes()));
    }
    engine.set("long", vec![b'x'; DEFAULT_MAX_VALUE_BYTES]).unwrap();
    let longer = engine.execute(always("long", Action::Append { value: b"x".to_vec() }));
    assert!(matches!(longer, Err(Error::TooLarge { .. })));
}

pub(crate) fn no_addition_is_lost<F: Fixture>() {
    const ROUNDS: usize = 200;
    let fixture = F::new();
    let engine = fixture.open();
    thread::scope(|scope| {
        for _ in 0..THREADS {
            let engine = engine.clone();
            scope.spawn(move || {
                let mut pipeline = Pipeline::new(&engine);
                (0..ROUNDS).for_each(|_| pipeline.submit(always("counter", add(1))));
                let sums: Vec<Outcome> = pipeline.finish().into_iter().map(Result::unwrap).collect();
                assert!(sums.windows(2).all(|pair| matches!(pair, [Outcome::Number(a), Outcome::Number(b)] if a < b)));
            });
        }
    });
    assert_eq!(engine.get("counter").unwrap(), Some((THREADS * ROUNDS).to_string().into_bytes()));
}

pub(crate) fn transaction_is_atomic<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open();
    engine.set("text", "x").unwrap();
    let steps = [
        always("a", add(1)),
        always("a", add(1)),
        always("text", add(1)),
        Operation::Get { key: b"a".to_vec() },
        Operation::Remove { key: b"missing".to_vec() },
        Operation::Take { key: b"a".to_vec() },
        always("b", add(7)),
    ];
    let missing = [("a", Expected::Missing), ("text", Expected::Value(b"x".to_vec()))];
    let Outcome::All(results) = engine.execute(transaction(&missing, &steps)).unwrap() else { panic!("no results") };
    assert_eq!(results[..2], [Ok(Outcome::Number(1)), Ok(Outcome::Number(2))]);
    assert!(matches!(results[2], Err(Error::WrongValue { .. })));
    assert_eq!(results[3..], [text("2"), Err(Error::KeyNotFound), text("2"), Ok(Outcome::Number(7))]);
    assert_eq!((engine.get("a").unwrap(), engine.get("b").unwrap()), (None, Some(b"7".to_vec())));
    let refused = transaction(&[("b", Expected::Present), ("a", Expected::Present)], &steps);
    assert_eq!(engine.execute(refused).unwrap(), Outcome::Stored(false));
    assert_eq!(engine.get("b").unwrap(), Some(b"7".to_vec()));
    let operations = vec![always("c", add(1)), always("text", add(1)), always("c", add(1))];
    let stopping = Operation::Transaction { conditions: Vec::new(), operations, stops_at_error: true };
    let Outcome::All(results) = engine.execute(stopping).unwrap() else { panic!("no results") };
    assert!(matches!(results[..], [Ok(Outcome::Number(1)), Err(Error::WrongValue { .. })]), "{results:?}");
    assert_eq!(engine.get("c").unwrap(), Some(b"1".to_vec()));
    let inner = |condition| transaction(&[("d", condition)], &[always("d", add(1))]);
    let nested = [inner(Expected::Present), inner(Expected::Missing), inner(Expected::Missing), always("d", add(1))];
    let Outcome::All(results) = engine.execute(transaction(&[], &nested)).unwrap() else { panic!("no results") };
    let (refused, done) = (Ok(Outcome::Stored(false)), Ok(Outcome::All(vec![Ok(Outcome::Number(1))])));
    assert_eq!(results, [refused.clone(), done, refused, Ok(Outcome::Number(2))]);
    assert_eq!(engine.execute(transaction(&[], &[])).unwrap(), Outcome::All(Vec::new()));
}

/// Threads move amounts between accounts. Every reader must see the same total.
pub(crate) fn concurrent_transactions_preserve_the_total<F: Fixture>() {
    const ACCOUNTS: usize = 6;
    const ROUNDS: usize = 60;
    let fixture = F::new();
    let engine = fixture.open();
    let account = |number: usize| format!("account-{}", number % ACCOUNTS);
    let sum = |engine: &F::Engine| -> i64 {
        let gets: Vec<Operation> = (0..ACCOUNTS).map(|number| always(&account(number), add(0))).collect();
        let Ok(Outcome::All(results)) = engine.execute(transaction(&[], &gets)) else { panic!("no results") };
        results.into_iter().map(|result| if let Ok(Outcome::Number(number)) = result { number } else { 0 }).sum()
    };
    thread::scope(|scope| {
        for thread in 0..THREADS {
            let engine = engine.clone();
            scope.spawn(move || {
                for round in 0..ROUNDS {
                    let (from, to) = (account(thread + round), account(thread + 3 * round + 1));
                    engine.execute(transaction(&[], &[always(&from, add(-3)), always(&to, add(3))])).unwrap();
                    assert_eq!(sum(&engine), 0);
                }
            });
        }
    });
    assert_eq!(sum(&engine), 0);
}

pub(crate) fn version_condition_detects_a_changed_key<F: Fixture>() {
    let fixture = F::new();
    let engine = fixture.open_at(&clock());
    assert_eq!(engine.version(b"key").unwrap(), 0);
    engine.set("key", "1").unwrap();
    let version = engine.version(b"key").unwrap();
    let guarded = || transaction(&[("key", Expected::Version(version))], &[always("other", add(1))]);
    assert_eq!(engine.execute(guarded()).unwrap(), Outcome::All(vec![Ok(Outcome::Number(1))]));
    engine.execute(always("key", expire(at(500), ExpiryCondition::Always))).unwrap();
    assert_eq!(engine.execute(guarded()).unwrap(), Outcome::Stored(false));
}

/// Whether the key is missing. Asserts that get, scan, `show_values` and `version` agree.
fn is_missing<E: Backend>(engine: &E, key: &str) -> bool {
    let scanned = engine.scan(&Scan { prefix: key.into(), ..Scan::default() }).unwrap().entries;
    let missing = engine.get(key).unwrap().is_none();
    // `show_values` may return without calling the callback.
    engine.show_values(&[key.as_bytes()], &mut |value| {
        assert_eq!(value.is_none(), missing);
        true
    });
    assert_eq!((scanned.is_empty(), engine.version(key.as_bytes()).unwrap() == 0), (missing, missing));
    missing
}

pub(crate) fn expired_key_is_missing_immediately<F: Fixture>() {
    let fixture = F::new();
    let now = clock();
    let engine = fixture.open_at(&now);
    let keys = ["get", "take", "remove", "missing", "add", "length", "expire"];
    for key in keys {
        engine.set_until(key, "5", BEGIN + 10).unwrap();
    }
    engine.set_until("later", "5", BEGIN + 11).unwrap();
    now.store(BEGIN + 9, Ordering::SeqCst);
    assert!(!is_missing(&engine, "get"));
    now.store(BEGIN + 10, Ordering::SeqCst);
    assert!(is_missing(&engine, "get") && !is_missing(&engine, "later"));
    assert_eq!(engine.take("take").unwrap(), None);
    assert_eq!(engine.remove("remove"), Err(Error::KeyNotFound));
    assert!(engine.set_if("missing", "new", Condition::Missing).unwrap());
    assert_eq!(engine.add("add", 1).unwrap(), 1);
    assert_eq!(engine.execute(always("add", Action::ReadExpiry)).unwrap(), Outcome::ExpiresAt(None));
    assert!(!engine.set_if("length", "new", Condition::Present).unwrap());
    let expired = engine.execute(always("expire", expire(at(99), ExpiryCondition::Always)));
    assert_eq!(expired.unwrap(), Outcome::Stored(false));
    // Setting a key again clears its expiry.
    engine.set("later", "new").unwrap();
    now.store(BEGIN + 20, Ordering::SeqCst);
    assert!(!is_missing(&engine, "later"));
    // The system clock moves backwards.
    now.store(BEGIN, Ordering::SeqCst);
    assert!(is_missing(&engine, "get") && is_missing(&engine, "take"));
}

pub(crate) fn expired_keys_are_removed_in_the_background<F: Fixture>() {
    let fixture = F::new();
    let now = clock();
    let engine = fixture.open_at(&now);
    let sets: Vec<Operation> = (0..500).map(|number| always(&format!("key-{number}"), set("v", at(10)))).collect();
    engine.execute(transaction(&[], &sets)).unwrap();
    engine.set("stays", "v").unwrap();
    assert_eq!(engine.count(None).unwrap(), 501);
    now.store(BEGIN + 10, Ordering::SeqCst);
    let began = Instant::now();
    while engine.count(None).unwrap() > 1 {
        assert!(began.elapsed() < DEADLINE, "expired keys are still counted");
        thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn expiry_survives_reopening_and_expired_keys_stay_removed<F: Fixture>() {
    let fixture = F::new();
    let now = clock();
    let engine = fixture.open_at(&now);
    for key in ["seen", "unseen", "later"] {
        engine.set_until(key, "v", if key == "later" { BEGIN + 100 } else { BEGIN + 10 }).unwrap();
    }
    now.store(BEGIN + 50, Ordering::SeqCst);
    assert!(is_missing(&engine, "seen"));
    engine.close().unwrap();
    drop(engine);
    // The system clock moves backwards across the restart.
    now.store(BEGIN, Ordering::SeqCst);
    let engine = fixture.open_at(&now);
    assert!(is_missing(&engine, "seen"));
    let expiry = engine.execute(always("later", Action::ReadExpiry)).unwrap();
    assert_eq!(expiry, Outcome::ExpiresAt(Some(BEGIN + 100)));
    now.store(BEGIN + 100, Ordering::SeqCst);
    assert!(is_missing(&engine, "later") && is_missing(&engine, "unseen"));
}
