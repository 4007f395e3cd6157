//! `Client`: sends requests and receives responses over any stream, such as a TCP connection or a forwarded port.
//!
//! Invariants: the n-th response belongs to the n-th request. After a failure in the middle of an exchange, the client
//! refuses further calls, because it can't match responses to requests. The client has no timeout: wrap a call in
//! `tokio::time::timeout`, and drop the client if the call times out.

use std::io::{self, Cursor};

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};

use crate::error_code::ErrorCode;
use crate::frame::{FrameBuffer, FrameTooLarge};
use crate::limits::HIGHEST_MAX_FRAME_BYTES;
use crate::request::{Change, Request, Token, Verb, write_request};
use crate::response::{Answer, Response, WireError};
use crate::watch::WatchLine;

/// Size of a pipeline's write buffer, in bytes. One system call then sends many small requests.
const WRITE_BUFFER_BYTES: usize = 64 * 1024;

/// Why a call returned no result.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The server refused the request and returned the reason. The connection stays open, unless
    /// `ErrorCode::closes_connection` is true for the code.
    #[error(transparent)]
    Refused(#[from] WireError),
    /// Reading or writing failed. The server may or may not have applied the request.
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    /// The server closed the connection before it responded. It may or may not have applied the request.
    #[error("the server closed the connection before it responded")]
    ConnectionClosed,
    /// The response is invalid: the server is not Aryavarth KVS, or has an incompatible version.
    #[error("the peer is not an Aryavarth KVS server: {0}")]
    NotAResponse(String),
    /// An earlier exchange on this connection failed before it was complete. Connect again.
    #[error("an earlier request on this connection was interrupted; connect again")]
    Broken,
}

impl ClientError {
    /// The error code, if the server responded with one.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(error) => Some(error.code),
            _ => None,
        }
    }
}

impl From<FrameTooLarge> for ClientError {
    fn from(error: FrameTooLarge) -> Self {
        Self::NotAResponse(error.to_string())
    }
}

/// Sends requests. If a call is cancelled, the next call resumes at the first byte that was not sent.
#[derive(Debug)]
pub struct RequestSender<W> {
    writer: W,
    /// Encoded requests. The bytes before the cursor have already been sent.
    buffer: Cursor<Vec<u8>>,
    database: u8,
    shard: Option<u32>,
}

impl<W: AsyncWrite + Unpin> RequestSender<W> {
    /// A sender over the writing half of a connection.
    pub fn new(writer: W) -> Self {
        Self { writer, buffer: Cursor::default(), database: 0, shard: None }
    }

    /// Chooses the database of later requests, as [`Client::select`] does.
    pub const fn select(&mut self, database: u8) {
        self.database = database;
    }

    /// Chooses the shard of later requests about all keys that name none.
    pub const fn select_shard(&mut self, shard: Option<u32>) {
        self.shard = shard;
    }

    /// Buffers a request. It is sent when the buffer is full or when [`flush`](Self::flush) is called.
    ///
    /// # Errors
    /// Returns the I/O error of the connection.
    pub async fn send(&mut self, request: &Request) -> io::Result<()> {
        let Request { verb, id, database, shard } = request;
        let selected_database = Some(self.database).filter(|database| *database != 0 && verb.needs_database());
        let selected_shard = self.shard.filter(|_| verb.covers_shard());
        write_request(
            self.buffer.get_mut(),
            verb,
            id.as_ref(),
            database.or(selected_database),
            shard.or(selected_shard),
        );
        if self.buffer.get_ref().len() >= WRITE_BUFFER_BYTES {
            self.write_buffer().await?;
        }
        Ok(())
    }

    /// Sends a request at once, after the buffered ones.
    ///
    /// # Errors
    /// Returns the I/O error of the connection.
    pub async fn send_now(&mut self, request: &Request) -> io::Result<()> {
        self.send(request).await?;
        self.flush().await
    }

    /// Sends the buffered requests.
    ///
    /// # Errors
    /// Returns the I/O error of the connection.
    pub async fn flush(&mut self) -> io::Result<()> {
        self.write_buffer().await?;
        self.writer.flush().await
    }

    /// Sends a request and waits for its response. No other request may be pending. The response is read even if
    /// sending fails, because the server may have sent an error before it closed the connection.
    ///
    /// # Errors
    /// Can return any [`ClientError`] except `Refused` and `Broken`.
    pub async fn exchange(
        &mut self,
        request: &Request,
        receiver: &mut ResponseReceiver<impl AsyncRead + Unpin>,
    ) -> Result<Response, ClientError> {
        let sent = self.send_now(request).await;
        match (receiver.receive().await, sent) {
            // The write error has more information than "connection closed".
            (Err(ClientError::ConnectionClosed), Err(error)) => Err(error.into()),
            (received, _) => received,
        }
    }

    async fn write_buffer(&mut self) -> io::Result<()> {
        self.writer.write_all_buf(&mut self.buffer).await?;
        self.buffer.set_position(0);
        self.buffer.get_mut().clear();
        self.buffer.get_mut().shrink_to(WRITE_BUFFER_BYTES);
        Ok(())
    }
}

/// Receives responses in the order of the requests.
#[derive(Debug)]
pub struct ResponseReceiver<R> {
    reader: R,
    frames: FrameBuffer,
}

impl<R: AsyncRead + Unpin> ResponseReceiver<R> {
    /// A receiver over the reading half of a connection.
    pub fn new(reader: R) -> Self {
        Self { reader, frames: FrameBuffer::new(HIGHEST_MAX_FRAME_BYTES) }
    }

    /// Waits for the next response. Can be cancelled without losing bytes.
    ///
    /// # Errors
    /// Can return any [`ClientError`] except `Refused` and `Broken`.
    pub async fn receive(&mut self) -> Result<Response, ClientError> {
        self.receive_with(Response::decode).await
    }

    /// Waits for the next response to a watch. Can be cancelled without losing bytes.
    ///
    /// # Errors
    /// Can return any [`ClientError`] except `Broken`. Each error ends the watch.
    pub async fn receive_watch_line(&mut self) -> Result<WatchLine, ClientError> {
        Ok(self.receive_with(WatchLine::decode).await??)
    }

    async fn receive_with<T>(&mut self, decode: fn(&[u8]) -> serde_json::Result<T>) -> Result<T, ClientError> {
        loop {
            if let Some(line) = self.frames.next_line()? {
                return decode(line).map_err(|error| ClientError::NotAResponse(error.to_string()));
            }
            if self.frames.fill_from(&mut self.reader).await? == 0 {
                return Err(ClientError::ConnectionClosed);
            }
        }
    }
}

/// One connection to a server.
#[derive(Debug)]
pub struct Client<S> {
    sender: RequestSender<WriteHalf<S>>,
    receiver: ResponseReceiver<ReadHalf<S>>,
    /// Whether every sent request has received its response.
    is_idle: bool,
}

impl<S: AsyncRead + AsyncWrite> Client<S> {
    /// A client over a connection on which nothing has been sent.
    pub fn new(stream: S) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self { sender: RequestSender::new(writer), receiver: ResponseReceiver::new(reader), is_idle: true }
    }

    /// Chooses the database of later requests that name none; a new client uses database 0. This call sends nothing.
    pub const fn select(&mut self, database: u8) {
        self.sender.select(database);
    }

    /// Sends one request and waits for its response.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn call(&mut self, request: &Request) -> Result<Answer, ClientError> {
        self.begin()?;
        let response = self.sender.exchange(request, &mut self.receiver).await?;
        // If the server responded before the whole request was sent, the connection can't be used again.
        self.is_idle = self.sender.buffer.get_ref().is_empty();
        Ok(response.body?)
    }

    /// Sends all requests without waiting for each response, and returns the responses in order.
    ///
    /// # Errors
    /// Can return any [`ClientError`] except `Refused`. If the server refuses a request, that request's response holds
    /// the error.
    pub async fn pipeline(&mut self, requests: &[Request]) -> Result<Vec<Response>, ClientError> {
        self.begin()?;
        let Self { sender, receiver, .. } = self;
        let sending = async {
            for request in requests {
                sender.send(request).await?;
            }
            sender.flush().await.map_err(ClientError::Io)
        };
        // Receive while sending, because the server stops reading requests from a client that does not read its
        // responses.
        let receiving = async {
            let mut responses = Vec::with_capacity(requests.len());
            for _ in requests {
                responses.push(receiver.receive().await?);
            }
            Ok::<_, ClientError>(responses)
        };
        let ((), responses) = tokio::try_join!(sending, receiving)?;
        self.is_idle = true;
        Ok(responses)
    }

    /// Stores a value. When this returns, the value is as durable as the server's sync mode specifies.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn set(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Result<(), ClientError> {
        self.call(&Verb::Set { key: key.into(), value: value.into() }.into()).await.map(|_| ())
    }

    /// The value of a key, or `None`.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn get(&mut self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>, ClientError> {
        match self.call(&Verb::Get { key: key.into() }.into()).await? {
            Answer::Null => Ok(None),
            Answer::Bytes(value) => Ok(Some(value)),
            _ => Err(unexpected("get", "not a value")),
        }
    }

    /// Whether a key has a value.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn exists(&mut self, key: impl Into<Vec<u8>>) -> Result<bool, ClientError> {
        match self.call(&Verb::Exists { key: key.into() }.into()).await? {
            Answer::Bool(exists) => Ok(exists),
            _ => Err(unexpected("exists", "not true or false")),
        }
    }

    /// Removes a key, which must exist.
    ///
    /// # Errors
    /// Can return any [`ClientError`]; a missing key is `Refused` with [`ErrorCode::KeyNotFound`].
    pub async fn remove(&mut self, key: impl Into<Vec<u8>>) -> Result<(), ClientError> {
        self.call(&Verb::Remove { key: key.into() }.into()).await.map(|_| ())
    }

    /// Applies all changes atomically. After a crash, either all changes are stored or none.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn batch(&mut self, changes: Vec<Change>) -> Result<(), ClientError> {
        self.call(&Verb::Batch(changes).into()).await.map(|_| ())
    }

    /// Authenticates this connection.
    ///
    /// # Errors
    /// Can return any [`ClientError`]; an unknown token is `Refused` with [`ErrorCode::Unauthenticated`].
    pub async fn authenticate(&mut self, token: Token) -> Result<(), ClientError> {
        self.call(&Verb::Auth { token }.into()).await.map(|_| ())
    }

    /// Checks that the server responds.
    ///
    /// # Errors
    /// Can return any [`ClientError`].
    pub async fn ping(&mut self) -> Result<(), ClientError> {
        self.call(&Verb::Ping.into()).await.map(|_| ())
    }

    /// Marks the connection as broken until the new exchange is complete.
    fn begin(&mut self) -> Result<(), ClientError> {
        if !std::mem::replace(&mut self.is_idle, false) {
            return Err(ClientError::Broken);
        }
        Ok(())
    }
}

fn unexpected(verb: &str, what: &str) -> ClientError {
    ClientError::NotAResponse(format!("the response to `{verb}` is {what}"))
}
