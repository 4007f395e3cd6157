//! Sends requests to one server or store, and retries them when that is safe. The connection is opened on demand and
//! reopened if it breaks.
//!
//! Invariants:
//! * A call takes the connection out of the session until its response has arrived. Cancelling a call closes the
//!   connection, because the next response would belong to the cancelled request.
//! * A request is sent again only if the server refused it, or if it is idempotent. `rm`, `take`, `add` and conditional
//!   changes are not idempotent.
//! * A change is not sent again while a server that stopped responding may still apply the first copy. Applied late,
//!   that copy would overwrite newer writes.
//! * An error says whether the change may have been applied.
//!
//! For a plain address, there is one attempt, so that a wrong address is reported at once. Only an idle connection,
//! which the server may have closed, is reopened. For a store, the client retries until the time limit, because
//! Kubernetes replaces a pod that died.

// The tests need a store as their target.
#[cfg(feature = "kubernetes")]
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use kvs_protocol::{Answer, ClientError, ConnectOptions, ErrorCode, Info, Request, Response, Verb};

use crate::address::Address;
use crate::connection::{Connection, broken};
use crate::error::Error;
use crate::idempotency::Idempotency;
use crate::kubernetes::ClusterError;
use crate::retry::Retry;
use crate::store::Store;

/// The initial time to wait for a response through a forwarded port before looking for the pod again: if a node
/// vanishes, its connections are not closed.
const FORWARDED_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum idle time of a connection that is reused. Firewalls and load balancers drop idle connections after
/// minutes, often without closing them, and a request on such a connection would wait until the time limit.
const MAX_IDLE_TIME: Duration = Duration::from_secs(60);

/// The server or store that a command connects to.
#[derive(Clone)]
pub(crate) enum Target {
    Address { address: Address, options: Box<ConnectOptions> },
    Store(Box<Store>),
}

/// A target and the connection to it.
pub(crate) struct Session {
    target: Target,
    /// The time limit of one call, including all attempts.
    timeout: Duration,
    connection: Option<Connection>,
    /// The time of the connection's last response.
    last_response: Instant,
    /// Whether the current connection has received a response.
    is_verified: bool,
    /// Whether any connection has received a response.
    has_ever_responded: bool,
    /// Whether the last request was sent but not answered, so that the server may have applied it, or may still do so.
    is_unanswered: bool,
    /// Whether a connection has succeeded before. If so, the store's name is correct, and errors of the Kubernetes API
    /// are retried.
    was_connected: bool,
    /// The time to wait for a response through a forwarded port. It doubles after each timeout; otherwise a large value
    /// could never arrive over a slow connection.
    forwarded_timeout: Duration,
    /// The reason why the last attempt could not connect. It is more informative than the error of an attempt that runs
    /// out of time.
    last_connect_error: Option<ClusterError>,
}

impl Session {
    pub(crate) fn new(target: Target, timeout: Duration) -> Self {
        Self {
            target,
            timeout,
            connection: None,
            last_response: Instant::now(),
            is_verified: false,
            has_ever_responded: false,
            is_unanswered: false,
            was_connected: false,
            forwarded_timeout: FORWARDED_RESPONSE_TIMEOUT,
            last_connect_error: None,
        }
    }

    /// A session with the same target and a separate connection.
    pub(crate) fn another(&self) -> Self {
        Self::new(self.target.clone(), self.timeout)
    }

    /// The error for a response that does not match the verb.
    pub(crate) fn unexpected(&self, verb: &str) -> Error {
        Error::NotAServer { place: self.place(), cause: format!("unexpected response to `{verb}`") }
    }

    /// The name of the target for errors.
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
        match self.call(Verb::Info { section: Some("server".to_owned()) }).await {
            Ok(Answer::Info(info)) => Ok(info.get("server", "storeId").and_then(|id| id.as_str()).map(str::to_owned)),
            Ok(_) => Ok(None),
            Err(Error::Refused { error, .. }) if error.code == ErrorCode::UnknownVerb => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// A retry with the time limit of one call.
    pub(crate) fn retry(&self) -> Retry {
        Retry::new(self.timeout)
    }

    /// Opens a connection for a caller that pipelines or streams without `call`.
    pub(crate) async fn take_connection(&mut self, retry: &Retry) -> Result<Connection, Error> {
        self.drop_stale_connection(Idempotency::Idempotent);
        self.take_or_connect(retry).await
    }

    /// Takes the current connection out of the session, or opens a new one.
    async fn take_or_connect(&mut self, retry: &Retry) -> Result<Connection, Error> {
        if let Some(connection) = self.connection.take() {
            return Ok(connection);
        }
        let place = self.target_name();
        let connection = match &mut self.target {
            Target::Address { address, options } => {
                let connecting = within(retry, &place, address.connect()).await?;
                let stream = connecting.map_err(|cause| Error::Connect { place: place.clone(), cause })?;
                let opening = Connection::open(stream, &address.host, options, place.clone());
                within(retry, &place, opening).await?.map_err(|error| self.with_hint(error))?
            }
            Target::Store(store) => {
                let connecting = within(retry, &place, store.connect(self.timeout)).await;
                if let Ok(Err(Error::Cluster(error))) = &connecting {
                    self.last_connect_error = Some(error.clone());
                }
                connecting.map_err(|timeout| self.last_connect_error.take().map_or(timeout, Error::Cluster))??
            }
        };
        self.last_connect_error = None;
        self.is_verified = false;
        self.was_connected = true;
        Ok(connection)
    }

    /// Adds a hint about TLS if the connection broke and the target has never responded: a server that requires TLS
    /// closes a plain connection without an explanation.
    fn with_hint(&self, error: Error) -> Error {
        match (error, &self.target) {
            (Error::Broken { place, cause, advice }, Target::Address { options, .. })
                if options.tls.is_none() && !self.has_ever_responded =>
            {
                Error::Broken { place, cause: format!("{cause} (if it uses TLS, add --tls-ca FILE)"), advice }
            }
            (error, _) => error,
        }
    }

    /// Drops the connection. The next use opens another one.
    pub(crate) fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Sends a request and waits for its response. Retries if that is safe and useful.
    pub(crate) async fn call(&mut self, verb: Verb) -> Result<Answer, Error> {
        let idempotency = Idempotency::of(&verb);
        let request = Request::from(verb);
        let mut retry = self.retry();
        // The error of the previous attempt, and whether it says that the change may have been applied.
        let mut previous_error = None;
        // Whether an earlier attempt may have made the change.
        let mut may_be_applied = false;
        loop {
            self.drop_stale_connection(idempotency);
            let is_near_deadline = retry.left() < FORWARDED_RESPONSE_TIMEOUT;
            let is_reused = self.connection.is_some();
            let answered = match self.ping_if_unverified(idempotency, &retry).await {
                Ok(()) => self.attempt(&request, idempotency, &retry).await,
                Err(error) => Err(error),
            };
            let Err(error) = answered else { return answered };
            // A request that was not sent can be retried, even if it is not idempotent.
            let is_repeatable = idempotency.is_repeatable() || !self.is_unanswered;
            let is_change_unanswered = self.is_unanswered && idempotency != Idempotency::ReadOnly;
            let is_closed = matches!(error, Error::Broken { .. }) && self.connection.is_none();
            if is_reused && is_closed && is_repeatable {
                // The server may have closed the reused connection while it was idle. Retry at once on a new
                // connection. This can happen only once per call.
                may_be_applied |= is_change_unanswered;
                continue;
            }
            if !self.should_retry(&error, is_repeatable) || !retry.pause().await {
                let (error, reports_change) = match previous_error {
                    // If the last attempt had little time and timed out, return the more informative error of the
                    // previous attempt. But if the last attempt sent a change, return its error, because the change may
                    // have been made.
                    Some(previous_error)
                        if is_near_deadline && !is_change_unanswered && matches!(error, Error::Timeout { .. }) =>
                    {
                        previous_error
                    }
                    _ => (error, is_change_unanswered),
                };
                return Err(if may_be_applied && !reports_change {
                    Error::AfterSending(Box::new(error))
                } else {
                    error
                });
            }
            may_be_applied |= is_change_unanswered;
            previous_error = Some((error, is_change_unanswered));
        }
    }

    /// Drops the connection if the server has closed it or if it was idle for too long, because a request on it could
    /// be lost. For a read from a pod, an idle connection is kept: a lost read is retried within seconds, and opening
    /// another forwarded port is too slow for tab completion.
    fn drop_stale_connection(&mut self, idempotency: Idempotency) {
        let may_be_idle = idempotency == Idempotency::ReadOnly && matches!(self.target, Target::Store(_));
        let is_old = !may_be_idle && self.last_response.elapsed() > MAX_IDLE_TIME;
        let is_closed = self.connection.as_mut().is_some_and(|connection| !connection.is_idle());
        if is_old || is_closed {
            self.disconnect();
        }
    }

    /// Pings the pod on a new connection before a request that is not idempotent. The API server forwards a port even
    /// if the pod has just died. If a removal got no response there, the client could not tell whether it was applied.
    async fn ping_if_unverified(&mut self, idempotency: Idempotency, retry: &Retry) -> Result<(), Error> {
        let is_known = self.connection.is_some() && self.is_verified;
        if idempotency.is_repeatable() || is_known || matches!(self.target, Target::Address { .. }) {
            return Ok(());
        }
        let answered = self.attempt(&Verb::Ping.into(), Idempotency::ReadOnly, retry).await;
        // The lost request was only a ping, so no change can have been made.
        self.is_unanswered = false;
        answered.map(|_| ())
    }

    async fn attempt(&mut self, request: &Request, idempotency: Idempotency, retry: &Retry) -> Result<Answer, Error> {
        self.is_unanswered = false;
        let mut connection = self.take_or_connect(retry).await?;
        let place = connection.place.clone();
        let began = Instant::now();
        let result = match self.exchange(&mut connection, request, idempotency, retry).await {
            Some(Ok(response)) => response.body.map_err(|error| Error::Refused { place, error }),
            Some(Err(error)) => Err(self.with_hint(broken(place, &error, idempotency.advice()))),
            None => Err(Error::Timeout { place, limit: retry.limit, advice: idempotency.advice() }),
        };
        self.is_unanswered = !matches!(&result, Ok(_) | Err(Error::Refused { .. }));
        self.is_verified |= !self.is_unanswered;
        self.has_ever_responded |= self.is_verified;
        if !self.is_unanswered && !is_closing(&result) {
            self.connection = Some(connection);
            self.last_response = Instant::now();
            if began.elapsed() < FORWARDED_RESPONSE_TIMEOUT {
                // The server responds quickly again, so restore the initial limit.
                self.forwarded_timeout = self.forwarded_timeout.min(FORWARDED_RESPONSE_TIMEOUT);
            }
        }
        result
    }

    /// Sends a request and waits for its response. Returns `None` if the time limit expires, or if another server
    /// should be tried.
    async fn exchange(
        &mut self,
        connection: &mut Connection,
        request: &Request,
        idempotency: Idempotency,
        retry: &Retry,
    ) -> Option<Result<Response, ClientError>> {
        let (place, opened) = (connection.place.clone(), connection.opened);
        let mut exchange = std::pin::pin!(connection.exchange(request));
        let limit = self.response_timeout(retry, idempotency.is_repeatable());
        if let Ok(answered) = tokio::time::timeout(limit, exchange.as_mut()).await {
            return Some(answered);
        }
        self.forwarded_timeout = self.forwarded_timeout.saturating_mul(2);
        if idempotency != Idempotency::Idempotent {
            return None;
        }
        // A server that stopped responding may still apply the change later and overwrite newer writes. So keep waiting
        // for the response until a new server has replaced the old one.
        let mut other = self.another();
        tokio::select! {
            answered = exchange => Some(answered),
            true = Box::pin(other.wait_for_successor(&place, opened, Retry::new(retry.left()))) => None,
            () = tokio::time::sleep(retry.left()) => None,
        }
    }

    /// The time to wait for one response.
    pub(crate) fn response_timeout(&self, retry: &Retry, idempotent: bool) -> Duration {
        match self.target {
            Target::Store(_) if idempotent => retry.left().min(self.forwarded_timeout),
            _ => retry.left(),
        }
    }

    /// Whether the server at `place` has restarted since `moment`. If so, requests that were sent before the restart
    /// can't be applied any more. Returns `false` if that server does not respond, even if another member does.
    pub(crate) async fn has_started_since(&mut self, place: &str, moment: Instant, retry: &Retry) -> bool {
        let request = Request::from(Verb::Info { section: Some("server".to_owned()) });
        self.drop_stale_connection(Idempotency::ReadOnly);
        // Measure the elapsed time before sending the request. Then a slow response can't make an old server look as if
        // it had restarted.
        let age_s = moment.elapsed().as_secs();
        let Ok(Answer::Info(info)) = self.attempt(&request, Idempotency::ReadOnly, retry).await else { return false };
        if self.connection.take_if(|connection| connection.place != place).is_some() {
            return false;
        }
        let uptime_s = info.get("server", "uptimeSeconds").and_then(serde_json::Value::as_u64);
        uptime_s.is_some_and(|uptime_s| uptime_s < age_s)
    }

    /// Waits until the server has restarted since `moment`. Returns `false` if the time limit expires first.
    async fn wait_for_successor(&mut self, place: &str, moment: Instant, mut retry: Retry) -> bool {
        while !self.has_started_since(place, moment, &retry).await {
            if !retry.pause().await {
                return false;
            }
        }
        true
    }

    /// Whether another attempt is safe and can succeed.
    pub(crate) fn should_retry(&self, error: &Error, idempotent: bool) -> bool {
        let is_store = matches!(self.target, Target::Store(_));
        match error {
            Error::Refused { error, .. } => match error.code {
                ErrorCode::Busy | ErrorCode::NoLeader => true,
                ErrorCode::OutcomeUnknown => idempotent,
                // Kubernetes replaces the pod of a store, but a server at a plain address may never come back.
                ErrorCode::ShuttingDown => is_store,
                _ => false,
            },
            Error::Broken { .. } | Error::Timeout { .. } => is_store && idempotent,
            Error::Cluster(error) => error.is_interruption() || (self.was_connected && error.may_be_temporary()),
            _ => false,
        }
    }
}

/// Whether the response announces that the server is about to close the connection.
fn is_closing(result: &Result<Answer, Error>) -> bool {
    matches!(result, Err(Error::Refused { error, .. })
        if error.code == ErrorCode::ShuttingDown || error.code.closes_connection())
}

async fn within<T>(retry: &Retry, place: &str, connecting: impl Future<Output = T>) -> Result<T, Error> {
    let advice = "check the address and the network";
    let connected = tokio::time::timeout(retry.left(), connecting).await;
    connected.map_err(|_| Error::Timeout { place: place.to_owned(), limit: retry.limit, advice })
}
