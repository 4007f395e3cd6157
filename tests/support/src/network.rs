//! Free ports, and requests to an admin port.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};

use crate::waiting::TIMEOUT;

/// Reserves a loopback address until this process exits, so that a server can start and restart on it.
///
/// The port is below the ephemeral range, so no outgoing connection takes it. The UDP port with the same number stays
/// bound, which keeps other tests away, also those of other processes.
pub fn free_address() -> SocketAddr {
    let reserve = |port| {
        let addr = SocketAddr::from(([127, 0, 0, 1], port));
        std::mem::forget(UdpSocket::bind(addr).ok()?);
        TcpListener::bind(addr).is_ok().then_some(addr)
    };
    (0..1_000).find_map(|_| reserve(fastrand::u16(20_000..30_000))).expect("a port is free")
}

/// Sends one GET on a new connection. Returns status code and body.
pub fn http_get(addr: SocketAddr, path: &str) -> (u16, String) {
    try_http_get(addr, path).unwrap()
}

/// Like [`http_get`], but returns an error if the server is gone before it has responded.
pub fn try_http_get(addr: SocketAddr, path: &str) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").ok_or(std::io::ErrorKind::UnexpectedEof)?;
    Ok((head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned()))
}
