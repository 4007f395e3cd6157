//! An HTTP proxy that injects faults between a program and an S3 server. It passes one request for each connection.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// What the proxy does with a request.
pub enum Action {
    Pass,
    /// Passes the request without its credentials.
    PassAnonymously,
    /// Responds with this status and body, without asking the server.
    Respond(u16, String),
    /// Closes the connection without a response.
    Close,
    /// Passes the request, and closes the connection after this many bytes of the response.
    Cut(u64),
}

impl Action {
    /// Responds with an error in the format of S3.
    pub fn error(status: u16, code: &str) -> Self {
        Self::Respond(status, format!("<Error><Code>{code}</Code></Error>"))
    }
}

/// Starts a proxy for `server`, and returns its URL. `rule` gets the request line and the headers of each request.
pub fn start(server: SocketAddr, rule: impl FnMut(&str) -> Action + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, rule) = (format!("http://{}", listener.local_addr().unwrap()), Arc::new(Mutex::new(rule)));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let rule = Arc::clone(&rule);
            thread::spawn(move || serve(&client, server, |head| rule.lock().unwrap()(head)));
        }
    });
    url
}

fn serve(mut client: &TcpStream, server: SocketAddr, rule: impl Fn(&str) -> Action) -> io::Result<()> {
    let (mut reader, mut head) = (BufReader::new(client), String::new());
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body)?;
    let limit = match rule(&head) {
        Action::Respond(status, body) => {
            let length = body.len();
            return write!(client, "HTTP/1.1 {status} \r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
        }
        Action::Close => return Ok(()),
        Action::Pass => u64::MAX,
        Action::PassAnonymously => {
            head = head.split_inclusive('\n').filter(|line| !line.starts_with("authorization:")).collect();
            u64::MAX
        }
        Action::Cut(bytes) => bytes,
    };
    // The server closes its connection after one response.
    let mut server = TcpStream::connect(server)?;
    server.write_all(head.as_bytes()).and_then(|()| server.write_all(&body))?;
    io::copy(&mut server.take(limit), &mut client).map(drop)
}
