//! Sends commands to a Redis server or a store and parses its replies, as a minimal RESP client. `kvs_protocol::resp` can't be
//! used here, because it parses only commands (flat arrays of strings), not replies.
//!
//! Invariants: every exchange has a time limit. After an error of the stream, the connection is unusable.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures::FutureExt as _;
use kvs_protocol::ConnectOptions;
use kvs_protocol::refusal::Refusal;
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, ReadHalf, WriteHalf,
};

use crate::connection::retry::Retry;
use crate::connection::stream::{PROBED_KEY, Protocol, Stream, secure};
use crate::error::Error;

/// The maximum length of a line in a reply, in bytes. This limit does not apply to values, which have a length prefix.
const MAX_LINE_BYTES: u64 = 64 * 1024;
/// The maximum number of nested arrays in a reply, so that the recursive parser can't exhaust the stack. The reply to
/// COMMAND DOCS has a dozen levels.
const MAX_DEPTH: u32 = 16;
/// The advice if a connection fails after it has worked.
const COPY_AGAIN: &str = "copying again is safe";

/// A reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    Bytes(Vec<u8>),
    Number(i64),
    Nothing,
    Array(Vec<Self>),
    Error(String),
}

impl Reply {
    pub(crate) fn into_bytes(self) -> Option<Vec<u8>> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    /// The value after `name`, in an array of names and values.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let Self::Array(fields) = self else { return None };
        fields.as_chunks().0.iter().find(|[field, _]| field.bytes() == Some(name.as_bytes())).map(|[_, value]| value)
    }

    pub(crate) fn into_array(self) -> Option<Vec<Self>> {
        if let Self::Array(replies) = self { Some(replies) } else { None }
    }

    /// Returns both elements if the reply is an array of length two.
    pub(crate) fn into_pair(self) -> Option<[Self; 2]> {
        self.into_array()?.try_into().ok()
    }

    /// The number, unless it is negative.
    pub(crate) fn count(&self) -> Option<usize> {
        if let Self::Number(number) = self { usize::try_from(*number).ok() } else { None }
    }

    /// Whether Redis has refused a command or a transaction, because a long script runs.
    pub(crate) fn is_busy(&self) -> bool {
        self.error().is_some_and(|text| text.starts_with("BUSY ") || text.contains(": BUSY "))
    }

    /// The text of an error reply.
    pub(crate) fn error(&self) -> Option<&str> {
        if let Self::Error(text) = self { Some(text) } else { None }
    }
}

/// A connection that speaks Redis' protocol.
pub(crate) struct RedisConnection {
    reader: BufReader<ReadHalf<Box<dyn Stream>>>,
    writer: WriteHalf<Box<dyn Stream>>,
    /// The name of the server, for use in error messages.
    place: String,
    limit: Duration,
    /// The advice if an exchange fails.
    advice: &'static str,
}

/// Connects to a store. The caller limits the time of both methods, and then calls [`RedisConnection::set_limit`].
impl Protocol for RedisConnection {
    async fn open(
        stream: impl Stream + 'static,
        host: &str,
        options: &ConnectOptions,
        place: String,
    ) -> Result<Self, Error> {
        let mut connection = Self::new(secure(stream, host, options, &place).await?, place, Duration::MAX, COPY_AGAIN);
        if let Some(token) = &options.token {
            // A member that does not require a token yet accepts this form.
            connection.one(&[b"AUTH", b"default", token.as_bytes()]).await?;
        }
        Ok(connection)
    }

    async fn probe(&mut self) -> Result<(), Error> {
        self.all([vec![b"EXISTS", PROBED_KEY]]).await.map(|_| ())
    }
}

impl RedisConnection {
    /// `advice` explains a failure before the first reply.
    pub(super) fn new(stream: Box<dyn Stream>, place: String, limit: Duration, advice: &'static str) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self { reader: BufReader::new(reader), writer, place, limit, advice }
    }

    /// Changes the time limit of each exchange.
    pub(crate) fn set_limit(&mut self, limit: Duration) {
        self.limit = limit;
    }

    /// Whether the connection is still open and has no unread data. This check does not block.
    pub(crate) fn is_idle(&mut self) -> bool {
        self.reader.fill_buf().now_or_never().is_none()
    }

    /// Sends a command of the user, and returns its reply. `advice` explains a failure of the connection.
    pub(crate) async fn ask(&mut self, command: &[Vec<u8>], advice: &'static str) -> Result<Reply, Error> {
        self.advice = advice;
        Ok(self.all([command.iter().map(Vec::as_slice).collect()]).await?.pop().unwrap_or(Reply::Nothing))
    }

    /// Waits for the next message of a subscription.
    pub(crate) async fn next_message(&mut self) -> Result<Reply, Error> {
        let broken = |cause: io::Error| Error::Broken {
            place: self.place.clone(),
            cause: cause.to_string(),
            advice: "send the command again",
        };
        read_reply(&mut self.reader, 0).await.map_err(broken)
    }

    /// Turns a connection that has subscribed into one that only receives messages and pongs.
    pub(crate) fn into_subscription(self) -> Subscription {
        Subscription(self)
    }

    /// Sends a command, and returns its reply. An error reply becomes an `Err`.
    pub(crate) async fn one(&mut self, command: &[&[u8]]) -> Result<Reply, Error> {
        let replies = self.all([command.to_vec()]).await?;
        self.only(replies)
    }

    /// The reply to a single command. An error reply becomes an `Err`.
    pub(super) fn only(&self, mut replies: Vec<Reply>) -> Result<Reply, Error> {
        match replies.pop() {
            Some(Reply::Error(text)) => Err(self.refused(&text)),
            reply => Ok(reply.unwrap_or(Reply::Nothing)),
        }
    }

    /// Like [`all`](Self::all), but repeats the pipeline while a long script runs in Redis.
    pub(super) async fn all_when_ready(&mut self, commands: &[Vec<&[u8]>]) -> Result<Vec<Reply>, Error> {
        let mut retry = Retry::new(self.limit);
        loop {
            let replies = self.all(commands.to_vec()).await?;
            if !replies.iter().any(Reply::is_busy) {
                return Ok(replies);
            }
            if !retry.pause().await {
                return Err(self.busy());
            }
        }
    }

    fn busy(&self) -> Error {
        let advice = "it is busy with a script; raise --timeout";
        Error::Timeout { place: self.place.clone(), limit: self.limit, advice }
    }

    /// Sends commands in one pipeline, and returns their replies.
    pub(crate) async fn all<'a>(
        &mut self,
        commands: impl IntoIterator<Item = Vec<&'a [u8]>>,
    ) -> Result<Vec<Reply>, Error> {
        let (mut sent, mut count) = (Vec::new(), 0);
        for command in commands {
            write_command(&mut sent, &command);
            count += 1;
        }
        let (reader, writer, mut replies) = (&mut self.reader, &mut self.writer, Vec::with_capacity(count));
        let sending = async {
            // If sending fails, the server may have sent the reason before it closed the connection, so keep receiving.
            if writer.write_all(&sent).await.is_ok() {
                let _ = writer.flush().await;
            }
            std::future::pending().await
        };
        let receiving = async {
            while replies.len() < count {
                replies.push(read_reply(reader, 0).await?);
            }
            Ok::<_, io::Error>(())
        };
        // Receive while sending, because a store stops reading from a client that does not read its replies.
        let exchange = async {
            tokio::select! {
                biased;
                never = sending => never,
                received = receiving => received,
            }
        };
        let received = tokio::time::timeout(self.limit, exchange).await;
        let (place, advice) = (self.place.clone(), std::mem::replace(&mut self.advice, COPY_AGAIN));
        match (received, replies.last().and_then(Reply::error)) {
            (Ok(Ok(())), _) => Ok(replies),
            (Ok(Err(_)), Some(text)) if text.starts_with("ERR Protocol error") => Err(self.refused(text)),
            (Ok(Err(cause)), _) => Err(Error::Broken { place, cause: cause.to_string(), advice }),
            (Err(_), _) => Err(Error::Timeout { place, limit: self.limit, advice }),
        }
    }

    /// Converts an error reply from Redis to an `Error`.
    pub(crate) fn refused(&self, text: &str) -> Error {
        let place = &self.place;
        let refusal = format!("{place} refused: {text}");
        match text.split(' ').next().unwrap_or_default() {
            "NOAUTH" => Error::Security(format!("{refusal}; give its password with --redis-password-file FILE")),
            // The limits of a store's token.
            "NOPERM" if [Refusal::Flush, Refusal::Database, Refusal::Rule].iter().any(|it| it.is_quoted_in(text)) => {
                Error::Security(refusal)
            }
            "WRONGPASS" | "NOPERM" => Error::Security(format!("{refusal}; check user and password")),
            "LOADING" | "BUSY" => Error::Loading(refusal),
            "READONLY" => Error::Data(format!("{refusal}; use the address of the primary")),
            "MOVED" => Error::Data(format!("{refusal}; the key belongs to another primary of a Redis Cluster")),
            _ => Error::Data(refusal),
        }
    }

    /// The error for a reply that does not match its command.
    pub(crate) fn unexpected(&self, command: &str) -> Error {
        Error::Data(format!("{}: unexpected reply to {command}; check that it is a Redis server", self.place))
    }
}

/// A connection that has subscribed to a channel.
pub(crate) struct Subscription(RedisConnection);

impl Subscription {
    /// Waits until a message begins, or the connection ends. It may be cancelled.
    pub(crate) async fn has_input(&mut self) {
        let _ = self.0.reader.fill_buf().await;
    }

    /// Sends a command, whose reply arrives among the messages.
    pub(crate) async fn send(&mut self, command: &[&[u8]], limit: Duration) -> Result<(), Error> {
        let mut sent = Vec::new();
        write_command(&mut sent, command);
        let writer = &mut self.0.writer;
        let sending = async { writer.write_all(&sent).await.and(writer.flush().await) };
        Self::within(limit, &self.0.place, sending).await
    }

    pub(crate) async fn next(&mut self, limit: Duration) -> Result<Reply, Error> {
        Self::within(limit, &self.0.place, read_reply(&mut self.0.reader, 0)).await
    }

    /// The error for a server that stays busy.
    pub(crate) fn busy(&self) -> Error {
        self.0.busy()
    }

    async fn within<T>(limit: Duration, place: &str, work: impl Future<Output = io::Result<T>>) -> Result<T, Error> {
        let advice = "changes may have been missed";
        let done = tokio::time::timeout(limit, work).await;
        done.map_err(|_| Error::Timeout { place: place.into(), limit, advice })?.map_err(|cause| Error::Broken {
            place: place.into(),
            cause: cause.to_string(),
            advice,
        })
    }
}

fn write_command(out: &mut Vec<u8>, words: &[&[u8]]) {
    out.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
    for word in words {
        out.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        out.extend_from_slice(word);
        out.extend_from_slice(b"\r\n");
    }
}

/// Reads one reply. `depth` is the number of arrays that enclose the reply.
async fn read_reply(stream: &mut BufReader<impl AsyncRead + Unpin>, depth: u32) -> io::Result<Reply> {
    let mut line = Vec::new();
    (&mut *stream).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await?;
    if line.is_empty() {
        return Err(io::Error::new(ErrorKind::UnexpectedEof, "it closed the connection"));
    }
    let wrong = || io::Error::new(ErrorKind::InvalidData, "it does not speak Redis' protocol");
    let text = std::str::from_utf8(&line).ok().and_then(|line| line.strip_suffix("\r\n")).ok_or_else(wrong)?;
    let (kind, text) = text.split_at_checked(1).ok_or_else(wrong)?;
    let number = || text.parse::<i64>().map_err(|_| wrong());
    Ok(match kind {
        "+" => Reply::Bytes(text.as_bytes().to_vec()),
        "-" => Reply::Error(text.to_owned()),
        ":" => Reply::Number(number()?),
        "_" => Reply::Nothing,
        "$" | "*" if number()? < 0 => Reply::Nothing,
        "$" => {
            let length = number()?.unsigned_abs();
            let mut bytes = Vec::new();
            // Grow the buffer as bytes arrive, because the announced length may be wrong and very large.
            (&mut *stream).take(length).read_to_end(&mut bytes).await?;
            let mut end = [0; 2];
            stream.read_exact(&mut end).await?;
            if end != *b"\r\n" {
                return Err(wrong());
            }
            Reply::Bytes(bytes)
        }
        // The pushes and maps of RESP3 become arrays.
        "*" | ">" | "%" if depth < MAX_DEPTH => {
            let mut replies = Vec::new();
            for _ in 0..number()?.saturating_mul(if kind == "%" { 2 } else { 1 }) {
                replies.push(Box::pin(read_reply(stream, depth + 1)).await?);
            }
            Reply::Array(replies)
        }
        _ => return Err(wrong()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn ask(replies: &[u8]) -> Result<Vec<Reply>, Error> {
        let (ours, mut theirs) = tokio::io::duplex(1024 * 1024);
        theirs.write_all(replies).await.unwrap();
        let mut connection = RedisConnection::new(Box::new(ours), "here".into(), Duration::from_secs(60), "");
        let result = connection.all([vec![&b"GET"[..], b"k"], vec![b"PING"]]).await;
        let mut sent = vec![0; 34];
        theirs.read_exact(&mut sent).await.unwrap();
        assert_eq!(sent, b"*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$4\r\nPING\r\n");
        result
    }

    #[tokio::test]
    async fn replies_come_in_the_order_of_commands() {
        let replies = ask(b"*4\r\n$4\r\n\r\n\xff\0\r\n$-1\r\n:-5\r\n*0\r\n-ERR no\r\n").await.unwrap();
        let first = [Reply::Bytes(b"\r\n\xff\0".to_vec()), Reply::Nothing, Reply::Number(-5), Reply::Array(Vec::new())];
        assert_eq!(replies, [Reply::Array(first.to_vec()), Reply::Error("ERR no".into())]);
    }

    #[tokio::test]
    async fn an_invalid_reply_is_an_error() {
        for wrong in [&b"HTTP/1.1 400 Bad Request\r\n"[..], b"$1\r\nabc", b":x\r\n", b"\n", b"\xff\r\n"] {
            assert_eq!(ask(wrong).await.unwrap_err().exit_code(), 3, "{}", wrong.escape_ascii());
        }
    }

    #[tokio::test]
    async fn deeply_nested_arrays_are_an_error_and_do_not_overflow_the_stack() {
        let nested = b"*1\r\n".repeat(100_000);
        assert_eq!(ask(&nested).await.unwrap_err().exit_code(), 3);
    }
}
