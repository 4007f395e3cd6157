//! Implements `kvs-server batch`, which reads changes from standard input and applies them to a store atomically. If a
//! line is invalid or a condition does not hold, the store is not changed.

use std::io::{self, BufRead, Write};

use clap::Args;
use kvs_engine::{KvsEngine, Outcome};
use kvs_protocol::BatchInput;

use super::data_dir::{DataDirArguments, StoreCommand};
use super::result::{Verdict, print_error};
use crate::error::ServerError;
use crate::handler::operations::batch;

/// See [`Verb::Batch`](super::Verb::Batch).
#[derive(Debug, Args)]
pub struct Batch {
    #[command(flatten)]
    data_dir: DataDirArguments,
}

impl Batch {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        // All input is read before the store is opened, so that an invalid line changes nothing.
        let input = read(io::stdin().lock())?;
        self.data_dir.open(Apply(input), out)
    }
}

/// Reads the changes from all lines.
fn read(input: impl BufRead) -> Result<BatchInput, ServerError> {
    let mut batch = BatchInput::default();
    let mut input = input.take(BatchInput::MAX_BYTES);
    for line in BufRead::split(&mut input, b'\n') {
        let line = line.map_err(|source| ServerError::io("cannot read standard input", source))?;
        batch.read_line(&line).map_err(ServerError::Configuration)?;
    }
    if input.limit() == 0 {
        return Err(ServerError::Configuration(BatchInput::too_long()));
    }
    Ok(batch)
}

struct Apply(BatchInput);

impl StoreCommand for Apply {
    const CLIENT_COMMAND: Option<&'static str> = Some("batch");
    const WRITES: bool = true;

    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let changes = self.0.changes().len();
        if engine.execute(batch(self.0.into_changes()))? == Outcome::Stored(false) {
            let message = "a condition does not hold; nothing was changed";
            return Err(ServerError::Configuration(message.to_owned()));
        }
        writeln!(out, "durable: {changes} changes").map_err(print_error)?;
        Ok(Verdict::Sound)
    }
}
