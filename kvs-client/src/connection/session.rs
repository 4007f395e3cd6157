//! Sends requests to one server or store, alone or as a pipeline, and retries them when that is safe. The connection is
//! opened on demand and reopened if it breaks.
//!
//! Invariants:
//! * A call takes the connection out of the session until its response has arrived. Cancelling a call closes the
//!   connection, because the next response would belong to the cancelled request.
//! * A request is sent again only if the server refused it, if it only reads, or if it is a write of an import
//!   or of `bench`.
//! * If a server stops responding, a change is not sent again as long as that server could still apply the original
//!   request. Otherwise, the original could be applied after the retry, and overwrite newer writes.
//! * If a request of a pipeline is sent again, all later requests are sent again too, so that the last write to a key
//!   wins.
//! * An error says whether the change may have been applied.
//!
//! For a plain address, the client tries to connect only once, so that a wrong address is reported at once. As an
//! exception, the client reconnects if a working connection breaks. For a store, the client retries until the time
//! limit, because Kubernetes replaces a pod that died.

mod failure;
// The tests need a store as their target.
#[cfg(feature = "kubernetes")]
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use kvs_protocol::shards::Moved;
use kvs_protocol::{Answer, ConnectOptions, ErrorCode, Info, Request, RequestId, Verb, WireError};
use tokio::time::{sleep, timeout};

use crate::connection::address::Address;
use crate::connection::idempotency::Idempotency;
use crate::connection::redis::Redis;
use crate::connection::retry::Retry;
use crate::connection::store::Store;
use crate::connection::stream::{Connection, Protocol, broken, send_all};
use crate::error::Error;

use failure::{Effect, Failure, History, Next};

/// The initial timeout for a response through a forwarded port. After the timeout, the client looks up the pod again,
/// because the connections to a failed node hang instead of closing.
const FORWARDED_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum idle time of a connection that is reused. Firewalls and load balancers drop idle connections after
/// minutes, often without closing them, and a request on such a connection would wait until the time limit.
const MAX_IDLE_TIME: Duration = Duration::from_secs(60);
/// How often to check whether an unresponsive server has been replaced.
const SUCCESSOR_POLL: Duration = Duration::from_millis(500);

/// The result of a request, or the redirection with which a shard refuses a key of another one.
pub(crate) type Routed<T> = Result<T, Moved>;

/// The server or store that a command connects to.
#[derive(Clone)]
pub(crate) enum Target {
    Address { address: Address, options: Box<ConnectOptions> },
    Store(Box<Store>),
}

/// A target and the connection to it.
pub(crate) struct Session {
    target: Target,
    /// The time limit of one request, including all attempts.
    pub(crate) timeout: Duration,
    /// The database of requests that name none.
    pub(crate) database: u8,
    /// The shard that requests about all keys name.
    shard: Option<u32>,
    /// The id of the requests that [`request`](Self::request) builds.
    pub(super) request_id: Option<RequestId>,
    connection: Option<Connection>,
    /// The connection for Redis commands.
    pub(crate) redis: Option<Redis>,
    /// The user's Redis commands from `MULTI` on; empty outside of a transaction.
    pub(crate) transaction: Vec<Vec<Vec<u8>>>,
    /// Whether the user's Redis commands have watched keys.
    pub(crate) is_watching: bool,
    /// The number of requests that the last attempt of a pipeline applied after a refused one.
    pub(super) applied_after_refusal: usize,
    /// The time of the last response on any connection.
    last_response: Option<Instant>,
    /// The time to wait for a response through a forwarded port. It doubles after each timeout; otherwise a large value
    /// could never arrive over a slow connection.
    forwarded_timeout: Duration,
}

/// The state of a pipeline across its attempts.
struct Call<'a> {
    requests: &'a [Request],
    /// The database of each request.
    databases: &'a [u8],
    idempotency: Idempotency,
    /// The results received so far, in request order. Each attempt sends the remaining requests.
    results: &'a mut Vec<Routed<Answer>>,
    /// The time limit, which restarts with each result.
    retry: Retry,
}

impl Session {
    pub(crate) fn new(target: Target, timeout: Duration) -> Self {
        Self {
            target,
            timeout,
            database: 0,
            shard: None,
            request_id: None,
            connection: None,
            redis: None,
            transaction: Vec::new(),
            is_watching: false,
            applied_after_refusal: 0,
            last_response: None,
            forwarded_timeout: FORWARDED_RESPONSE_TIMEOUT,
        }
    }

    /// A session with the same target and database, and a separate connection.
    pub(crate) fn another(&self) -> Self {
        self.at(self.target.clone())
    }

    /// Like [`another`](Self::another), with another server of the same shard.
    pub(crate) fn at(&self, target: Target) -> Self {
        let request_id = self.request_id.clone();
        Self { database: self.database, shard: self.shard, request_id, ..Self::new(target, self.timeout) }
    }

    /// A session with the same database and time limit, for the shard with this number at `target`.
    pub(crate) fn with_shard(&self, target: Target, number: u32) -> Self {
        Self { shard: Some(number), ..self.at(target) }
    }

    /// Like [`another`](Self::another), but the new session takes the open connection along.
    pub(crate) fn split_off(&mut self) -> Self {
        Self { connection: self.connection.take(), last_response: self.last_response, ..self.another() }
    }

    /// Chooses the shard that later requests about all keys name.
    pub(crate) fn name_shard(&mut self, shard: Option<u32>) {
        self.shard = shard;
        self.connection.iter_mut().for_each(|connection| connection.sender.select_shard(shard));
    }

    pub(crate) const fn is_in_transaction(&self) -> bool {
        !self.transaction.is_empty()
    }

    pub(crate) const fn target(&self) -> &Target {
        &self.target
    }

    /// The error for a response that does not match the verb.
    pub(crate) fn unexpected(&self, verb: &str) -> Error {
        Error::NotAServer { place: self.place(), cause: format!("unexpected response to `{verb}`") }
    }

    /// The name of the target, for use in error messages. For a connected store, the name includes the pod.
    pub(crate) fn place(&self) -> String {
        self.connection.as_ref().map_or_else(|| self.target_name(), |connection| connection.place.clone())
    }

    /// The name of the target without its current pod.
    pub(crate) fn target_name(&self) -> String {
        match &self.target {
            Target::Address { address, .. } => address.to_string(),
            Target::Store(store) => format!("store {}", store.name),
        }
    }

    /// Reads a section of `info`, or the default sections.
    pub(crate) async fn info(&mut self, section: Option<&str>) -> Result<Info, Error> {
        match self.call(Verb::Info { section: section.map(str::to_owned) }).await? {
            Answer::Info(info) => Ok(info),
            _ => Err(self.unexpected("info")),
        }
    }

    /// The id of the store; `None` if the server does not report one.
    pub(crate) async fn store_id(&mut self) -> Result<Option<String>, Error> {
        let info = self.info(Some("server")).await?;
        Ok(info.get("server", "storeId").and_then(|id| id.as_str()).map(str::to_owned))
    }

    /// Takes the connection out of the session, or opens one, for a caller that streams without `call`.
    pub(crate) async fn take_connection(&mut self) -> Result<Connection, Error> {
        self.drop_stale_connection(Idempotency::Idempotent);
        let mut connection = self.take_or_connect(Idempotency::Idempotent, self.timeout).await?;
        connection.sender.select(self.database);
        Ok(connection)
    }

    /// Takes back a connection whose last response has just arrived.
    pub(crate) fn return_connection(&mut self, connection: Connection) {
        (self.connection, self.last_response) = (Some(connection), Some(Instant::now()));
    }

    /// Drops the connection. The next use opens another one.
    pub(crate) fn disconnect(&mut self) {
        self.connection = None;
    }

    /// A request with the id that this session gives its requests.
    pub(super) fn request(&self, verb: Verb) -> Request {
        Request { id: self.request_id.clone(), ..verb.into() }
    }

    /// Sends a request and waits for its response. Retries if that is safe and useful.
    pub(crate) async fn call(&mut self, verb: Verb) -> Result<Answer, Error> {
        self.call_in(self.database, verb).await
    }

    /// Like [`call`](Self::call), in any database.
    pub(crate) async fn call_in(&mut self, database: u8, verb: Verb) -> Result<Answer, Error> {
        let (idempotency, mut results) = (Idempotency::of(&verb), Vec::new());
        self.pipeline(&[database], &[self.request(verb)], idempotency, &mut results).await?;
        results.remove(0).map_err(|_| Error::SlotsMoved { place: self.place() })
    }

    /// Like [`call`](Self::call), for requests that are sent without waiting for each response. `databases` has the
    /// database of each request. `results` must be empty. After an error, it holds the results of the requests before
    /// the failed one. The server may have applied later requests too.
    pub(crate) async fn pipeline(
        &mut self,
        databases: &[u8],
        requests: &[Request],
        idempotency: Idempotency,
        results: &mut Vec<Routed<Answer>>,
    ) -> Result<(), Error> {
        let mut call = Call { requests, databases, idempotency, results, retry: Retry::new(self.timeout) };
        let mut history = History::default();
        while let Err(failure) = self.attempt(&mut call).await {
            if let Error::Cluster(error) = &failure.error
                && error.is_interruption()
            {
                call.retry.announce(&error.to_string());
            }
            match self.next_step(&failure) {
                Next::Reconnect => history.record(failure, Next::Reconnect),
                Next::Pause if call.retry.pause().await => history.record(failure, Next::Pause),
                Next::Pause | Next::GiveUp => return Err(history.into_error(failure)),
            }
        }
        Ok(())
    }

    /// Pauses before another attempt to connect. Returns `error` if that attempt can't succeed, or the time is over.
    pub(crate) async fn pause_after(&self, error: Error, retry: &mut Retry) -> Result<(), Error> {
        let failure = Failure { error, effect: Effect::Unchanged, has_worked: false };
        if self.next_step(&failure) == Next::Pause && retry.pause().await { Ok(()) } else { Err(failure.error) }
    }

    /// Decides whether another attempt is safe and can succeed.
    fn next_step(&self, failure: &Failure) -> Next {
        if failure.effect == Effect::UnknownFinal {
            return Next::GiveUp;
        }
        match &failure.error {
            // If the connection has worked before, the server may have closed it for being idle, so reconnect at once.
            Error::Broken { .. } if failure.has_worked => Next::Reconnect,
            // Kubernetes replaces the pod of a store, but a server at a plain address may never come back.
            Error::Broken { .. } | Error::Timeout { .. } if self.is_store() => Next::Pause,
            Error::Refused { error, .. } => match error.code {
                ErrorCode::Busy | ErrorCode::NoLeader | ErrorCode::OutcomeUnknown | ErrorCode::Timeout => Next::Pause,
                ErrorCode::ShuttingDown if self.is_store() => Next::Pause,
                _ => Next::GiveUp,
            },
            Error::Cluster(error) if error.is_interruption() => Next::Pause,
            // Retry only if the store has responded before. That response proves that the user named the right cluster
            // and store.
            Error::Cluster(error) if error.may_be_temporary() && self.last_response.is_some() => Next::Pause,
            _ => Next::GiveUp,
        }
    }

    /// Sends the requests that have no result yet, and receives all their responses. On failure, returns the server's
    /// first refusal if there is one, and otherwise the connection error.
    async fn attempt(&mut self, call: &mut Call<'_>) -> Result<(), Failure> {
        self.applied_after_refusal = 0;
        self.drop_stale_connection(call.idempotency);
        let mut has_worked = self.connection.is_some();
        let connected = self.take_or_connect(call.idempotency, call.retry.left()).await;
        let mut connection = connected.map_err(|error| Failure { error, effect: Effect::Unchanged, has_worked })?;
        let Connection { sender, receiver, place, opened } = &mut connection;
        let (requests, began) = (&call.requests[call.results.len()..], Instant::now());
        let databases = &call.databases[call.results.len()..];
        let (mut is_sent, mut refusal) = (false, None);
        let sending = async {
            // If sending fails, the server may have sent the reason before it closed the connection, so keep receiving.
            is_sent = send_all(sender, databases, requests).await.is_ok();
            std::future::pending().await
        };
        let receiving = async {
            let advice = call.idempotency.advice();
            for _ in requests {
                let response = tokio::select! {
                    biased;
                    response = receiver.receive() => response.map_err(|error| broken(place.clone(), &error, advice))?,
                    () = self.wait_until_lost(place, *opened, call) => {
                        return Err(Error::Timeout { place: place.clone(), limit: self.timeout, advice });
                    }
                };
                self.last_response = Some(Instant::now());
                let result = match response.body {
                    body if refusal.is_some() => {
                        self.applied_after_refusal += usize::from(body.as_ref().is_ok_and(is_applied));
                        continue;
                    }
                    Ok(result) => Ok(result),
                    Err(WireError { code: ErrorCode::Other, ref message, .. })
                        if let Some(moved) = Moved::parse(message) =>
                    {
                        Err(moved)
                    }
                    Err(error) => {
                        refusal = Some(error);
                        continue;
                    }
                };
                call.results.push(result);
                call.retry.restart();
                has_worked = true;
            }
            Ok(())
        };
        // Receive while sending, because a server stops reading from a client that does not read its responses.
        let received = tokio::select! {
            biased;
            never = sending => never,
            received = receiving => received,
        };
        let place = place.clone();
        if is_sent && received.is_ok() && !refusal.as_ref().is_some_and(is_closing) {
            self.connection = Some(connection);
            if began.elapsed() < FORWARDED_RESPONSE_TIMEOUT {
                // The server responds quickly again, so restore the initial timeout.
                self.forwarded_timeout = self.forwarded_timeout.min(FORWARDED_RESPONSE_TIMEOUT);
            }
        }
        let (error, effect) = match (refusal, received) {
            (None, Ok(())) => return Ok(()),
            (Some(error), Ok(())) if error.code != ErrorCode::OutcomeUnknown => {
                (Error::Refused { place, error }, Effect::Unchanged)
            }
            (Some(error), _) => (Error::Refused { place, error }, Effect::unknown(call.idempotency)),
            (None, Err(error)) => (self.with_hint(error), Effect::unknown(call.idempotency)),
        };
        Err(Failure { error, effect, has_worked })
    }

    /// Returns when the caller should stop waiting for the next response. That happens when the call's time limit
    /// expires, or when the client should try another pod.
    async fn wait_until_lost(&mut self, place: &str, opened: Instant, call: &Call<'_>) {
        if !self.is_store() || !call.idempotency.is_repeatable() {
            return sleep(call.retry.left()).await;
        }
        sleep(call.retry.left().min(self.forwarded_timeout)).await;
        self.forwarded_timeout = self.forwarded_timeout.saturating_mul(2);
        if call.idempotency == Idempotency::Idempotent {
            // A server that stopped responding may still apply the change later and overwrite newer writes. So keep
            // waiting for the response until a new server has replaced the old one.
            let _ = timeout(call.retry.left(), Box::pin(self.another().wait_for_successor(place, opened))).await;
        }
    }

    /// Waits until the server at `place` has restarted since `moment`.
    async fn wait_for_successor(&mut self, place: &str, moment: Instant) {
        while !self.has_started_since(place, moment).await {
            sleep(SUCCESSOR_POLL).await;
        }
    }

    /// Whether the server at `place` has restarted since `moment`. If so, requests that were sent before the restart
    /// can't be applied any more. Returns `false` if that server does not respond, even if another member does.
    async fn has_started_since(&mut self, place: &str, moment: Instant) -> bool {
        // Measure the elapsed time before sending the request. Otherwise, a slow response could make the elapsed time
        // exceed the old server's uptime, which would count as a restart.
        let age_s = moment.elapsed().as_secs();
        let Ok(info) = self.info(Some("server")).await else { return false };
        if self.connection.take_if(|connection| connection.place != place).is_some() {
            return false;
        }
        let uptime_s = info.get("server", "uptimeSeconds").and_then(serde_json::Value::as_u64);
        uptime_s.is_some_and(|uptime_s| uptime_s < age_s)
    }

    /// Drops the connection if the server has closed it or if it was idle for too long, because a request on it could
    /// be lost.
    ///
    /// As an exception, a read from a pod reuses the connection regardless of idle time. This is safe, because a lost
    /// read is retried within seconds. The exception is for tab completion, which has no time to forward a new port.
    fn drop_stale_connection(&mut self, idempotency: Idempotency) {
        let may_be_idle = idempotency == Idempotency::ReadOnly && self.is_store();
        let is_old = !may_be_idle && self.last_response.is_some_and(|last| last.elapsed() > MAX_IDLE_TIME);
        self.connection.take_if(|connection| is_old || !connection.is_idle());
    }

    /// Takes the current connection out of the session, or opens a new one within `limit`.
    async fn take_or_connect(&mut self, idempotency: Idempotency, limit: Duration) -> Result<Connection, Error> {
        if let Some(connection) = self.connection.take() {
            return Ok(connection);
        }
        let mut connection: Connection = self.connect(idempotency, limit).await?;
        connection.sender.select_shard(self.shard);
        Ok(connection)
    }

    /// Opens a new connection within `limit`, in either protocol. `idempotency` describes the first request.
    pub(crate) async fn connect<C: Protocol>(&mut self, idempotency: Idempotency, limit: Duration) -> Result<C, Error> {
        let (place, advice) =
            (self.target_name(), "the server may be busy; otherwise check the address and the network");
        let connecting = async {
            match &mut self.target {
                Target::Address { address, options } => {
                    let stream = address.connect().await;
                    let stream = stream.map_err(|cause| Error::Connect { place: place.clone(), cause })?;
                    C::open(stream, &address.host, options, place.clone()).await
                }
                Target::Store(store) => store.connect(self.timeout, idempotency).await,
            }
        };
        let connected = timeout(limit, connecting).await;
        connected
            .map_err(|_| Error::Timeout { place, limit: self.timeout, advice })?
            .map_err(|error| self.with_hint(error))
    }

    /// Adds a hint about TLS if the connection broke and the target has never responded. A server that requires TLS
    /// closes a plain connection without an explanation.
    fn with_hint(&self, error: Error) -> Error {
        match (error, &self.target) {
            (Error::Broken { place, cause, advice }, Target::Address { options, .. })
                if options.tls.is_none() && self.last_response.is_none() =>
            {
                Error::Broken { place, cause: format!("{cause} (if it uses TLS, add --tls-ca FILE)"), advice }
            }
            (error, _) => error,
        }
    }

    fn is_store(&self) -> bool {
        matches!(self.target, Target::Store(_))
    }
}

/// Whether a write with this result has changed its key. The result is `false` if its condition does not hold.
pub(super) fn is_applied(result: &Answer) -> bool {
    *result != Answer::Bool(false)
}

/// Whether a refusal announces that the server is about to close the connection.
fn is_closing(error: &WireError) -> bool {
    error.code == ErrorCode::ShuttingDown || error.code.closes_connection()
}
