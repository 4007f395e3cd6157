//! Tracks the open RESP connections of a server, and describes them for `CLIENT LIST`.
//!
//! Invariants: a connection is listed until the last reference to its [`Client`] is dropped. Commands that access keys
//! take a lock of this module only if their client tracks keys.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::Waker;
use std::time::Instant;

use kvs_protocol::resp::Version;

use crate::channels::tracker::{Mode, Options, Tracker};
use crate::channels::tracking::Receiver;
use crate::channels::{Channels, Inbox, Subscriber, Topic};
use crate::registrations::Registrations;
use crate::rights::Rights;
use crate::scope::Scope;
use crate::shards::Shards;
use crate::statistics::{CommandId, Statistics};
use crate::value::Result;

/// The field of `CLIENT LIST` that Redis does not have.
pub(crate) const TOKEN_NAME: &str = "token-name";
/// The fields of `CLIENT LIST` for the [`Totals`], with the names of Valkey.
const TOTALS: [&str; 3] = ["tot-net-in", "tot-net-out", "tot-cmds"];

/// The traffic of a connection since it began.
#[derive(Debug, Clone, Copy)]
pub struct Totals {
    /// The size of its requests.
    pub received_bytes: u64,
    /// The size of its replies and messages.
    pub sent_bytes: u64,
    /// The number of its commands.
    pub commands: u64,
}

/// The open connections, and the commands of all connections.
#[derive(Debug, Default)]
pub struct Clients {
    open: Mutex<BTreeMap<u64, Weak<Client>>>,
    /// The last number that [`add`](Self::add) has given out.
    last: AtomicU64,
    /// The calls of each command.
    pub statistics: Statistics,
    /// The memory that the connections keep between their requests.
    pub registrations: Arc<Registrations>,
    shards: Option<Arc<Shards>>,
}

/// One connection.
#[derive(Debug)]
pub struct Client {
    /// The number under which the server logs the connection.
    pub number: u64,
    /// A random number, which also tells the connection from those of other members.
    pub id: u64,
    /// The remote (client) and local (server) addresses.
    addresses: Option<(SocketAddr, SocketAddr)>,
    began: Instant,
    names: Mutex<Names>,
    token_name: Mutex<Option<Arc<str>>>,
    is_resp3: AtomicBool,
    /// The rights that the inboxes have. Taken before the locks of the subscriber and of the inboxes.
    rights: Mutex<Rights>,
    /// Copies of the session's state, for `CLIENT LIST`. `queued` is -1 outside of a transaction.
    database: AtomicU8,
    last_command: AtomicU32,
    queued: AtomicI64,
    /// When the client last sent something, in seconds after `began`.
    active_at_s: AtomicU64,
    /// The unread input, the unsent output, and all memory of the connection, in bytes.
    memory: [AtomicUsize; 3],
    /// In the order of [`TOTALS`].
    totals: [AtomicU64; 3],
    is_blocked: AtomicBool,
    is_monitoring: AtomicBool,
    /// The number of the connection that has killed this one; 0 if none has.
    killed_by: AtomicU64,
    connection: Waker,
    subscriber: OnceLock<Subscriber>,
    tracker: Mutex<Option<Tracker>>,
    /// Whether there is a tracker that needs the keys of each read.
    tracks_reads: AtomicBool,
    invalidations: OnceLock<Arc<Inbox>>,
    pub(crate) all: Arc<Clients>,
}

/// The names that a client sets with `HELLO` and `CLIENT`. Each is empty if unset.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) connection: Vec<u8>,
    pub(crate) library: Vec<u8>,
    pub(crate) library_version: Vec<u8>,
}

impl Clients {
    /// No connections yet, and counters for the commands with these names.
    #[must_use]
    pub fn new(commands: impl Iterator<Item = &'static str>, shards: Option<Arc<Shards>>) -> Arc<Self> {
        Arc::new(Self { statistics: Statistics::new(commands), shards, ..Self::default() })
    }

    /// Registers a connection under the next number, with its remote and local addresses.
    #[must_use]
    pub fn add(self: &Arc<Self>, addresses: Option<(SocketAddr, SocketAddr)>) -> Arc<Client> {
        self.add_numbered(self.last.fetch_add(1, Relaxed) + 1, addresses, Waker::noop().clone())
    }

    /// Like [`add`](Self::add), with the caller's number. `connection` is woken when the client is killed.
    #[must_use]
    pub fn add_numbered(
        self: &Arc<Self>,
        number: u64,
        addresses: Option<(SocketAddr, SocketAddr)>,
        connection: Waker,
    ) -> Arc<Client> {
        let client = Arc::new(Client {
            number,
            id: kvs_engine::random_id(),
            addresses,
            began: Instant::now(),
            names: Mutex::default(),
            token_name: Mutex::default(),
            is_resp3: AtomicBool::new(false),
            rights: Rights::of(Scope::ALL).into(),
            database: 0.into(),
            last_command: CommandId::NONE.0.into(),
            queued: (-1).into(),
            active_at_s: 0.into(),
            memory: Default::default(),
            totals: Default::default(),
            is_blocked: AtomicBool::new(false),
            is_monitoring: AtomicBool::new(false),
            killed_by: 0.into(),
            connection,
            subscriber: OnceLock::new(),
            tracker: Mutex::default(),
            tracks_reads: AtomicBool::new(false),
            invalidations: OnceLock::new(),
            all: Arc::clone(self),
        });
        self.lock().insert(number, Arc::downgrade(&client));
        client
    }

    /// Ends the subscriptions to the shard channels that belong to other shards, as Redis Cluster does.
    pub fn end_foreign_subscriptions(&self) {
        let Some(shards) = &self.shards else { return };
        for client in self.list() {
            let Some(subscriber) = client.subscriber() else { continue };
            let names = subscriber.names_of(Topic::Shard);
            let foreign: Vec<_> =
                names.iter().map(Vec::as_slice).filter(|it| shards.check_owner(it).is_err()).collect();
            if !foreign.is_empty() {
                subscriber.unsubscribe("sunsubscribe", Topic::Shard, &foreign, client.version(), None);
            }
        }
    }

    /// The [ids](Client::id) of the open connections.
    #[must_use]
    pub fn ids(&self) -> Vec<u64> {
        self.list().iter().map(|client| client.id).collect()
    }

    /// The connections that were not killed, oldest first.
    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        // Release the lock before dropping any client. Dropping the last reference to a client locks the list, which
        // would deadlock.
        let mut clients: Vec<Arc<Client>> = self.lock().values().filter_map(Weak::upgrade).collect();
        clients.retain(|client| client.killed_by().is_none());
        clients
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<Client>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Client {
    /// The version of RESP in which the client receives replies.
    pub fn version(&self) -> Version {
        if self.is_resp3.load(Relaxed) { Version::Three } else { Version::Two }
    }

    /// The name of the connection; empty if the client has not sent one.
    pub fn name(&self) -> String {
        self.names().connection.escape_ascii().to_string()
    }

    /// Records the name of the client's token, for `CLIENT LIST`.
    pub fn set_token_name(&self, name: Option<Arc<str>>) {
        *self.token_name.lock().unwrap_or_else(PoisonError::into_inner) = name;
    }

    /// The name of the client's library; empty if the client has not sent one.
    pub fn library(&self) -> Vec<u8> {
        self.names().library.clone()
    }

    /// The port on which the client has reached the server.
    pub fn server_port(&self) -> Option<u16> {
        self.server_address().map(|server| server.port())
    }

    /// The address of the client. A connection in memory has the unspecified one.
    pub(crate) fn address(&self) -> SocketAddr {
        self.addresses.map_or((Ipv4Addr::UNSPECIFIED, 0).into(), |(client, _)| client)
    }

    pub(crate) fn server_address(&self) -> Option<SocketAddr> {
        self.addresses.map(|(_, server)| server)
    }

    /// `None` unless the server serves cluster clients.
    #[inline]
    pub(crate) fn shards(&self) -> Option<&Shards> {
        self.all.shards.as_deref()
    }

    /// The subscriptions; `None` until the client sends a command about them.
    #[inline]
    pub fn subscriber(&self) -> Option<&Subscriber> {
        self.subscriber.get()
    }

    /// The pushes about keys that have changed; `None` until the connection is to receive some.
    #[inline]
    pub fn invalidations(&self) -> Option<&Inbox> {
        self.invalidations.get().map(|inbox| &**inbox)
    }

    /// How invalidations reach this connection.
    pub(crate) fn receiver(&self) -> Receiver {
        if self.version() == Version::Two {
            return Receiver::Subscriber(self.number);
        }
        let rights = self.lock_rights();
        let inbox = Arc::clone(self.invalidations.get_or_init(Arc::default));
        inbox.set_rights(&rights);
        // The connection must begin to watch its new inbox.
        self.connection.wake_by_ref();
        Receiver::Pushes(inbox)
    }

    /// Begins to track, or changes the options. After an error, the connection tracks as before.
    pub(crate) fn track(&self, new: impl FnOnce() -> Tracker, options: Options, receiver: Receiver) -> Result<()> {
        let tracks_reads = options.mode != Mode::Broadcast;
        let mut tracker = self.tracker();
        if let Some(tracker) = &mut *tracker {
            tracker.set(options, receiver, &self.all.registrations)?;
        } else {
            let mut first = new();
            first.set(options, receiver, &self.all.registrations)?;
            *tracker = Some(first);
        }

        self.tracks_reads.store(tracks_reads, Relaxed);
        Ok(())
    }

    pub(crate) fn end_tracking(&self) {
        self.tracks_reads.store(false, Relaxed);
        self.tracker().take();
    }

    #[inline]
    pub(crate) fn tracks_reads(&self) -> bool {
        self.tracks_reads.load(Relaxed)
    }

    pub(crate) fn tracking_options(&self) -> Option<Options> {
        self.tracker().as_ref().map(|tracker| tracker.options.clone())
    }

    /// The connection that gets the invalidations: 0 for this one, and -1 without tracking.
    pub(crate) fn redirection(&self) -> i64 {
        self.tracker().as_ref().map_or(-1, |tracker| tracker.options.redirect.unwrap_or(0).cast_signed())
    }

    pub(crate) fn tracker(&self) -> MutexGuard<'_, Option<Tracker>> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records whether the client waits in a blocking command.
    pub fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.store(is_blocked, Relaxed);
    }

    /// Records that the client has sent something.
    #[inline]
    pub fn set_active(&self, now: Instant) {
        self.active_at_s.store(now.duration_since(self.began).as_secs(), Relaxed);
    }

    /// Records the unread input, the unsent output, and all memory of the connection, in bytes.
    #[inline]
    pub fn set_memory(&self, bytes: [usize; 3]) {
        self.memory.iter().zip(bytes).for_each(|(field, bytes)| field.store(bytes, Relaxed));
    }

    /// Records the traffic of the connection.
    #[inline]
    pub fn set_totals(&self, Totals { received_bytes, sent_bytes, commands }: Totals) {
        for (field, total) in self.totals.iter().zip([received_bytes, sent_bytes, commands]) {
            field.store(total, Relaxed);
        }
    }

    /// Whether the client has sent `MONITOR` since its last `RESET`.
    pub fn is_monitoring(&self) -> bool {
        self.is_monitoring.load(SeqCst)
    }

    pub(crate) fn set_monitoring(&self, is_monitoring: bool) {
        self.is_monitoring.store(is_monitoring, SeqCst);
    }

    /// Limits the messages, notifications and invalidations that the client receives.
    pub fn set_rights(&self, rights: &Rights) {
        let mut own = self.lock_rights();
        if *own == *rights {
            return;
        }
        own.clone_from(rights);
        self.subscriber().inspect(|subscriber| subscriber.set_rights(rights));
        self.invalidations().inspect(|inbox| inbox.set_rights(rights));
    }

    /// The number of the connection whose `CLIENT KILL` has named this one.
    #[inline]
    pub fn killed_by(&self) -> Option<u64> {
        Some(self.killed_by.load(SeqCst)).filter(|number| *number != 0)
    }

    pub(crate) fn kill(&self, killer: u64) {
        self.killed_by.store(killer, SeqCst);
        self.connection.wake_by_ref();
    }

    /// Whether the client may see no more than a client with these rights.
    pub(crate) fn is_within(&self, rights: &Rights) -> bool {
        rights.cover(&self.lock_rights())
    }

    fn lock_rights(&self) -> MutexGuard<'_, Rights> {
        self.rights.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn subscriber_of(&self, channels: &Arc<Channels>) -> &Subscriber {
        let (all, rights) = (&self.all.registrations, self.lock_rights());
        self.subscriber.get_or_init(|| Subscriber::new(self.number, Arc::clone(channels), Arc::clone(all), &rights))
    }

    /// Whether the client may send only commands about subscriptions, because it has subscribed in RESP2.
    #[inline]
    pub(crate) fn only_listens(&self) -> bool {
        self.subscriber().is_some_and(Subscriber::is_subscribed) && self.version() == Version::Two
    }

    pub(crate) fn set_version(&self, version: Version) {
        self.is_resp3.store(version == Version::Three, Relaxed);
    }

    pub(crate) fn set_database(&self, database: u8) {
        self.database.store(database, Relaxed);
    }

    /// Records the command that was read last, and the number of commands in an open transaction.
    #[inline]
    pub(crate) fn set_command(&self, command: CommandId, queued: Option<usize>) {
        self.last_command.store(command.0, Relaxed);
        self.queued.store(queued.and_then(|count| count.try_into().ok()).unwrap_or(-1), Relaxed);
    }

    pub(crate) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The fields of `CLIENT LIST`. Older client libraries require every numeric field, so those of buffers that this
    /// server does not have are 0.
    pub(crate) fn fields(&self) -> Vec<(&'static str, String)> {
        let (addr, laddr) = self.addresses.map(|(client, server)| (client.to_string(), server.to_string())).unzip();
        let [sub, psub, ssub] = self.subscriber().map(Subscriber::counts).unwrap_or_default();
        let [input, output, total] = self.memory.each_ref().map(|bytes| bytes.load(Relaxed));
        let (age, queued) = (self.began.elapsed().as_secs(), self.queued.load(Relaxed));
        let flags = [
            (self.is_monitoring(), 'O'),
            (sub + psub + ssub > 0, 'P'),
            (queued >= 0, 'x'),
            (self.is_blocked.load(Relaxed), 'b'),
        ];
        let flags: String = flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).collect();
        let command = self.all.statistics.name_of(CommandId(self.last_command.load(Relaxed)));
        let Names { connection, library, library_version } = &*self.names();
        let mut fields = vec![
            ("id", self.number.to_string()),
            ("addr", addr.unwrap_or_default()),
            ("laddr", laddr.unwrap_or_default()),
            ("fd", "-1".into()),
            ("name", connection.escape_ascii().to_string()),
            ("age", age.to_string()),
            ("idle", age.saturating_sub(self.active_at_s.load(Relaxed)).to_string()),
            ("flags", if flags.is_empty() { "N".into() } else { flags }),
            ("db", self.database.load(Relaxed).to_string()),
            ("sub", sub.to_string()),
            ("psub", psub.to_string()),
            ("ssub", ssub.to_string()),
            ("multi", queued.to_string()),
            ("qbuf", input.to_string()),
            ("qbuf-free", "0".into()),
            ("argv-mem", "0".into()),
            ("multi-mem", "0".into()),
            ("rbs", "0".into()),
            ("rbp", "0".into()),
            ("obl", "0".into()),
            ("oll", "0".into()),
            ("omem", output.to_string()),
            ("tot-mem", total.to_string()),
            ("events", "r".into()),
            ("cmd", command.unwrap_or("NULL").into()),
            ("user", "default".into()),
            ("redir", self.redirection().to_string()),
            ("resp", self.version().number().to_string()),
            ("lib-name", library.escape_ascii().to_string()),
            ("lib-ver", library_version.escape_ascii().to_string()),
        ];
        fields.extend(TOTALS.into_iter().zip(self.totals.iter().map(|total| total.load(Relaxed).to_string())));
        let token_name = self.token_name.lock().unwrap_or_else(PoisonError::into_inner);
        fields.extend(token_name.as_deref().map(|name| (TOKEN_NAME, name.to_owned())));
        fields
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.all.lock().remove(&self.number);
    }
}
