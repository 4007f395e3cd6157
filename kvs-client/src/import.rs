//! `import`: stores the entries of a file or of a Redis server, pipelined over one connection.
//!
//! Invariants:
//! * Keys are set in the order of the lines, so the last line for a key wins. If a line is refused with `busy`, the
//!   import waits for all pending responses, and then sends that line and all later lines again. A server that stops
//!   responding may still store the lines that it received, so nothing is sent again until the connection closes or a
//!   new server has started.
//! * A line is counted when its response has arrived. Everything before a checkpoint is stored.
//! * Responses are read while the import waits for input, so a refusal is reported at once. Waiting for input does not
//!   count towards the time limit.

mod csv;
mod lines;
mod link;
mod redis;
mod source;
mod window;

use futures::FutureExt as _;
use kvs_protocol::{Answer, ErrorCode, Response, WireError};

use crate::arguments::ImportFlags;
use crate::connection::Connection;
use crate::error::{Error, is_about_data};
use crate::output::{Output, print_info};
use crate::progress::Progress;
use crate::resume::Checkpoint;
use crate::retry::Retry;
use crate::session::Session;

use link::Link;
use source::Source;
use window::{Entry, Position, Window};

/// Imports a file, standard input, or the strings of a Redis server.
pub(crate) async fn run(session: &mut Session, flags: ImportFlags, output: Output) -> Result<(), Error> {
    let (source, progress, checkpoint) = Source::open(session, flags).await?;
    let window = Window::default();
    let import =
        Import { source, window, at_end: false, failure: None, checkpoint, was_refused: false, kept: 0, progress };
    import.run(session, output).await
}

/// An import in progress.
struct Import {
    source: Source,
    window: Window,
    /// Whether reading has ended: at the end of the input, or after a permanent error.
    at_end: bool,
    /// The first permanent error. It is reported with the final count, after all responses have arrived.
    failure: Option<Error>,
    /// The checkpoint; `None` without `--resume`.
    checkpoint: Option<Checkpoint>,
    /// Whether a line was refused. The checkpoint then stays before that line, so that the next run sends it again.
    was_refused: bool,
    /// The number of keys that existed already and kept their values.
    kept: u64,
    progress: Progress,
}

impl Import {
    async fn run(mut self, session: &mut Session, output: Output) -> Result<(), Error> {
        let mut retry = session.retry();
        let mut connection = None;
        let result = loop {
            let error = match self.attempt(session, &mut connection, &mut retry).await {
                Ok(()) => break self.failure.take().map_or(Ok(()), Err),
                // The input has ended and every line has its response, so the import does not need to reconnect.
                Err(_) if self.at_end && self.window.is_empty() => break self.failure.take().map_or(Ok(()), Err),
                Err(error) => error,
            };
            // A server that is busy or does not respond may still apply the requests of this connection, so keep it
            // open.
            if !matches!(error, Error::Refused { .. } | Error::Timeout { .. }) {
                connection = None;
            }
            // The input can pause for so long that the server closes the idle connection. So always reconnect after a
            // broken connection.
            let again = matches!(error, Error::Broken { .. }) || session.should_retry(&error, true);
            if !again || !retry.pause().await {
                break Err(error);
            }
            // The connections to a node that has failed are never closed. After a timeout, check whether a new server
            // has replaced the old server.
            if matches!(error, Error::Timeout { .. })
                && let Some(silent) = &connection
                && session.has_started_since(&silent.place, silent.opened, &retry).await
            {
                connection = None;
            }
        };
        self.progress.finish();
        self.source.report();
        if self.kept > 0 {
            print_info(&format!("{} of these keys existed already and kept their values", self.kept));
        }
        if let Some(checkpoint) = &mut self.checkpoint {
            if result.is_ok() {
                checkpoint.remove()?;
            } else if checkpoint.state.bytes > 0
                && let Err(error) = checkpoint.write()
            {
                // Print this error separately, because the error that ended the import is printed last.
                print_info(&error.to_string());
            }
        }
        result.map_err(|error| self.with_count(error))?;
        self.progress.report(output)
    }

    /// Sends and receives until the end of the input or the first error.
    async fn attempt(
        &mut self,
        session: &mut Session,
        connection: &mut Option<Connection>,
        retry: &mut Retry,
    ) -> Result<(), Error> {
        let connection = match connection {
            Some(connection) => connection,
            None => {
                self.window.unsend();
                connection.insert(session.take_connection(retry).await?)
            }
        };
        let limit = session.response_timeout(retry, true);
        let whole_limit = session.response_timeout(&session.retry(), true);
        let mut link = Link { connection, limit, whole_limit, due: None, retry };
        // If the previous attempt timed out after a `busy` response, first receive the responses that are still
        // pending.
        if self.window.is_postponed() {
            self.receive_all(&mut link).await?;
            self.window.unsend();
        }
        loop {
            if let Err(error) = self.send(&mut link).await {
                return Err(self.drain_responses(error, &mut link).await);
            }
            if self.window.is_empty() {
                return Ok(());
            }
            // Receive responses until half of the window is left, so that the server has work while the import reads
            // more lines.
            let until = if self.at_end { 0 } else { self.window.len() / 2 };
            while self.window.is_awaiting() && self.window.len() > until {
                self.take(link.receive().await?, &mut link).await?;
            }
        }
    }

    /// Sends the unsent lines of the window, then fills the window from the input.
    async fn send(&mut self, link: &mut Link<'_>) -> Result<(), Error> {
        loop {
            if let Some(entry) = self.window.next_unsent() {
                let sent = link.send(&entry.request).await;
                // Mark the line as sent even if sending failed, because the server may already have received it and
                // responded.
                self.window.mark_sent();
                sent?;
                continue;
            }
            if self.at_end || self.window.is_full() {
                return link.flush().await;
            }
            let next = match self.source.next().now_or_never() {
                Some(next) => next,
                None => {
                    // Send the buffered lines before waiting for more input.
                    link.flush().await?;
                    self.wait(link).await?
                }
            };
            match next {
                Ok(Some(entry)) => self.window.push(entry),
                Ok(None) => self.at_end = true,
                Err(error) => self.fail(error),
            }
        }
    }

    /// Reads the responses that arrived before sending failed. If a line is too long, the server sends an error and
    /// then closes the connection. Without reading that error, the import would resend the same line until the time
    /// limit.
    async fn drain_responses(&mut self, error: Error, link: &mut Link<'_>) -> Error {
        if matches!(error, Error::Broken { .. }) {
            while self.window.is_awaiting()
                && let Ok(response) = link.receive().await
            {
                // A temporary refusal needs no handling: the line is sent again anyway.
                self.apply_response(response, link);
            }
        }
        error
    }

    /// Waits for the next line of the input, and handles responses in the meantime. Returns `None` at the end of the
    /// input, or if a response has a permanent error.
    async fn wait(&mut self, link: &mut Link<'_>) -> Result<Result<Option<Entry>, Error>, Error> {
        while !self.at_end {
            let is_awaiting = self.window.is_awaiting();
            tokio::select! {
                biased;
                next = self.source.next() => {
                    // No response was pending, so the time limit starts again.
                    if !is_awaiting {
                        link.restart();
                    }
                    return Ok(next);
                }
                response = link.receive(), if is_awaiting => self.take(response?, link).await?,
            }
        }
        Ok(Ok(None))
    }

    /// Handles a response. If the response is `busy`, also receives all pending responses, so that the refused line and
    /// all later lines can be sent again.
    async fn take(&mut self, response: Response, link: &mut Link<'_>) -> Result<(), Error> {
        let Some(busy) = self.apply_response(response, link) else { return Ok(()) };
        self.receive_all(link).await?;
        Err(busy)
    }

    /// Handles all pending responses.
    async fn receive_all(&mut self, link: &mut Link<'_>) -> Result<(), Error> {
        while self.window.is_awaiting() {
            self.apply_response(link.receive().await?, link);
        }
        Ok(())
    }

    /// Applies a response to its line. Returns the error if it is temporary, so that the line can be sent again.
    fn apply_response(&mut self, response: Response, link: &mut Link<'_>) -> Option<Error> {
        match response.body {
            Ok(answer) => {
                if let Some(entry) = self.window.confirm() {
                    self.kept += u64::from(answer == Answer::Bool(false));
                    self.progress.count(entry.end.bytes);
                    link.restart();
                    self.update_checkpoint(&entry);
                }
            }
            Err(error) if is_temporary(error.code) => {
                self.window.postpone();
                return Some(Error::Refused { place: link.connection.place.clone(), error });
            }
            Err(error) => {
                let line = self.source.place(&self.window.take_answered());
                self.was_refused = true;
                self.fail(refused(&line, link.connection.place.clone(), error));
            }
        }
        None
    }

    /// Records in the checkpoint that everything up to the end of this line is stored.
    fn update_checkpoint(&mut self, entry: &Entry) {
        let Some(checkpoint) = self.checkpoint.as_mut().filter(|_| !self.was_refused) else { return };
        let Position { lines, bytes, checksum } = entry.end;
        (checkpoint.state.lines, checkpoint.state.bytes, checkpoint.state.checksum) = (lines, bytes, Some(checksum));
        if checkpoint.is_due()
            && let Err(error) = checkpoint.write()
        {
            self.fail(error);
        }
    }

    /// Stops reading. Pending responses are still awaited.
    fn fail(&mut self, error: Error) {
        self.at_end = true;
        self.failure.get_or_insert(error);
    }

    /// Adds the number of imported keys to an error.
    fn with_count(&self, error: Error) -> Error {
        let add_count = |message: &str| format!("{message}; {} keys were imported", self.progress.keys);
        match error {
            Error::Data(message) => Error::Data(add_count(&message)),
            Error::Refused { place, error } => {
                Error::Refused { place, error: WireError { message: add_count(&error.message), ..error } }
            }
            // Other errors stay unchanged. They already say that it is safe to import again, and the last progress line
            // shows the count.
            error => error,
        }
    }
}

/// Whether the server may accept the same line later.
fn is_temporary(code: ErrorCode) -> bool {
    // `timeout` means that the client paused in the middle of a line.
    matches!(code, ErrorCode::Busy | ErrorCode::ShuttingDown | ErrorCode::Timeout)
}

/// The error for a line that the server refused.
fn refused(line: &str, place: String, error: WireError) -> Error {
    if is_about_data(error.code) {
        return Error::Data(format!("{line}: {error}"));
    }
    Error::Refused { place, error: WireError { message: format!("{line}: {}", error.message), ..error } }
}
