//! Tests conditional writes against a scripted S3 server, and the deletion of a batch against a scripted Azure server.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;

use object_store::RetryConfig;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use rustls::RootCertStore;

use super::service::Service;
use super::transport::Transport;
use crate::archive::{Directory, Outcome, TimelineId};
use crate::bucket::Bucket as _;
use crate::error::{Cause, ServiceError};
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

/// Responds to each batch with the next statuses, one for each blob, and reports each batch.
fn serve_batches(listener: &TcpListener, responses: &[[u16; 2]], batches: &mpsc::Sender<()>) {
    for (statuses, mut client) in responses.iter().zip(listener.incoming().flatten()) {
        read_request(&client);
        batches.send(()).unwrap();
        let parts = [0, 1].map(|id| {
            let head = format!("--batch\r\nContent-Type: application/http\r\nContent-ID: {id}");
            format!("{head}\r\n\r\nHTTP/1.1 {} Reason\r\nx-ms-version: 2023-11-03\r\n\r\n", statuses[id])
        });
        let body = parts.concat() + "--batch--\r\n";
        let headers = "connection: close\r\ncontent-type: multipart/mixed; boundary=batch";
        write!(client, "HTTP/1.1 202 \r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    }
}

/// Deletes two blobs in at most three attempts. Returns the result, and the number of attempts.
fn delete_batch(responses: &'static [[u16; 2]]) -> (Result<(), Option<Cause>>, usize) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (sender, batches) = mpsc::channel();
    thread::spawn(move || serve_batches(&listener, responses, &sender));

    let builder = MicrosoftAzureBuilder::new().with_endpoint(endpoint).with_allow_http(true);
    let builder = builder.with_account("shop").with_access_key("a2V5").with_container_name("backups");
    let builder = builder.with_retry(RetryConfig { max_retries: 2, ..RetryConfig::default() });
    let store = builder.with_http_connector(Transport::new(RootCertStore::empty())).build().unwrap();
    let deleted = Service::new(Arc::clone(store.credentials()), store).delete(&["a".to_owned(), "b".to_owned()]);
    (deleted.map_err(|error| ServiceError::within(&error).unwrap().cause), batches.try_iter().count())
}

#[test]
fn a_batch_is_repeated_after_a_temporary_failure_of_one_blob_and_an_error_has_its_cause() {
    assert_eq!(delete_batch(&[[202, 404]]), (Ok(()), 1));
    assert_eq!(delete_batch(&[[202, 503], [404, 500], [404, 202]]), (Ok(()), 3));
    assert_eq!(delete_batch(&[[202, 503]; 3]), (Err(Some(Cause::Throttled)), 3));
    assert_eq!(delete_batch(&[[404, 403]]), (Err(Some(Cause::AccessDenied)), 1));
}
