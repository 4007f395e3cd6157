//! `Changes`: learns from Redis or a store which keys have changed, through `CLIENT TRACKING … BCAST`. That needs neither
//! `PSYNC` nor `CONFIG SET`, which a managed Redis refuses. The server names the keys without their database.
//!
//! Invariant: [`Changes::take`] returns each change that the source had acknowledged before the call, or fails.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::connection::redis::{RedisConnection, Reply, Subscription};
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::transfer::collection::refusal;

/// The memory for the keys that wait for their copy, in bytes.
const MAX_BYTES: usize = 256 * 1024 * 1024;
/// What a waiting key takes besides its bytes.
const KEY_BYTES: usize = 64;
/// The idle time after which the source gets a ping. The shortest `timeout` of Redis is a second.
const KEEPALIVE: Duration = Duration::from_millis(500);
/// The channel of the changes in RESP2.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// A side of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Redis,
    Store,
}

impl Side {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Redis => Self::Store,
            Self::Store => Self::Redis,
        }
    }

    /// The name of its address in a message.
    pub(super) const fn address(self) -> &'static str {
        match self {
            Self::Redis => "the address of Redis",
            Self::Store => "the store's address",
        }
    }

    /// The command that serves as a ping. A member of a store responds to `PING` although it lags, but to a read only
    /// when it has applied all acknowledged writes. Each token may scan.
    const fn ping(self) -> &'static [&'static [u8]] {
        match self {
            Self::Redis => &[b"PING"],
            Self::Store => &[b"SCAN", b"0", b"COUNT", b"1"],
        }
    }

    /// The number of pongs that a change can take to arrive. Redis announces changes at the end of a pass of its event
    /// loop. A store can also keep an announcement behind the reply to the next command.
    const fn pongs(self) -> usize {
        match self {
            Self::Redis => 2,
            Self::Store => 3,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Redis => "Redis",
            Self::Store => "the store",
        })
    }
}

/// What has changed in the source.
#[derive(Default)]
pub(crate) struct Changed {
    pub(crate) keys: HashSet<Vec<u8>>,
    /// Whether a database was flushed.
    pub(crate) is_flushed: bool,
    bytes: usize,
}

/// A task that receives the changes all the time, because a server closes a connection that is not read.
pub(crate) struct Changes {
    questions: mpsc::Sender<oneshot::Sender<Changed>>,
    task: JoinHandle<Result<(), Error>>,
}

impl Changes {
    /// Subscribes to the keys with a prefix. The source has `limit` to answer each later question.
    pub(crate) async fn subscribe(
        source: Side,
        mut connection: RedisConnection,
        prefix: &[u8],
        limit: Duration,
    ) -> Result<Self, Error> {
        track(&mut connection, prefix).await.map_err(|error| match error {
            Error::Data(text) | Error::Security(text) if source == Side::Redis => Error::Data(format!(
                "{text}; --follow needs Redis 6 or later, and the commands HELLO and CLIENT TRACKING; without them, \
                 stop the application and copy without --follow"
            )),
            error => error,
        })?;
        let (questions, asked) = mpsc::channel(1);
        Ok(Self { questions, task: tokio::spawn(receive(source, connection.into_subscription(), asked, limit)) })
    }

    /// The changes since the last call.
    pub(super) async fn take(&mut self) -> Result<Changed, Error> {
        let (question, answer) = oneshot::channel();
        if self.questions.send(question).await.is_ok()
            && let Ok(changed) = answer.await
        {
            return Ok(changed);
        }
        let ended = (&mut self.task).await.map_err(|error| Error::Runtime(error.into()))?;
        Err(ended.expect_err("the task ends without an error only after its owner"))
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Uses RESP3 if Redis has it, because some managed services refuse `REDIRECT`.
async fn track(connection: &mut RedisConnection, prefix: &[u8]) -> Result<(), Error> {
    if connection.all([vec![&b"HELLO"[..], b"3"]]).await?[0].error().is_none() {
        // This may be refused. By default, Redis limits only the output buffer of a subscriber, which protects its memory
        // if this process stalls.
        connection.all([vec![b"SUBSCRIBE", CHANNEL]]).await?;
        return connection.one(&[b"CLIENT", b"TRACKING", b"ON", b"BCAST", b"PREFIX", prefix]).await.map(drop);
    }
    let Reply::Number(id) = connection.one(&[b"CLIENT", b"ID"]).await? else {
        return Err(connection.unexpected("CLIENT ID"));
    };
    let id = id.to_string();
    connection.one(&[b"CLIENT", b"TRACKING", b"ON", b"REDIRECT", id.as_bytes(), b"BCAST", b"PREFIX", prefix]).await?;
    connection.one(&[b"SUBSCRIBE", CHANNEL]).await.map(drop)
}

async fn receive(
    source: Side,
    mut subscription: Subscription,
    mut questions: mpsc::Receiver<oneshot::Sender<Changed>>,
    limit: Duration,
) -> Result<(), Error> {
    let mut changed = Changed::default();
    loop {
        tokio::select! {
            biased;
            question = questions.recv() => {
                let Some(question) = question else { return Ok(()) };
                for _ in 0..source.pongs() {
                    ping(source, &mut subscription, &mut changed, limit).await?;
                }
                let _ = question.send(std::mem::take(&mut changed));
            }
            () = subscription.has_input() => drop(changed.add(source, subscription.next(limit).await?)?),
            () = sleep(KEEPALIVE) => ping(source, &mut subscription, &mut changed, limit).await?,
        }
    }
}

/// Sends a ping, and adds the changes that precede the pong.
async fn ping(
    source: Side,
    subscription: &mut Subscription,
    changed: &mut Changed,
    limit: Duration,
) -> Result<(), Error> {
    let mut retry = Retry::new(limit);
    subscription.send(source.ping(), limit).await?;
    loop {
        let message = subscription.next(limit).await?;
        let error = match (source, message.error()) {
            (Side::Redis, _) if message.is_busy() => subscription.busy(),
            // A store refuses reads while it has no leader.
            (Side::Store, Some(text)) => refusal(source.to_string(), text),
            _ => match changed.add(source, message)? {
                true => return Ok(()),
                false => continue,
            },
        };
        if !retry.pause().await {
            return Err(error);
        }
        subscription.send(source.ping(), limit).await?;
    }
}

impl Changed {
    /// Adds a message. Returns whether it is a pong instead.
    fn add(&mut self, source: Side, message: Reply) -> Result<bool, Error> {
        // A Redis that can't save its data refuses a ping, but serves reads. The refusal keeps the order as a pong does.
        if matches!(message, Reply::Bytes(_) | Reply::Error(_)) {
            return Ok(true);
        }
        let mut parts = message.into_array().unwrap_or_default().into_iter();
        match (parts.next().and_then(Reply::into_bytes).as_deref(), parts.next_back()) {
            // The reply to SCAN begins with its cursor.
            (Some(b"pong" | [b'0'..=b'9', ..]), _) => return Ok(true),
            (Some(b"message" | b"invalidate"), Some(Reply::Nothing)) => self.is_flushed = true,
            (Some(b"message" | b"invalidate"), Some(Reply::Array(keys))) => {
                for key in keys.into_iter().filter_map(Reply::into_bytes) {
                    // Redis before 6.0.6 announces a flush as this key.
                    self.is_flushed |= source == Side::Redis && key == [0];
                    let bytes = key.len() + KEY_BYTES;
                    self.bytes += if self.keys.insert(key) { bytes } else { 0 };
                }
            }
            _ => return Err(Error::Data(format!("{source} sent an unexpected message in place of changed keys"))),
        }
        if self.bytes > MAX_BYTES {
            let cause = format!("{source} changes keys faster than they are copied, and {} wait", self.keys.len());
            return Err(Error::Data(format!("{cause}; try again at a quieter time, or with a faster target")));
        }
        Ok(false)
    }
}
