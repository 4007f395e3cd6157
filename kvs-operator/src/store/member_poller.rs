//! Polls the admin port of each member, to find out whether its volume is full and how it sees its group. The
//! Kubernetes API provides neither fact. The members of a group are polled even if they are not ready, because a member
//! without a leader is not ready.
//!
//! Invariants:
//! * A poll is a GET of `/status` at the pod's address, and sends no credentials.
//! * Each poll has a timeout and a maximum response size. The number of concurrent polls is limited.
//! * A missing response never marks a volume as full.
//! * Several consecutive responses must agree before a volume changes between full and not full. Otherwise a store with
//!   an almost full volume would get a new status at each poll. The first poll of a pod is an exception: it sets the
//!   volume's state directly.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, future, stream};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Bytes;
use hyper::{Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::runtime::reflector::{ObjectRef, Store};
use kvs_protocol::config::ADMIN_PORT;
use kvs_protocol::hand_over::Following;
use kvs_protocol::release::Release;
use kvs_protocol::shards::Status as ShardsReport;
use kvs_protocol::status::{Replication, Status};
use tokio::net::TcpStream;

use super::group::{Group, View, is_replicated};
use super::growth;
use super::stopwatch::Stopwatch;
use crate::crd::{KvsStore, MemberRole};
use crate::diagnosis::{has_started, is_ready};

/// The path of a member's status.
const STATUS: &str = "/status";
/// The interval between polls of a member.
const INTERVAL: Duration = Duration::from_secs(15);
/// How long a refused token counts as recent. A pod that crashes without its token restarts within this time.
const RECENT_REFUSAL: Duration = Duration::from_secs(360);
/// A volume counts as full after this many consecutive responses report it. One response is not enough, because a
/// compaction may be about to free space.
const RESPONSES_FOR_FULL: u32 = 2;
/// A full volume counts as usable again after this many consecutive responses report free space. One response is not
/// enough, because the freed space may fill up again at once.
const RESPONSES_FOR_SPACE: u32 = 4;
/// The maximum number of concurrent polls.
const CONCURRENT_POLLS: usize = 16;
/// The timeout for connecting to a member. It is needed because a network policy may silently drop all packets. Both
/// timeouts grow with `spec.replication.roundTripMilliseconds`.
const CONNECT_LIMIT: Duration = Duration::from_millis(300);
/// The timeout for receiving a member's whole response.
const RESPONSE_LIMIT: Duration = Duration::from_secs(2);
/// The maximum size of a response, in bytes. A typical response has 500 bytes, plus 300 bytes for each member,
/// and up to 1,500 bytes for each shard.
const RESPONSE_LIMIT_BYTES: usize = 128 * 1024;
/// The capacity of the queue of stores that wait for a reconcile. If the queue is full, polling pauses.
const WAKE_QUEUE: usize = 16;

type Failed = Box<dyn std::error::Error + Send + Sync>;

/// The combined reports of a store's members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reports {
    /// The names of the pods whose volume is full.
    pub full_volumes: Vec<String>,
    /// The leader's report of the group; `None` if the store does not replicate its data, or if there is no leader.
    pub group: Option<Group>,
    /// Whether at least one member can serve requests. A member of a replicated store can serve only if it reports a
    /// leader.
    pub is_serving: bool,
    /// The pods of the members that report neither a group nor a key.
    pub empty_members: Vec<String>,
    /// Whether a member has recently refused a missing or wrong token.
    pub refuses_clients: bool,
    /// The version of each server that has ever responded, by the name of its pod.
    pub releases: BTreeMap<String, Release>,
}

/// A pod, with the results of polling it.
#[derive(Debug, Clone)]
struct Member {
    uid: String,
    pod: String,
    address: SocketAddr,
    /// The name that the pod's server must report for its store.
    store_name: String,
    /// The longest usual round trip to the pod, if the spec sets one; otherwise zero.
    round_trip: Duration,
    is_replicated: bool,
    is_ready: bool,
    is_full: bool,
    /// The number of consecutive responses that contradict `is_full`.
    contradictions: u32,
    /// Whether the member responded to its last poll.
    responds: bool,
    /// The view of the group in that response.
    view: Option<View>,
    /// The size that its volume should grow to, by that response.
    wanted_bytes: Option<u64>,
    /// What that response says about shards, without its counters.
    shards: Option<ShardsReport>,
    /// See [`Status::tokens_check`].
    tokens_check: Option<u16>,
    /// Whether that response reports a refused token within [`RECENT_REFUSAL`].
    refuses_clients: bool,
    /// The version in the last response that the pod has sent.
    release: Option<Release>,
}

impl Member {
    fn new(uid: String, pod: String, address: SocketAddr) -> Self {
        Self {
            uid,
            pod,
            address,
            store_name: String::new(),
            round_trip: Duration::ZERO,
            is_replicated: false,
            is_ready: false,
            is_full: false,
            contradictions: 0,
            responds: false,
            view: None,
            wanted_bytes: None,
            shards: None,
            tokens_check: None,
            refuses_clients: false,
            release: None,
        }
    }

    fn is_empty(&self) -> bool {
        self.view.as_ref().is_some_and(|view| !view.has_group() && !view.has_keys)
    }

    fn is_serving(&self) -> bool {
        self.is_ready && self.responds && self.view.as_ref().map_or(!self.is_replicated, View::has_leader)
    }

    /// The member's view, if the member is the leader.
    fn view_as_leader(&self) -> Option<&View> {
        self.view.as_ref().filter(|view| view.group.role(&self.pod) == Some(MemberRole::Leader))
    }

    /// Stores the view and the wanted size from a response. Returns whether they differ from the last ones in more
    /// than their counters.
    fn update_view(&mut self, status: Option<&Status>) -> bool {
        let has_keys = status.is_some_and(|status| status.keys > Some(0));
        let view = status.and_then(|status| status.replication.clone()).map(|report| View::new(report, has_keys));
        self.responds = status.is_some();
        if let Some(status) = status {
            self.release = status.version.parse().ok();
        }
        let before = std::mem::replace(&mut self.view, view);
        let wanted_bytes = status
            .and_then(|status| growth::wanted_bytes(status.volume?, status.read_only?, status.evicts == Some(true)));
        let wants_other_size = std::mem::replace(&mut self.wanted_bytes, wanted_bytes) != wanted_bytes;
        let shards = status.and_then(|status| status.shards.clone());
        let shards = shards.map(|it| ShardsReport { copied_records: None, cross_slot_requests: BTreeMap::new(), ..it });
        let has_other_shards = self.shards != shards;
        self.shards = shards;
        let tokens_check = status.and_then(|status| status.tokens_check);
        let has_other_tokens = std::mem::replace(&mut self.tokens_check, tokens_check) != tokens_check;
        let refused_ago = status.and_then(|status| status.token_refused_seconds_ago);
        let refuses_clients = refused_ago.is_some_and(|seconds| seconds < RECENT_REFUSAL.as_secs());
        let has_other_refusals = std::mem::replace(&mut self.refuses_clients, refuses_clients) != refuses_clients;
        wants_other_size
            || has_other_refusals
            || has_other_tokens
            || has_other_shards
            || before.as_ref().map(View::outline) != self.view.as_ref().map(View::outline)
    }

    /// Records whether one response reported a full volume. Returns whether the member's `is_full` changed.
    fn update_volume(&mut self, is_full: bool) -> bool {
        self.contradictions = if is_full == self.is_full { 0 } else { self.contradictions + 1 };
        let needed = if self.is_full { RESPONSES_FOR_SPACE } else { RESPONSES_FOR_FULL };
        let has_changed = self.contradictions >= needed;
        if has_changed {
            (self.is_full, self.contradictions) = (is_full, 0);
        }
        has_changed
    }
}

/// Polls the members of all stores.
pub struct MemberPoller {
    /// The members of each store. Never locked across an await.
    members: Mutex<HashMap<ObjectRef<KvsStore>, Vec<Member>>>,
    wake: mpsc::Sender<ObjectRef<KvsStore>>,
    has_warned: AtomicBool,
    stopwatch: Stopwatch,
    shards_stopwatch: Stopwatch,
    restore_stopwatch: Stopwatch,
}

impl MemberPoller {
    /// Creates a poller. The returned receiver triggers the reconcile of a store when a member reports one of these
    /// changes:
    /// * a volume is full or almost full, or has space again;
    /// * the leader or the membership of the group has changed;
    /// * a member has become unreachable, or reachable again;
    /// * the map of the shards has changed;
    /// * a member has loaded other tokens.
    #[must_use]
    pub fn new() -> (Self, mpsc::Receiver<ObjectRef<KvsStore>>) {
        let (wake, woken) = mpsc::channel(WAKE_QUEUE);
        (
            Self {
                members: Mutex::default(),
                wake,
                has_warned: AtomicBool::new(false),
                stopwatch: Stopwatch::default(),
                shards_stopwatch: Stopwatch::default(),
                restore_stopwatch: Stopwatch::default(),
            },
            woken,
        )
    }

    /// Returns the reports of a store's members. This call first polls the pods that have just become ready, and the
    /// pods of a replicated store.
    pub async fn reports(&self, store: &KvsStore, pods: &[Pod]) -> Reports {
        let round_trip = store.spec.replication.as_ref().and_then(|replication| replication.round_trip_milliseconds);
        let round_trip = Duration::from_millis(round_trip.unwrap_or(0).unsigned_abs().into());
        let (store_name, store) = (store.name_on_volumes(), ObjectRef::from_obj(store));
        let known = self.members().get(&store).cloned().unwrap_or_default();
        let members = pods.iter().filter(|pod| is_polled(pod)).filter_map(|pod| {
            let (uid, address) = (pod.uid()?, address(pod)?);
            let found = known.iter().find(|member| member.uid == uid).cloned();
            let was_ready = found.as_ref().is_some_and(|member| member.is_ready);
            let member = found.unwrap_or_else(|| Member::new(uid, pod.name_any(), address));
            let (is_replicated, is_ready) = (is_replicated(pod), is_ready(pod));
            let store_name = store_name.clone();
            Some((
                Member { address, store_name, round_trip, is_replicated, is_ready, ..member },
                is_ready && !was_ready,
            ))
        });
        let polled = members.map(async |(mut member, is_new)| {
            if member.is_replicated || !member.responds {
                let status = self.poll(&store, &member).await;
                // The first poll of a ready pod sets `is_full` directly. After that, only `update_volume` changes it.
                member.is_full =
                    status.as_ref().filter(|_| is_new).and_then(|status| status.read_only).unwrap_or(member.is_full);
                member.update_view(status.as_ref());
            }
            member
        });
        let members = future::join_all(polled).await;
        // A deposed leader may not have noticed its successor yet.
        let leader = members.iter().filter_map(Member::view_as_leader).max_by_key(|view| view.term);
        let reports = Reports {
            full_volumes: members.iter().filter(|member| member.is_full).map(|member| member.pod.clone()).collect(),
            group: leader.map(|view| view.group.clone()),
            is_serving: members.iter().any(Member::is_serving),
            empty_members: members.iter().filter(|member| member.is_empty()).map(|member| member.pod.clone()).collect(),
            refuses_clients: members.iter().any(|member| member.refuses_clients),
            releases: members.iter().filter_map(|member| Some((member.pod.clone(), member.release.clone()?))).collect(),
        };
        self.members().insert(store, members);
        reports
    }

    /// The last view of each member that responds, and the members that respond but are still opening their data.
    pub(super) fn views(&self, store: &KvsStore) -> (BTreeMap<String, View>, Vec<String>) {
        let members = self.members().get(&ObjectRef::from_obj(store)).cloned().unwrap_or_default();
        let opening = members.iter().filter(|member| member.is_replicated && member.responds && member.view.is_none());
        let opening = opening.map(|member| member.pod.clone()).collect();
        (members.into_iter().filter_map(|member| Some((member.pod, member.view?))).collect(), opening)
    }

    /// The largest size that a member's volume should grow to, in bytes; `None` if all have enough room.
    pub(super) fn wanted_bytes(&self, store: &KvsStore) -> Option<u64> {
        self.members().get(&ObjectRef::from_obj(store))?.iter().filter_map(|member| member.wanted_bytes).max()
    }

    /// What a pod of a store has last reported about its tokens.
    pub(super) fn tokens_check(&self, store: &ObjectRef<KvsStore>, pod: &str) -> Option<u16> {
        self.members().get(store)?.iter().find(|member| member.pod == pod)?.tokens_check
    }

    /// The times that the stores have spent in their states. `run` forgets deleted stores.
    pub(super) fn stopwatch(&self) -> &Stopwatch {
        &self.stopwatch
    }

    /// Like [`Self::stopwatch`], for the states of their shards.
    pub(super) fn shards_stopwatch(&self) -> &Stopwatch {
        &self.shards_stopwatch
    }

    /// Like [`Self::stopwatch`], for the states of their restores in place.
    pub(super) fn restore_stopwatch(&self) -> &Stopwatch {
        &self.restore_stopwatch
    }

    /// The leader's last report about shards.
    pub(super) fn shards(&self, store: &KvsStore) -> Option<ShardsReport> {
        let members = self.members();
        let leaders = members.get(&ObjectRef::from_obj(store))?.iter();
        let leaders = leaders.filter_map(|member| Some((member.view_as_leader()?.term, member)));
        leaders.max_by_key(|(term, _)| *term)?.1.shards.clone()
    }

    /// Polls all members periodically. `stores` is the cache of all stores.
    pub async fn run(&self, stores: Store<KvsStore>) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            self.members().retain(|store, _| stores.get(store).is_some());
            for stopwatch in [&self.stopwatch, &self.shards_stopwatch, &self.restore_stopwatch] {
                stopwatch.retain(|store| stores.get(store).is_some());
            }
            let members = self.members().clone().into_iter();
            let members =
                members.flat_map(|(store, members)| members.into_iter().map(move |member| (store.clone(), member)));
            stream::iter(members)
                .for_each_concurrent(CONCURRENT_POLLS, |(store, member)| self.poll_again(store, member))
                .await;
        }
    }

    async fn poll_again(&self, store: ObjectRef<KvsStore>, member: Member) {
        let Some(status) = self.poll(&store, &member).await else { return };
        let has_changed = {
            let mut members = self.members();
            let known =
                members.get_mut(&store).and_then(|known| known.iter_mut().find(|known| known.uid == member.uid));
            known.is_some_and(|known| {
                let has_other_group = known.update_view(Some(&status));
                known.update_volume(status.read_only == Some(true)) || has_other_group
            })
        };
        if has_changed {
            // An error means that the operator is stopping.
            let _ = self.wake.clone().send(store).await;
        }
    }

    /// Polls a member; `None` if it does not respond.
    async fn poll(&self, store: &ObjectRef<KvsStore>, member: &Member) -> Option<Status> {
        let response = tokio::time::timeout(
            RESPONSE_LIMIT + 2 * member.round_trip,
            status(member.address, STATUS, &member.store_name, member.round_trip),
        )
        .await;
        let error = match response {
            Ok(Ok(status)) => return Some(status),
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        if member.is_ready && !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                pod = %format!("{}/{}", store.namespace.as_deref().unwrap_or_default(), member.pod),
                address = %member.address,
                error,
                "a ready member does not respond at its admin port, so the operator can't detect a full volume or replace the \
                 pods of a store with several members; let the operator's pods reach that port. This is logged once"
            );
        }
        None
    }

    fn members(&self) -> MutexGuard<'_, HashMap<ObjectRef<KvsStore>, Vec<Member>>> {
        // The map is consistent between any two calls, so it is usable after a panic in another thread.
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Polls the init container of a standby; `None` if it does not respond. Also tells it whether its other members would
/// be admitted. Otherwise it responds to no hand-over.
pub(super) async fn poll_standby(store: &KvsStore, pod: &Pod, has_room: bool) -> Option<Following> {
    poll_once(store, pod, if has_room { "/status?room=yes" } else { "/status?room=no" }).await?.standby
}

/// Polls a member whose pod is being deleted; `None` if it does not respond.
pub(super) async fn poll_stopping(store: &KvsStore, pod: &Pod) -> Option<Replication> {
    poll_once(store, pod, STATUS).await?.replication
}

async fn poll_once(store: &KvsStore, pod: &Pod, path: &str) -> Option<Status> {
    let name = store.name_on_volumes();
    tokio::time::timeout(RESPONSE_LIMIT, status(address(pod)?, path, &name, RESPONSE_LIMIT)).await.ok()?.ok()
}

/// Whether a pod is ready, or is a running member of a group.
fn is_polled(pod: &Pod) -> bool {
    is_ready(pod) || is_replicated(pod) && has_started(pod) && pod.metadata.deletion_timestamp.is_none()
}

/// The address of a pod's admin port.
fn address(pod: &Pod) -> Option<SocketAddr> {
    let address: IpAddr = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
    Some(SocketAddr::new(address, ADMIN_PORT))
}

/// Fetches `/status` from the server at `address`. Fails if the server reports a store other than `store`.
async fn status(address: SocketAddr, path: &str, store: &str, round_trip: Duration) -> Result<Status, Failed> {
    let stream = tokio::time::timeout(CONNECT_LIMIT + round_trip, TcpStream::connect(address)).await??;
    let mut client = hyper::client::conn::http1::Builder::new();
    client.max_buf_size(RESPONSE_LIMIT_BYTES);
    let (mut sender, connection) = client.handshake(TokioIo::new(stream)).await?;
    let request = Request::get(path)
        .header(header::HOST, address.to_string())
        .header(header::CONNECTION, "close")
        .body(Empty::<Bytes>::new())?;
    let mut exchange = pin!(async {
        let response = sender.send_request(request).await?;
        if response.status() != StatusCode::OK {
            return Err(format!("it responded {}", response.status()).into());
        }
        let body = Limited::new(response.into_body(), RESPONSE_LIMIT_BYTES).collect().await?;
        Ok::<_, Failed>(body.to_bytes())
    });
    let body = tokio::select! {
        biased;
        body = &mut exchange => body?,
        // The connection has closed, but `exchange` must still read the buffered response.
        _ = connection => exchange.await?,
    };
    let status: Status = serde_json::from_slice(&body)?;
    match &status.store {
        // The address may belong to a pod of another store by now, because Kubernetes reuses pod addresses.
        Some(other) if other != store => Err(format!("it belongs to the store {other}").into()),
        _ if status.read_only.is_none() => Err("it is not a kvs-server".into()),
        _ => Ok(status),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// Polls a fake server that sends this response.
    async fn polled(response: String) -> Result<bool, String> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let served = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            // Ignore the error: the client closes the connection as soon as it has read enough.
            let _ = stream.write_all(response.as_bytes()).await;
            String::from_utf8(head).unwrap()
        });
        let result = status(address, STATUS, "shop/orders", Duration::ZERO).await;
        let result = result.map(|status| status.read_only.unwrap()).map_err(|error| error.to_string());
        let head = served.await.unwrap();
        assert!(head.starts_with("GET /status HTTP/1.1\r\n"), "{head}");
        assert!(!head.to_lowercase().contains("authorization"), "{head}");
        result
    }

    fn http(status: &str, body: &str) -> String {
        format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
    }

    #[tokio::test]
    async fn the_status_is_accepted_only_from_the_expected_store() {
        let status = |store: &str, read_only: bool| {
            http("200 OK", &format!("{{\"version\":\"1\",\"store\":{store},\"keys\":7,\"readOnly\":{read_only}}}\n"))
        };
        assert_eq!(polled(status("\"shop/orders\"", true)).await, Ok(true));
        assert_eq!(polled(status("\"shop/orders\"", false)).await, Ok(false));
        assert_eq!(polled(status("null", true)).await, Ok(true));
        let other = polled(status("\"shop/carts\"", true)).await.unwrap_err();
        assert!(other.contains("shop/carts"), "{other}");
    }

    #[tokio::test]
    async fn invalid_responses_are_errors() {
        for response in [
            http("503 Service Unavailable", "starting\n"),
            http("302 Found", ""),
            http("200 OK", "ok\n"),
            http("200 OK", "{\"readOnly\":\"yes\"}"),
            http("200 OK", "{\"version\":\"0.0.9\"}"),
            http("200 OK", &format!("{{\"readOnly\":true,\"more\":\"{}\"}}", "x".repeat(RESPONSE_LIMIT_BYTES))),
            "HTTP/1.1 200 OK\r\ncontent-length: 500\r\n\r\n{".to_owned(),
            "SSH-2.0-OpenSSH\r\n".to_owned(),
            String::new(),
        ] {
            assert!(polled(response.clone()).await.is_err(), "{response:?}");
        }
    }

    #[test]
    fn the_volume_state_changes_only_after_consecutive_responses() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let mut member = Member::new("u".into(), "orders-0".into(), address);
        let mut update =
            |responses: &[bool]| responses.iter().map(|full| member.update_volume(*full)).collect::<Vec<_>>();
        assert_eq!(update(&[true, false, true, true]), [false, false, false, true]);
        assert_eq!(update(&[false, false, false, true]), [false; 4]);
        assert_eq!(update(&[false, false, false, false]), [false, false, false, true]);
    }

    #[test]
    fn an_unready_pod_is_polled_only_if_it_belongs_to_a_group() {
        let member = crate::store::fixture::pod(0, "new", false);
        assert!(is_polled(&member));
        assert!(!is_polled(&Pod { spec: None, ..member }));
    }

    #[test]
    fn a_pod_is_polled_at_its_ip_address() {
        let pod = |ip: Option<&str>| {
            let mut pod = Pod::default();
            pod.status.get_or_insert_default().pod_ip = ip.map(str::to_owned);
            address(&pod).map(|address| address.to_string())
        };
        assert_eq!(pod(Some("10.1.2.3")).as_deref(), Some("10.1.2.3:9090"));
        assert_eq!(pod(Some("fd00::1")).as_deref(), Some("[fd00::1]:9090"));
        assert_eq!((pod(None), pod(Some("somewhere"))), (None, None));
    }
}
