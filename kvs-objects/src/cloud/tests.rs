//! Tests the conditional writes of an archive against a scripted S3 server.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;

use object_store::aws::AmazonS3Builder;
use rustls::RootCertStore;

use super::service::Service;
use super::transport::Transport;
use crate::archive::{Directory, Outcome, TimelineId};
use crate::location::{Location, Object};

/// Returns the head and the body of a request.
fn read_request(client: &TcpStream) -> (String, String) {
    let mut reader = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(reader.read_line(&mut head).unwrap(), 0);
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let body = io::read_to_string(reader.take(length.map_or(0, |length| length.parse().unwrap()))).unwrap();
    (head, body)
}

/// Serves one object. Refuses the first conditional writes with these statuses, and reports each write.
fn serve(listener: &TcpListener, refusals: &[u16], writes: &mpsc::Sender<&str>) {
    let mut refusals = refusals.iter().copied();
    let mut object: Option<String> = None;
    for mut client in listener.incoming().flatten() {
        let (head, body) = read_request(&client);
        let mut content = "";
        let status = if head.starts_with("PUT") {
            let is_conditional = head.contains("if-none-match: *");
            writes.send(if is_conditional { "if" } else { "always" }).unwrap();
            let status = if is_conditional { refusals.next().unwrap_or(200) } else { 200 };
            if status == 200 {
                object = Some(body);
            }
            status
        } else {
            content = object.as_deref().unwrap_or_default();
            if object.is_some() { 200 } else { 404 }
        };
        let headers = "connection: close\r\netag: \"1\"\r\nlast-modified: Fri, 01 Jan 2027 00:00:00 GMT";
        write!(client, "HTTP/1.1 {status} \r\n{headers}\r\ncontent-length: {}\r\n\r\n{content}", content.len())
            .unwrap();
    }
}

/// Decides a hand-over. Returns whether that has worked, and the writes that the server has received.
fn decide(refusals: &'static [u16]) -> (bool, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let root = format!("http://{}", listener.local_addr().unwrap());
    let (sender, writes) = mpsc::channel();
    thread::spawn(move || serve(&listener, refusals, &sender));
    let builder = AmazonS3Builder::new().with_endpoint(&root).with_allow_http(true).with_bucket_name("backups");
    let builder = builder.with_access_key_id("key").with_secret_access_key("secret");
    let store = builder.with_http_connector(Transport::new(RootCertStore::empty())).build().unwrap();
    let service = Service::new(Arc::clone(store.credentials()), store.clone()).or_with_checksums(store);
    let target = Location::Remote(Object { bucket: Arc::new(service), key: "orders".to_owned(), root });
    let outcome = Directory::new(&target, TimelineId::default()).decide(Outcome::Taken);
    (outcome.is_ok(), writes.try_iter().collect::<Vec<_>>().join(" "))
}

/// The client repeats each refused write once with a checksum.
#[test]
fn a_write_loses_its_condition_only_if_the_service_has_no_conditional_writes() {
    assert_eq!(decide(&[409, 409]), (true, "if if if".to_owned()));
    assert_eq!(decide(&[400, 409]), (true, "if if if".to_owned()));
    assert_eq!(decide(&[412, 412]), (false, "if if".to_owned()));
    assert_eq!(decide(&[403]), (false, "if".to_owned()));
    assert_eq!(decide(&[400, 400]), (true, "if if always".to_owned()));
    assert_eq!(decide(&[501, 501]), (true, "if if always".to_owned()));
}
