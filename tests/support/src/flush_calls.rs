//! Gives each engine the steps of a [flush](kvs_engine::flushes), so that a test can stop between them.

use std::borrow::Cow;
use std::sync::mpsc;

use kvs_engine::flushes::Flush;
use kvs_engine::{Backend, Completion, Draft, Outcome, Program, Result, Run, Work};

/// Each call returns when its result is durable.
pub trait FlushCalls: Backend {
    /// Begins a flush, and sweeps nothing. Returns `false` if another flush is in the way.
    fn begin_flush(&self, database: Option<u8>, prefix: &str) -> Result<bool> {
        let flush = Flush { id: kvs_engine::random_id(), database, prefix: prefix.into() };
        let (sender, result) = mpsc::channel();
        let completion = Completion::call(move |result| sender.send(result).unwrap());
        self.begin(Run::now(Work::Program(Box::new(BeginFlush(flush))), completion));
        self.kick();
        Ok(result.recv().unwrap()? == Outcome::Stored(true))
    }

    /// Flushes all databases, and sweeps them.
    fn clear(&self) -> Result<()> {
        loop {
            let has_begun = self.begin_flush(None, "")?;
            while self.sweep_flushes()? {}
            if has_begun {
                return Ok(());
            }
        }
    }
}

impl<E: Backend + ?Sized> FlushCalls for E {}

struct BeginFlush(Flush);

impl Program for BeginFlush {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        None
    }

    fn is_read_only(&self) -> bool {
        false
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        if draft.is_flushing(self.0.database) {
            return Ok(Outcome::Stored(false));
        }
        draft.begin_flush(self.0.clone()).map(|_| Outcome::Stored(true))
    }
}
