//! `watch`: prints the changes of the keys with a prefix, and connects again after a failover or a lost connection.
//!
//! Invariants: each new connection continues after the last position that was received, so no change is skipped or
//! printed twice. If the server no longer has all changes after that position, the command fails.

use std::os::unix::ffi::OsStringExt as _;
use std::time::Duration;

use kvs_protocol::watch::{HEARTBEAT, Watch, WatchLine};
use kvs_protocol::{ClientError, ErrorCode, WireError};

use crate::arguments::WatchFlags;
use crate::connection::{Connection, broken};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};
use crate::retry::Retry;
use crate::session::Session;

/// A connection without a line for this long is lost. The connections to a failed node hang instead of closing.
const SILENCE_LIMIT: Duration = HEARTBEAT.saturating_mul(3);

/// Prints changes until `--count` is reached, or the watch can't continue.
pub(crate) async fn run(session: &mut Session, flags: WatchFlags, output: Output) -> Result<(), Error> {
    let watch = Watch { prefix: flags.prefix.into_vec(), after: flags.after, database: session.database, id: None };
    let mut watcher = Watcher { watch, left: flags.count.unwrap_or(u64::MAX), output, lines: 0 };
    let mut retry = Retry::new(session.timeout);
    loop {
        let lines = watcher.lines;
        let result = match session.take_connection().await {
            Ok(connection) => watcher.follow(connection).await,
            Err(error) => Err(error),
        };
        let Err(error) = result else { return Ok(()) };
        if !may_pass(&error, watcher.lines > 0) {
            return Err(error);
        }
        if watcher.lines > lines {
            print_info(&format!("connecting again: {error}"));
            retry.restart();
        }
        if !retry.pause().await {
            watcher.watch.after.iter().for_each(|position| print_info(&format!("continue with --after {position}")));
            return Err(error);
        }
    }
}

/// Whether another connection can succeed. Until the watch has worked, a failed connection may be a wrong address.
fn may_pass(error: &Error, has_worked: bool) -> bool {
    use ErrorCode::{Busy, NoLeader, OutcomeUnknown, Poisoned, ShuttingDown, Timeout, TooLarge};
    match error {
        Error::Refused { error, .. } if matches!(error.code, Busy | NoLeader) => true,
        Error::Refused { error, .. } => {
            has_worked && matches!(error.code, OutcomeUnknown | Poisoned | ShuttingDown | Timeout | TooLarge)
        }
        Error::Cluster(error) => error.is_interruption() || has_worked && error.may_be_temporary(),
        Error::Connect { .. } | Error::Broken { .. } | Error::Timeout { .. } => has_worked,
        _ => false,
    }
}

/// A watch across its connections.
struct Watcher {
    /// The request for the next connection.
    watch: Watch,
    /// The number of changes that are still to be printed.
    left: u64,
    output: Output,
    /// The number of lines that were received.
    lines: u64,
}

impl Watcher {
    /// Prints the changes that one connection receives.
    async fn follow(&mut self, Connection { mut sender, mut receiver, place, .. }: Connection) -> Result<(), Error> {
        sender.send_watch(&self.watch).await.map_err(|cause| explained(&place, cause.into()))?;
        while self.left > 0 {
            let line = tokio::time::timeout(SILENCE_LIMIT, receiver.receive_watch_line()).await;
            let silent = |_| Error::Timeout { place: place.clone(), limit: SILENCE_LIMIT, advice: "check the network" };
            let line = line.map_err(silent)?.map_err(|error| explained(&place, error))?;
            let (WatchLine::Position(position) | WatchLine::Change { position, .. }) = &line else {
                return Err(Error::Compacted { place });
            };
            if self.lines == 0 {
                print_info(&format!("watching after position {position}"));
            }
            self.lines += 1;
            self.watch.after = Some(position.clone());
            if let Some(text) = format(&line, self.output) {
                output::write(&[&text])?;
                self.left -= 1;
            }
        }
        Ok(())
    }
}

fn explained(place: &str, error: ClientError) -> Error {
    let place = place.to_owned();
    match error {
        ClientError::Refused(WireError { code: code @ ErrorCode::UnknownVerb, .. }) => {
            Error::Refused { place, error: WireError::new(code, "this server has no watch; upgrade it") }
        }
        ClientError::Refused(error) => Error::Refused { place, error },
        error => broken(place, &error, "check that the server runs"),
    }
}

/// Formats a change: its position, what has happened, the key, and the value of a string. `None` for other lines.
fn format(line: &WatchLine, output: Output) -> Option<Vec<u8>> {
    let WatchLine::Change { position, key, kind, value, has_expired, .. } = line else { return None };
    let event = kind.as_deref().unwrap_or(if *has_expired { "expired" } else { "removed" });
    let fields = [position.as_bytes(), event.as_bytes(), key];
    Some(match output {
        Output::Text => {
            let fields: Vec<String> = fields.into_iter().chain(value.as_deref()).map(escape::bytes).collect();
            (fields.join("\t") + "\n").into_bytes()
        }
        Output::Json => {
            let mut object = Vec::new();
            line.encode_object(&mut object);
            (escape::json(&String::from_utf8_lossy(&object)) + "\n").into_bytes()
        }
        // The number of fields is fixed, because the output has no line ends.
        Output::Raw => {
            let fields = fields.into_iter().chain([value.as_deref().unwrap_or_default()]);
            fields.flat_map(|field| field.iter().copied().chain([0])).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use kvs_protocol::ConnectOptions;
    use tokio::io::AsyncWriteExt as _;

    use super::*;
    use crate::connection::Protocol as _;

    #[tokio::test(start_paused = true)]
    async fn heartbeats_keep_a_connection_and_silence_ends_it() {
        let (ours, mut theirs) = tokio::io::duplex(1_024);
        let connection = Connection::open(ours, "here", &ConnectOptions::default(), "here".into()).await.unwrap();
        let mut watcher = Watcher { watch: Watch::default(), left: 1, output: Output::Text, lines: 0 };
        let server = async {
            for position in 0..10 {
                tokio::time::sleep(HEARTBEAT).await;
                theirs.write_all(format!("{{\"ok\":{{\"position\":\"{position}\"}}}}\n").as_bytes()).await.unwrap();
            }
        };
        let error = tokio::join!(watcher.follow(connection), server).0.unwrap_err();
        assert!(matches!(error, Error::Timeout { .. }) && may_pass(&error, true), "{error}");
        assert_eq!(watcher.watch.after.as_deref(), Some("9"));
    }
}
