//! Runs a function that reads a draft of the store, and waits for its result.

use std::borrow::Cow;
use std::sync::mpsc;

use kvs_engine::{Backend, Completion, Draft, Error, Outcome, Program, Result, Run, Work};

/// Returns the result of `read`, which may access only the stored `key`, or all keys if `key` is `None`.
pub(super) fn read<T: Send + 'static>(
    store: &dyn Backend,
    key: Option<&[u8]>,
    read: impl Fn(&mut Draft<'_>) -> Result<T> + Send + Sync + 'static,
) -> Result<T> {
    let (value_sender, values) = mpsc::channel();
    let (outcome_sender, outcome) = mpsc::channel();
    let program = Read { key: key.map(<[u8]>::to_vec), read, values: value_sender };
    let completion = Completion::call(move |result| drop(outcome_sender.send(result)));
    store.begin(Run::now(Work::Program(Box::new(program)), completion));
    store.kick();

    outcome.recv().map_err(|_| Error::Closed)??;
    Ok(values.try_iter().last().expect("a program that succeeds has sent its value"))
}

struct Read<F, T> {
    key: Option<Vec<u8>>,
    read: F,
    values: mpsc::Sender<T>,
}

impl<F, T> Program for Read<F, T>
where
    F: Fn(&mut Draft<'_>) -> Result<T> + Send + Sync + 'static,
    T: Send + 'static,
{
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        self.key.as_deref().map(|key| vec![Cow::Borrowed(key)])
    }

    fn is_read_only(&self) -> bool {
        true
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        self.values.send((self.read)(draft)?).map_err(|_| Error::Closed)?;
        Ok(Outcome::Done)
    }
}
