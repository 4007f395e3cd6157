//! `AuditLog`: reads the API server's audit log file, so that tests can check which requests the operator sent.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::failure::Failure;
use crate::names::{OPERATOR_NAMESPACE, OPERATOR_RELEASE};
use crate::waiting::{NotYet, until};

/// The operator counts as idle after this long without a write.
const QUIET_PERIOD: Duration = Duration::from_secs(2);
/// How long to wait for the operator to stop writing.
const IDLE_LIMIT: Duration = Duration::from_secs(60);

/// The API server's audit log.
#[derive(Debug, Clone)]
pub struct AuditLog {
    path: PathBuf,
}

/// A position in the log, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(u64);

/// A request of the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The action and its object, such as `patch kvsstores/status orders`.
    pub action: String,
    /// The namespace; empty for a request about all namespaces.
    pub namespace: String,
    /// Whether the request can change something.
    pub is_write: bool,
    /// Whether the operator's permissions allowed the request.
    pub is_allowed: bool,
    /// The permissions that the request needed, such as `patch apps/statefulsets`.
    pub permissions: Vec<String>,
}

/// A write request that any client sent to the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The account that sent the request.
    pub user: String,
    /// When the API server received the write. The format is RFC 3339 with microseconds, which sorts chronologically.
    pub at: String,
    /// The action and its object.
    pub action: String,
}

impl AuditLog {
    /// Creates a reader for the audit log at `path`.
    #[must_use]
    pub const fn new(path: PathBuf) -> Self {
        Self { path }
    }

    /// The current end of the log.
    ///
    /// # Errors
    /// When the log can't be read.
    pub fn end(&self) -> Result<Position, Failure> {
        let metadata = std::fs::metadata(&self.path).map_err(self.failure())?;
        Ok(Position(metadata.len()))
    }

    /// The operator's writes in a namespace after `since`, such as `patch services orders`, in order.
    ///
    /// # Errors
    /// When the log can't be read.
    pub fn operator_writes(&self, namespace: &str, since: Position) -> Result<Vec<String>, Failure> {
        let requests = self.operator_requests(since)?.into_iter();
        Ok(requests
            .filter(|request| request.is_write && request.namespace == namespace)
            .map(|write| write.action)
            .collect())
    }

    /// All requests of the operator after `since`, in order.
    ///
    /// # Errors
    /// When the log can't be read.
    pub fn operator_requests(&self, since: Position) -> Result<Vec<Request>, Failure> {
        let operator = format!("system:serviceaccount:{OPERATOR_NAMESPACE}:{OPERATOR_RELEASE}");
        Ok(self.text(since)?.lines().filter_map(|line| Request::parse(line, &operator)).collect())
    }

    /// The text of the log after `since`.
    fn text(&self, since: Position) -> Result<String, Failure> {
        let mut file = File::open(&self.path).map_err(self.failure())?;
        if self.end()? < since {
            return Err(Failure::Unexpected(format!("{} was truncated", self.path.display())));
        }
        file.seek(SeekFrom::Start(since.0)).map_err(self.failure())?;
        let mut text = Vec::new();
        file.read_to_end(&mut text).map_err(self.failure())?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// The writes that `program` made in `namespace` after `since`, in order of completion. Writes to Leases are
    /// excluded. The program is identified by its user agent, so this also finds an operator that runs under a user's
    /// account.
    ///
    /// # Errors
    /// When the log can't be read.
    pub fn writes_of_program(&self, program: &str, namespace: &str, since: Position) -> Result<Vec<Write>, Failure> {
        let agent = format!("\"userAgent\":\"{program}/");
        let text = self.text(since)?;
        let lines = text.lines().filter(|line| line.contains(&agent));
        Ok(lines
            .filter_map(Write::parse_any_user)
            .filter(|(write, write_namespace)| write_namespace == namespace && !write.is_lease())
            .map(|(write, _)| write)
            .collect())
    }

    /// The successful writes in `namespace` after `since`, in order of arrival. Only writes by the namespace's own
    /// service accounts count. Writes to Leases are excluded.
    ///
    /// # Errors
    /// When the log can't be read.
    pub fn writes_of_accounts(&self, namespace: &str, since: Position) -> Result<Vec<Write>, Failure> {
        let accounts = format!("system:serviceaccount:{namespace}:");
        let text = self.text(since)?;
        let mut writes: Vec<Write> = text.lines().filter_map(|line| Write::parse(line, namespace, &accounts)).collect();
        writes.sort_by(|one, other| one.at.cmp(&other.at));
        Ok(writes)
    }

    /// Waits until the operator has written nothing in `namespace` for two seconds. This period lets late Kubernetes
    /// events arrive. Returns the log position after the last write.
    ///
    /// # Errors
    /// If the operator keeps writing. The error contains the writes.
    pub async fn wait_until_quiet(&self, namespace: &str) -> Result<Position, Failure> {
        let mut quiet_since = (self.end()?, Instant::now());
        let mut last = Vec::new();
        until(format!("the operator has finished its work in {namespace}"), IDLE_LIMIT, async || {
            let new_writes = self.operator_writes(namespace, quiet_since.0)?;
            if !new_writes.is_empty() {
                quiet_since = (self.end()?, Instant::now());
                last = new_writes;
            }
            if quiet_since.1.elapsed() >= QUIET_PERIOD {
                Ok(quiet_since.0)
            } else {
                Err(NotYet(format!("its last writes were {last:?}")))
            }
        })
        .await
    }

    fn failure(&self) -> impl FnOnce(std::io::Error) -> Failure {
        Failure::io(format!("reading {}", self.path.display()))
    }
}

impl Write {
    /// Parses a line that reports a successful write in `namespace` by a user whose name starts with `accounts`.
    fn parse(line: &str, namespace: &str, accounts: &str) -> Option<Self> {
        if !line.contains(accounts) {
            return None;
        }
        let event: Value = serde_json::from_str(line).ok()?;
        let is_success = event["responseStatus"]["code"].as_u64().is_some_and(|code| code < 300);
        let (write, write_namespace) = Self::parse_any_user(line)?;
        let user = write.user.strip_prefix(accounts)?.to_owned();
        (is_success && write_namespace == namespace && !write.is_lease()).then_some(Self { user, ..write })
    }

    /// Parses a log line that reports a write by any user. Returns the write and its namespace.
    fn parse_any_user(line: &str) -> Option<(Self, String)> {
        let event: Value = serde_json::from_str(line).ok()?;
        let user = event["user"]["username"].as_str()?.to_owned();
        let request = Request::parse(line, &user)?;
        let at = event["requestReceivedTimestamp"].as_str()?.to_owned();
        request.is_write.then_some((Self { user, at, action: request.action }, request.namespace))
    }

    fn is_lease(&self) -> bool {
        self.action.contains(" leases")
    }
}

impl Request {
    /// Parses a log line that reports a request by `user`. A request counts only when its response is complete. Watches
    /// are the exception: they last minutes, so the line that logs their start counts too. A partially written line is
    /// not valid JSON and is skipped.
    fn parse(line: &str, user: &str) -> Option<Self> {
        // Most lines belong to other users, and parsing is expensive.
        if !line.contains(user) {
            return None;
        }
        let event: Value = serde_json::from_str(line).ok()?;
        let verb = event["verb"].as_str()?;
        let has_response =
            event["stage"] == "ResponseComplete" || (verb == "watch" && event["stage"] == "ResponseStarted");
        if event["user"]["username"] != user || !has_response {
            return None;
        }
        let object_field = |field: &str| event["objectRef"][field].as_str().unwrap_or_default();
        let subresource = if object_field("subresource").is_empty() { "" } else { "/" };
        let resource = format!("{}{subresource}{}", object_field("resource"), object_field("subresource"));
        let group = if object_field("apiGroup").is_empty() { "core" } else { object_field("apiGroup") };
        // Non-resource requests, such as discovery, are allowed for every account.
        let is_about_objects = !object_field("resource").is_empty();
        let mut permissions = if is_about_objects { vec![format!("{verb} {group}/{resource}")] } else { Vec::new() };
        // A server-side apply is a patch. If it creates the object, it also needs the permission to create.
        if verb == "patch" && event["responseStatus"]["code"] == 201 {
            permissions.push(format!("create {group}/{resource}"));
        }
        let is_dry_run = event["requestURI"].as_str().is_some_and(|address| address.contains("dryRun=All"));
        Some(Self {
            action: format!("{verb} {resource} {}", object_field("name")),
            namespace: object_field("namespace").to_owned(),
            is_write: !matches!(verb, "get" | "list" | "watch") && !is_dry_run,
            is_allowed: event["annotations"]["authorization.k8s.io/decision"] == "allow",
            permissions,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn line(verb: &str, user: &str, stage: &str, decision: &str) -> String {
        json!({
            "kind": "Event", "verb": verb, "stage": stage, "user": {"username": user},
            "objectRef": {"apiGroup": "kvs.aryavarth.io", "namespace": "shop", "resource": "kvsstores", "subresource": "status", "name": "orders"},
            "annotations": {"authorization.k8s.io/decision": decision},
        })
        .to_string()
    }

    #[test]
    fn parse_finds_only_finished_requests_of_the_given_user() {
        let parse = |line: &str| Request::parse(line, "operator");
        let write = line("patch", "operator", "ResponseComplete", "allow");
        let action = "patch kvsstores/status orders".to_owned();
        let permissions = vec!["patch kvs.aryavarth.io/kvsstores/status".to_owned()];
        let expected = Request { action, namespace: "shop".into(), is_write: true, is_allowed: true, permissions };
        assert_eq!(parse(&write), Some(expected));
        assert_eq!(parse(&write[..write.len() - 1]), None);
        assert_eq!(parse(&line("patch", "operator-2", "ResponseComplete", "allow")), None);
        assert_eq!(parse(&line("patch", "operator", "RequestReceived", "allow")), None);
        assert!(!parse(&line("watch", "operator", "ResponseComplete", "allow")).unwrap().is_write);
        assert!(parse(&line("watch", "operator", "ResponseStarted", "allow")).is_some(), "a watch has begun");
        assert!(!parse(&line("patch", "operator", "ResponseComplete", "forbid")).unwrap().is_allowed);
    }

    #[test]
    fn discovery_requests_need_no_permission() {
        let line = json!({
            "kind": "Event", "verb": "get", "stage": "ResponseComplete", "user": {"username": "operator"},
            "requestURI": "/apis/cert-manager.io/v1", "annotations": {"authorization.k8s.io/decision": "allow"},
        });
        let request = Request::parse(&line.to_string(), "operator").unwrap();
        assert!(request.permissions.is_empty() && request.is_allowed && !request.is_write, "{request:?}");
    }
}
