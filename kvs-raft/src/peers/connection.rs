//! Opens an authenticated connection to another member, and exchanges requests and responses over it. Each connection
//! starts with a `Hello` request, which checks the protocol version.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{BufReader, ReadHalf, WriteHalf, split};

use super::secure::{Link, Security};
use super::{Hello, Request, Response, VERSION, read_message, write_line};
use crate::local_state::LocalState;
use crate::platform;
use crate::tasks::timeout;

/// Timeout for connecting to another member and receiving its `Hello`.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The identity and the configuration of this member.
pub(crate) struct LocalMember {
    pub(crate) local: Arc<LocalState>,
    pub(crate) address: String,
    pub(crate) security: Security,
    /// The addresses of all members that the group should have.
    pub(crate) members: Vec<String>,
    /// See [`Group::is_founded`](crate::Group::is_founded).
    pub(crate) is_founded: bool,
}

impl LocalMember {
    /// Requests the [`Hello`] of another member. The error is a message for the user.
    pub(crate) async fn request_hello(&self, address: &str) -> Result<Hello, String> {
        let opened = Connection::open(address, self, None).await;
        opened.map(|(_, hello)| hello).map_err(|error| format!("{address} does not respond: {error}"))
    }
}

pub(crate) type Reader = BufReader<ReadHalf<Box<dyn Link>>>;
pub(crate) type Writer = WriteHalf<Box<dyn Link>>;

/// A connection to another member.
pub(crate) struct Connection {
    pub(super) reader: Reader,
    pub(super) writer: Writer,
    pub(super) line: Vec<u8>,
}

impl Connection {
    /// Connects, and returns the [`Hello`] of the other member. The connection breaks if a packet is not acknowledged
    /// within `time_limit`.
    ///
    /// # Errors
    /// I/O errors, and `TimedOut`.
    pub(crate) async fn open(
        address: &str,
        own: &LocalMember,
        time_limit: Option<Duration>,
    ) -> io::Result<(Self, Hello)> {
        let opening = async {
            let stream = platform::connect(address, time_limit).await?;
            let mut connection = Self::new(own.security.connect(stream).await?);
            match connection.call(&Request::Hello { version: VERSION }).await? {
                Response::Hello(hello) => Ok((connection, hello)),
                other => Err(unexpected(other)),
            }
        };
        timeout(TIMEOUT, opening).await?
    }

    /// Wraps an authenticated stream.
    pub(super) fn new(stream: Box<dyn Link>) -> Self {
        let (reader, writer) = split(stream);
        Self { reader: BufReader::new(reader), writer, line: Vec::new() }
    }

    pub(crate) async fn send(&mut self, request: &Request) -> io::Result<()> {
        write_line(&mut self.writer, request).await
    }

    pub(crate) async fn receive(&mut self) -> io::Result<Response> {
        receive(&mut self.reader, &mut self.line).await
    }

    pub(crate) async fn call(&mut self, request: &Request) -> io::Result<Response> {
        self.send(request).await?;
        self.receive().await
    }
}

pub(crate) async fn receive(reader: &mut Reader, line: &mut Vec<u8>) -> io::Result<Response> {
    read_message(reader, line).await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

pub(crate) fn unexpected(response: Response) -> io::Error {
    let cause = if let Response::Refused(cause) = response { cause } else { "an unexpected response".to_owned() };
    io::Error::other(cause)
}
