//! `Endpoint`: a server that runs Redis' commands, which is a Redis server or a store.
//!
//! Invariant: a store may receive a pipeline several times, after a broken connection or while it has no leader. So
//! each pipeline must leave the same data when it is repeated.

use std::collections::VecDeque;

use kvs_protocol::shards::Moved;
use kvs_protocol::{ErrorCode, WireError};

use super::kind::Kind;
use crate::connection::databases;
use crate::connection::idempotency::Idempotency;
use crate::connection::redis::{Redis, RedisConnection, Reply};
use crate::connection::retry::Retry;
use crate::connection::session::{Routed, Session};
use crate::connection::shards::Router;
use crate::error::Error;

/// The size of the replies to one pipeline of reads, in bytes. They count towards the `maxmemory` of Redis.
pub(super) const REPLY_BYTES: usize = 256 * 1024;

/// Takes keys, each with its size, until they fill [`REPLY_BYTES`]. A larger key is taken alone.
pub(super) fn take_pipeline<T>(waiting: &mut VecDeque<(T, usize)>) -> Vec<(T, usize)> {
    let mut bytes = 0;
    let end = waiting.iter().position(|(_, size)| {
        bytes += size;
        bytes > REPLY_BYTES
    });
    waiting.drain(..end.map_or(waiting.len(), |end| end.max(1))).collect()
}

/// The words of a command.
pub(crate) type Command = Vec<Vec<u8>>;

/// Builds a command from its words.
pub(super) fn command(words: &[&[u8]]) -> Command {
    words.iter().map(|word| word.to_vec()).collect()
}

/// A server that runs Redis' commands.
pub(crate) trait Endpoint {
    /// Whether a range of a string is cheaper to read than all of it. A store loads the whole value for each range.
    const READS_RANGES: bool;

    /// Sends commands in one pipeline, and returns their replies.
    async fn send(&mut self, database: u32, commands: &[Command]) -> Result<Vec<Reply>, Error>;

    /// Whether the fields of a hash can expire.
    async fn has_field_times(&mut self) -> Result<bool, Error>;

    /// Converts an error reply to an `Error`.
    fn refused(&self, text: &str) -> Error;

    /// The size above which a reply could make the server evict keys, in bytes.
    fn room(&self) -> Option<usize> {
        None
    }
}

/// Sends a command for each key in one pipeline. The replies are [`checked`].
pub(crate) async fn for_each_key(
    endpoint: &mut impl Endpoint,
    database: u32,
    name: &[u8],
    keys: &[Vec<u8>],
) -> Result<Vec<Reply>, Error> {
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let replies = endpoint.send(database, &keys.iter().map(|key| command(&[name, key])).collect::<Vec<_>>()).await?;
    checked(endpoint, replies)
}

/// Turns an error reply into an `Err`, unless the key has changed its type.
pub(super) fn checked(endpoint: &impl Endpoint, replies: Vec<Reply>) -> Result<Vec<Reply>, Error> {
    let error = replies.iter().filter_map(Reply::error).find(|text| !text.starts_with("WRONGTYPE"));
    error.map(|text| endpoint.refused(text)).map_or(Ok(replies), Err)
}

/// Sends transactions in one pipeline. Returns for each the replies to its commands, or the error that aborted it.
pub(super) async fn transact(
    endpoint: &mut impl Endpoint,
    database: u32,
    transactions: Vec<Vec<Command>>,
) -> Result<Vec<Result<Vec<Reply>, String>>, Error> {
    let (mut commands, mut lengths) = (Vec::new(), Vec::new());
    for transaction in transactions {
        lengths.push(transaction.len() + 2);
        commands.extend([command(&[b"MULTI"])].into_iter().chain(transaction).chain([command(&[b"EXEC"])]));
    }
    let mut replies = endpoint.send(database, &commands).await?.into_iter();
    Ok(lengths.into_iter().map(|length| outcome(replies.by_ref().take(length).collect())).collect())
}

/// The outcome of a transaction, from the replies to MULTI, its commands and EXEC.
fn outcome(mut replies: Vec<Reply>) -> Result<Vec<Reply>, String> {
    if let Some(text) = replies.iter().find_map(Reply::error) {
        return Err(text.to_owned());
    }
    replies.pop().and_then(Reply::into_array).ok_or_else(|| "unexpected reply to EXEC".to_owned())
}

impl Endpoint for Redis {
    const READS_RANGES: bool = true;

    async fn send(&mut self, database: u32, commands: &[Command]) -> Result<Vec<Reply>, Error> {
        send_to(self, database, commands.iter()).await
    }

    /// A managed Redis may refuse `INFO` and `COMMAND`, but it checks the arguments of each command that it has.
    async fn has_field_times(&mut self) -> Result<bool, Error> {
        if self.has_field_times.is_none() {
            let replies = self.all(&[vec![&b"HPTTL"[..]]]).await?;
            self.has_field_times = Some(errors(&replies).any(|text| text.contains("wrong number of arguments")));
        }
        Ok(self.has_field_times == Some(true))
    }

    fn room(&self) -> Option<usize> {
        self.room
    }

    fn refused(&self, text: &str) -> Error {
        self.connection.refused(text)
    }
}

async fn send_to(
    redis: &mut Redis,
    database: u32,
    commands: impl Iterator<Item = &Command>,
) -> Result<Vec<Reply>, Error> {
    let borrowed: Vec<Vec<&[u8]>> = commands.map(|words| words.iter().map(Vec::as_slice).collect()).collect();
    redis.select(database).await?;
    redis.all(&borrowed).await
}

/// A store, reached with the options of a session over a second connection to each shard, which is opened on demand.
pub(crate) struct StoreEndpoint {
    session: Router,
    is_connected: bool,
}

impl StoreEndpoint {
    pub(crate) fn new(session: &Router) -> Self {
        Self { session: session.another(), is_connected: false }
    }

    /// The time of the store, in milliseconds since 1970; `None` if the server does not tell.
    pub(crate) async fn time_ms(&mut self) -> Result<Option<u64>, Error> {
        let time = self.send(0, &[command(&[b"TIME"])]).await?.pop().and_then(Reply::into_pair);
        let number = |reply: &Reply| str::from_utf8(reply.bytes()?).ok()?.parse::<u64>().ok();
        Ok(time.and_then(|[seconds, micros]| number(&seconds)?.checked_mul(1000)?.checked_add(number(&micros)? / 1000)))
    }

    /// Sends a command to each shard, and returns their replies.
    pub(crate) async fn send_to_all(&mut self, command: Command) -> Result<Vec<Reply>, Error> {
        Ok(self.pipeline_to_all(0, &[command]).await?.concat())
    }

    /// Sends a pipeline to each shard, and returns the replies of each.
    pub(crate) async fn pipeline_to_all(
        &mut self,
        database: u32,
        commands: &[Command],
    ) -> Result<Vec<Vec<Reply>>, Error> {
        let mut replies = Vec::new();
        for mut server in self.session.servers().await? {
            replies.push(send_with_retries(&mut server, database, &[commands]).await?);
        }
        Ok(replies)
    }

    /// The type of each key that is a collection. As long as `session` finds only strings, no connection is opened.
    pub(crate) async fn kinds(
        &mut self,
        session: &mut Router,
        database: u8,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Kind>>, Error> {
        if !self.is_connected && databases::find_collection(session, database, keys).await?.is_none() {
            return Ok(vec![None; keys.len()]);
        }
        let commands: Vec<Command> = keys.iter().map(|key| command(&[b"TYPE", key])).collect();
        let replies = self.send(database.into(), &commands).await?;
        if let Some(text) = replies.iter().find_map(Reply::error) {
            return Err(self.refused(text));
        }
        Ok(replies.into_iter().map(|reply| Kind::named(&reply.into_bytes()?)).collect())
    }
}

impl Endpoint for StoreEndpoint {
    const READS_RANGES: bool = false;

    async fn send(&mut self, database: u32, commands: &[Command]) -> Result<Vec<Reply>, Error> {
        let (units, mut replies) = (units(commands), Vec::new());
        let send = async |session: &mut Session, chosen: &[usize], results: &mut Vec<Routed<Vec<Reply>>>| {
            let chosen: Vec<&[Command]> = chosen.iter().map(|index| units[*index]).collect();
            let mut replies = send_with_retries(session, database, &chosen).await?.into_iter();
            results.extend(chosen.iter().map(|unit| routed(replies.by_ref().take(unit.len()).collect())));
            Ok(())
        };
        let keys: Vec<Vec<&[u8]>> = units.iter().map(|unit| unit.iter().filter_map(key_of).take(1).collect()).collect();
        self.session.route(&keys, send, &mut replies).await?;
        self.is_connected = true;
        Ok(replies.into_iter().flatten().collect())
    }

    async fn has_field_times(&mut self) -> Result<bool, Error> {
        Ok(true)
    }

    fn refused(&self, text: &str) -> Error {
        refusal(self.session.target_name(), text)
    }
}

/// Divides a pipeline into its transactions and its other commands. Each of these has the keys of one slot.
fn units(mut commands: &[Command]) -> Vec<&[Command]> {
    let mut units = Vec::new();
    while let Some(first) = commands.first() {
        let last = if first[0] == b"MULTI" { commands.iter().position(|words| words[0] == b"EXEC") } else { None };
        units.extend(commands.split_off(..=last.unwrap_or(0)));
    }
    units
}

/// The first key of a command that this client builds.
fn key_of(words: &Command) -> Option<&[u8]> {
    match &words[0][..] {
        b"MEMORY" | b"OBJECT" | b"XGROUP" | b"XINFO" => words.get(2).map(Vec::as_slice),
        _ => words.get(1).map(Vec::as_slice),
    }
}

/// The errors among some replies, including those in the reply to `EXEC`.
fn errors(replies: &[Reply]) -> impl Iterator<Item = &str> {
    let nested = replies.iter().flat_map(|reply| if let Reply::Array(inner) = reply { &inner[..] } else { &[] });
    replies.iter().chain(nested).filter_map(Reply::error)
}

fn routed(replies: Vec<Reply>) -> Routed<Vec<Reply>> {
    let moved = errors(&replies).find_map(Moved::parse);
    moved.map_or(Ok(replies), Err)
}

/// Sends a pipeline to one shard, and repeats it after a failure that can pass.
async fn send_with_retries(session: &mut Session, database: u32, units: &[&[Command]]) -> Result<Vec<Reply>, Error> {
    let mut retry = Retry::new(session.timeout);
    loop {
        let error = match attempt(session, database, units).await {
            Ok(replies) => return Ok(replies),
            Err(error) => error,
        };
        // After a timeout, the server could still apply the pipeline later, so it is not repeated.
        let may_pass = match &error {
            Error::Broken { .. } => true,
            Error::Refused { error, .. } => matches!(error.code, ErrorCode::Busy | ErrorCode::NoLeader),
            Error::Cluster(error) => error.is_interruption() || error.may_be_temporary(),
            _ => false,
        };
        if !may_pass || !retry.pause().await {
            return Err(error);
        }
    }
}

async fn attempt(session: &mut Session, database: u32, units: &[&[Command]]) -> Result<Vec<Reply>, Error> {
    let mut redis = match session.redis.take() {
        Some(redis) => redis,
        None => {
            let mut connection: RedisConnection = session.connect(Idempotency::Idempotent, session.timeout).await?;
            connection.set_limit(session.timeout);
            Redis::over(connection)
        }
    };
    let replies = send_to(&mut redis, database, units.iter().copied().flatten()).await?;
    session.redis = Some(redis);
    let is_temporary = |text: &&str| matches!(code_of(text), Some(ErrorCode::Busy | ErrorCode::NoLeader));
    let temporary = errors(&replies).find(is_temporary).map(|text| refusal(session.target_name(), text));
    temporary.map_or(Ok(replies), Err)
}

/// Converts the error reply of a store.
pub(crate) fn refusal(place: String, text: &str) -> Error {
    match code_of(text) {
        Some(code) => {
            Error::Refused { place, error: WireError::new(code, text.split_once(' ').map_or(text, |it| it.1)) }
        }
        None => Error::Data(format!("{place} refused: {text}")),
    }
}

/// The error code that the first word of a store's error reply stands for; `None` if the error is about the data.
fn code_of(text: &str) -> Option<ErrorCode> {
    Some(match text.split(' ').next()? {
        "NOAUTH" => ErrorCode::Unauthenticated,
        "NOPERM" => ErrorCode::Forbidden,
        "BUSY" => ErrorCode::Busy,
        "LOADING" | "CLUSTERDOWN" => ErrorCode::NoLeader,
        "MISCONF" => ErrorCode::NoSpace,
        _ => return None,
    })
}
