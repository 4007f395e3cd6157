//! Opens an authenticated connection to another member, and exchanges requests and responses over it. Each connection
//! starts with a `Hello` request, which checks the protocol version and the level.
//!
//! A connection survives a cancelled call. It counts the responses that it still expects, and the next user skips them.

use std::io;
use std::time::Duration;

use futures::FutureExt as _;
use openraft::Instant as _;
use tokio::io::{AsyncBufReadExt as _, BufReader, ReadHalf, WriteHalf, split};

use super::hello::{Hello, Lead};
use super::local_member::LocalMember;
use super::secure::{Link, Peer};
use super::{Request, Response, VERSION, read_message, write_line};
use crate::base::level::{self, FIRST_LEVEL, LEVEL};
use crate::base::platform::{self, Endpoint};
use crate::base::tasks::{Instant, timeout};

/// The size of one read from the socket, in bytes. The entry for 256 short writes fits.
const READ_BYTES: usize = 64 * 1024;

pub(crate) type Reader = BufReader<ReadHalf<Box<dyn Link>>>;
pub(crate) type Writer = WriteHalf<Box<dyn Link>>;

/// A connection to another member.
pub(crate) struct Connection {
    pub(super) reader: Reader,
    pub(super) writer: Writer,
    /// The level of the other member.
    pub(super) level: u32,
    line: Vec<u8>,
    /// The number of requests without a response.
    unanswered: usize,
    /// How many of these requests belong to earlier users of the connection.
    abandoned: usize,
    /// Since when the next response is expected.
    waiting_since: Instant,
    /// Whether a request was written only in part, or the connection has failed.
    is_broken: bool,
}

impl Connection {
    /// Connects, and returns the [`Hello`] of the other member.
    ///
    /// # Errors
    /// I/O errors, `TimedOut`, and [`TooOld`](level::TooOld).
    pub(crate) async fn open(endpoint: &Endpoint, own: &LocalMember) -> io::Result<(Self, Hello)> {
        let opening = async {
            let (reader, writer) =
                halves(own.security.connect(platform::connect(endpoint).await?, Peer::Member).await?);
            let (line, waiting_since) = (Vec::new(), Instant::now());
            let mut connection = Self {
                reader,
                writer,
                level: FIRST_LEVEL,
                line,
                unanswered: 0,
                abandoned: 0,
                waiting_since,
                is_broken: false,
            };
            let hello = connection.request_hello(own).await?;
            connection.level = hello.level();
            Ok((connection, hello))
        };
        timeout(own.timing.patience(), opening).await?
    }

    pub(crate) async fn request_hello(&mut self, own: &LocalMember) -> io::Result<Hello> {
        self.hello(own.lead(), None, None).await
    }

    /// Makes the other member refuse what the member `node` has forwarded on other connections. Returns
    /// [`Hello::receipts_term`].
    pub(super) async fn begin_forwarding(&mut self, node: u64, receipts: Option<u64>) -> io::Result<Option<u64>> {
        Ok(self.hello(None, Some(node), receipts).await?.receipts_term)
    }

    async fn hello(&mut self, lead: Option<Lead>, forwarder: Option<u64>, receipts: Option<u64>) -> io::Result<Hello> {
        match self.call(&Request::Hello { version: VERSION, level: Some(LEVEL), lead, forwarder, receipts }).await? {
            Response::Hello(hello) => level::check(hello.level()).map(|()| *hello).map_err(io::Error::other),
            other => Err(unexpected(other)),
        }
    }

    pub(crate) async fn send(&mut self, request: &Request) -> io::Result<()> {
        self.is_broken = true;
        write_line(&mut self.writer, request).await?;
        self.is_broken = false;
        if self.unanswered == 0 {
            self.waiting_since = Instant::now();
        }
        self.unanswered += 1;
        Ok(())
    }

    /// Receives the response to the oldest request of the current user. Nothing is lost if the call is cancelled.
    pub(crate) async fn receive(&mut self) -> io::Result<Response> {
        self.skip_abandoned().await?;
        self.receive_next().await
    }

    pub(crate) async fn call(&mut self, request: &Request) -> io::Result<Response> {
        self.send(request).await?;
        self.receive().await
    }

    pub(crate) async fn skip_abandoned(&mut self) -> io::Result<()> {
        while self.abandoned > 0 {
            self.receive_next().await?;
            self.abandoned -= 1;
        }
        Ok(())
    }

    async fn receive_next(&mut self) -> io::Result<Response> {
        let response = receive(&mut self.reader, &mut self.line).await.inspect_err(|_| self.is_broken = true)?;
        (self.unanswered, self.waiting_since) = (self.unanswered.saturating_sub(1), Instant::now());
        Ok(response)
    }

    /// Prepares the connection for its next user. Returns `false` if the connection is broken or closed, or if a
    /// response has been missing for longer than `patience`.
    pub(crate) fn recycle(&mut self, patience: Duration) -> bool {
        self.abandoned = self.unanswered;
        match self.skip_abandoned().now_or_never() {
            // Without a request, only the end of the connection can arrive.
            Some(Ok(())) => !self.is_broken && self.reader.fill_buf().now_or_never().is_none(),
            Some(Err(_)) => false,
            None => !self.is_broken && self.waiting_since.elapsed() < patience,
        }
    }
}

/// Splits an authenticated stream.
pub(crate) fn halves(stream: Box<dyn Link>) -> (Reader, Writer) {
    let (reader, writer) = split(stream);
    (BufReader::with_capacity(READ_BYTES, reader), writer)
}

pub(crate) async fn receive(reader: &mut Reader, line: &mut Vec<u8>) -> io::Result<Response> {
    read_message(reader, line).await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

pub(crate) fn unexpected(response: Response) -> io::Error {
    let cause = if let Response::Refused(cause) = response { cause } else { "an unexpected response".to_owned() };
    io::Error::other(cause)
}
