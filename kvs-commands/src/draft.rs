//! `Draft` gives a command the keys of the store. No other request changes them while the command runs, and the engine
//! stores the command's changes as one atomic step.
//!
//! Invariant: a command reaches only the keys that its client's token permits. Each method passes its key through
//! `Draft::permitted`, and each list leaves out the other names.

use std::collections::BTreeSet;

use kvs_engine::collection::{self, Hash, List, Set, SortedSet, Stream, TRIMMED_FIELDS};
use kvs_engine::database::{DatabaseStats, OWN, is_internal, split};
use kvs_engine::flushes::Flush;
use kvs_engine::{
    Action, ChangedKey, Content, Error, Expected, Held, KeyPage, Kind, OpenString, Operation, Outcome, Source as _,
};
use kvs_protocol::channels::KEYSPACE;

use crate::args::Key;
use crate::channels::Channels;
use crate::channels::notifications::{Classes, Notification};
use crate::credit::Taken;
use crate::lua::Scripts;
use crate::rights::{Rights, UNLIMITED};
use crate::traffic::ScriptCalls;
use crate::value::{Result, Value};

/// Runs a command that a script calls.
pub(crate) type Call = fn(&mut Draft, &mut Caller, &[&[u8]]) -> Result<Value>;

/// The state of a running script.
pub(crate) struct Caller {
    /// The selected database. A script's `SELECT` lasts until the script ends.
    pub(crate) database: u8,
    pub(crate) is_read_only: bool,
    /// The error of the last call that Redis would have run.
    pub(crate) unsupported: Option<String>,
    /// With shards, the slots of the script's declared keys. `None` once the script was counted for leaving them.
    pub(crate) slots: Option<BTreeSet<u16>>,
}

/// A working copy of the store.
pub(crate) struct Draft<'a, 's> {
    keys: &'a mut kvs_engine::Draft<'s>,
    pub(crate) scripts: &'a Scripts,
    /// The subscriptions that `PUBLISH` counts.
    pub(crate) channels: Option<&'a Channels>,
    /// The keyspace notifications that subscribers may wait for.
    pub(crate) notified: Classes,
    /// The limits of the client's token.
    pub(crate) rights: &'a Rights,
    /// `None` unless a client monitors.
    pub(crate) script_calls: Option<&'a ScriptCalls<'a>>,
    /// Records the commands of a batch.
    pub(crate) taken: Option<&'a Taken>,
    /// A pointer, because the table of commands depends on this module.
    pub(crate) call: Call,
}

impl<'a, 's> Draft<'a, 's> {
    pub(crate) fn new(keys: &'a mut kvs_engine::Draft<'s>, scripts: &'a Scripts, call: Call) -> Self {
        let notified = Classes::default();
        Self { keys, scripts, channels: None, notified, rights: &UNLIMITED, script_calls: None, taken: None, call }
    }

    /// The stored form of a key, if the client may use the key.
    #[inline]
    fn permitted<'k>(&self, key: &'k Key) -> Result<&'k [u8]> {
        if self.rights.limit_keys() {
            self.rights.check_key(split(key.stored()).0, key.name())?;
        }
        Ok(key.stored())
    }

    /// The time of the command, in milliseconds since 1970. It stays the same during a transaction or a script.
    pub(crate) fn now(&self) -> u64 {
        self.keys.now()
    }

    /// The value and expiry of a key of any type.
    pub(crate) fn get(&mut self, key: &Key) -> Result<Option<Held>> {
        let key = self.permitted(key)?;
        Ok(self.keys.get(key)?)
    }

    /// Like [`get`](Self::get), but may leave out the value.
    pub(crate) fn peek(&mut self, key: &Key) -> Result<Option<Held>> {
        let key = self.permitted(key)?;
        Ok(self.keys.peek(key)?)
    }

    pub(crate) fn exists(&mut self, key: &Key) -> Result<bool> {
        Ok(self.peek(key)?.is_some())
    }

    /// The value and expiry of a string.
    pub(crate) fn string(&mut self, key: &Key) -> Result<Option<Held>> {
        match self.get(key)? {
            Some(held) if held.kind != Kind::String => Err(Error::WrongType.into()),
            held => Ok(held),
        }
    }

    /// The value of a string.
    pub(crate) fn value(&mut self, key: &Key) -> Result<Option<Vec<u8>>> {
        Ok(self.string(key)?.map(|held| held.value))
    }

    /// The string in a key, for a command that reads only a part of it.
    pub(crate) fn open_string(&mut self, key: &Key) -> Result<OpenString<'_, 's>> {
        let key = self.permitted(key)?;
        Ok(OpenString::open(self.keys, key)?)
    }

    /// Passes the string in a key to `change`, which saves it if it has changed.
    pub(crate) fn change_string<T>(&mut self, key: &Key, change: impl FnOnce(OpenString) -> Result<T>) -> Result<T> {
        self.check_key(key.stored())?;
        let result = change(self.open_string(key)?)?;
        self.keys.check_size()?;
        Ok(result)
    }

    /// The hash in a key, which is empty if the key is missing. The hash writes each change to this draft. Some of
    /// its expired fields are removed first.
    pub(crate) fn hash(&mut self, key: &Key) -> Result<Hash<'_, 's>> {
        let key = self.permitted(key)?;
        let mut hash = Hash::open(self.keys, key)?;
        if hash.has_hidden() {
            hash.trim(TRIMMED_FIELDS)?;
        }
        Ok(hash)
    }

    /// See [`WriteRules::watch`](kvs_engine::WriteRules::watch).
    pub(crate) fn watch(&self, key: &Key) -> Result<u64> {
        let key = self.permitted(key)?;
        Ok(self.keys.stamps.watch(key))
    }

    /// See [`kvs_engine::Draft::is_flushing`].
    pub(crate) fn is_flushing(&self, database: Option<u8>) -> bool {
        self.keys.is_flushing(database)
    }

    /// See [`kvs_engine::Draft::begin_flush`].
    pub(crate) fn begin_flush(&mut self, flush: Flush) -> Result<Option<u64>> {
        Ok(self.keys.begin_flush(flush)?)
    }

    /// See [`kvs_engine::Draft::touch`].
    pub(crate) fn touch(&mut self, key: &Key) {
        if let Ok(key) = self.permitted(key) {
            self.keys.touch(key);
        }
    }

    /// The version that `WATCH` compares.
    pub(crate) fn version(&mut self, key: &Key) -> Result<u64> {
        let key = self.permitted(key)?;
        Ok(collection::trimmed_version(self.keys, key)?)
    }

    /// See [`collection::content_version`].
    pub(crate) fn content_version(&mut self, key: &Key) -> Result<u64> {
        let key = self.permitted(key)?;
        Ok(collection::content_version(self.keys, key)?)
    }

    /// Like [`hash`](Self::hash), for a list.
    pub(crate) fn list(&mut self, key: &Key) -> Result<List<'_, 's>> {
        let key = self.permitted(key)?;
        Ok(List::open(self.keys, key)?)
    }

    /// Like [`hash`](Self::hash), for a set.
    pub(crate) fn set(&mut self, key: &Key) -> Result<Set<'_, 's>> {
        let key = self.permitted(key)?;
        Ok(Set::open(self.keys, key)?)
    }

    /// Like [`hash`](Self::hash), for a sorted set.
    pub(crate) fn sorted_set(&mut self, key: &Key) -> Result<SortedSet<'_, 's>> {
        let key = self.permitted(key)?;
        Ok(SortedSet::open(self.keys, key)?)
    }

    /// Like [`hash`](Self::hash), for a stream.
    pub(crate) fn stream(&mut self, key: &Key) -> Result<Stream<'_, 's>> {
        let key = self.permitted(key)?;
        Ok(Stream::open(self.keys, key)?)
    }

    /// The type of a key; `None` if it is missing.
    pub(crate) fn kind(&mut self, key: &Key) -> Result<Option<Kind>> {
        Ok(self.peek(key)?.map(|held| held.kind))
    }

    /// Passes the name of every key of a database to `visit`. May also pass a missing key, and a key twice.
    pub(crate) fn visit_names(&mut self, database: u8, mut visit: impl FnMut(&[u8])) -> Result<()> {
        let rights = self.rights;
        Ok(self.keys.visit_keys(database, &mut |stored| match split(stored) {
            (found, name) if found == database && !is_internal(stored) && rights.permit_key(database, name) => {
                visit(name)
            }
            _ => {}
        })?)
    }

    /// The names of the existing keys of a database that are wanted, in ascending order.
    pub(crate) fn names(&mut self, database: u8, is_wanted: impl Fn(&[u8]) -> bool) -> Result<Vec<Vec<u8>>> {
        let mut listed = BTreeSet::new();
        self.visit_names(database, |name| listed.extend(is_wanted(name).then(|| name.to_vec())))?;

        let mut existing = Vec::new();
        for name in listed {
            existing.extend(self.kind_of(database, &name)?.map(|_| name));
        }
        Ok(existing)
    }

    /// The number of keys in a database; `None` if the caller must [read them](Self::measure_database).
    pub(crate) fn count_keys(&mut self, database: u8) -> Result<Option<u64>> {
        Ok(self.keys.count_keys(database)?)
    }

    /// See [`kvs_engine::Draft::measure_database`].
    pub(crate) fn measure_database(&mut self, database: u8) -> Result<DatabaseStats> {
        Ok(self.keys.measure_database(database)?)
    }

    /// The names in one page of a database, and the next cursor; `None` if the engine has no such pages.
    pub(crate) fn page_of_names(&mut self, database: u8, cursor: u64, count: usize) -> Result<Option<KeyPage>> {
        let Some((keys, next)) = self.keys.page_of_keys(database, cursor, count)? else { return Ok(None) };
        let names = keys.iter().map(|stored| split(stored).1).filter(|name| self.rights.permit_key(database, name));
        Ok(Some((names.map(<[u8]>::to_vec).collect(), next)))
    }

    /// Like [`kind`](Self::kind), for the name of a key.
    pub(crate) fn kind_of(&mut self, database: u8, name: &[u8]) -> Result<Option<Kind>> {
        self.kind(&Key::new(database, name))
    }

    /// Fails if the slot of a name belongs to another shard, because the engine then refuses to read such a key.
    pub(crate) fn check_slot(&mut self, name: &[u8]) -> Result<()> {
        self.keys.peek(name)?;
        Ok(())
    }

    /// Gives an existing key of any type another name, and replaces a key with that name.
    pub(crate) fn rename(&mut self, from: &Key, to: &Key) -> Result<()> {
        let from = self.permitted(from)?;
        let to = self.permitted(to)?;
        Ok(collection::rename(self.keys, from, to)?)
    }

    /// Like [`rename`](Self::rename), but keeps the original.
    pub(crate) fn copy(&mut self, from: &Key, to: &Key) -> Result<()> {
        let from = self.permitted(from)?;
        let to = self.permitted(to)?;
        Ok(collection::copy(self.keys, from, to)?)
    }

    /// Sends a message to the subscribers of a channel, once the draft's changes are durable.
    pub(crate) fn publish(&mut self, channel: Vec<u8>, payload: Vec<u8>) -> Result<()> {
        self.keys.publish(channel, payload);
        Ok(self.keys.check_size()?)
    }

    /// Sends a keyspace notification about a stored key, if its class is wanted.
    pub(crate) fn notify(&mut self, class: u8, event: &str, key: &[u8]) -> Result<()> {
        if self.notified.is_empty() || !self.notified.has(class) {
            return Ok(());
        }
        self.publish(KEYSPACE.into(), Notification { class, event, key }.encode())
    }

    /// See [`collection::estimate_bytes`].
    pub(crate) fn estimate_bytes(&mut self, key: &Key, max_leaves: usize) -> Result<Option<u64>> {
        let key = self.permitted(key)?;
        Ok(collection::estimate_bytes(self.keys, key, max_leaves)?)
    }

    /// See [`collection::hash_seed`].
    pub(crate) fn hash_seed(&mut self, key: &Key) -> Result<Option<u64>> {
        let key = self.permitted(key)?;
        Ok(collection::hash_seed(self.keys, key)?)
    }

    /// Sets whether the next changes are possible on a full disk, because they add no data.
    pub(crate) fn may_use_reserve(&mut self, may: bool) {
        self.keys.may_use_reserve(may);
    }

    /// Stores a string. If its expiry is in the past, removes the key instead.
    pub(crate) fn put(&mut self, key: &Key, held: Held) -> Result<()> {
        let key = self.permitted(key)?;
        Ok(self.keys.put(key.to_vec(), held)?)
    }

    /// A value that belongs to the store itself. All keys must be locked.
    pub(crate) fn own(&mut self, name: &str) -> Result<Option<Content>> {
        Ok(self.keys.content(&[OWN, name.as_bytes()].concat())?)
    }

    /// Stores or removes such a [value](Self::own).
    pub(crate) fn put_own(&mut self, name: &str, value: Option<Vec<u8>>) -> Result<()> {
        Ok(self.keys.put_head([OWN, name.as_bytes()].concat(), value.map(|value| Held::new(value, None)))?)
    }

    /// Removes a key; returns whether it existed.
    pub(crate) fn remove(&mut self, key: &Key) -> Result<bool> {
        let key = self.permitted(key)?;
        Ok(self.keys.remove(key)?)
    }

    /// Changes a key by the rules that the JSON protocol uses too. Returns the resulting number, or whether the key was
    /// changed.
    pub(crate) fn update(&mut self, key: &Key, action: Action) -> Result<Value> {
        let key = self.permitted(key)?.to_vec();
        let operation = Operation::Update { key, condition: Expected::Anything, action };
        self.keys.limits().check_operation(&operation)?;
        let outcome = self.keys.apply(operation)?;
        self.keys.check_size()?;
        Ok(match outcome {
            Outcome::Number(number) => Value::Integer(number),
            outcome => Value::flag(outcome == Outcome::Stored(true)),
        })
    }

    /// Runs `work`, and undoes its changes if it fails.
    pub(crate) fn atomically<T>(&mut self, work: impl FnOnce(&mut Draft) -> Result<T>) -> Result<T> {
        let Self { scripts, channels, notified, rights, script_calls, taken, call, .. } = *self;
        self.keys.atomically(|keys| {
            work(&mut Draft { keys, scripts, channels, notified, rights, script_calls, taken, call })
        })
    }

    /// Like [`atomically`](Self::atomically), and also returns the keys that `work` has changed.
    pub(crate) fn listing_changes<T>(
        &mut self,
        work: impl FnOnce(&mut Draft) -> Result<T>,
    ) -> Result<(T, Vec<ChangedKey>)> {
        let Self { scripts, channels, notified, rights, script_calls, taken, call, .. } = *self;
        self.keys.listing_changes(|keys| {
            work(&mut Draft { keys, scripts, channels, notified, rights, script_calls, taken, call })
        })
    }

    /// Refuses a key that is longer than the limit.
    pub(crate) fn check_key(&self, stored: &[u8]) -> Result<()> {
        Ok(self.keys.limits().check_key(stored)?)
    }
}
