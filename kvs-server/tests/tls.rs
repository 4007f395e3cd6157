//! TLS for clients: versions, certificates, and reloads of the files.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use kvs_protocol::certificate::{limiting_validity, validity};
use kvs_protocol::{ClientTls, ConnectOptions, ErrorCode};
use kvs_server::limits::TLS_UNREAD_BYTES;
use ring::aead::{AES_128_GCM, AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use rustix::process::Signal;
use rustls::{ConnectionTrafficSecrets, StreamOwned};
use support::certificates::{Ca, Files};
use support::secure::{Talk, client_config, config_of, secured};
use support::{Over, Process, Wire, assert_names, is_full, say, until};
use tempfile::tempdir;

const PING: &str = r#"{"ping":{}}"#;
const PONG: &str = r#"{"ok":"pong"}"#;

fn start(directory: &std::path::Path, flags: &[String]) -> Process {
    Process::start(directory, &flags.iter().map(String::as_str).collect::<Vec<_>>())
}

#[test]
fn tls_1_2_and_1_3_work_and_a_client_with_another_ca_fails() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let mut identity = ca.server();
    identity.certificate.push_str(&ca.under(2040));
    let files = Files::write(here.path(), &ca, &identity);
    let server = start(here.path(), &files.flags());
    for version in [&rustls::version::TLS13, &rustls::version::TLS12] {
        let mut client = Talk::secure(server.addr, &config_of(&ca, None, &[version])).unwrap();
        assert_eq!(client.ask(PING).unwrap(), PONG, "{version:?}");
    }
    let of_other_ca = client_config(&Ca::new(), None);
    let error = secured(server.addr, &of_other_ca).err().unwrap().to_string();
    assert!(error.contains("invalid peer certificate"), "{error}");
    let [start, expiry] =
        ["start", "expiry"].map(|end| server.metric(&format!("kvs_tls_certificate_{end}_timestamp_seconds")));
    // The server's own certificate is valid until the year 4096. The metric shows the earlier expiry of its CA.
    assert_eq!(expiry, 2_240_524_800.0);
    assert!(start > 0.0 && start < expiry, "{start}");
    until("the failed handshake is counted", || {
        (server.metric("kvs_tls_handshakes_total{result=\"error\"}") == 1.0).then_some(())
    });
    assert_eq!(server.metric("kvs_tls_handshakes_total{result=\"ok\"}"), 2.0);
}

#[test]
fn large_values_and_long_pipelines_work_over_tls() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let config = client_config(&ca, None);
    let mut client = Talk::secure(server.addr, &config).unwrap();
    let value = "v".repeat(1024 * 1024);
    assert_eq!(client.ask(&format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}")).unwrap(), r#"{"ok":null}"#);
    // Request more data than the client's and the server's buffers can hold. The client starts reading only after it
    // has sent all requests.
    client.send("{\"get\":{\"key\":\"k\"}}\n".repeat(16));
    for _ in 0..16 {
        assert_eq!(client.line().unwrap().len(), value.len() + r#"{"ok":""}"#.len());
    }
    client.send("{\"ping\":{}}\n".repeat(5000));
    for _ in 0..5000 {
        assert_eq!(client.line().unwrap(), PONG);
    }
}

#[test]
fn clients_without_tls_are_disconnected_and_logged() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    for bytes in [&b"{\"ping\":{}}\n"[..], b"*1\r\n$4\r\nPING\r\n", b"GET / HTTP/1.1\r\n\r\n", b"\x00"] {
        let mut client = Wire::connect(server.addr);
        client.send(bytes);
        let mut response = Vec::new();
        // The connection is closed or reset, in either case without a response.
        let _ = client.stream.read_to_end(&mut response);
        assert_eq!(response, b"", "{bytes:?}");
    }
    until("all failed handshakes are counted", || {
        (server.metric("kvs_tls_handshakes_total{result=\"error\"}") == 4.0).then_some(())
    });
    // Connect and close at once, as the health check of a load balancer does.
    for _ in 0..5 {
        drop(TcpStream::connect(server.addr).unwrap());
    }
    let config = client_config(&ca, None);
    assert_eq!(Talk::secure(server.addr, &config).unwrap().ask(PING).unwrap(), PONG, "other clients are served");
    until("all connections are closed", || {
        (server.metric("kvs_connections{listener=\"client\"}") == 0.0).then_some(())
    });
    assert_eq!(server.metric("kvs_tls_handshakes_total{result=\"error\"}"), 4.0, "a silent client does not count");
    let log = server.stop();
    let logged = log.lines().filter(|line| line.contains("--tls-ca")).count();
    assert_eq!(logged, 1, "four failures within seconds are logged once: {log}");
}

#[test]
fn a_slow_handshake_times_out() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let mut flags = files.flags();
    flags.extend(["--limits-handshake-deadline-ms", "300"].map(str::to_owned));
    let server = start(here.path(), &flags);
    for begun in [&b""[..], b"\x16", b"\x16\x03\x01\x02\x00\x01"] {
        let began = Instant::now();
        let mut client = Wire::connect(server.addr);
        client.send(begun);
        let _ = client.stream.read(&mut [0; 64]);
        assert!(began.elapsed() >= Duration::from_millis(300), "the deadline was too short");
    }
    until("the failed handshakes are counted", || {
        (server.metric("kvs_tls_handshakes_total{result=\"error\"}") == 3.0).then_some(())
    });
    // A client in the middle of a handshake does not delay the shutdown.
    let _idle = TcpStream::connect(server.addr).unwrap();
    server.stop();
}

/// The beginning of a handshake message whose header declares the maximum length.
fn endless_message(kind: u8) -> Vec<u8> {
    let mut message = vec![kind, 0, 0xff, 0xff];
    message.resize(60_000, 0);
    message
}

#[test]
fn an_oversized_handshake_message_closes_the_connection() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let mut flags = files.flags();
    // The deadline is so long that only the size limit can close the connection.
    flags.extend(["--limits-handshake-deadline-ms", "3600000"].map(str::to_owned));
    let server = start(here.path(), &flags);
    let mut client = Wire::connect(server.addr);
    const CLIENT_HELLO: u8 = 1;
    for piece in endless_message(CLIENT_HELLO).chunks(16 * 1024) {
        let length = u16::try_from(piece.len()).unwrap().to_be_bytes();
        // The server may close the connection before it has read everything.
        let _ = client.stream.write_all(&[&[0x16, 3, 1], &length[..], piece].concat());
    }
    until("the client is disconnected", || {
        (server.metric("kvs_tls_handshakes_total{result=\"error\"}") == 1.0).then_some(())
    });
    let log = server.stop();
    assert!(log.contains(&format!("{TLS_UNREAD_BYTES} bytes")), "{log}");
}

#[test]
fn an_oversized_message_after_the_handshake_closes_the_connection() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let mut config = config_of(&ca, None, &[&rustls::version::TLS13]);
    Arc::get_mut(&mut config).unwrap().enable_secret_extraction = true;
    let mut stream = secured(server.addr, &config).unwrap();
    stream.write_all(format!("{PING}\n").as_bytes()).unwrap();
    stream.read_exact(&mut [0; PONG.len()]).unwrap();
    let StreamOwned { conn, mut sock, .. } = stream;
    let (first, secrets) = conn.dangerous_extract_secrets().unwrap().tx;
    let (algorithm, key, iv) = match &secrets {
        ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (&AES_256_GCM, key, iv),
        ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (&AES_128_GCM, key, iv),
        ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => (&CHACHA20_POLY1305, key, iv),
        _ => panic!("not a cipher of TLS 1.3"),
    };
    let key = LessSafeKey::new(UnboundKey::new(algorithm, key.as_ref()).unwrap());
    const KEY_UPDATE: u8 = 24;
    for (number, piece) in (first..).zip(endless_message(KEY_UPDATE).chunks(16 * 1024)) {
        let mut nonce: [u8; 12] = iv.as_ref().try_into().unwrap();
        nonce[4..].iter_mut().zip(number.to_be_bytes()).for_each(|(byte, other)| *byte ^= other);
        let length = u16::try_from(piece.len() + 1 + algorithm.tag_len()).unwrap().to_be_bytes();
        let head = [&[0x17, 3, 3], &length[..]].concat();
        let mut record = [piece, &[0x16]].concat();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(&head), &mut record).unwrap();
        // The server may close the connection before it has read everything.
        let _ = sock.write_all(&[head, record].concat());
    }
    let open = || server.metric("kvs_connections{listener=\"client\"}");
    until("the client is disconnected", || (open() == 0.0).then_some(()));
}

#[test]
fn stalled_readers_are_disconnected_over_tls() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let mut flags = files.flags();
    flags.extend(["--limits-write-deadline-ms", "500"].map(str::to_owned));
    let server = start(here.path(), &flags);
    let config = client_config(&ca, None);
    let value = "v".repeat(16 * 1024);
    let set = format!("{{\"set\":{{\"key\":\"k\",\"value\":\"{value}\"}}}}");
    assert_eq!(Talk::secure(server.addr, &config).unwrap().ask(&set).unwrap(), r#"{"ok":null}"#);
    // Connect two clients that never read. The responses of one fit into the socket buffers, and those of the other do
    // not.
    let mut silent = Vec::new();
    for responses in [1, 1000] {
        let mut stream = secured(server.addr, &config).unwrap();
        stream.write_all("{\"get\":{\"key\":\"k\"}}\n".repeat(responses).as_bytes()).unwrap();
        stream.conn.send_close_notify();
        stream.flush().unwrap();
        silent.push(stream);
    }
    let open = || server.metric("kvs_connections{listener=\"client\"}");
    until("all clients are disconnected", || (open() == 0.0).then_some(()));
    drop(silent);
}

/// Sends a ping on a new TLS connection. Returns `None` if the server refuses the client. The ping is needed because a
/// TLS 1.3 client detects a refusal only when it reads.
fn ping(server: &Process, config: &Arc<rustls::ClientConfig>) -> Option<String> {
    Talk::secure(server.addr, config).ok()?.ask(PING)
}

#[test]
fn client_certificates_are_required_or_optional_as_configured() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let known = client_config(&ca, Some(&ca.identity(&["app.example"])));
    let foreign = client_config(&ca, Some(&Ca::new().identity(&["app.example"])));
    let none = client_config(&ca, None);
    for (mode, without) in [("required", false), ("optional", true)] {
        let server = start(here.path(), &files.mutual_flags(mode));
        assert_eq!(ping(&server, &known).as_deref(), Some(PONG), "{mode}");
        assert_eq!(ping(&server, &foreign), None, "{mode}: a certificate of another CA was accepted");
        assert_eq!(ping(&server, &none).is_some(), without, "{mode}");
    }
}

#[test]
fn an_expired_client_certificate_cannot_resume_a_session() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.mutual_flags("required"));
    // Each certificate is valid for only one or two seconds, so a busy machine may need several attempts.
    let config = until("the certificate is still valid", || {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        let mut config = client_config(&ca, Some(&ca.ending("app.example", now.as_secs() + 1)));
        // The client offers to resume the session of its first connection.
        Arc::get_mut(&mut config).unwrap().resumption = rustls::client::Resumption::default();
        ping(&server, &config).map(|_| config)
    });
    until("the expired certificate is refused", || ping(&server, &config).is_none().then_some(()));
}

#[test]
fn the_client_library_connects_and_verifies_the_server_name() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let tls = ClientTls::from_files(&files.ca, None).unwrap();
    let options = ConnectOptions { tls: Some(tls.clone()), token: None };
    let port = server.addr.port();
    runtime.block_on(async {
        let mut client = options.connect("localhost", port).await.unwrap();
        client.set("k", "v").await.unwrap();
        assert_eq!(client.get("k").await.unwrap().unwrap(), b"v");
        options.connect("127.0.0.1", port).await.unwrap();
        let named = ConnectOptions { tls: Some(tls.clone().with_server_name("other.example").unwrap()), token: None };
        let error = named.connect("localhost", port).await.err().unwrap().to_string();
        assert!(error.contains("certificate"), "{error}");
        let plain = ConnectOptions::default().connect("localhost", port).await;
        assert!(plain.unwrap().ping().await.is_err(), "a client without TLS got a response");
        let options = ConnectOptions { tls: Some(tls), token: Some(kvs_protocol::Token::new("any")) };
        let error = options.connect("localhost", port).await.err().unwrap();
        assert_eq!(error.code(), Some(ErrorCode::InvalidRequest), "the server needs no authentication: {error}");
    });
}

/// Opens a new connection, and returns the certificate that the server presents.
fn certificate_met(server: &Process, config: &Arc<rustls::ClientConfig>) -> Vec<u8> {
    secured(server.addr, config).unwrap().conn.peer_certificates().unwrap()[0].to_vec()
}

#[test]
fn certificates_change_under_load_and_no_request_fails() {
    let (by_signal, by_looking) = if is_full() { (990, 10) } else { (18, 2) };
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let config = client_config(&ca, None);
    let (over, asked) = (AtomicBool::new(false), AtomicU64::new(0));
    let mut met = certificate_met(&server, &config);
    std::thread::scope(|scope| {
        // Two clients keep their connection, and two reconnect for each request.
        for stays in [true, true, false, false] {
            let (server, config, over, asked) = (&server, &config, &over, &asked);
            scope.spawn(move || {
                let mut client = Talk::secure(server.addr, config).unwrap();
                while !over.load(Ordering::Relaxed) {
                    if !stays {
                        client = Talk::secure(server.addr, config).unwrap();
                    }
                    for _ in 0..10 {
                        assert_eq!(client.ask(PING).as_deref(), Some(PONG));
                        asked.fetch_add(1, Ordering::Relaxed);
                    }
                }
            });
        }
        let running = Over(&over);
        for rotation in 0..by_signal + by_looking {
            files.replace(&ca.server());
            if rotation < by_signal {
                server.signal(Signal::HUP);
            }
            met = until("the server uses the new certificate", || {
                Some(certificate_met(&server, &config)).filter(|new| *new != met)
            });
        }
        drop(running);
    });
    say(&format!("{} requests over {} rotations", asked.load(Ordering::Relaxed), by_signal + by_looking));
    assert_eq!(server.metric("kvs_tls_handshakes_total{result=\"error\"}"), 0.0);
    assert_eq!(server.metric("kvs_config_last_reload_successful"), 1.0);
}

#[test]
fn an_invalid_key_pair_keeps_the_old_certificate_and_is_logged_once() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let settings = here.path().join("kvs.yaml");
    std::fs::write(&settings, "").unwrap();
    let server = start(here.path(), &[files.flags(), vec!["--config=kvs.yaml".to_owned()]].concat());
    let config = client_config(&ca, None);
    let met = certificate_met(&server, &config);
    let bad_pairs = [
        (ca.server().certificate, ca.server().key),
        ("no certificate".to_owned(), ca.server().key),
        (ca.server().certificate, String::new()),
    ];
    let mut met = met;
    for (round, (cert, key)) in (1..).zip(&bad_pairs) {
        std::fs::write(&files.cert, cert).unwrap();
        std::fs::write(&files.key, key).unwrap();
        until("the reload has failed", || (server.metric("kvs_config_last_reload_successful") == 0.0).then_some(()));
        // Change the settings file and wait for its reload, so that the server polls its files at least twice more.
        // These polls must not log the certificate error again.
        std::fs::write(&settings, format!("limits: {{slowRequestMs: {round}000}}")).unwrap();
        until("the settings are reloaded", || {
            (server.log().matches("limits.slowRequestMs").count() == round).then_some(())
        });
        assert_eq!(certificate_met(&server, &config), met, "the old certificate stays in use");
        files.replace(&ca.server());
        until("the reload succeeds", || (server.metric("kvs_config_last_reload_successful") == 1.0).then_some(()));
        let old = std::mem::replace(&mut met, certificate_met(&server, &config));
        assert_ne!(old, met);
    }
    let log = server.stop();
    assert_eq!(log.matches("cannot reload").count(), bad_pairs.len(), "{log}");
    let errors: Vec<&str> = log.lines().filter(|line| line.contains("cannot reload")).collect();
    assert_names(errors[0], &["tls-key", "key.pem", "cert.pem"]);
    assert_names(errors[1], &["tls-cert", "cert.pem", "PEM"]);
    assert_names(errors[2], &["tls-key", "key.pem", "PEM"]);
    assert!(!log.contains("BEGIN"), "the log has a part of a key: {log}");
}

#[test]
fn the_client_ca_is_reloaded_and_an_invalid_file_keeps_the_old_one() {
    let here = tempdir().unwrap();
    let (ca, other) = (Ca::new(), Ca::new());
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.mutual_flags("required"));
    // Both clients trust the server, whose own certificate does not change.
    let [old, new] = [&ca, &other].map(|of| client_config(&ca, Some(&of.identity(&["app.example"]))));
    let is_served = |config| ping(&server, config).is_some();
    assert!(is_served(&old) && !is_served(&new));
    std::fs::write(&files.ca, other.pem()).unwrap();
    until("clients of the new CA are served", || is_served(&new).then_some(()));
    assert!(!is_served(&old), "clients of the old CA are refused");
    std::fs::write(&files.ca, "no certificate").unwrap();
    until("the reload has failed", || (server.metric("kvs_config_last_reload_successful") == 0.0).then_some(()));
    assert!(is_served(&new) && !is_served(&old), "the previous CA stays in use");
    let log = server.stop();
    assert_names(&log, &["tls-client-ca", "ca.pem", "PEM"]);
}

#[test]
fn the_validity_is_read_in_both_formats_of_time_and_never_from_a_part() {
    use kvs_protocol::certificate::{Validity, validity};
    let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
    // Certificates have two digits for the years before 2050, and four digits for later years.
    (params.not_before, params.not_after) = (rcgen::date_time_ymd(1970, 1, 2), rcgen::date_time_ymd(2050, 1, 1));
    let certificate = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
    let der: &[u8] = certificate.der();
    assert_eq!(validity(der), Some(Validity { not_before_s: 86_400, not_after_s: 2_524_608_000 }));
    (0..der.len()).for_each(|end| assert_eq!(validity(&der[..end]), None));
}

#[test]
fn with_allow_plain_the_port_serves_both_kinds_of_client_and_counts_the_plain_ones() {
    let (here, ca) = (tempdir().unwrap(), Ca::new());
    let mut flags = Files::write(here.path(), &ca, &ca.server()).flags();
    flags.extend(["--tls-allow-plain=true", "--limits-handshake-deadline-ms=2000"].map(str::to_owned));
    let server = start(here.path(), &flags);
    let counts = |count| until("the gauge", || (server.metric("kvs_tls_plain_connections") == count).then_some(()));
    let (mut plain, mut silent) = (Talk::plain(server.addr), Talk::plain(server.addr));
    let mut secure = until("a handshake", || Talk::secure(server.addr, &client_config(&ca, None)).ok());
    assert_eq!([plain.ask(PING).unwrap(), secure.ask(PING).unwrap()], [PONG; 2]);
    counts(2.0);
    assert_eq!(silent.ask(PING).unwrap(), PONG, "a pooled connection outlasts the deadline of a handshake");
    drop((plain, silent));
    counts(0.0);
    assert!(server.stop().contains("connected without TLS"));
}

#[test]
fn an_expired_certificate_does_not_replace_a_valid_one() {
    let (here, ca) = (tempdir().unwrap(), Ca::new());
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    files.replace(&ca.ending("localhost", 1_600_000_000));
    server.signal(Signal::HUP);
    until("the reload is refused", || server.log().contains("has expired").then_some(()));
    assert_eq!(Talk::secure(server.addr, &client_config(&ca, None)).unwrap().ask(PING).unwrap(), PONG);
}

#[test]
fn a_renewed_certificate_is_taken_although_its_chain_has_an_expired_cross_signature() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let config = client_config(&ca, None);
    let old = certificate_met(&server, &config);

    let mut renewed = ca.beginning("localhost", 1_700_000_000);
    renewed.certificate += &Ca::new().under(2020);
    files.replace(&renewed);

    until("the renewed certificate is served", || (certificate_met(&server, &config) != old).then_some(()));
    assert_eq!(server.metric("kvs_tls_certificate_start_timestamp_seconds"), 1_700_000_000.0);
    assert!(server.metric("kvs_tls_certificate_expiry_timestamp_seconds") > 4_000_000_000.0, "the own certificate");
    assert_names(&server.stop(), &["has an expired certificate"]);
}

/// A certificate with its subject, its issuer and the year in which it expires. It is valid from 2022 on.
fn certificate_of((subject, issuer, last_year): (&str, &str, i32)) -> Vec<u8> {
    let named = |name: &str| {
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params
    };
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = named(subject);
    params.not_before = rcgen::date_time_ymd(2022, 1, 1);
    params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
    params.signed_by(&key, &rcgen::Issuer::new(named(issuer), &key)).unwrap().der().to_vec()
}

#[test]
fn only_the_certificates_that_clients_need_limit_a_chain() {
    let own = ("server", "ca", 2040);
    let cases: [(&[_], usize); 7] = [
        (&[own], 0),
        (&[own, ("ca", "root", 2030)], 1),
        (&[own, ("ca", "root", 2050), ("root", "root", 2030)], 2),
        (&[own, ("ca", "root", 2050), ("root", "old root", 2023), ("old root", "old root", 2023)], 0),
        (&[own, ("ca", "old root", 2023), ("ca", "root", 2035)], 2),
        (&[own, ("ca", "old root", 2021)], 0),
        (&[own, ("other ca", "root", 2023)], 0),
    ];
    for (names, limiting) in cases {
        let chain: Vec<_> = names.iter().copied().map(certificate_of).collect();
        assert_eq!(limiting_validity(&chain).unwrap(), validity(&chain[limiting]).unwrap(), "{names:?}");
    }
}

#[test]
fn a_certificate_replaces_the_old_one_only_when_it_becomes_valid() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.server());
    let server = start(here.path(), &files.flags());
    let config = client_config(&ca, None);
    let old = certificate_met(&server, &config);
    let now_s = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();

    files.replace(&ca.beginning("localhost", now_s() + 86_400));
    until("the reload waits", || server.log().contains("is not valid yet").then_some(()));
    assert_eq!(certificate_met(&server, &config), old);
    assert_eq!(server.metric("kvs_config_last_reload_successful"), 0.0);

    // Each handshake fails the test if the server takes this certificate early.
    files.replace(&ca.beginning("localhost", now_s() + 3));
    until("the new certificate is served", || (certificate_met(&server, &config) != old).then_some(()));
    until("the reload counts", || (server.metric("kvs_config_last_reload_successful") == 1.0).then_some(()));
}

#[test]
fn a_server_starts_with_a_certificate_that_is_not_valid_yet() {
    let here = tempdir().unwrap();
    let ca = Ca::new();
    let files = Files::write(here.path(), &ca, &ca.beginning("localhost", 4_000_000_000));
    assert_names(&start(here.path(), &files.flags()).stop(), &["clients will refuse", "is not valid yet"]);

    std::fs::write(here.path().join("kvs.yaml"), "tls: {cert: cert.pem, key: key.pem}").unwrap();
    let (code, _, warning) =
        support::output(support::command().current_dir(&here).args(["config", "check", "kvs.yaml"]));
    assert_eq!(code, Some(0));
    assert_names(&warning, &["is not valid yet"]);
}
