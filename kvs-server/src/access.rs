//! Authenticates clients and authorizes every request. `Access` holds the rules of the server, and a `Session` holds
//! the state of one client.
//!
//! Invariants:
//! * every request has a row in the table of commands, and every row has a role. A token can also be
//!   limited to a [`Scope`], and by [`Rules`];
//! * an unauthenticated client may use only `auth`, `ping` and RESP commands that do not access the store, such as
//!   ECHO. A client whose token was revoked counts as unauthenticated;
//! * the server limits an unauthenticated client's request size, pending requests, time to authenticate, and failed
//!   attempts;
//! * tokens are compared in constant time, and never appear in errors, log lines or metrics;
//! * a change of the tokens applies to open sessions.

mod credentials;
mod grant;
mod mentions;

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use kvs_commands::{CommandId, JobKeys, Request, Rights, Rules, Scope};
use kvs_protocol::names::Role;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, Token, Verb, WireError};
use tokio::runtime::Handle;

use crate::limits::{FAILED_AUTH_DELAY, MAX_FAILED_AUTHS};
use crate::metrics::Metrics;
use kvs_protocol::digest::{Digest, digest};

pub(crate) use credentials::Credentials;
use grant::{Checks, Grant};
pub(crate) use mentions::Mentions;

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
    /// This is set when the store is open.
    job_keys: OnceLock<Arc<JobKeys>>,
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
            job_keys: OnceLock::new(),
            metrics,
            runtime,
        })
    }

    /// Lets the keys of held and abandoned jobs follow the rules for their queue.
    pub(crate) fn set_job_keys(&self, job_keys: Arc<JobKeys>) {
        self.job_keys.get_or_init(|| job_keys);
    }

    #[inline]
    fn rights_of(&self, scope: Scope, rules: Option<Arc<Rules>>) -> Rights {
        Rights { scope, job_keys: rules.as_ref().and_then(|_| self.job_keys.get().cloned()), rules }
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

    /// Revokes the tokens and certificates that an invalid file no longer mentions. Returns their number.
    pub(crate) fn revoke_all_but(&self, mentions: &Mentions) -> usize {
        let revoked = self.credentials.write().unwrap_or_else(PoisonError::into_inner).retain(mentions);
        self.generation.fetch_add(1, Ordering::SeqCst);
        revoked
    }

    /// Tells which version of the token file is in use.
    pub(crate) fn tokens_check(&self) -> Option<u16> {
        self.credentials().check
    }

    /// The name of the entry that gives a certificate its rights.
    fn name_of_certificate(&self, names: Option<&[String]>) -> Option<Arc<str>> {
        self.credentials().entry_of_certificate(names?)?.name.clone()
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
    /// The lock is held while the role is computed, so that a concurrent `auth` can't leave an outdated role in the cache.
    login: Mutex<Login>,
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

/// The token of a client, and the rights that were computed last.
#[derive(Default)]
struct Login {
    /// The digest of the token that the client sent.
    token: Option<Digest>,
    grant: Option<Grant>,
    rules: Option<Arc<Rules>>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Session").finish_non_exhaustive()
    }
}

impl Session {
    /// Creates the session of a client. `certificate_names` is `None` if the client has no certificate.
    pub(crate) fn new(access: Arc<Access>, certificate_names: Option<Vec<String>>) -> Arc<Self> {
        let name = access.name_of_certificate(certificate_names.as_deref());
        Arc::new(Self {
            name: Mutex::new(name),
            access,
            certificate_names,
            login: Mutex::default(),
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

    /// Whether the client may send this request now.
    pub(crate) fn permits(&self, request: &Request) -> bool {
        self.check(request, None).is_ok()
    }

    /// Like [`authorize`](Self::authorize), but neither explains nor counts a refusal.
    #[inline]
    pub(crate) fn rights_for(&self, request: &Request, sent_as: Option<CommandId>) -> Option<Rights> {
        self.check(request, sent_as).ok()
    }

    /// Whether a request that needs this role and this scope may take a shortcut, which checks no rules.
    #[inline]
    pub(crate) fn permits_shortcut(&self, role: Option<Role>, scope: impl FnOnce() -> Scope) -> bool {
        if self.is_locked_out() {
            return false;
        }
        if !self.access.is_required {
            return true;
        }
        self.grant().is_some_and(|grant| grant.checks != Checks::All && check_grant(grant, role, scope, || "").is_ok())
    }

    /// The limits of the client's token. A client without a valid token may use no database.
    #[inline]
    pub(crate) fn rights(&self) -> Rights {
        if !self.access.is_required {
            return Rights::of(Scope::ALL);
        }
        let (grant, rules) = self.grant_with_rules();
        self.access.rights_of(grant.map_or(Scope::NOTHING, |grant| grant.scope), rules)
    }

    /// Changes whenever the server gets other tokens.
    pub(crate) fn generation(&self) -> u64 {
        self.access.generation.load(Ordering::SeqCst)
    }

    /// Checks a request against the role, the scope and the rules of the client, and counts a refusal in the metrics.
    /// `sent_as` is the Redis command that has become a verb. Returns the rights within which the request must run.
    ///
    /// # Errors
    /// [`ErrorCode::Unauthenticated`] and [`ErrorCode::Forbidden`].
    #[inline]
    pub(crate) fn authorize(&self, request: &Request, sent_as: Option<CommandId>) -> Result<Rights, WireError> {
        self.check(request, sent_as).inspect_err(|_| self.access.metrics.auth_refusals.inc())
    }

    #[inline]
    fn check(&self, request: &Request, sent_as: Option<CommandId>) -> Result<Rights, WireError> {
        // The lockout also applies to requests that are already in the pipeline, so pipelining gives no extra guesses.
        if self.is_locked_out() {
            return Err(WireError::new(ErrorCode::Unauthenticated, LOCKED_OUT));
        }
        if !self.access.is_required {
            return Ok(Rights::of(Scope::ALL));
        }

        let (Some(grant), rules) = self.grant_with_rules() else {
            return match request.role() {
                None => Ok(Rights::of(Scope::NOTHING)),
                Some(_) => Err(self.access.unauthenticated("authentication required: send `auth` with a token first")),
            };
        };
        check_grant(grant, request.role(), || request.scope(), || name_in_errors(request))?;

        let rights = self.access.rights_of(grant.scope, rules);
        if rights.rules.is_some() {
            request.check_rules(sent_as, &rights)?;
        }
        Ok(rights)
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
            let name = self.access.credentials().entry_of_token(&digest).and_then(|entry| entry.name.clone());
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
        self.set_token(None, self.access.name_of_certificate(self.certificate_names.as_deref()));
    }

    fn set_token(&self, digest: Option<Digest>, name: Option<Arc<str>>) {
        *self.name.lock().unwrap_or_else(PoisonError::into_inner) = name;
        let mut login = self.login();
        login.token = digest;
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

    /// The runtime that serves the client.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.access.runtime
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
    #[inline]
    fn grant(&self) -> Option<Grant> {
        let generation = self.generation();
        if self.decided.load(Ordering::SeqCst) != generation {
            self.decide(generation);
        }
        Grant::unpack(self.grant.load(Ordering::SeqCst))
    }

    /// Like [`grant`](Self::grant), with the rules of the same entry. Only a client with rules takes a lock.
    #[inline]
    fn grant_with_rules(&self) -> (Option<Grant>, Option<Arc<Rules>>) {
        let grant = self.grant();
        if grant.is_none_or(|grant| grant.checks == Checks::Nothing) {
            return (grant, None);
        }
        let login = self.login();
        (login.grant, login.rules.clone())
    }

    /// Computes the client's rights. If its certificate and its token have the same rank, those of the token apply.
    #[cold]
    fn decide(&self, generation: u64) {
        let mut login = self.login();
        let credentials = self.access.credentials();
        let by_certificate = self.certificate_names.as_ref().and_then(|names| credentials.entry_of_certificate(names));
        let by_token = login.token.and_then(|digest| credentials.entry_of_token(&digest));
        let entry = by_certificate.into_iter().chain(by_token).max_by_key(|entry| entry.rank());

        login.grant = entry.map(|entry| entry.grant);
        login.rules = entry.and_then(|entry| entry.rules.clone());
        // Store the role before the generation. In the opposite order, a concurrent call could find the new
        // generation and use the old role.
        self.grant.store(Grant::pack(login.grant), Ordering::SeqCst);
        self.decided.store(generation, Ordering::SeqCst);
    }

    fn login(&self) -> MutexGuard<'_, Login> {
        self.login.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks the role and the scope that a request needs. `verb` names the request in the error.
#[inline]
fn check_grant(
    Grant { role, scope, .. }: Grant,
    needed: Option<Role>,
    needed_scope: impl FnOnce() -> Scope,
    verb: impl FnOnce() -> &'static str,
) -> Result<(), WireError> {
    match needed {
        Some(needed) if role != needed && role != Role::Write => {
            let detail = format!("`{role}` does not permit `{}`; use a token with the role `{needed}`", verb());
            Err(WireError::refused(ErrorCode::Forbidden, Refusal::Role, detail))
        }
        _ if scope == Scope::ALL => Ok(()),
        _ => scope.check(needed_scope()),
    }
}

const fn name_in_errors(request: &Request) -> &'static str {
    match request {
        Request::Verb(Verb::Watch(_) | Verb::Log(_) | Verb::Forfeit, _) => "this command",
        Request::Verb(verb, _) => verb.name().as_str(),
        _ => "this command",
    }
}
