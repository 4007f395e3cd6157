//! Permissions: every verb with every role, over every transport, in both protocols, in every state of a connection.
//!
//! Each combination is a `Cell`. The cells are generated, so that none is missing. The test starts real server
//! processes and opens one connection for each cell. A cell counts as tested only if its response was checked.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use kvs_protocol::VerbName;
use kvs_server::limits::{FAILED_AUTH_DELAY, MAX_FAILED_AUTHS};
use rustix::process::Signal;
use rustls::ClientConfig;
use support::certificates::{Ca, Files};
use support::secure::{Talk, client_config};
use support::{Process, until};
use tempfile::tempdir;

const READER: &str = "reader-token-of-some-length";
const WRITER: &str = "writer-token-of-some-length";
/// A token that has the role `write` until it is revoked.
const REVOKED: &str = "a-writer-that-is-revoked";
/// A token whose role is lowered from `write` to `read`.
const LOWERED: &str = "a-writer-that-is-to-read";
const WRONG: &str = "a-wrong-token-of-some-length";

/// The role that a client has authenticated for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    None,
    Read,
    Write,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transport {
    Plain,
    Tls,
    /// TLS; the client certificate grants the role.
    Certificate,
    /// TLS; the token grants the role, and the client certificate grants a lower role.
    CertificateAndToken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Json,
    Resp,
}

/// The state of a connection before the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The request directly follows the authentication.
    Straight,
    /// One authentication attempt has failed after the client got its role.
    AfterFailure,
    /// The client sent too many wrong tokens, followed by the request, all in one write.
    Expelled,
    /// The client had a higher role until the token file changed.
    AfterRevocation,
    /// The server is shutting down, and the request was pending when the shutdown began.
    Draining,
}

const TRANSPORTS: [Transport; 4] =
    [Transport::Plain, Transport::Tls, Transport::Certificate, Transport::CertificateAndToken];
const PROTOCOLS: [Protocol; 2] = [Protocol::Json, Protocol::Resp];
const ROLES: [Role; 3] = [Role::None, Role::Read, Role::Write];

/// One combination of transport, protocol, role, state and verb.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cell {
    transport: Transport,
    protocol: Protocol,
    role: Role,
    state: State,
    verb: VerbName,
}

impl Cell {
    /// All cells with this state.
    fn all(state: State) -> Vec<Self> {
        let mut cells = Vec::new();
        for transport in TRANSPORTS {
            for protocol in PROTOCOLS {
                // A revocation lowers the role, so the role afterwards is never `write`.
                for role in ROLES.into_iter().filter(|role| state != State::AfterRevocation || *role != Role::Write) {
                    let verbs = VerbName::ALL.iter().filter(|verb| request(**verb, protocol).is_some());
                    cells.extend(verbs.map(|verb| Self { transport, protocol, role, state, verb: *verb }));
                }
            }
        }
        cells
    }

    fn is_permitted(&self) -> bool {
        is_permitted(self.verb, self.role)
    }

    /// The name in the client's certificate, if it sends one.
    fn certificate(&self) -> Option<&'static str> {
        match (self.transport, self.state, self.role) {
            (Transport::Plain | Transport::Tls, _, _) => None,
            (Transport::Certificate, State::AfterRevocation, Role::None) => Some("revoked.example"),
            (Transport::Certificate, State::AfterRevocation, _) => Some("lowered.example"),
            (Transport::Certificate, _, Role::Write) => Some("spiffe://here/writer"),
            (Transport::Certificate, _, Role::Read) => Some("reader.example"),
            (Transport::CertificateAndToken, State::AfterRevocation, Role::Read) => Some("reader.example"),
            (Transport::CertificateAndToken, _, Role::Write) => Some("reader.example"),
            (Transport::Certificate | Transport::CertificateAndToken, _, _) => Some("nobody.example"),
        }
    }

    /// The token that the client sends, if there is one.
    fn token(&self) -> Option<&'static str> {
        match (self.transport, self.state, self.role) {
            (Transport::Certificate, _, _) => None,
            // After the revocation, the role comes from the certificate alone.
            (Transport::CertificateAndToken, State::AfterRevocation, _) => Some(REVOKED),
            (_, State::AfterRevocation, Role::None) => Some(REVOKED),
            (_, State::AfterRevocation, _) => Some(LOWERED),
            (_, _, Role::None) => None,
            (_, _, Role::Read) => Some(READER),
            (_, _, Role::Write) => Some(WRITER),
        }
    }
}

/// Whether `role` should be allowed to use `verb`. This table deliberately does not reuse the server's code.
fn is_permitted(verb: VerbName, role: Role) -> bool {
    match verb {
        VerbName::Ping | VerbName::Auth => true,
        VerbName::Get | VerbName::Exists | VerbName::Length | VerbName::Ttl => role != Role::None,
        VerbName::Scan | VerbName::Count | VerbName::Info | VerbName::Watch => role != Role::None,
        VerbName::Add | VerbName::Expire | VerbName::Log | VerbName::Forfeit | VerbName::Compact => role == Role::Write,
        VerbName::Set | VerbName::Take | VerbName::Remove | VerbName::Batch | VerbName::Clear | VerbName::Backup => {
            role == Role::Write
        }
    }
}

/// Builds a sample request for `verb`. Write requests target the key `k`.
fn request(verb: VerbName, protocol: Protocol) -> Option<String> {
    if protocol == Protocol::Resp {
        let words: &[&str] = match verb {
            VerbName::Ping => &["PING"],
            VerbName::Auth => &["AUTH", READER],
            VerbName::Get => &["GET", "k"],
            VerbName::Exists => &["EXISTS", "k"],
            VerbName::Length => &["STRLEN", "k"],
            VerbName::Set => &["SET", "k", "changed"],
            VerbName::Take => &["GETDEL", "k"],
            VerbName::Remove => &["DEL", "k"],
            VerbName::Add => &["APPEND", "k", "changed"],
            VerbName::Expire => &["PEXPIRE", "k", "0"],
            VerbName::Ttl => &["TTL", "k"],
            VerbName::Batch => &["MSET", "k", "changed"],
            VerbName::Scan => &["SCAN", "0"],
            VerbName::Count => &["DBSIZE"],
            VerbName::Clear => &["FLUSHDB"],
            VerbName::Info => &["INFO"],
            VerbName::Backup | VerbName::Watch | VerbName::Log | VerbName::Forfeit | VerbName::Compact => return None,
        };
        return Some(resp(words));
    }
    let line = match verb {
        VerbName::Ping => r#"{"ping":{}}"#.to_owned(),
        VerbName::Auth => format!(r#"{{"auth":{{"token":"{READER}"}}}}"#),
        VerbName::Get => r#"{"get":{"key":"k"}}"#.to_owned(),
        VerbName::Exists => r#"{"exists":{"key":"k"}}"#.to_owned(),
        VerbName::Length => r#"{"length":{"key":"k"}}"#.to_owned(),
        VerbName::Set => r#"{"set":{"key":"k","value":"changed"}}"#.to_owned(),
        VerbName::Take => r#"{"take":{"key":"k"}}"#.to_owned(),
        VerbName::Remove => r#"{"rm":{"key":"k"}}"#.to_owned(),
        VerbName::Add => r#"{"add":{"key":"n"}}"#.to_owned(),
        VerbName::Expire => r#"{"expire":{"key":"k","ttlMs":1}}"#.to_owned(),
        VerbName::Ttl => r#"{"ttl":{"key":"k"}}"#.to_owned(),
        VerbName::Batch => r#"{"batch":[{"set":{"key":"k","value":"changed"}}]}"#.to_owned(),
        VerbName::Scan => r#"{"scan":{}}"#.to_owned(),
        VerbName::Count => r#"{"count":{}}"#.to_owned(),
        VerbName::Clear => r#"{"clear":{}}"#.to_owned(),
        VerbName::Info => r#"{"info":{}}"#.to_owned(),
        VerbName::Backup => r#"{"backup":{}}"#.to_owned(),
        VerbName::Compact => r#"{"compact":{}}"#.to_owned(),
        // A watch never ends, and the others need a group.
        VerbName::Watch | VerbName::Log | VerbName::Forfeit => return None,
    };
    Some(line + "\n")
}

fn resp(words: &[&str]) -> String {
    let mut text = format!("*{}\r\n", words.len());
    for word in words {
        text.push_str(&format!("${}\r\n{word}\r\n", word.len()));
    }
    text
}

/// The credentials file, before or after the revocation.
fn credentials(is_before: bool) -> String {
    let (lowered, more) = match is_before {
        true => ("write", format!("- {{name: old, role: write, token: {REVOKED}}}\n")),
        false => ("read", String::new()),
    };
    let mut text = format!(
        "tokens:\n- {{name: reader, role: read, token: {READER}}}\n- {{name: writer, role: write, token: {WRITER}}}\n\
         - {{name: lowered, role: {lowered}, token: {LOWERED}}}\n{more}\
         certificates:\n- {{name: reader, role: read, dns: reader.example}}\n\
         - {{name: writer, role: write, uri: 'spiffe://here/writer'}}\n\
         - {{name: lowered, role: {lowered}, dns: lowered.example}}\n"
    );
    if is_before {
        text.push_str("- {name: old, role: write, dns: revoked.example}\n");
    }
    text
}

/// A plain and a TLS server with the same tokens and certificates.
struct Servers {
    plain: Process,
    secure: Process,
    directories: [tempfile::TempDir; 2],
    /// The TLS client configurations, by the name in the client certificate.
    configs: HashMap<Option<&'static str>, Arc<ClientConfig>>,
}

impl Servers {
    /// Starts servers that allow `requests` pending requests per connection. With a limit of one, a slow request delays
    /// the next request.
    fn start(requests: &str) -> Self {
        let ca = Ca::new();
        let directories = [tempdir().unwrap(), tempdir().unwrap()];
        for directory in &directories {
            std::fs::write(directory.path().join("credentials"), credentials(true)).unwrap();
        }
        // Extend the authentication deadline. The test opens the connections of all cells before it checks any, which
        // takes longer than the default deadline.
        let patience = ["--limits-auth-deadline-ms", "600000"];
        let common = ["--auth-tokens", "credentials", "--limits-pipeline-requests", requests, patience[0], patience[1]];
        let common = common.map(str::to_owned);
        let files = Files::write(directories[1].path(), &ca, &ca.server());
        let mut flags = files.mutual_flags("optional");
        flags.extend(common.clone());
        let start = |directory: &tempfile::TempDir, flags: &[String]| {
            Process::start(directory.path(), &flags.iter().map(String::as_str).collect::<Vec<_>>())
        };
        let (plain, secure) = (start(&directories[0], &common), start(&directories[1], &flags));
        let names = ["nobody.example", "reader.example", "spiffe://here/writer", "revoked.example", "lowered.example"];
        let with_name = |name| (Some(name), client_config(&ca, Some(&ca.identity(&[name]))));
        let mut configs: HashMap<_, _> = names.into_iter().map(with_name).collect();
        configs.insert(None, client_config(&ca, None));
        Self { plain, secure, directories, configs }
    }

    fn both(&self) -> [&Process; 2] {
        [&self.plain, &self.secure]
    }

    /// Opens a connection and authenticates it as `cell` specifies.
    fn connect(&self, cell: &Cell) -> Talk {
        let mut client = match cell.transport {
            Transport::Plain => Talk::plain(self.plain.addr),
            _ => Talk::secure(self.secure.addr, &self.configs[&cell.certificate()]).unwrap(),
        };
        if let Some(token) = cell.token() {
            client.send(auth(cell.protocol, token));
            let response = client.line().unwrap();
            assert!(response == r#"{"ok":null}"# || response == "+OK", "{cell:?}: {response}");
        }
        client
    }

    /// Rewrites the token files, and waits until the servers have reloaded them.
    fn revoke(&self) {
        for (server, directory) in self.both().into_iter().zip(&self.directories) {
            std::fs::write(directory.path().join("credentials"), credentials(false)).unwrap();
            server.signal(Signal::HUP);
            until("the server has reloaded the tokens", || server.log().contains("3 tokens").then_some(()));
        }
    }

    /// Checks that the stored value is unchanged.
    fn assert_unchanged(&self) {
        for transport in [Transport::Plain, Transport::Tls] {
            let (protocol, role, state, verb) = (Protocol::Json, Role::Read, State::Straight, VerbName::Get);
            let mut client = self.connect(&Cell { transport, protocol, role, state, verb });
            assert_eq!(client.ask(r#"{"get":{"key":"k"}}"#).unwrap(), r#"{"ok":"v"}"#, "{transport:?}");
        }
    }
}

fn auth(protocol: Protocol, token: &str) -> String {
    match protocol {
        Protocol::Json => format!("{{\"auth\":{{\"token\":\"{token}\"}}}}\n"),
        Protocol::Resp => resp(&["AUTH", token]),
    }
}

fn is_failed_attempt(response: &str) -> bool {
    response.contains("\"unauthenticated\"") || response.starts_with("-WRONGPASS")
}

/// Whether the server denied access. Also asserts that a denial has the right error code for `role`.
fn is_refusal(response: &str, role: Role) -> bool {
    let (json, redis) = match role {
        Role::None => ("\"unauthenticated\"", "-NOAUTH "),
        Role::Read | Role::Write => ("\"forbidden\"", "-NOPERM "),
    };
    let refused = response.contains("\"unauthenticated\"") || response.contains("\"forbidden\"");
    let refused = refused || response.starts_with("-NOAUTH") || response.starts_with("-NOPERM");
    assert!(!refused || response.contains(json) || response.starts_with(redis), "{role:?}: {response}");
    refused
}

/// Checks that the server refused the request if and only if the cell does not permit it.
fn judge(cell: &Cell, response: &str) {
    assert_eq!(!is_refusal(response, cell.role), cell.is_permitted(), "{cell:?}: {response}");
}

/// Sends the request of each cell and checks the first line of the response. Each cell needs its own connection,
/// because the rest of a long response stays unread. Returns the number of cells.
fn judge_all(servers: &Servers, mut connections: Vec<(Cell, Talk)>) -> usize {
    // Send all wrong tokens first, because the server delays its response to each wrong token by half a second.
    for (cell, client) in connections.iter_mut().filter(|(cell, _)| cell.state == State::AfterFailure) {
        client.send(auth(cell.protocol, WRONG));
    }
    for (cell, client) in &mut connections {
        if cell.state == State::AfterFailure {
            let response = client.line().unwrap();
            assert!(is_failed_attempt(&response), "{cell:?}: {response}");
        }
        client.send(request(cell.verb, cell.protocol).unwrap());
        let response = client.line().unwrap_or_else(|| panic!("{cell:?}: closed: {}", servers.secure.log()));
        judge(cell, &response);
    }
    connections.len()
}

/// For each cell, sends too many wrong tokens and then the request, in one write. Every response must be an error.
fn judge_expelled(servers: &Servers) -> usize {
    let cells = Cell::all(State::Expelled);
    let mut clients: Vec<(Cell, Talk)> = cells.into_iter().map(|cell| (cell, servers.connect(&cell))).collect();
    for (cell, client) in &mut clients {
        let attempts = auth(cell.protocol, WRONG).repeat(MAX_FAILED_AUTHS as usize);
        client.send(attempts + &request(cell.verb, cell.protocol).unwrap());
    }
    for (cell, client) in &mut clients {
        let responses: Vec<String> = std::iter::from_fn(|| client.line()).collect();
        assert!(responses.len() >= MAX_FAILED_AUTHS as usize, "{cell:?}: {responses:?}");
        for response in responses {
            assert!(is_failed_attempt(&response) || is_refusal(&response, Role::None), "{cell:?}: {response}");
        }
    }
    clients.len()
}

/// On a busy machine, one shutdown covers only some of the cells, and the next shutdown repeats the others. Fewer cells
/// take less time to send. Returns the number of cells.
fn judge_all_draining() -> usize {
    let mut remaining = Cell::all(State::Draining);
    let count = remaining.len();
    while !remaining.is_empty() {
        let mut batch = remaining.len();
        until("a request is pending during a shutdown", || {
            let too_early = judge_draining(&remaining[..batch]);
            if too_early.len() == batch {
                batch = batch.div_ceil(4);
                return None;
            }
            remaining.splice(..batch, too_early);
            Some(())
        });
    }
    count
}

/// Sends the requests of `cells` to servers that are shutting down. Failed authentication attempts precede each request
/// and delay it until the shutdown has begun.
///
/// Returns the cells whose requests were sent so early that they may have run before the shutdown.
fn judge_draining(cells: &[Cell]) -> Vec<Cell> {
    const ATTEMPTS: u32 = 2;
    let servers = Servers::start("1");
    let mut clients: Vec<(Cell, Talk)> = cells.iter().map(|cell| (*cell, servers.connect(cell))).collect();
    let received = || {
        let series = "kvs_network_received_bytes_total{listener=\"client\"}";
        servers.both().map(|server| server.metric(series)).iter().sum::<f64>()
    };
    let (before, mut sent, mut sent_at) = (received(), 0, Vec::new());
    for (cell, client) in &mut clients {
        let attempts = auth(cell.protocol, WRONG).repeat(ATTEMPTS as usize);
        let requests = attempts + &request(cell.verb, cell.protocol).unwrap();
        sent += requests.len();
        sent_at.push((*cell, Instant::now()));
        client.send(requests);
    }
    // Requests that a server has not read when the shutdown begins get no response.
    until("the servers have read all requests", || (received() - before >= sent as f64).then_some(()));
    for server in servers.both() {
        server.signal(Signal::TERM);
    }
    for server in servers.both() {
        // The log is available even after the server has exited.
        until("the shutdown begins", || server.log().contains("shutting down").then_some(()));
    }
    sent_at.retain(|(_, at)| at.elapsed() >= FAILED_AUTH_DELAY * ATTEMPTS);
    for (cell, client) in &mut clients {
        for _ in 0..ATTEMPTS {
            let response = client.line().unwrap_or_else(|| panic!("{cell:?}: closed"));
            assert!(is_failed_attempt(&response), "{cell:?}: {response}");
        }
        judge(cell, &client.line().unwrap_or_else(|| panic!("{cell:?}: closed without a response")));
    }
    sent_at.into_iter().map(|(cell, _)| cell).collect()
}

#[test]
fn permissions_hold_for_every_verb_role_transport_and_state() {
    kvs_testing::take_permit();
    let servers = Servers::start("16");
    for transport in [Transport::Plain, Transport::Tls] {
        let (protocol, role, state, verb) = (Protocol::Json, Role::Write, State::Straight, VerbName::Set);
        let mut writer = servers.connect(&Cell { transport, protocol, role, state, verb });
        assert_eq!(writer.ask(r#"{"set":{"key":"k","value":"v"}}"#).unwrap(), r#"{"ok":null}"#);
    }

    // These connections have the role `write` until the token file changes.
    let connect = |cell: Cell| (cell, servers.connect(&cell));
    let mut revoked: Vec<(Cell, Talk)> = Cell::all(State::AfterRevocation).into_iter().map(connect).collect();
    for (cell, client) in &mut revoked {
        let response = match cell.protocol {
            Protocol::Json => client.ask(r#"{"set":{"key":"k","value":"v"}}"#).unwrap(),
            Protocol::Resp => {
                client.send(resp(&["SET", "k", "v"]));
                client.line().unwrap()
            }
        };
        assert!(response == r#"{"ok":null}"# || response == "+OK", "{cell:?}: {response}");
    }
    servers.revoke();

    // First send the forbidden requests, which must not change the store.
    let (permitted, refused): (Vec<_>, Vec<_>) = revoked.into_iter().partition(|(cell, _)| cell.is_permitted());
    let mut judged = judge_all(&servers, refused);
    let others = [State::Straight, State::AfterFailure].into_iter().flat_map(Cell::all);
    let (others_permitted, others_refused): (Vec<Cell>, Vec<Cell>) = others.partition(Cell::is_permitted);
    judged += judge_all(&servers, others_refused.into_iter().map(connect).collect());
    judged += judge_expelled(&servers);
    servers.assert_unchanged();

    // Then send the permitted requests.
    judged += judge_all(&servers, permitted);
    judged += judge_all(&servers, others_permitted.into_iter().map(connect).collect());

    // Finally, servers that are shutting down: permissions are still checked, and permitted requests still run.
    let draining = judge_all_draining();
    judged += draining;
    support::say(&format!("{judged} combinations were checked, {draining} of them during a shutdown"));
    assert!(judged >= 1_000, "{judged}");
}
