//! Parses the address of a server, given as IP:PORT or HOST:PORT, and opens a TCP connection to it.

use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

use tokio::net::TcpStream;

/// The maximum length of a DNS host name, in bytes.
const MAX_HOST_BYTES: usize = 253;
/// The error for an invalid address.
const INVALID: &str = "expected IP:PORT or HOST:PORT, such as 127.0.0.1:4000, [::1]:4000 or store.example:4000";

/// A host name or IP address, and a port. A host name is resolved again for each connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address {
    /// The host name or the IP address, in the form that a certificate uses.
    pub(crate) host: String,
    host_and_port: String,
}

impl Address {
    /// Opens a TCP connection. If the host name resolves to several IP addresses, they are tried in turn.
    pub(crate) async fn connect(&self) -> std::io::Result<TcpStream> {
        let stream = TcpStream::connect(&self.host_and_port).await?;
        // Each request is a single write, so Nagle's algorithm would only delay it.
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

impl FromStr for Address {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = text.rsplit_once(':').ok_or(INVALID)?;
        let port: NonZeroU16 = port.parse().map_err(|_| INVALID)?;
        if let Ok(socket) = text.parse::<SocketAddr>() {
            return Ok(Self { host: socket.ip().to_string(), host_and_port: socket.to_string() });
        }
        let is_name = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_'));
        // If the host has only digits and dots but is not a valid IP address, treat it as a typo. This check also
        // rejects an empty host.
        let is_broken_ip = host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        if !is_name || is_broken_ip || host.len() > MAX_HOST_BYTES {
            return Err(INVALID);
        }
        Ok(Self { host: host.to_owned(), host_and_port: format!("{host}:{port}") })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.host_and_port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_round_trip_through_text() {
        for text in ["127.0.0.1:4000", "[::1]:4000", "localhost:4000", "quickstart.default.svc.cluster.local:1"] {
            assert_eq!(text.parse::<Address>().map(|address| address.to_string()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn invalid_addresses_are_rejected() {
        let wrong = [
            "",
            ":",
            "4000",
            "localhost",
            ":4000",
            "localhost:",
            "localhost:port",
            "localhost:0",
            "127.0.0.1:0",
            "127.0.0.1:65536",
            "127.0.0.1:-1",
            "1.2.3:4000",
            "1.2.3.4.5:4000",
            "300.1.1.1:4000",
            "::1:4000",
            "http://localhost:4000",
            "local host:4000",
            "a/b:4000",
        ];
        for text in wrong {
            assert_eq!(text.parse::<Address>(), Err(INVALID), "{text:?}");
        }
    }
}
