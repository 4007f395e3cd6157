//! Defines `Link`, the connection to the leader of one shard. It finds that leader by asking all members.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::Instant as _;

use super::leader::{Failure, Leader, Result};
use super::requests;
use crate::base::level::LEVEL;
use crate::base::platform;
use crate::base::tasks::{Instant, timeout};
use crate::base::timing::allowance;
use crate::peers::connection::{Reader, Writer, halves, receive, unexpected};
use crate::peers::secure::Peer;
use crate::peers::shard_messages::{Answer, Ask, Envelope, Report};
use crate::peers::{Request, Response, write_line};

pub(super) struct Link {
    leader: Leader,
    number: u32,
    /// Whether the shard is the leader's own group.
    is_own: bool,
    /// `None` during a call too, so that a cancelled call closes the connection.
    connection: Option<Connection>,
}

struct Connection {
    address: String,
    reader: Reader,
    writer: Writer,
    answered_at: Instant,
}

impl Link {
    /// A link to the shard with this number, which may be the leader's own.
    pub(super) fn new(leader: &Leader, number: u32) -> Self {
        Self { leader: leader.clone(), number, is_own: number == leader.ownership().number, connection: None }
    }

    /// A link to a group that may have the same number as the leader's own.
    pub(super) fn to_namesake(leader: &Leader) -> Self {
        Self { is_own: false, ..Self::new(leader, leader.ownership().number) }
    }

    /// Sends a request once, to the shard's members in the map of this shard.
    pub(super) async fn send(&mut self, request: Ask) -> Result<()> {
        self.send_to(&self.members(), request).await
    }

    /// Like [`send`](Self::send), to one of these members.
    pub(super) async fn send_to(&mut self, members: &[String], request: Ask) -> Result<()> {
        match self.call(members, request).await? {
            Answer::Rejected(cause) => Err(Failure::Rejected(cause)),
            Answer::Done | Answer::Report(_) => Ok(()),
        }
    }

    pub(super) async fn report(&mut self, members: &[String]) -> Result<Report> {
        match self.call(members, Ask::Report).await? {
            Answer::Report(report) => Ok(report),
            Answer::Rejected(cause) => Err(Failure::Rejected(cause)),
            Answer::Done => Err(Failure::Interrupted("an unexpected response".to_owned())),
        }
    }

    /// Whether the shard's leader has answered within the time of a heartbeat.
    pub(super) fn is_fresh(&self) -> bool {
        self.connection.as_ref().is_some_and(|it| it.answered_at.elapsed() < self.leader.node.own.timing.heartbeat())
    }

    /// The shard's members in the map of this shard.
    pub(super) fn members(&self) -> Vec<String> {
        let applied = self.leader.ownership().applied();
        applied.and_then(|it| Some(it.record.map.shard(self.number)?.members.clone())).unwrap_or_default()
    }

    async fn call(&mut self, members: &[String], request: Ask) -> Result<Answer> {
        let bytes = match &request {
            Ask::Batch { keys, .. } => keys.bytes(),
            Ask::Publish(messages) => messages.iter().map(|message| message.payload.len()).sum(),
            _ => 0,
        };
        let (node, envelope) = (Arc::clone(&self.leader.node), self.envelope(request));
        if self.is_own {
            return requests::serve(node, envelope).await.map_err(Failure::Interrupted);
        }
        let patience = node.own.timing.patience();
        let mut connection = match self.connection.take().filter(|it| members.contains(&it.address)) {
            Some(connection) => connection,
            None => self.find_leader(members, patience).await.map_err(Failure::Interrupted)?,
        };
        let answer = timeout(patience + allowance(bytes), connection.call(envelope)).await.flatten();
        let answer = answer.map_err(|error| Failure::Interrupted(format!("{}: {error}", connection.address)))?;
        self.connection = Some(Connection { answered_at: Instant::now(), ..connection });
        Ok(answer)
    }

    fn envelope(&self, request: Ask) -> Envelope {
        let store = self.leader.ownership().applied().map_or(0, |applied| applied.record.store);
        Envelope { store, shard: self.number, level: Some(LEVEL), request }
    }

    /// The error has the first member's cause, so that it stays the same from one attempt to the next.
    async fn find_leader(&self, members: &[String], patience: Duration) -> std::result::Result<Connection, String> {
        let open = async |address: &String| {
            let stream = platform::connect(&platform::resolve(address.clone()).await?).await?;
            let (reader, writer) = halves(self.leader.node.own.security.connect(stream, Peer::Shard).await?);
            let mut connection = Connection { address: address.clone(), reader, writer, answered_at: Instant::now() };
            connection.call(self.envelope(Ask::Report)).await.map(|_| connection)
        };
        let mut attempts = FuturesUnordered::new();
        for address in members {
            let opening = timeout(patience, open(address));
            attempts.push(async move { opening.await.flatten().map_err(|error| format!("{address}: {error}")) });
        }
        let mut causes = Vec::new();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(connection) => return Ok(connection),
                Err(cause) => causes.push(cause),
            }
        }
        Err(causes.into_iter().min().unwrap_or_else(|| "shards.groups does not list it".to_owned()))
    }
}

impl Connection {
    async fn call(&mut self, envelope: Envelope) -> io::Result<Answer> {
        write_line(&mut self.writer, &Request::Shard(Box::new(envelope))).await?;
        match receive(&mut self.reader, &mut Vec::new()).await? {
            Response::Shard(answer) => Ok(*answer),
            other => Err(unexpected(other)),
        }
    }
}
