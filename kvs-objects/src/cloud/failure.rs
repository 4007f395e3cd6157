//! Finds the cause of a failed request, and decides whether `object_store` retries it.
//!
//! Invariant: a message has only the status, the error code and the region of a response. The rest of a response can
//! repeat the request, including its session token.

use std::error::Error;
use std::{io, iter};

use hyper::{HeaderMap, StatusCode};
use object_store::client::{HttpError, HttpErrorKind};

use crate::error::{Cause, ServiceError};

/// The maximum length of an error code or a region in a response, in bytes.
const MAX_WORD_BYTES: usize = 64;

/// The error for an unsuccessful response of `host`. Returns `None` for a missing object, which `object_store` handles.
pub(super) fn of_response(host: &str, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Option<HttpError> {
    let body = String::from_utf8_lossy(body);
    let code = element(&body, "Code");
    let cause = match (status.as_u16(), code.unwrap_or_default()) {
        (_, "NoSuchBucket" | "ContainerNotFound") => Some(Cause::BucketNotFound),
        // versitygw reports an unknown access key with the status 404.
        (_, "XAdminUserNotFound") => Some(Cause::AccessDenied),
        (404, _) => return None,
        (_, "QuotaExceeded") => None,
        (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken" | "InvalidAccessKeyId") => Some(Cause::AccessDenied),
        (429 | 503, _) | (_, "SlowDown") => Some(Cause::Throttled),
        // 501 is a missing feature, and 507 a full disk.
        (408 | 500 | 502..=506 | 508..=599, _) | (_, "RequestTimeout") => Some(Cause::Unreachable),
        _ => None,
    };
    let mut detail = format!("{host} responded with {}", status_line(status, code));
    let region = headers.get("x-amz-bucket-region").and_then(|region| region.to_str().ok());
    if let (None, Some(region)) = (cause, region.filter(|region| is_word(region)).or(element(&body, "Region"))) {
        detail += &format!("; the bucket is in the region {region}");
    }
    let is_temporary = matches!(cause, Some(Cause::Throttled | Cause::Unreachable));
    Some(http_error(is_temporary, ServiceError { cause, detail, status: Some(status.as_u16()) }))
}

/// The error for the first failed part of a batch. Azure deletes blobs in a batch that succeeds as a whole, and has a
/// response for each blob in its body. `object_store` would retry none of these.
pub(super) fn of_batch(host: &str, body: &[u8]) -> Option<HttpError> {
    String::from_utf8_lossy(body).split("\r\nHTTP/1.1 ").skip(1).find_map(|response| {
        let status = response.get(..3)?.parse().ok().filter(|status: &StatusCode| !status.is_success())?;
        of_response(host, status, &HeaderMap::new(), response.as_bytes())
    })
}

/// The error for a connection to `host` that failed or broke.
pub(super) fn of_connection(host: &str, error: &(dyn Error + 'static)) -> HttpError {
    let tls = chain(error).find_map(|error| error.downcast_ref::<rustls::Error>());
    let is_untrusted = matches!(tls, Some(rustls::Error::InvalidCertificate(_)));
    let cause = Some(if is_untrusted { Cause::CertificateUntrusted } else { Cause::Unreachable });
    let detail = format!("{host}: {}", root_cause(error));
    http_error(tls.is_none(), ServiceError { cause, detail, status: None })
}

/// `object_store` retries every error of the kind `Request`, and none of the kind `Unknown`. All our requests can be
/// repeated safely.
fn http_error(is_temporary: bool, error: ServiceError) -> HttpError {
    HttpError::new(if is_temporary { HttpErrorKind::Request } else { HttpErrorKind::Unknown }, error)
}

/// Extracts the error that this module created from the error of `object_store`.
pub(super) fn describe(error: &object_store::Error) -> ServiceError {
    let ours = chain(error).find_map(|error| error.downcast_ref::<ServiceError>());
    ours.cloned().unwrap_or_else(|| ServiceError { cause: None, detail: error.to_string(), status: None })
}

/// What the failure of a conditional write means, as [`Bucket::create`](crate::Bucket::create) defines it.
pub(super) fn kind_of_refusal(error: &object_store::Error) -> io::ErrorKind {
    match (error, describe(error)) {
        // The user has turned conditional writes off.
        (object_store::Error::NotImplemented { .. }, _) => io::ErrorKind::Unsupported,
        (_, ServiceError { cause: None, status: Some(400 | 501), .. }) => io::ErrorKind::Unsupported,
        (_, ServiceError { status: Some(409), .. }) => io::ErrorKind::ResourceBusy,
        _ => io::ErrorKind::Other,
    }
}

/// Converts an error for the callers of this crate.
pub(super) fn to_io(error: object_store::Error) -> io::Error {
    match error {
        object_store::Error::NotFound { .. } => io::Error::new(io::ErrorKind::NotFound, "the object does not exist"),
        error => io::Error::other(describe(&error)),
    }
}

/// The innermost source of an error.
pub(super) fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    chain(error).last().unwrap_or(error)
}

/// An error and its sources. `io::Error::source` would skip the error that it wraps.
fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

fn status_line(status: StatusCode, code: Option<&str>) -> String {
    code.map_or_else(|| status.to_string(), |code| format!("{} {code}", status.as_u16()))
}

/// The text of an XML element, if it is a single word.
fn element<'a>(body: &'a str, name: &str) -> Option<&'a str> {
    let (text, _) = body.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    is_word(text).then_some(text)
}

fn is_word(text: &str) -> bool {
    (1..=MAX_WORD_BYTES).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}
