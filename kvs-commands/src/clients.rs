//! Tracks the open RESP connections of a server, and describes them for `CLIENT LIST`.
//!
//! Invariants: a connection is listed until the last reference to its [`Client`] is dropped. Commands that access keys
//! never take the locks of this module.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Instant;

use kvs_protocol::resp::Version;

use crate::channels::{Channels, Subscriber};

/// The open connections, keyed by connection number.
#[derive(Debug, Default)]
pub struct Clients {
    open: Mutex<BTreeMap<u64, Weak<Client>>>,
    last: AtomicU64,
}

/// One connection.
#[derive(Debug)]
pub struct Client {
    /// The connection number. Numbers start at 1.
    pub number: u64,
    /// The remote (client) and local (server) addresses.
    addresses: Option<(SocketAddr, SocketAddr)>,
    began: Instant,
    names: Mutex<Names>,
    is_resp3: AtomicBool,
    /// A copy of the session's database, for `CLIENT LIST`.
    database: AtomicU8,
    is_blocked: AtomicBool,
    subscriber: OnceLock<Subscriber>,
    all: Weak<Clients>,
}

/// The names that a client sets with `HELLO` and `CLIENT`. Each is empty if unset.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) connection: Vec<u8>,
    pub(crate) library: Vec<u8>,
}

impl Clients {
    /// Registers a connection, with its remote and local addresses.
    #[must_use]
    pub fn add(self: &Arc<Self>, addresses: Option<(SocketAddr, SocketAddr)>) -> Arc<Client> {
        let client = Arc::new(Client {
            number: self.last.fetch_add(1, Ordering::Relaxed) + 1,
            addresses,
            began: Instant::now(),
            names: Mutex::default(),
            is_resp3: AtomicBool::new(false),
            database: AtomicU8::new(0),
            is_blocked: AtomicBool::new(false),
            subscriber: OnceLock::new(),
            all: Arc::downgrade(self),
        });
        self.lock().insert(client.number, Arc::downgrade(&client));
        client
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<Client>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Client {
    /// The version of RESP in which the client receives replies.
    pub fn version(&self) -> Version {
        if self.is_resp3.load(Ordering::Relaxed) { Version::Three } else { Version::Two }
    }

    /// The name of the client's library; empty if the client has not sent one.
    pub fn library(&self) -> Vec<u8> {
        self.names().library.clone()
    }

    /// The port on which the client has reached the server.
    pub fn server_port(&self) -> Option<u16> {
        self.addresses.map(|(_, server)| server.port())
    }

    /// The subscriptions; `None` until the client sends a command about them.
    #[inline]
    pub fn subscriber(&self) -> Option<&Subscriber> {
        self.subscriber.get()
    }

    /// Records whether the client waits in a blocking command.
    pub fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Ordering::Relaxed);
    }

    pub(crate) fn subscriber_of(&self, channels: &Arc<Channels>) -> &Subscriber {
        self.subscriber.get_or_init(|| Subscriber::new(self.number, Arc::clone(channels)))
    }

    /// Whether the client may send only commands about subscriptions, because it has subscribed in RESP2.
    #[inline]
    pub(crate) fn only_listens(&self) -> bool {
        self.subscriber().is_some_and(Subscriber::is_subscribed) && self.version() == Version::Two
    }

    pub(crate) fn set_version(&self, version: Version) {
        self.is_resp3.store(version == Version::Three, Ordering::Relaxed);
    }

    pub(crate) fn set_database(&self, database: u8) {
        self.database.store(database, Ordering::Relaxed);
    }

    pub(crate) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes the connection in the format of `CLIENT LIST`, with `command` as its last command. Older client
    /// libraries require every numeric field, so the fields that this server does not track get fixed values.
    pub(crate) fn describe(&self, command: &str) -> String {
        let (id, age, db) = (self.number, self.began.elapsed().as_secs(), self.database.load(Ordering::Relaxed));
        let (addr, laddr) = self.addresses.map(|(client, server)| (client.to_string(), server.to_string())).unzip();
        let (addr, laddr) = (addr.unwrap_or_default(), laddr.unwrap_or_default());
        let [sub, psub, ssub] = self.subscriber().map(Subscriber::counts).unwrap_or_default();
        let flags = match (sub + psub + ssub > 0, self.is_blocked.load(Ordering::Relaxed)) {
            (false, false) => "N",
            (false, true) => "b",
            (true, false) => "P",
            (true, true) => "Pb",
        };
        let Names { connection, library } = &*self.names();
        let (name, library, resp) = (connection.escape_ascii(), library.escape_ascii(), self.version().number());
        format!(
            "id={id} addr={addr} laddr={laddr} name={name} age={age} idle=0 flags={flags} db={db} sub={sub} \
             psub={psub} ssub={ssub} multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0 cmd={command} \
             resp={resp} lib-name={library}\n"
        )
    }

    /// Describes all connections of the server. Other connections show `NULL` as their last command, because the server
    /// does not track it.
    pub(crate) fn describe_all(&self, command: &str) -> String {
        let Some(all) = self.all.upgrade() else { return self.describe(command) };
        // Release the lock before dropping any client. Dropping the last reference to a client locks the list, which
        // would deadlock.
        let clients: Vec<Arc<Self>> = all.lock().values().filter_map(Weak::upgrade).collect();
        let describe = |client: Arc<Self>| client.describe(if client.number == self.number { command } else { "NULL" });
        clients.into_iter().map(describe).collect()
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some(all) = self.all.upgrade() {
            all.lock().remove(&self.number);
        }
    }
}
