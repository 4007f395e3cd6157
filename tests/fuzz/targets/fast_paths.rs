//! Fuzzes the engine's fast paths for sets and gets, between other writes, expiry, compaction and crashes. `KvStore`
//! must return the same results as `MemoryEngine`, which gets each set and get as an ordinary operation.
//!
//! The input is a list of steps: one byte chooses the step, and the next bytes are its arguments.
#![no_main]

use std::num::NonZeroU64;
use std::sync::{Arc, mpsc};

use kvs_engine::database::{PAGES, stored_key};
use kvs_engine::limits::MAX_KEY_BYTES;
use kvs_engine::storage::MemoryStorage;
use kvs_engine::{
    Action, Backend as _, Clock, Completion, Expected, Expiry, KvStore, KvsEngine, MemoryEngine, Mutation, Operation,
    Options, Outcome, PlainSet,
};
use libfuzzer_sys::fuzz_target;

/// There are few keys, so that the steps meet.
const KEYS: u8 = 16;
/// The most keys in one call. The engine prefetches fewer at a time.
const MAX_RUN: u8 = 80;
/// Limits the time for one input, because a crash or a compaction takes milliseconds.
const MAX_STEPS: usize = 64;
/// The smallest allowed segment size, so that one input fills several segments.
const SEGMENT_BYTES: u64 = 4 * 1024;

/// The bytes of the input, followed by zeros.
struct Input<'a>(&'a [u8]);

impl Input<'_> {
    fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    fn key(&mut self) -> Vec<u8> {
        match self.byte() {
            254 => PAGES.to_vec(),
            255 => vec![b'k'; MAX_KEY_BYTES + 1],
            number => key(number % KEYS),
        }
    }

    fn value(&mut self) -> Vec<u8> {
        [self.byte(), self.byte()].repeat(self.byte().into())
    }

    fn run<T>(&mut self, mut item: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.byte() % MAX_RUN).map(|_| item(self)).collect()
    }
}

/// A valid key. Some keys need escapes or base64 in the log, or belong to another database.
fn key(number: u8) -> Vec<u8> {
    match number {
        0 => Vec::new(),
        1 => b"\"\\\n".to_vec(),
        2 => vec![0xff],
        3 | 4 => stored_key(number, b"k").into_owned(),
        _ => format!("k{number}").into_bytes(),
    }
}

struct Pair {
    storage: MemoryStorage,
    store: KvStore,
    model: MemoryEngine,
    clock: Clock,
}

impl Pair {
    fn open(storage: MemoryStorage, model: MemoryEngine, clock: Clock) -> Self {
        let options = Options { segment_bytes: SEGMENT_BYTES, clock: clock.clone(), ..Options::default() };
        let store = KvStore::open_storage(Arc::new(storage.clone()), options).expect("the directory is intact");
        Self { storage, store, model, clock }
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let Self { storage, store, model, clock } = &*self;
        match input.byte() % 16 {
            0..=4 => self.set(input),
            5..=9 => self.show(&input.run(Input::key), input.byte().into()),
            10 => {
                let key = input.key();
                assert_eq!(store.remove(key.clone()), model.remove(key));
            }
            11 => {
                let batch = input.run(|input| match input.byte() % 2 {
                    0 => Mutation::Set { key: input.key(), value: input.value() },
                    _ => Mutation::Remove { key: input.key() },
                });
                assert_eq!(
                    store.execute(Operation::Batch(batch.clone())).map(drop),
                    model.execute(Operation::Batch(batch)).map(drop)
                );
            }
            12 => {
                let key = key(input.byte() % KEYS);
                assert_eq!(kvs_commands::testing::push(store, &key), kvs_commands::testing::push(model, &key));
            }
            13 => clock.advance_to(clock.now() + u64::from(input.byte())),
            14 => drop(store.compact().expect("in-memory writes succeed")),
            _ => *self = Self::open(storage.after_power_loss(|| false), model.clone(), clock.clone()),
        }
    }

    /// The sets that the store counts must take effect in their order, and the others must have no effect.
    fn set(&self, input: &mut Input<'_>) {
        let owned = input.run(|input| (input.key(), input.value(), input.byte().saturating_sub(128)));
        let sets: Vec<_> = owned
            .iter()
            .map(|(key, value, time)| PlainSet { key, value, lifetime_ms: NonZeroU64::new((*time).into()) })
            .collect();
        let (sender, results) = mpsc::channel();
        self.store.enqueue_sets(&sets, &mut move |count| {
            let sender = sender.clone();
            Completion::call(move |result| sender.send((count, result)).expect("the receiver waits"))
        });
        self.store.kick();
        let Ok((count, result)) = results.recv() else { return };
        assert_eq!(result, Ok(Outcome::Done));
        for &PlainSet { key, value, lifetime_ms } in &sets[..count] {
            let result = match lifetime_ms {
                Some(time) => {
                    let action =
                        Action::Set { value: value.to_vec(), expiry: Expiry::At(self.clock.now() + time.get()) };
                    self.model
                        .execute(Operation::Update { key: key.to_vec(), condition: Expected::Anything, action })
                        .map(drop)
                }
                None => self.model.set(key, value),
            };
            result.expect("the store counts only valid sets");
        }
    }

    /// The store may stop at any key, and must stop after the key at the index `last`.
    fn show(&self, keys: &[Vec<u8>], last: usize) {
        let (keys, mut shown): (Vec<_>, _) = (keys.iter().map(Vec::as_slice).collect(), 0);
        self.store.show_values(&keys, &mut |value| {
            assert!(shown <= last, "the store shows a value after the caller has stopped");
            assert_eq!(Ok(value.map(<[u8]>::to_vec)), self.model.get(keys[shown]));
            shown += 1;
            shown <= last
        });
    }
}

fuzz_target!(|input: &[u8]| {
    let (mut input, clock) = (Input(input), Clock::new(|| 1_000_000));
    let mut pair = Pair::open(MemoryStorage::new(), MemoryEngine::with_clock(clock.clone()), clock);
    for _ in 0..MAX_STEPS {
        pair.step(&mut input);
    }
    for key in (0..KEYS).map(key) {
        pair.show(std::slice::from_ref(&key), 0);
        assert_eq!(pair.store.get(key.clone()), pair.model.get(key));
    }
});
