//! `watch`: prints the changes of the keys with a prefix, and connects again after a failover or a lost connection.
//!
//! Invariants: each new connection continues after the last position that was received, so no change is skipped or
//! printed twice. If the server no longer has all changes after that position, the command fails. In a store
//! with several shards, each has a watch, and a printed position consists of the positions of all.

use std::os::unix::ffi::OsStringExt as _;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use kvs_protocol::watch::{HEARTBEAT, Watch, WatchLine};
use kvs_protocol::{ClientError, ErrorCode, Verb};

use crate::arguments::WatchFlags;
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::{Router, needs_shard};
use crate::connection::stream::{Connection, broken};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};

/// A connection without a line for this long is lost. The connections to a failed node hang instead of closing.
const SILENCE_LIMIT: Duration = HEARTBEAT.saturating_mul(3);

/// Prints changes until `--count` is reached, or the watch can't continue.
pub(crate) async fn run(session: &mut Router, flags: WatchFlags, output: Output) -> Result<(), Error> {
    let watch = Watch { prefix: flags.prefix.into_vec(), after: flags.after };
    let mut printer = Printer { positions: Vec::new(), left: flags.count.unwrap_or(u64::MAX), output };
    if session.map().is_none() && !watch.after.as_ref().is_some_and(|after| after.contains('=')) {
        let mut feed = Feed::new(session.split_off(), watch.clone());
        match feed.next().await {
            Err(error) if needs_shard(&error) => {}
            first => return printer.run(vec![(None, first?, feed)]).await,
        }
    }
    printer.run(begin_in_shards(session, watch).await?).await
}

/// A watch that has begun: its shard, its first line, and its further lines.
type Begun = (Option<u32>, WatchLine, Feed);

/// Begins a watch in each shard. `watch.after` has the position of each, as in `0=P,1=Q`.
async fn begin_in_shards(session: &mut Router, watch: Watch) -> Result<Vec<Begun>, Error> {
    let (layout, place) = (session.layout().await?, session.target_name());
    let mut begun = Vec::new();
    let positions = watch.after.as_ref().map(|after| after.split(',').collect::<Vec<_>>());
    for (index, &number) in layout.owners.iter().enumerate() {
        let after = positions.as_ref().map(|positions| {
            let own = positions.get(index).filter(|_| positions.len() == layout.owners.len());
            let own = own.and_then(|position| position.strip_prefix(&format!("{number}=")));
            own.map(str::to_owned).ok_or_else(|| Error::Compacted { place: place.clone() })
        });
        let mut feed =
            Feed::new(session.shard(number)?.split_off(), Watch { after: after.transpose()?, ..watch.clone() });
        begun.push((Some(number), feed.next().await?, feed));
    }
    // A later handover ends the watch of its source. After an earlier one, a shard could be missing.
    if session.layout().await?.epoch == layout.epoch { Ok(begun) } else { Err(Error::Compacted { place }) }
}

/// Prints the lines of one or several watches.
struct Printer {
    /// For each watch, its shard and the position up to which its changes are printed.
    positions: Vec<(Option<u32>, String)>,
    /// The number of changes that are still to be printed.
    left: u64,
    output: Output,
}

impl Printer {
    async fn run(&mut self, begun: Vec<Begun>) -> Result<(), Error> {
        let mut streams = Vec::new();
        for (index, (shard, first, feed)) in begun.into_iter().enumerate() {
            self.positions.push((shard, feed.watch.after.clone().unwrap_or_default()));
            let rest = stream::unfold(feed, async |mut feed| Some((feed.next().await, feed)));
            streams.push(Box::pin(stream::iter([Ok(first)]).chain(rest).map(move |line| (index, line))));
        }
        print_info(&format!("watching after position {}", self.position()));
        let mut lines = stream::select_all(streams);
        while self.left > 0
            && let Some((index, line)) = lines.next().await
        {
            let mut line = line.inspect_err(|error| {
                if may_pass(error, true) {
                    print_info(&format!("continue with --after {}", self.position()));
                }
            })?;
            if let WatchLine::Position(position) | WatchLine::Change { position, .. } = &mut line {
                self.positions[index].1 = std::mem::take(position);
                *position = self.position();
            }
            if let Some(text) = format(&line, self.output) {
                output::write(&[&text])?;
                self.left -= 1;
            }
        }
        Ok(())
    }

    /// The position of the whole store.
    fn position(&self) -> String {
        let text = |(shard, position): &(Option<u32>, String)| match shard {
            Some(number) => format!("{number}={position}"),
            None => position.clone(),
        };
        self.positions.iter().map(text).collect::<Vec<_>>().join(",")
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

/// The watch of one shard, across its connections.
struct Feed {
    session: Session,
    /// The request for the next connection.
    watch: Watch,
    /// The connection, once it has delivered a line.
    connection: Option<Connection>,
    has_worked: bool,
}

impl Feed {
    const fn new(session: Session, watch: Watch) -> Self {
        Self { session, watch, connection: None, has_worked: false }
    }

    /// The next position or change.
    async fn next(&mut self) -> Result<WatchLine, Error> {
        let mut retry = Retry::new(self.session.timeout);
        loop {
            let was_connected = self.connection.is_some();
            let error = match self.attempt().await {
                Ok(line) => return Ok(line),
                Err(error) if self.has_worked && needs_shard(&error) => {
                    Error::Compacted { place: self.session.place() }
                }
                Err(error) => error,
            };
            if !may_pass(&error, self.has_worked) {
                return Err(error);
            }
            if was_connected {
                print_info(&format!("connecting again: {error}"));
                retry.restart();
            }
            if !retry.pause().await {
                return Err(error);
            }
        }
    }

    /// Receives a line, on a new connection if there is none.
    async fn attempt(&mut self) -> Result<WatchLine, Error> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let mut new = self.session.take_connection().await?;
                let request = Verb::Watch(Box::new(self.watch.clone())).into();
                new.sender.send_now(&request).await.map_err(|cause| explained(&new.place, cause.into()))?;
                new
            }
        };
        let line = tokio::time::timeout(SILENCE_LIMIT, connection.receiver.receive_watch_line()).await;
        let place = &connection.place;
        let silent = |_| Error::Timeout { place: place.clone(), limit: SILENCE_LIMIT, advice: "check the network" };
        let line = line.map_err(silent)?.map_err(|error| explained(place, error))?;
        let (WatchLine::Position(position) | WatchLine::Change { position, .. }) = &line else {
            return Err(Error::Compacted { place: connection.place });
        };
        (self.watch.after, self.connection, self.has_worked) = (Some(position.clone()), Some(connection), true);
        Ok(line)
    }
}

fn explained(place: &str, error: ClientError) -> Error {
    let place = place.to_owned();
    match error {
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
    use crate::connection::session::Target;
    use crate::connection::stream::Protocol as _;

    #[tokio::test(start_paused = true)]
    async fn heartbeats_keep_a_connection_and_silence_ends_it() {
        let (ours, mut theirs) = tokio::io::duplex(1_024);
        let connection = Connection::open(ours, "here", &ConnectOptions::default(), "here".into()).await.unwrap();
        let target = Target::Address { address: "127.0.0.1:1".parse().unwrap(), options: Box::default() };
        let session = Session::new(target, HEARTBEAT);
        let mut feed = Feed { connection: Some(connection), ..Feed::new(session, Watch::default()) };
        let receiving = async {
            loop {
                if let Err(error) = feed.attempt().await {
                    return error;
                }
            }
        };
        let server = async {
            for position in 0..10 {
                tokio::time::sleep(HEARTBEAT).await;
                theirs.write_all(format!("{{\"ok\":{{\"position\":\"{position}\"}}}}\n").as_bytes()).await.unwrap();
            }
        };
        let error = tokio::join!(receiving, server).0;
        assert!(matches!(error, Error::Timeout { .. }) && may_pass(&error, true), "{error}");
        assert_eq!(feed.watch.after.as_deref(), Some("9"));
    }
}
