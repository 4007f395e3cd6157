//! Authenticates clients and authorizes every request. `Access` holds the rules of the server, and a `Session` holds
//! the state of one client.
//!
//! Invariants:
//! * every request has a row in the table of commands, and every row has a role. A token can also be
//!   limited to a [`Scope`];
//! * an unauthenticated client may use only `auth`, `ping` and RESP commands that do not access the store, such as
//!   ECHO. A client whose token was revoked counts as unauthenticated;
//! * the server limits an unauthenticated client's request size, pending requests, time to authenticate, and failed
//!   attempts;
//! * tokens are compared in constant time, and never appear in errors, log lines or metrics;
//! * a change of the tokens applies to open sessions.

mod credentials;
mod grant;

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use kvs_commands::Scope;
use kvs_protocol::names::Role;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, Token, WireError};
use tokio::runtime::Handle;

use crate::digest::{Digest, digest};
use crate::limits::{FAILED_AUTH_DELAY, MAX_FAILED_AUTHS};
use crate::metrics::Metrics;

pub(crate) use credentials::Credentials;
use grant::Grant;

/// The error message for a client that has failed to authenticate too often.
const LOCKED_OUT: &str = "invalid token; the connection is closed";

/// The access rules of one server.
pub(crate) struct Access {
    /// Whether clients must authenticate at all. Never changes while the server runs.
    is_required: bool,
    /// The accepted tokens and certificates, which are replaced as a whole when the token file changes. The lock is
    /// held only for one lookup.
    credentials: RwLock<Credentials>,
    /// Counts how often the credentials were replaced. A session recomputes its role only when this number has changed.
    generation: AtomicU64,
    /// When a client was last refused for a missing or wrong token.
    last_refusal: Mutex<Option<Instant>>,
    metrics: Arc<Metrics>,
    /// The runtime that sends the delayed response to a failed authentication attempt.
    runtime: Handle,
}

impl Access {
    /// Creates the access rules. If `credentials` is `None`, every client may use every verb.
    pub(crate) fn new(credentials: Option<Credentials>, metrics: Arc<Metrics>, runtime: Handle) -> Arc<Self> {
        Arc::new(Self {
            is_required: credentials.is_some(),
            credentials: RwLock::new(credentials.unwrap_or_default()),
            generation: AtomicU64::new(1),
            last_refusal: Mutex::default(),
            metrics,
            runtime,
        })
    }

    /// The time since a client was last refused for a missing or wrong token.
    pub(crate) fn since_last_refusal(&self) -> Option<Duration> {
        self.last_refusal.lock().unwrap_or_else(PoisonError::into_inner).map(|at| at.elapsed())
    }

    /// Notes the time of a refusal, and returns its error.
    fn unauthenticated(&self, message: &str) -> WireError {
        *self.last_refusal.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        WireError::new(ErrorCode::Unauthenticated, message)
    }

    /// Replaces the credentials. The new credentials also apply to sessions that are already open.
    pub(crate) fn replace(&self, credentials: Credentials) {
        *self.credentials.write().unwrap_or_else(PoisonError::into_inner) = credentials;
        self.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// Tells which version of the token file is in use.
    pub(crate) fn tokens_check(&self) -> Option<u16> {
        self.credentials().check
    }

    fn credentials(&self) -> RwLockReadGuard<'_, Credentials> {
        self.credentials.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The authentication state of one client.
pub(crate) struct Session {
    access: Arc<Access>,
    /// Names in the client's certificate, which TLS has verified.
    certificate_names: Option<Vec<String>>,
    /// The digest of the token that the client sent. The lock is held while the role is computed, so that a concurrent
    /// `auth` can't leave an outdated role in the cache.
    token: Mutex<Option<Digest>>,
    /// See [`token_name`](Self::token_name).
    name: Mutex<Option<Arc<str>>>,
    /// The client's [packed](Grant::pack) rights. They are valid while the field `decided` equals
    /// [`Access::generation`].
    grant: AtomicU32,
    /// The generation of the credentials from which `grant` was computed; 0 until it is first computed.
    decided: AtomicU64,
    failed: AtomicU32,
    /// Whether the client has read the Raft log since it sent its token.
    has_read_log: AtomicBool,
}

impl Session {
    /// Creates the session of a client. `certificate_names` is `None` if the client has no certificate.
    pub(crate) fn new(access: Arc<Access>, certificate_names: Option<Vec<String>>) -> Arc<Self> {
        let name = certificate_names.as_ref().and_then(|names| access.credentials().name_of_certificate(names));
        Arc::new(Self {
            name: Mutex::new(name),
            access,
            certificate_names,
            token: Mutex::default(),
            grant: AtomicU32::new(0),
            decided: AtomicU64::new(0),
            failed: AtomicU32::new(0),
            has_read_log: AtomicBool::new(false),
        })
    }

    /// The name that the client's token had when the client sent it. Without a token, the name of its certificate's entry.
    pub(crate) fn token_name(&self) -> Option<Arc<str>> {
        self.name.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records a read of the Raft log. Returns whether it is the first one with the client's token.
    pub(crate) fn begins_to_read_log(&self) -> bool {
        !self.has_read_log.swap(true, Ordering::Relaxed)
    }

    /// Whether the client has the role `read`.
    #[inline]
    pub(crate) fn only_reads(&self) -> bool {
        self.access.is_required && self.grant().is_some_and(|grant| grant.role == Role::Read)
    }

    /// Whether the client has this role and this scope now.
    #[inline]
    pub(crate) fn permits(&self, role: Option<Role>, scope: impl FnOnce() -> Scope) -> bool {
        self.check(role, scope, || "").is_ok()
    }

    /// The limits of the client's token. A client without a valid token has none, because it has no role either.
    #[inline]
    pub(crate) fn scope(&self) -> Scope {
        self.access.is_required.then(|| self.grant()).flatten().map_or(Scope::ALL, |grant| grant.scope)
    }

    /// Checks whether the client has the role and the scope that a request needs, and counts a refusal in the metrics.
    /// The role `None` needs no authentication. `verb` names the request in the error.
    ///
    /// # Errors
    /// [`ErrorCode::Unauthenticated`] and [`ErrorCode::Forbidden`].
    pub(crate) fn authorize(
        &self,
        role: Option<Role>,
        scope: impl FnOnce() -> Scope,
        verb: impl FnOnce() -> &'static str,
    ) -> Result<(), WireError> {
        self.check(role, scope, verb).inspect_err(|_| self.access.metrics.auth_refusals.inc())
    }

    fn check(
        &self,
        needed: Option<Role>,
        needed_scope: impl FnOnce() -> Scope,
        verb: impl FnOnce() -> &'static str,
    ) -> Result<(), WireError> {
        // The lockout also applies to requests that are already in the pipeline, so pipelining gives no extra guesses.
        if self.is_locked_out() {
            return Err(WireError::new(ErrorCode::Unauthenticated, LOCKED_OUT));
        }
        if !self.access.is_required {
            return Ok(());
        }
        match (self.grant(), needed) {
            (None, None) => Ok(()),
            (Some(Grant { role, .. }), Some(needed)) if role != needed && role != Role::Write => {
                let detail = format!("`{role}` does not permit `{}`; use a token with the role `{needed}`", verb());
                Err(WireError::refused(ErrorCode::Forbidden, Refusal::Role, detail))
            }
            (Some(Grant { scope: Scope::ALL, .. }), _) => Ok(()),
            (Some(Grant { scope, .. }), _) => scope.check(needed_scope()),
            (None, Some(_)) => {
                let message = "authentication required: send `auth` with a token first";
                Err(self.access.unauthenticated(message))
            }
        }
    }

    /// Gives the client the role of a token. Call [`authorize`](Self::authorize) first, because it refuses a client
    /// that is locked out.
    ///
    /// # Errors
    /// [`ErrorCode::Unauthenticated`] for an invalid token, which must be sent with [`delay`](Self::delay);
    /// [`ErrorCode::InvalidRequest`] if the server has no authentication.
    pub(crate) fn authenticate(&self, token: &Token) -> Result<(), WireError> {
        if !self.access.is_required {
            let message = "authentication is not enabled on this server; connect without a token";
            return Err(WireError::new(ErrorCode::InvalidRequest, message));
        }
        let digest = digest(token.as_bytes());
        if self.access.credentials().of_token(&digest).is_some() {
            let name = self.access.credentials().name_of_token(&digest);
            self.set_token(Some(digest), name);
            return Ok(());
        }
        self.access.metrics.auth_failures.inc();
        self.failed.fetch_add(1, Ordering::SeqCst);
        let message = if self.is_locked_out() { LOCKED_OUT } else { "invalid token" };
        Err(self.access.unauthenticated(message))
    }

    /// Leaves the client the rights of its certificate, which it can't send again. Its failed attempts still count.
    pub(crate) fn log_out(&self) {
        let names = self.certificate_names.as_ref();
        let name = names.and_then(|names| self.access.credentials().name_of_certificate(names));
        self.set_token(None, name);
    }

    fn set_token(&self, digest: Option<Digest>, name: Option<Arc<str>>) {
        *self.name.lock().unwrap_or_else(PoisonError::into_inner) = name;
        let mut token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        *token = digest;
        self.decided.store(0, Ordering::SeqCst);
        self.has_read_log.store(false, Ordering::Relaxed);
    }

    /// Sends the response to an invalid token late, to slow down guessing.
    pub(crate) fn delay(&self, respond: impl FnOnce() + Send + 'static) {
        self.access.runtime.spawn(async move {
            tokio::time::sleep(FAILED_AUTH_DELAY).await;
            respond();
        });
    }

    /// Whether the client still has to authenticate. Until it has authenticated, the client may send only small
    /// requests, one at a time.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        self.access.is_required && self.grant().is_none()
    }

    /// Whether the client has failed to authenticate too often. The server then sends the `LOCKED_OUT` error and closes
    /// the connection.
    pub(crate) fn is_locked_out(&self) -> bool {
        self.failed.load(Ordering::Relaxed) >= MAX_FAILED_AUTHS
    }

    /// The client's rights. They are cached, and recomputed only after the credentials or the token have changed.
    fn grant(&self) -> Option<Grant> {
        let generation = self.access.generation.load(Ordering::SeqCst);
        if self.decided.load(Ordering::SeqCst) != generation {
            let token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
            let credentials = self.access.credentials();
            let by_token = token.and_then(|digest| credentials.of_token(&digest));
            let by_certificate = self.certificate_names.as_ref().and_then(|names| credentials.of_certificate(names));
            // Store the role before the generation. In the opposite order, a concurrent call could find the new
            // generation and use the old role.
            self.grant.store(Grant::pack(by_token).max(Grant::pack(by_certificate)), Ordering::SeqCst);
            self.decided.store(generation, Ordering::SeqCst);
            drop(token);
        }
        Grant::unpack(self.grant.load(Ordering::SeqCst))
    }
}
