//! Defines `Error`, which describes a failed call to the API server, and classifies such failures. `with_timeout`
//! applies the time limit to a call.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use crate::redaction::redact;

/// The time limit for one call to the API server. A longer wait would delay other reconciles.
pub(crate) const CALL_LIMIT: Duration = Duration::from_secs(15);

/// The prefix of the API server's error message for a patch that can't be merged, for example because a list has a
/// duplicate key.
const NOT_MERGED: &str = "failed to create typed patch object";

/// How many characters of the API server's response an error message includes. The response may quote a rejected value
/// of any length.
const MESSAGE_LIMIT: usize = 2_000;

/// How many consecutive timeouts or server errors must occur before the status reports them. The number is high enough
/// that a restart of the API server is not reported.
const FAILURES_BEFORE_REPORT: u32 = 3;

/// Why a reconcile could not finish.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server did not respond. The reconcile is retried.
    #[error("{action}: no response from the API server within {} s", CALL_LIMIT.as_secs())]
    TimedOut {
        /// The operation in progress.
        action: String,
    },

    /// The API server returned an error, or could not be reached.
    #[error("{action}: {}", describe(source))]
    Api {
        /// The operation in progress.
        action: String,
        /// The error.
        #[source]
        source: Box<kube::Error>,
    },
}

impl Error {
    /// Whether the call will fail until a user changes something: the store, a quota or a permission.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        // 404 and 409 resolve when the next reconcile reads the objects again. 408 and 429 resolve after a delay.
        self.status_code().is_some_and(|code| (400..500).contains(&code) && !matches!(code, 404 | 408 | 409 | 429))
    }

    /// Whether the API server rejects the object itself, so that the store's spec must be changed.
    #[must_use]
    pub fn is_invalid(&self) -> bool {
        self.status_code() == Some(422)
    }

    /// Whether another client changed the object at the same time.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        self.status_code() == Some(409)
    }

    /// Whether the same call may succeed a moment later.
    #[must_use]
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Api { .. }) && matches!(self.status_code(), None | Some(409 | 429 | 500..))
    }

    /// Whether the status must report this failure. `failures_before` is the number of consecutive earlier failures. A
    /// rejection is reported at once. A timeout or server error is reported after `FAILURES_BEFORE_REPORT` consecutive
    /// failures. A conflict is never reported.
    #[must_use]
    pub(crate) fn is_reportable(&self, failures_before: u32) -> bool {
        let is_server_failure = matches!(self, Self::TimedOut { .. }) || self.status_code() >= Some(500);
        self.is_refusal() || (is_server_failure && failures_before + 1 >= FAILURES_BEFORE_REPORT)
    }

    /// The error message to show in the status. The message stays the same across retries, even if the API server's
    /// responses differ.
    #[must_use]
    pub(crate) fn stable_message(&self) -> String {
        match self {
            _ if self.is_refusal() => self.to_string(),
            Self::TimedOut { action } | Self::Api { action, .. } => format!(
                "{action}: the API server keeps failing, and the operator retries; see the operator's log; a common cause is a webhook \
                 that does not respond"
            ),
        }
    }

    /// The kind of failure, as the value of a metric label.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self.status_code() {
            None if matches!(self, Self::TimedOut { .. }) => "timeout",
            None => "unreachable",
            Some(401 | 403) => "forbidden",
            Some(404) => "notFound",
            Some(409) => "conflict",
            Some(400 | 422) => "invalid",
            Some(429) => "throttled",
            Some(500..) => "server",
            Some(_) => "other",
        }
    }

    /// The HTTP status of the response.
    pub(crate) fn status_code(&self) -> Option<u16> {
        let Self::Api { source, .. } = self else { return None };
        let kube::Error::Api(status) = source.as_ref() else { return None };
        // The API server reports an invalid body as an internal error. Only the message identifies this case.
        Some(if status.code == 500 && status.message.contains(NOT_MERGED) { 422 } else { status.code })
    }
}

/// Returns the API server's error message, with the listed causes sorted. The API server lists the causes in a random
/// order. Without sorting, the status would keep changing, and each change would trigger another reconcile.
fn describe(error: &kube::Error) -> String {
    let kube::Error::Api(status) = error else { return redact(&error.to_string()) };
    let causes = status.details.iter().filter(|_| status.code == 422).flat_map(|details| &details.causes);
    let causes: BTreeSet<String> = causes
        .map(|cause| match cause.field.as_str() {
            "" => cause.message.clone(),
            field => format!("{field}: {}", cause.message),
        })
        .collect();
    let text = if causes.is_empty() { status.message.clone() } else { Vec::from_iter(causes).join("; ") };
    redact(&text).chars().take(MESSAGE_LIMIT).collect()
}

/// Makes one call to the API server, within [`CALL_LIMIT`].
///
/// # Errors
/// If the API server returns an error or does not respond. The error names the operation.
pub(crate) async fn with_timeout<T>(action: String, call: impl Future<Output = kube::Result<T>>) -> Result<T, Error> {
    match tokio::time::timeout(CALL_LIMIT, call).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(source)) => Err(Error::Api { action, source: Box::new(source) }),
        Err(_elapsed) => Err(Error::TimedOut { action }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_status(code: u16) -> Error {
        with_message(code, &format!("try {code}"))
    }

    fn with_message(code: u16, message: &str) -> Error {
        let status = serde_json::from_value(serde_json::json!({"status": "Failure", "message": message, "code": code}));
        Error::Api { action: "applying".into(), source: Box::new(kube::Error::Api(Box::new(status.unwrap()))) }
    }

    #[test]
    fn rejections_are_reported_at_once_server_errors_after_retries_and_conflicts_never() {
        let reported = |error: Error| [0, 1, 2, 9].map(|before| error.is_reportable(before));
        assert_eq!(reported(with_status(403)), [true; 4]);
        for transient in [with_status(500), with_status(503), Error::TimedOut { action: "applying".into() }] {
            assert_eq!(reported(transient), [false, false, true, true]);
        }
        assert_eq!((reported(with_status(409)), reported(with_status(429))), ([false; 4], [false; 4]));
    }

    #[test]
    fn an_unmergeable_body_counts_as_invalid_despite_status_500() {
        let twice = with_message(
            500,
            "failed to create typed patch object (shop/orders; apps/v1, Kind=StatefulSet): \
             .spec.template.spec.containers[name=\"kvs-server\"].env: duplicate entries for key [name=\"A\"]",
        );
        assert!(twice.is_invalid() && twice.is_reportable(0));
        assert!(twice.stable_message().contains("duplicate entries for key [name=\"A\"]"));
        assert_eq!(twice.reason(), "invalid");
    }

    #[test]
    fn the_causes_of_a_rejection_are_sorted_and_truncated() {
        let refused = |causes: &[(&str, &str)]| {
            let causes: Vec<_> =
                causes.iter().map(|(field, message)| serde_json::json!({"field": field, "message": message})).collect();
            let response = serde_json::json!({"message": "in any order", "code": 422, "details": {"causes": causes}});
            let source = kube::Error::Api(serde_json::from_value(response).unwrap());
            Error::Api { action: "applying".into(), source: Box::new(source) }.stable_message()
        };
        let (one, other) = (("spec.a", "Invalid value"), ("spec.b", "Required value"));
        assert_eq!(refused(&[other, one, other]), "applying: spec.a: Invalid value; spec.b: Required value");
        assert_eq!(refused(&[one, other]), refused(&[other, one]));
        assert_eq!(refused(&[("", "denied by a policy")]), "applying: denied by a policy");
        assert_eq!(refused(&[]), "applying: in any order");
        assert_eq!(refused(&[("", "no image a:canary@host/kvs")]), "applying: no image [hidden]@host/kvs");
        let long = refused(&[("spec.a", "\u{fc}".repeat(9_000).as_str())]);
        assert_eq!(long.chars().count(), "applying: ".len() + MESSAGE_LIMIT);
    }

    #[test]
    fn different_server_errors_give_the_same_message() {
        assert_eq!(with_status(500).stable_message(), with_status(503).stable_message());
        assert!(with_status(403).stable_message().ends_with("try 403"), "a rejection keeps its reason");
    }
}
