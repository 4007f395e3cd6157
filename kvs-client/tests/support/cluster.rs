//! `Cluster` is a fake Kubernetes API server on a local port. It serves only what the client uses: a KvsStore, its
//! pods, Secrets, and port forwarding over a WebSocket. Its thread runs until the test process exits.
//!
//! The protocol for port forwarding is that of Kubernetes. The first byte of each binary message is the channel: 0 for
//! data, 1 for errors. The first message on each channel contains the port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};

/// The namespace and name of the cluster's only store.
pub const STORE: &str = "shop/orders";

/// The state of the API server.
pub struct State {
    /// The KvsStore, if it exists.
    pub store: Option<Value>,
    /// Whether the cluster has the CRD of KvsStore.
    pub installed: bool,
    pub pods: Vec<Value>,
    /// The fields of each Secret, before base64 encoding.
    pub secrets: BTreeMap<String, BTreeMap<String, String>>,
    /// The address of the `kvs-server` that port forwards connect to.
    pub server: Option<SocketAddr>,
    /// The API server responds with 403 Forbidden to requests whose path contains this text.
    pub forbidden: Option<&'static str>,
    /// Canned responses, which override the default ones. Each entry has a substring of `METHOD path` to match, a
    /// status code and a body. A body that is a JSON string is sent unchanged. The first matching entry is used.
    pub objects: Vec<(&'static str, u16, Value)>,
    /// The write requests received so far. Each entry has `METHOD path` (without the query string) and the body.
    pub writes: Vec<(String, Value)>,
    /// How many more requests the API server responds to; `None` means no limit.
    pub responses_left: Option<u32>,
    /// How many of the next port forwards will break. Such a forward breaks at the first request that contains
    /// `break_at`. By default, `break_at` is empty and matches every request.
    pub break_forwards: u32,
    pub break_at: &'static str,
    /// The number of port forwards so far.
    pub forwards: u32,
    /// The servers of other pods than the store's, by the name of the pod.
    pub other_servers: Vec<(&'static str, SocketAddr)>,
}

/// The API server.
pub struct Cluster {
    state: Arc<Mutex<State>>,
    addr: SocketAddr,
    cut: broadcast::Sender<()>,
}

impl Cluster {
    /// Starts an API server whose store has one ready pod. Port forwards to that pod connect to `server`.
    pub fn start(server: Option<SocketAddr>) -> Self {
        let state = State {
            store: Some(store("True", "AllReady", "all members are ready")),
            installed: true,
            pods: vec![pod(true)],
            secrets: BTreeMap::new(),
            server,
            forbidden: None,
            objects: Vec::new(),
            writes: Vec::new(),
            responses_left: None,
            break_forwards: 0,
            break_at: "",
            forwards: 0,
            other_servers: Vec::new(),
        };
        let state = Arc::new(Mutex::new(state));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let addr = listener.local_addr().unwrap();
        let (cut, _) = broadcast::channel(1);
        let (shared, cutter) = (Arc::clone(&state), cut.clone());
        thread::spawn(move || {
            runtime.block_on(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serve(stream, Arc::clone(&shared), cutter.subscribe()));
                }
            });
        });
        Self { state, addr, cut }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Drops all forwarded connections without a close handshake, as a node failure does.
    pub fn cut(&self) {
        let _ = self.cut.send(());
    }

    /// Writes a kubeconfig for this cluster.
    pub fn write_kubeconfig(&self, file: &Path) {
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": format!("http://{}", self.addr)}}],
            "users": [{"name": "test", "user": {}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        });
        std::fs::write(file, config.to_string()).unwrap();
    }
}

/// Builds a KvsStore whose `Ready` condition has the status `ready` and the given reason and message.
pub fn store(ready: &str, reason: &str, message: &str) -> Value {
    json!({
        "apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsStore",
        "metadata": {"name": "orders", "namespace": "shop"},
        "status": {
            "selector": "app.kubernetes.io/instance=orders",
            "conditions": [condition("Ready", ready, reason, message)],
        },
    })
}

/// A condition of a custom resource.
pub fn condition(name: &str, status: &str, reason: &str, message: &str) -> Value {
    let time = "2026-03-01T12:00:00Z";
    json!({"type": name, "status": status, "reason": reason, "message": message, "lastTransitionTime": time})
}

/// The store's pod.
pub fn pod(ready: bool) -> Value {
    let ready = if ready { "True" } else { "False" };
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "orders-0", "namespace": "shop"},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
    })
}

/// Serves the requests of a connection in order, until one of them is a port forward.
async fn serve(mut stream: TcpStream, state: Arc<Mutex<State>>, cut: broadcast::Receiver<()>) {
    while let Some(head) = peek_head(&stream).await {
        let path = head.split(' ').nth(1).unwrap().to_owned();
        if head.to_ascii_lowercase().contains("upgrade: websocket") && !is_forbidden(&state, &path) {
            forward(stream, &path, &state, cut).await;
            return;
        }
        stream.read_exact(&mut vec![0; head.len()]).await.unwrap();
        let method = head.split(' ').next().unwrap().to_owned();
        let mut body = vec![0; body_bytes(&head)];
        stream.read_exact(&mut body).await.unwrap();
        if is_silent(&state) {
            std::future::pending::<()>().await;
        }
        let (code, body) = {
            let mut state = state.lock().unwrap();
            if method != "GET" && !state.forbidden.is_some_and(|part| path.contains(part)) {
                write(&mut state, &method, &path, &body);
            }
            respond(&state, &method, &path)
        };
        let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
        let reply = format!(
            "HTTP/1.1 {code} x\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        if stream.write_all(reply.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// The length of a request's body.
fn body_bytes(head: &str) -> usize {
    let mut lines = head.lines().map(str::to_ascii_lowercase);
    lines.find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok()).unwrap_or(0)
}

/// Records a write. If the write changes the store's spec, also applies the change.
fn write(state: &mut State, method: &str, path: &str, body: &[u8]) {
    let body: Value = serde_json::from_slice(body).unwrap();
    let path = path.split('?').next().unwrap();
    if let (true, Some(store)) = (path.ends_with("/kvsstores/orders"), &mut state.store) {
        for (field, value) in body["spec"].as_object().into_iter().flatten() {
            store["spec"][field] = value.clone();
        }
        store["metadata"]["generation"] = (store["metadata"]["generation"].as_i64().unwrap_or(1) + 1).into();
    }
    state.writes.push((format!("{method} {path}"), body));
}

/// Returns the request line and headers of the next request, and leaves them unread in the socket.
async fn peek_head(stream: &TcpStream) -> Option<String> {
    let mut bytes = vec![0; 64 * 1024];
    loop {
        let count = stream.peek(&mut bytes).await.ok().filter(|count| *count > 0)?;
        if let Some(end) = bytes[..count].windows(4).position(|window| window == b"\r\n\r\n") {
            return Some(String::from_utf8(bytes[..end + 4].to_vec()).unwrap());
        }
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
    }
}

fn is_forbidden(state: &Mutex<State>, path: &str) -> bool {
    state.lock().unwrap().forbidden.is_some_and(|part| path.contains(part))
}

/// Returns `true` if `responses_left` is zero. Otherwise, subtracts one response from `responses_left`.
fn is_silent(state: &Mutex<State>) -> bool {
    let mut state = state.lock().unwrap();
    let left = state.responses_left;
    state.responses_left = left.map(|left| left.saturating_sub(1));
    left == Some(0)
}

fn respond(state: &State, method: &str, path: &str) -> (u16, Value) {
    if state.forbidden.is_some_and(|part| path.contains(part)) {
        let verb = if method == "POST" { "create" } else { "get" };
        return (403, status(403, "Forbidden", &format!("User \"test\" cannot {verb} resource {path}")));
    }
    let line = format!("{method} {path}");
    if let Some((_, code, body)) = state.objects.iter().find(|(part, ..)| line.contains(part)) {
        return (*code, body.clone());
    }
    if path.starts_with("/apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsstores/orders") {
        return match &state.store {
            _ if !state.installed => (404, json!("404 page not found")),
            Some(store) => (200, store.clone()),
            None => (404, status(404, "NotFound", "kvsstores.kvs.aryavarth.io \"orders\" not found")),
        };
    }
    if path.starts_with("/api/v1/namespaces/shop/pods?") {
        assert!(path.contains("labelSelector=app.kubernetes.io%2Finstance%3Dorders"), "{path}");
        return (200, json!({"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": state.pods}));
    }
    if let Some(name) = path.strip_prefix("/api/v1/namespaces/shop/secrets/") {
        return match state.secrets.get(name) {
            Some(fields) => {
                let data: BTreeMap<&String, String> =
                    fields.iter().map(|(field, text)| (field, STANDARD.encode(text))).collect();
                (200, json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}))
            }
            None => (404, status(404, "NotFound", &format!("secrets \"{name}\" not found"))),
        };
    }
    (500, status(500, "InternalError", &format!("the test did not expect {path}")))
}

fn status(code: u16, reason: &str, message: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reason,
           "message": message, "details": {"name": "orders", "kind": "kvsstores"}})
}

/// Carries bytes between the WebSocket and the server.
async fn forward(stream: TcpStream, path: &str, state: &Mutex<State>, mut cut: broadcast::Receiver<()>) {
    let socket = tokio_tungstenite::accept_hdr_async(stream, choose_protocol).await.unwrap();
    let (server, breaks) = {
        let mut state = state.lock().unwrap();
        state.forwards += 1;
        let breaks = (state.break_forwards > 0).then_some(state.break_at);
        state.break_forwards -= u32::from(breaks.is_some());
        let other = state.other_servers.iter().find(|(pod, _)| path.contains(pod));
        (other.map(|(_, server)| *server).or(state.server), breaks)
    };
    let port = path.rsplit_once("ports=").unwrap().1.parse().unwrap();
    tokio::select! {
        () = carry(socket, port, server, breaks) => {}
        _ = cut.recv() => {}
    }
}

fn choose_protocol(_request: &Request, mut response: Response) -> Result<Response, ErrorResponse> {
    response.headers_mut().insert("sec-websocket-protocol", "v5.channel.k8s.io".parse().unwrap());
    Ok(response)
}

async fn carry(mut socket: WebSocketStream<TcpStream>, port: u16, server: Option<SocketAddr>, breaks: Option<&str>) {
    let port = port.to_le_bytes();
    for channel in [0, 1] {
        socket.send(Message::binary(vec![channel, port[0], port[1]])).await.unwrap();
    }
    let connected = match server {
        Some(server) => TcpStream::connect(server).await.ok(),
        None => None,
    };
    let Some(mut server) = connected else {
        let words = b"\x01an error occurred forwarding 4000 -> 4000: connection refused";
        let _ = socket.send(Message::binary(words.to_vec())).await;
        // As in Kubernetes, the connection stays open, and only the error channel reports the failure.
        while let Some(Ok(_)) = socket.next().await {}
        return;
    };
    let is_last = |data: &[u8]| breaks.is_some_and(|part| String::from_utf8_lossy(data).contains(part));
    let mut bytes = vec![0; 16 * 1024];
    loop {
        tokio::select! {
            message = socket.next() => match message {
                Some(Ok(Message::Binary(data))) if is_last(&data) => return,
                Some(Ok(Message::Binary(data))) if data.first() == Some(&0) => {
                    if server.write_all(&data[1..]).await.is_err() {
                        return;
                    }
                }
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
                Some(Ok(_)) => {}
            },
            count = server.read(&mut bytes) => {
                let Ok(count @ 1..) = count else {
                    let _ = socket.close(None).await;
                    return;
                };
                let mut data = vec![0];
                data.extend_from_slice(&bytes[..count]);
                if socket.send(Message::binary(data)).await.is_err() {
                    return;
                }
            }
        }
    }
}
