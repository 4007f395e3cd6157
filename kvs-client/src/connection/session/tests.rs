//! Tests calls to servers that refuse requests, close the connection, or respond late.

use std::time::{Duration, Instant};

use kvs_protocol::{Answer, ConnectOptions, Token, Verb};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::MAX_IDLE_TIME;
use crate::arguments::ImportFlags;
use crate::cluster::{ClusterAccess, ClusterError};
use crate::connection::idempotency::Idempotency;
use crate::connection::security::Security;
use crate::connection::session::{Session, Target};
use crate::connection::store::Store;
use crate::connection::stream::{Connection, Protocol as _};
use crate::error::Error;
use crate::output::Output;

/// A fake server that responds to each request with the request's key. The first response is delayed.
async fn slow_at_first(listener: TcpListener) {
    let mut delay = Duration::from_millis(200);
    loop {
        let (stream, _) = listener.accept().await.expect("a listener accepts");
        let delay = std::mem::take(&mut delay);
        tokio::spawn(async move {
            let (reader, mut writer) = stream.into_split();
            let mut lines = BufReader::new(reader).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                tokio::time::sleep(delay).await;
                let key = line.split('"').nth(5).unwrap_or_default();
                let _ = writer.write_all(format!("{{\"ok\":\"{key}\"}}\n").as_bytes()).await;
            }
        });
    }
}

/// A fake server that reads the first bytes of a request, sends `response` and closes the connection.
async fn refuses(listener: TcpListener, response: &'static [u8]) {
    let (mut stream, _) = listener.accept().await.expect("a listener accepts");
    stream.read_u8().await.expect("a first byte");
    stream.write_all(response).await.expect("the client is there");
}

/// A fake server that responds to one request per connection, and then closes the connection.
async fn responds_once(listener: TcpListener) {
    loop {
        let (stream, _) = listener.accept().await.expect("a listener accepts");
        let (reader, mut writer) = stream.into_split();
        if let Ok(Some(_)) = BufReader::new(reader).lines().next_line().await {
            let _ = writer.write_all(b"{\"ok\":null}\n").await;
        }
    }
}

/// Binds a loopback listener. Returns the listener and a `Target` that points to it.
async fn listen(options: ConnectOptions) -> (TcpListener, Target) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string().parse().unwrap();
    (listener, Target::Address { address, options: Box::new(options) })
}

/// A session with a store whose cluster can't be reached.
fn with_lost_store() -> Session {
    let access = ClusterAccess { kubeconfig: Some("/nonexistent".into()), context: None };
    let store = Store::new("a/b".parse().unwrap(), access, Security::default());
    Session::new(Target::Store(Box::new(store)), Duration::from_secs(60))
}

/// Whether `error` is a kubeconfig error. A session from [`with_lost_store`] returns that error when it tries to open a
/// new connection.
fn is_about_kubeconfig(error: &Error) -> bool {
    matches!(error, Error::Cluster(ClusterError::Kubeconfig(_)))
}

/// Gives `session` an in-memory connection that buffers up to `bytes` bytes. Returns the server's end of the
/// connection.
async fn connect(session: &mut Session, bytes: usize) -> tokio::io::DuplexStream {
    let (ours, theirs) = tokio::io::duplex(bytes);
    let opened = Connection::open(ours, "b", &ConnectOptions::default(), "b".into()).await;
    session.connection = Some(opened.unwrap());
    theirs
}

/// A session whose cluster can't be reached, but which has one open connection. Also returns the server's end.
async fn with_one_connection() -> (Session, tokio::io::DuplexStream) {
    let mut session = with_lost_store();
    let theirs = connect(&mut session, 1024).await;
    (session, theirs)
}

#[tokio::test]
async fn an_idle_connection_that_the_server_closed_is_reopened() {
    let (listener, target) = listen(ConnectOptions::default()).await;
    tokio::spawn(responds_once(listener));
    let mut session = Session::new(target, Duration::from_secs(10));
    for _ in 0..3 {
        session.call(Verb::Get { key: b"k".to_vec() }).await.unwrap();
    }
    // A removal is not retried, so wait until the client has detected the closed connection. The removal is then sent
    // on a new connection.
    while session.connection.as_mut().is_some_and(Connection::is_idle) {
        tokio::task::yield_now().await;
    }
    session.call(Verb::Remove { key: b"k".to_vec() }).await.unwrap();
}

async fn refused(response: &'static [u8], token: Option<&str>) -> Error {
    let options = ConnectOptions { token: token.map(Token::new), tls: None };
    let (listener, target) = listen(options).await;
    tokio::spawn(refuses(listener, response));
    let mut session = Session::new(target, Duration::from_secs(60));
    let value = vec![b'v'; 32 * 1024 * 1024];
    session.call(Verb::Set { key: b"k".to_vec(), value }).await.unwrap_err()
}

#[tokio::test]
async fn a_response_sent_before_the_server_closes_is_reported() {
    let error = refused(b"{\"error\":{\"code\":\"too_large\",\"message\":\"too long\"}}\n", None).await;
    assert!(matches!(&error, Error::Refused { error, .. } if error.message == "too long"), "{error}");
    let error = refused(b"HTTP/1.1 400 Bad Request\r\n", None).await;
    assert!(matches!(&error, Error::NotAServer { .. }), "{error}");
    for token in [None, Some("secret")] {
        let error = refused(b"", token).await;
        assert!(matches!(&error, Error::Broken { cause, .. } if cause.contains("--tls-ca")), "{error}");
    }
}

#[tokio::test]
async fn the_tls_hint_is_omitted_once_the_server_has_responded() {
    let (listener, target) = listen(ConnectOptions::default()).await;
    tokio::spawn(async move {
        for response in [&b"{\"ok\":null}\n"[..], b""] {
            let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
            BufReader::new(reader).lines().next_line().await.unwrap();
            writer.write_all(response).await.unwrap();
        }
    });
    let mut session = Session::new(target, Duration::from_secs(60));
    session.call(Verb::Ping).await.unwrap();
    let error = session.call(Verb::Ping).await.unwrap_err();
    assert!(matches!(&error, Error::Broken { cause, .. } if !cause.contains("--tls-ca")), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_forwarded_timeout_doubles_after_each_timeout() {
    let mut session = with_lost_store();
    session.forwarded_timeout = Duration::from_millis(10);
    for limit_ms in [20, 40, 80] {
        let _silent = connect(&mut session, 1024).await;
        session.call(Verb::Ping).await.unwrap_err();
        assert_eq!(session.forwarded_timeout, Duration::from_millis(limit_ms));
    }
}

fn set() -> Verb {
    Verb::Set { key: b"k".to_vec(), value: b"v".to_vec() }
}

/// Sends a set as an import does.
async fn import(session: &mut Session) -> Result<(), Error> {
    session.pipeline(&[0], &[set().into()], Idempotency::Idempotent, &mut Vec::new()).await
}

#[tokio::test(start_paused = true)]
async fn a_write_is_not_resent_to_a_stalled_server() {
    let (mut session, theirs) = with_one_connection().await;
    session.forwarded_timeout = Duration::from_millis(10);
    let serving = tokio::spawn(async move {
        let (reader, mut writer) = tokio::io::split(theirs);
        let mut lines = BufReader::new(reader).lines();
        assert!(lines.next_line().await.unwrap().is_some());
        tokio::time::sleep(Duration::from_millis(100)).await;
        writer.write_all(b"{\"ok\":null}\n").await.unwrap();
        lines.next_line().await.unwrap()
    });
    import(&mut session).await.unwrap();
    drop(session);
    assert_eq!(serving.await.unwrap(), None, "it was sent once");
}

#[tokio::test]
async fn a_long_idle_connection_is_not_reused() {
    for verb in [set(), Verb::Remove { key: b"k".to_vec() }] {
        let (mut session, mut theirs) = with_one_connection().await;
        session.last_response = Some(Instant::now() - MAX_IDLE_TIME - Duration::from_secs(1));
        let error = session.call(verb).await.unwrap_err();
        assert!(is_about_kubeconfig(&error), "a new connection is needed: {error}");
        assert_eq!(theirs.read(&mut [0; 1]).await.unwrap(), 0, "nothing was sent");
    }
    // At a plain address, even a read needs a new connection, because the client does not retry after a timeout there.
    let (listener, target) = listen(ConnectOptions::default()).await;
    tokio::spawn(responds_once(listener));
    let (mut session, _silent) = with_one_connection().await;
    session.target = target;
    session.last_response = Some(Instant::now() - MAX_IDLE_TIME - Duration::from_secs(1));
    session.call(Verb::Get { key: b"k".to_vec() }).await.unwrap();
}

/// A resumed import can spend minutes rereading the imported part of its file, while its connection is idle.
#[tokio::test]
async fn take_connection_does_not_return_a_long_idle_connection() {
    let (mut session, mut theirs) = with_one_connection().await;
    session.last_response = Some(Instant::now() - MAX_IDLE_TIME - Duration::from_secs(1));
    assert!(session.take_connection().await.is_err(), "a new connection is needed");
    assert_eq!(theirs.read(&mut [0; 1]).await.unwrap(), 0, "the old one is closed");
}

#[tokio::test]
async fn the_error_reports_that_an_earlier_attempt_may_have_been_applied() {
    let (mut session, mut theirs) = with_one_connection().await;
    tokio::spawn(async move { theirs.read_u8().await });
    let error = import(&mut session).await.unwrap_err();
    assert!(matches!(&error, Error::AfterSending(error) if is_about_kubeconfig(error)), "{error}");
    assert_eq!(error.exit_code(), 8);
    // The next two errors must not warn that a change may have been applied: the set is never sent, and the get changes
    // nothing.
    let error = import(&mut session).await.unwrap_err();
    assert!(is_about_kubeconfig(&error), "{error}");
    let (mut session, mut theirs) = with_one_connection().await;
    tokio::spawn(async move { theirs.read_u8().await });
    let error = session.call(Verb::Get { key: b"k".to_vec() }).await.unwrap_err();
    assert!(is_about_kubeconfig(&error), "{error}");
}

/// Covers each way in which a pod can fail and leave the outcome of a change unknown. The error code proves that there
/// was no retry: a retry would fail to open a new connection, or would get no response.
#[tokio::test(start_paused = true)]
async fn a_change_that_is_not_idempotent_is_sent_only_once_if_its_outcome_is_unknown() {
    let unknown = "{\"error\":{\"code\":\"outcome_unknown\",\"message\":\"words\"}}\n";
    for (response, code) in [(None, "broken"), (Some(""), "timeout"), (Some(unknown), "outcome_unknown")] {
        let (mut session, theirs) = with_one_connection().await;
        let serving = tokio::spawn(async move {
            let mut lines = BufReader::new(theirs).lines();
            assert!(lines.next_line().await.unwrap().is_some());
            lines.get_mut().write_all(response?.as_bytes()).await.unwrap();
            lines.next_line().await.unwrap()
        });
        let error = session.call(Verb::Remove { key: b"k".to_vec() }).await.unwrap_err();
        assert_eq!(error.as_json()["error"]["code"], code, "{error}");
        assert!(!matches!(error, Error::AfterSending(_)), "{error}");
        drop(session);
        assert_eq!(serving.await.unwrap(), None, "{code}: no second request arrived");
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_resends_nothing_to_a_stalled_server() {
    const LINES: usize = 3_000;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys.jsonl");
    let text = (0..LINES).map(|number| format!("{{\"key\":\"k\",\"value\":\"{number}\"}}\n"));
    std::fs::write(&file, text.collect::<String>()).unwrap();
    let mut session = with_lost_store();
    session.forwarded_timeout = Duration::from_millis(200);
    // The buffer has room for all responses but not for all requests, so sending is cancelled midway.
    let theirs = connect(&mut session, 32 * 1024).await;
    let serving = tokio::spawn(async move {
        let (reader, mut writer) = tokio::io::split(theirs);
        let (mut lines, mut received) = (BufReader::new(reader).lines(), Vec::new());
        while let Ok(Some(line)) = lines.next_line().await {
            if line.contains("\"info\"") {
                let info = serde_json::json!({"ok": {"server": {"version": env!("CARGO_PKG_VERSION")}}});
                writer.write_all(format!("{info}\n").as_bytes()).await.unwrap();
                continue;
            }
            if received.is_empty() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            received.push(line);
            writer.write_all(b"{\"ok\":null}\n").await.unwrap();
        }
        received
    });
    let flags = ImportFlags { file: Some(file), ..ImportFlags::default() };
    let mut session = crate::connection::shards::Router::new(session);
    crate::transfer::import::run(&mut session, None, flags, Output::Text).await.unwrap();
    drop(session);
    let expected = (0..LINES).map(|number| format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{number}\"}}}}"));
    assert!(serving.await.unwrap() == expected.collect::<Vec<_>>(), "each line is sent once, in order");
}

#[tokio::test]
async fn uptime_distinguishes_a_restarted_server() {
    for (age_s, is_younger) in [(10, false), (40, true)] {
        let (listener, target) = listen(ConnectOptions::default()).await;
        tokio::spawn(refuses(listener, b"{\"ok\":{\"server\":{\"uptimeSeconds\":30}}}\n"));
        let mut session = Session::new(target, Duration::from_secs(60));
        let moment = Instant::now() - Duration::from_secs(age_s);
        assert_eq!(
            session.has_started_since(&session.target_name(), moment).await,
            is_younger,
            "a connection of {age_s} s"
        );
    }
}

#[tokio::test]
async fn a_restart_of_another_member_is_not_taken_for_a_restart_of_the_stalled_one() {
    let (listener, target) = listen(ConnectOptions::default()).await;
    tokio::spawn(refuses(listener, b"{\"ok\":{\"server\":{\"uptimeSeconds\":0}}}\n"));
    let mut session = Session::new(target, Duration::from_secs(60));
    let moment = Instant::now() - Duration::from_secs(10);
    assert!(!session.has_started_since("the stalled member", moment).await);
}

#[tokio::test]
async fn polling_continues_until_a_new_server_has_started() {
    let (listener, target) = listen(ConnectOptions::default()).await;
    let serving = tokio::spawn(async move {
        // The first connection reaches the server that stopped responding. The second connection reaches a restarted
        // server.
        for uptime_s in [30, 0] {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_u8().await.unwrap();
            let info = format!("{{\"ok\":{{\"server\":{{\"uptimeSeconds\":{uptime_s}}}}}}}\n");
            stream.write_all(info.as_bytes()).await.unwrap();
        }
    });
    let mut session = Session::new(target, Duration::from_secs(60));
    session.wait_for_successor(&session.target_name(), Instant::now() - Duration::from_secs(10)).await;
    assert!(serving.is_finished(), "both servers were queried");
}

#[tokio::test]
async fn the_response_to_a_cancelled_call_never_reaches_a_later_call() {
    let (listener, target) = listen(ConnectOptions::default()).await;
    tokio::spawn(slow_at_first(listener));
    let mut session = Session::new(target, Duration::from_secs(60));
    let get = |key: &str| Verb::Get { key: key.into() };
    let given_up = tokio::time::timeout(Duration::from_millis(50), session.call(get("first"))).await;
    assert!(given_up.is_err(), "the first response is late");
    assert_eq!(session.call(get("second")).await.unwrap(), Answer::Bytes(b"second".to_vec()));
    assert_eq!(session.call(get("third")).await.unwrap(), Answer::Bytes(b"third".to_vec()));
}
