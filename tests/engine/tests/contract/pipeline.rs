//! A client that submits operations without waiting, and checks that each operation returns exactly one result.

use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use kvs_engine::{Backend, Complete, Completion, Mutation, Operation, Outcome, Result, Run, Work};

/// How long to wait for an expected event. The timeout can be long, because only a failing test reaches it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);

/// Pending operations and their results.
pub(crate) struct Pipeline<'a, E> {
    engine: &'a E,
    responses: Arc<Responses>,
    submitted: usize,
}

/// The results of the operations, indexed by completion token. Every result is kept, so that the test can detect a
/// duplicate.
#[derive(Default)]
struct Responses {
    by_token: Mutex<Vec<Vec<Result<Outcome>>>>,
    arrived: Condvar,
}

impl Complete for Responses {
    fn complete(&self, token: u64, result: Result<Outcome>) {
        let token = usize::try_from(token).expect("tokens count the operations of a test");
        let mut by_token = self.by_token.lock().unwrap();
        if by_token.len() <= token {
            by_token.resize_with(token + 1, Vec::new);
        }
        by_token[token].push(result);
        self.arrived.notify_all();
    }
}

impl<'a, E: Backend> Pipeline<'a, E> {
    pub(crate) fn new(engine: &'a E) -> Self {
        Self { engine, responses: Arc::default(), submitted: 0 }
    }

    /// Submits an operation without waiting.
    pub(crate) fn submit(&mut self, operation: Operation) {
        let sink = Arc::clone(&self.responses) as Arc<dyn Complete>;
        self.engine.submit(operation, Completion::new(sink, self.submitted as u64));
        self.submitted += 1;
    }

    /// Enqueues an operation. The engine may delay the operation until `kick` is called.
    pub(crate) fn enqueue(&mut self, operation: Operation) {
        let sink = Arc::clone(&self.responses) as Arc<dyn Complete>;
        self.engine.begin(Run::now(Work::Operation(operation), Completion::new(sink, self.submitted as u64)));
        self.submitted += 1;
    }

    /// The number of results so far.
    pub(crate) fn returned(&self) -> usize {
        self.responses.by_token.lock().unwrap().iter().filter(|responses| !responses.is_empty()).count()
    }

    /// Waits for all results and returns them in the order of submission.
    ///
    /// # Panics
    /// If a result is missing after the deadline, or is delivered twice.
    pub(crate) fn finish(self) -> Vec<Result<Outcome>> {
        let begin = Instant::now();
        let mut by_token = self.responses.by_token.lock().unwrap();
        while by_token.len() < self.submitted || by_token.iter().any(Vec::is_empty) {
            let left = DEADLINE.saturating_sub(begin.elapsed());
            assert!(!left.is_zero(), "an operation never returned a result");
            by_token = self.responses.arrived.wait_timeout(by_token, left).unwrap().0;
        }
        let responses = std::mem::take(&mut *by_token);
        drop(by_token);
        let mut single = Vec::new();
        for (token, mut responses) in responses.into_iter().enumerate() {
            assert_eq!(responses.len(), 1, "operation {token} returned {} results", responses.len());
            single.append(&mut responses);
        }
        single
    }
}

pub(crate) fn set(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Operation {
    Operation::Set { key: key.into(), value: value.into() }
}

pub(crate) fn get(key: impl Into<Vec<u8>>) -> Operation {
    Operation::Get { key: key.into() }
}

pub(crate) fn remove(key: impl Into<Vec<u8>>) -> Operation {
    Operation::Remove { key: key.into() }
}

pub(crate) fn batch_set(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Mutation {
    Mutation::Set { key: key.into(), value: value.into() }
}

pub(crate) fn batch_remove(key: impl Into<Vec<u8>>) -> Mutation {
    Mutation::Remove { key: key.into() }
}
