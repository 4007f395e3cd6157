//! Fake servers that misbehave in ways that the real server does not. Each fake listens on a loopback port, on a thread
//! that runs until the test process exits.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::json;

const FREE_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// The request with which the client asks for the version of a server.
pub const VERSION_REQUEST: &str = r#"{"info":{"section":"server"}}"#;

/// The response to [`VERSION_REQUEST`].
pub fn server_info(version: &str) -> &'static str {
    json!({"ok": {"server": {"version": version}}}).to_string().leak()
}

/// Listens on a free port and passes each connection to `serve`, one connection at a time.
pub fn listen(serve: impl FnMut(TcpStream) + Send + 'static) -> SocketAddr {
    listen_at(FREE_PORT, serve)
}

fn listen_at(addr: SocketAddr, mut serve: impl FnMut(TcpStream) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind(addr).unwrap();
    let addr = listener.local_addr().unwrap();
    thread::spawn(move || {
        while let Ok((stream, _)) = listener.accept() {
            serve(stream);
        }
    });
    addr
}

/// Responds to each line with the result of `respond`; `None` closes the connection. The received lines are sent to the
/// returned channel.
pub fn respond_to_lines(
    respond: impl FnMut(&str) -> Option<&'static str> + Send + 'static,
) -> (SocketAddr, Receiver<String>) {
    respond_at(FREE_PORT, respond)
}

/// Like [`respond_to_lines`], at a given address.
pub fn respond_at(
    addr: SocketAddr,
    mut respond: impl FnMut(&str) -> Option<&'static str> + Send + 'static,
) -> (SocketAddr, Receiver<String>) {
    let (sender, lines) = mpsc::channel();
    let addr = listen_at(addr, move |stream| {
        let mut writer = stream.try_clone().unwrap();
        for line in BufReader::new(stream).lines() {
            let Ok(line) = line else { return };
            let response = respond(&line);
            let _ = sender.send(line);
            let Some(response) = response else { return };
            // Send the response in one write, as the real server does.
            if writer.write_all(format!("{response}\n").as_bytes()).is_err() {
                return;
            }
        }
    });
    (addr, lines)
}

/// Like [`respond_to_lines`], for a store of this release without shards. `respond` does not get the requests `info`.
pub fn store(mut respond: impl FnMut(&str) -> Option<&'static str> + Send + 'static) -> (SocketAddr, Receiver<String>) {
    respond_to_lines(move |line| respond_to_info(line).or_else(|| respond(line)))
}

/// The response of a store of this release without shards; `None` unless the request is `info`.
pub fn respond_to_info(request: &str) -> Option<&'static str> {
    if request == VERSION_REQUEST {
        return Some(server_info(env!("CARGO_PKG_VERSION")));
    }
    request.contains("\"info\"").then_some(r#"{"ok":null}"#)
}

/// A store without writes, functions or shards. `respond` gets the counts and scans of an export in database 0, as in
/// [`respond_to_lines`]. The other databases are empty.
pub fn idle_store(respond: impl FnMut(&str) -> Option<&'static str> + Send + 'static) -> SocketAddr {
    let respond = Arc::new(Mutex::new(respond));
    listen(move |stream| {
        let respond = Arc::clone(&respond);
        thread::spawn(move || {
            for line in BufReader::new(&stream).lines().map_while(Result::ok) {
                let response = match line.as_str() {
                    "MULTI" | "INFO" | "SELECT" => Some("+OK\r"),
                    "EXEC" => Some("*1\r\n$36\r\nwrites_epoch:1\r\nwrites_by_database:0\r"),
                    "FUNCTION" | "HKEYS" | "EXISTS" => Some("*0\r"),
                    argument if !argument.starts_with('{') => continue,
                    request if request.contains("\"db\"") => Some(r#"{"ok":0}"#),
                    request => respond_to_info(request).or_else(|| respond.lock().unwrap()(request)),
                };
                if response.is_none_or(|text| (&stream).write_all(format!("{text}\n").as_bytes()).is_err()) {
                    return;
                }
            }
        });
    })
}

/// A loopback address without a listener.
pub fn unused_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}
