//! A minimal HTTP client for the admin ports of the server and the operator. It sends one GET request over an open
//! stream.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::failure::Failure;
use crate::forward::Stream;

/// The time limit for the whole response.
const RESPONSE_LIMIT: Duration = Duration::from_secs(20);
/// The maximum size of a response, in bytes. Metrics take some tens of kilobytes.
const MAX_BYTES: u64 = 4 * 1024 * 1024;

/// Sends a GET request and returns the body of the response.
///
/// # Errors
/// If there is no response, or its status is not a success.
pub async fn get(mut stream: Stream, path: &str) -> Result<String, Failure> {
    // HTTP/1.0, so that the response is not chunked and ends with the connection.
    let request = format!("GET {path} HTTP/1.0\r\nHost: admin\r\n\r\n");
    let mut response = Vec::new();
    let exchange = async {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.take(MAX_BYTES).read_to_end(&mut response).await
    };
    match timeout(RESPONSE_LIMIT, exchange).await {
        Ok(result) => result.map_err(Failure::io(format!("GET {path}")))?,
        Err(_elapsed) => return Err(Failure::Unexpected(format!("GET {path}: no response in time"))),
    };
    parse(&String::from_utf8_lossy(&response)).map_err(|cause| Failure::Unexpected(format!("GET {path}: {cause}")))
}

/// Returns the body of a successful HTTP response, or else an error message.
fn parse(response: &str) -> Result<String, String> {
    let (head, body) = response.split_once("\r\n\r\n").ok_or_else(|| format!("not an HTTP response: {response:?}"))?;
    let status = head.lines().next().unwrap_or_default();
    if status.split(' ').nth(1) != Some("200") {
        return Err(format!("{status}: {}", body.trim()));
    }
    Ok(body.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_returns_the_body_only_for_status_200() {
        assert_eq!(parse("HTTP/1.0 200 OK\r\ncontent-length: 3\r\n\r\nok\n").as_deref(), Ok("ok\n"));
        let refusal = parse("HTTP/1.1 503 Service Unavailable\r\n\r\nstarting\n");
        assert_eq!(refusal, Err("HTTP/1.1 503 Service Unavailable: starting".into()));
        assert!(parse("").is_err());
    }
}
