//! Implements `kvs-server batch`, which reads changes from standard input and applies them to a store atomically. If a
//! line is invalid or a condition does not hold, the store is not changed.

use std::io::{self, BufRead, Write};

use clap::Args;
use kvs_commands::json::batch;
use kvs_engine::Outcome;
use kvs_protocol::BatchInput;

use super::data_dir::{DataDirArguments, Mode};
use super::result::{Verdict, succeed};
use crate::error::ServerError;

/// See [`Command::Batch`](super::Command::Batch).
#[derive(Debug, Args)]
pub struct Batch {
    #[command(flatten)]
    data_dir: DataDirArguments,
}

impl Batch {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        // All input is read before the store is opened, so that an invalid line changes nothing.
        let changes = read(io::stdin().lock())?.into_changes();
        let line = format!("durable: {} changes", changes.len());
        let store = self.data_dir.open(Mode::Write, Some("batch"))?;
        if store.execute(batch(changes))? == Outcome::Stored(false) {
            return Err(ServerError::Configuration("a condition does not hold; nothing was changed".to_owned()));
        }
        store.close()?;
        succeed(out, &line)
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
