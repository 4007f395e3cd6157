//! Tracks the open RESP connections of a server, and describes them for `CLIENT LIST`.
//!
//! Invariants: a connection is listed until the last reference to its [`Client`] is dropped. Commands that access keys
//! never take the locks of this module.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use crate::resp::version::Version;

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
    pub(super) number: u64,
    /// The remote (client) and local (server) addresses.
    addresses: Option<(SocketAddr, SocketAddr)>,
    began: Instant,
    names: Mutex<Names>,
    all: Weak<Clients>,
}

/// The attributes that a client sets with `HELLO` and `CLIENT`.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// The name of the connection; empty if unset.
    pub(super) name: Vec<u8>,
    /// The name of the client library; empty if unset.
    pub(super) library: Vec<u8>,
    pub(super) version: Version,
}

impl Clients {
    /// Registers a connection, with its remote and local addresses.
    #[must_use]
    pub fn add(self: &Arc<Self>, addresses: Option<(SocketAddr, SocketAddr)>) -> Arc<Client> {
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let mut client = Client::new(number);
        (client.addresses, client.all) = (addresses, Arc::downgrade(self));
        let client = Arc::new(client);
        self.lock().insert(number, Arc::downgrade(&client));
        client
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<Client>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Client {
    /// A connection that is not registered in [`Clients`].
    pub(super) fn new(number: u64) -> Self {
        Self { number, addresses: None, began: Instant::now(), names: Mutex::default(), all: Weak::new() }
    }

    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes the connection in the format of `CLIENT LIST`, with `command` as its last command. Older client
    /// libraries require every numeric field, so the fields that this server does not track get fixed values.
    pub(super) fn describe(&self, command: &str) -> String {
        let (id, age) = (self.number, self.began.elapsed().as_secs());
        let (addr, laddr) = self.addresses.map(|(client, server)| (client.to_string(), server.to_string())).unzip();
        let (addr, laddr) = (addr.unwrap_or_default(), laddr.unwrap_or_default());
        let Names { name, library, version } = &*self.names();
        let (name, library, resp) = (name.escape_ascii(), library.escape_ascii(), version.number());
        format!(
            "id={id} addr={addr} laddr={laddr} name={name} age={age} idle=0 flags=N db=0 sub=0 psub=0 multi=-1 qbuf=0 \
             qbuf-free=0 argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0 cmd={command} resp={resp} lib-name={library}\n"
        )
    }

    /// Describes all connections of the server. Other connections show `NULL` as their last command, because the server
    /// does not track it.
    pub(super) fn describe_all(&self, command: &str) -> String {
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
