//! `Draft` is a working copy of a store. Requests read keys through the draft and change them in the draft. The engine
//! then stores the draft's [`Effects`] as one atomic step. The heads and nodes of collections stay parsed until then, so
//! each is parsed once and encoded once, however many commands change it.
//!
//! Invariants:
//! * a draft has one timestamp, so no key expires while a request runs;
//! * a draft reads unchanged keys from its [`Source`], which must not change meanwhile;
//! * after a failed read, or after too many changes, the changes of the request are never stored;
//! * when a collection is replaced, removed or expires, the same draft frees its pages or puts them into the trash.

mod changes;
mod content;
mod decimal;
mod operations;
mod source;

use std::collections::BTreeMap;
use std::hash::Hasher as _;
use std::rc::Rc;

use siphasher::sip::SipHasher13;

use changes::Changes;
pub(crate) use content::{Collection, Content, ContentChange};
pub use decimal::sum as decimal_sum;
pub use source::{Change, Held, KeyPage, KnownSource, Listed, Paged, Source};
pub(crate) use source::{check_listed, collect_listed};

use crate::database::{is_internal, split};
use crate::error::{Error, Result};
use crate::head::node::Node;
use crate::head::{disposal_of, parse_head};
use crate::kind::{Kind, WRONG_TYPE};
use crate::limits::{Limits, ProgramLimits, check};

/// The maximum number of unchanged heads and nodes that stay parsed. It holds the upper levels of a round's trees.
const MAX_PARSED: usize = 512;

/// What an engine must store for a draft.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Effects {
    /// The changes in ascending key order. They include a removal for each expired key that was read, so that a key
    /// can't reappear after it was reported as missing.
    pub changes: Vec<Change>,
    /// Whether the request has changed a key. The removal of an expired key does not count.
    pub is_changed: bool,
    /// The expired keys that were read.
    pub expired: Vec<Vec<u8>>,
    /// The channel and the payload of each published message, in order.
    pub messages: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether a full disk must refuse the changes. Otherwise, they may use the space that is reserved for removals.
    pub needs_space: bool,
    /// Whether the client has credit on a full disk. Its changes may then use half of the reserve.
    #[doc(hidden)]
    pub is_upkeep: bool,
}

/// A key that was written or removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedKey {
    /// The stored key.
    pub key: Vec<u8>,
    /// Whether the key existed before.
    pub existed: bool,
    /// Whether the key exists now.
    pub exists: bool,
}

/// The changes of one request or of a round, on top of a store.
pub struct Draft<'a> {
    source: &'a mut dyn Source,
    changes: Changes,
    /// Heads and nodes as the source has them.
    parsed: BTreeMap<Vec<u8>, Content>,
    request: Request,
    may_use_reserve: bool,
    /// Whether the draft puts the pages of the collections that it removes into the trash.
    adds_trash: bool,
    /// Whether the source or the changes may have a collection.
    may_have_collections: bool,
    limits: Limits,
    now: u64,
}

/// The state of the running request, beside its changes. Most fields become those of its [`Effects`].
#[derive(Default)]
pub(crate) struct Request {
    pub(crate) is_changed: bool,
    pub(crate) expired: Vec<Vec<u8>>,
    pub(crate) messages: Vec<(Vec<u8>, Vec<u8>)>,
    pub(crate) needs_space: bool,
    pub(crate) is_upkeep: bool,
    pub(crate) hands_out: bool,
    message_bytes: usize,
    /// Why the changes must not be stored.
    failure: Option<Error>,
    limits: ProgramLimits,
    /// The memory of the elements that the running command has loaded, in bytes.
    result_bytes: usize,
}

impl Request {
    /// Whether the request has changed a key or has published a message.
    pub(crate) fn has_effect(&self) -> bool {
        self.is_changed || !self.messages.is_empty()
    }

    fn check(&self) -> Result<()> {
        self.failure.clone().filter(|_| self.has_effect()).map_or(Ok(()), Err)
    }
}

impl<'a> Draft<'a> {
    /// Creates a draft without changes. Keys that expire at or before `now` count as missing.
    pub fn new(source: &'a mut dyn Source, limits: Limits, now: u64) -> Self {
        Self {
            may_have_collections: source.may_have_collections(),
            source,
            changes: Changes::default(),
            parsed: BTreeMap::new(),
            request: Request::default(),
            may_use_reserve: false,
            adds_trash: true,
            limits,
            now,
        }
    }

    /// Makes the draft repeat the effects of another draft. These effects already include their trash.
    pub(crate) fn repeat_effects(&mut self) {
        (self.adds_trash, self.may_use_reserve) = (false, true);
    }

    /// Sets whether the following changes may use the space that is reserved for removals. Allow it for changes that
    /// don't add data, so that they succeed on a full disk.
    pub fn may_use_reserve(&mut self, may_use_reserve: bool) {
        self.may_use_reserve = may_use_reserve;
    }

    /// Lets all changes so far use the reserve of a full disk, even if they add data.
    #[doc(hidden)]
    pub fn grant_reserve(&mut self) {
        self.request.needs_space = false;
    }

    /// See [`Effects::is_upkeep`].
    #[doc(hidden)]
    pub fn mark_as_upkeep(&mut self) {
        self.request.is_upkeep = true;
    }

    /// Records that the request hands an element to its client, which may have to put it back.
    #[doc(hidden)]
    pub fn mark_as_handing_out(&mut self) {
        self.request.hands_out = true;
    }

    /// Whether a full disk must refuse the changes so far, unless they may use its reserve.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_space(&self) -> bool {
        self.request.needs_space
    }

    pub(crate) fn set_program_limits(&mut self, limits: ProgramLimits) {
        self.request.limits = limits;
    }

    /// Counts the memory of an element before it is loaded.
    pub(crate) fn count_result(&mut self, bytes: usize) -> Result<()> {
        self.request.result_bytes = self.request.result_bytes.saturating_add(bytes);
        check("reply in memory", self.request.result_bytes, self.request.limits.result_bytes)
    }

    /// The time of the request, in milliseconds since 1970.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The limits of keys and values.
    #[must_use]
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// The value and expiry of a key; `None` if the key is missing or has expired.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Held>> {
        self.read(key, true)
    }

    /// Like [`get`](Self::get), for a key that must be a string.
    ///
    /// # Errors
    /// [`WRONG_TYPE`], and the errors of the [`Source`].
    pub fn get_string(&mut self, key: &[u8]) -> Result<Option<Held>> {
        match self.get(key)? {
            Some(held) if held.kind != Kind::String => Err(WRONG_TYPE),
            held => Ok(held),
        }
    }

    /// Like [`get`](Self::get), but may leave out the value.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn peek(&mut self, key: &[u8]) -> Result<Option<Held>> {
        self.read(key, false)
    }

    /// Stores a value in place of a key of any type. If its expiry is in the past, removes the key instead. The limits
    /// don't apply to internal keys and to the heads of collections.
    ///
    /// # Errors
    /// [`Error::TooLarge`], the errors of the [`Source`], and as [`check_size`](Self::check_size).
    pub fn put(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        if !is_internal(&key) {
            self.limits.check_key(&key)?;
            if held.kind == Kind::String {
                self.limits.check_value(&held.value)?;
            }
        }
        self.replace(key, held)?;
        self.check_size()
    }

    /// Stores or removes the head of a collection. The caller is responsible for the pages of the old head.
    ///
    /// # Errors
    /// [`Error::TooLarge`], and as [`check_size`](Self::check_size).
    pub fn put_head(&mut self, key: Vec<u8>, head: Option<Held>) -> Result<()> {
        self.put_content(key, head.filter(|head| !head.is_expired(self.now)).map(Content::from))
    }

    /// Like [`put_head`](Self::put_head), for a head or a page in any form.
    pub(crate) fn put_content(&mut self, key: Vec<u8>, content: Option<Content>) -> Result<()> {
        if !is_internal(&key) {
            self.limits.check_key(&key)?;
        }
        self.store_content(key, content);
        self.check_size()
    }

    /// The collection of a key, which must have this type; `None` if the key is missing.
    pub(crate) fn collection(&mut self, key: &[u8], kind: Kind) -> Result<Option<Rc<Collection>>> {
        let parse = |Held { value, expires_at, kind: found }: Held| match found == kind {
            true => Ok(Content::Collection(Rc::new(Collection { head: parse_head(&value)?, kind, expires_at }))),
            false => Err(WRONG_TYPE),
        };
        match self.read_parsed(key, parse)? {
            None => Ok(None),
            Some(Content::Collection(collection)) if collection.kind == kind => Ok(Some(collection)),
            Some(_) => Err(WRONG_TYPE),
        }
    }

    /// The node in a page; `None` if the page is missing.
    pub(crate) fn node(&mut self, key: &[u8], parse: impl FnOnce(&[u8]) -> Result<Node>) -> Result<Option<Rc<Node>>> {
        let content = self.read_parsed(key, |held| parse(&held.value).map(|node| Content::Page(Rc::new(node))))?;
        Ok(if let Some(Content::Page(node)) = content { Some(node) } else { None })
    }

    /// Whether a page is known to hold this node. Reads nothing.
    pub(crate) fn has_node(&self, key: &[u8], node: &Node) -> bool {
        matches!(self.known(key), Some(Content::Page(known)) if **known == *node)
    }

    /// Removes a key of any type; returns whether it existed.
    ///
    /// # Errors
    /// The errors of the [`Source`].
    pub fn remove(&mut self, key: &[u8]) -> Result<bool> {
        let Some(old) = self.peek(key)? else { return Ok(false) };
        if old.kind != Kind::String
            && let Some(old) = self.get(key)?
        {
            self.discard(&old);
        }
        self.store(key.to_vec(), None);
        Ok(true)
    }

    /// Publishes a message once the changes of the draft are durable.
    pub fn publish(&mut self, channel: Vec<u8>, payload: Vec<u8>) {
        self.request.message_bytes += channel.len() + payload.len();
        self.request.messages.push((channel, payload));
    }

    /// Checks that the changes are within their limit, which always allows one key and one value.
    ///
    /// # Errors
    /// [`Error::TooLarge`]. The draft's changes are then never stored.
    pub fn check_size(&mut self) -> Result<()> {
        let limit_bytes = self.request.limits.change_bytes.max(self.limits.key_bytes + self.limits.value_bytes);
        let checked = check("batch", self.changes.request_bytes() + self.request.message_bytes, limit_bytes);
        checked.inspect_err(|error| self.request.failure = Some(error.clone()))
    }

    /// Runs `work`, and undoes its changes if it fails.
    ///
    /// # Errors
    /// The error of `work`.
    pub fn atomically<T, E>(
        &mut self,
        work: impl FnOnce(&mut Draft<'_>) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        self.in_savepoint(|draft, _| work(draft))
    }

    /// Like [`atomically`](Self::atomically), and also returns the keys that `work` has changed.
    ///
    /// # Errors
    /// The error of `work`, and the errors of the [`Source`].
    #[doc(hidden)]
    pub fn listing_changes<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut Draft<'_>) -> std::result::Result<T, E>,
    ) -> std::result::Result<(T, Vec<ChangedKey>), E> {
        self.in_savepoint(|draft, savepoint| {
            let (result, mut changed) = (work(draft)?, Vec::new());
            for (key, existed) in draft.changes.keys_since(savepoint) {
                let existed = match existed {
                    Some(existed) => existed,
                    None => draft.source.read(&key, false)?.is_some_and(|held| !held.is_expired(draft.now)),
                };
                changed.push(ChangedKey { exists: matches!(draft.changes.get(&key), Some(Some(_))), key, existed });
            }
            Ok((result, changed))
        })
    }

    fn in_savepoint<T, E>(
        &mut self,
        work: impl FnOnce(&mut Self, changes::Savepoint) -> std::result::Result<T, E>,
    ) -> std::result::Result<T, E> {
        let Request { is_changed, needs_space, message_bytes, result_bytes, .. } = self.request;
        let (messages, may_use_reserve) = (self.request.messages.len(), self.may_use_reserve);
        let savepoint = self.changes.begin();
        self.request.result_bytes = 0;
        let result = work(self, savepoint);
        let request = &mut self.request;
        (request.result_bytes, self.may_use_reserve) = (result_bytes, may_use_reserve);
        if result.is_ok() {
            self.changes.keep(savepoint);
        } else {
            self.changes.roll_back(savepoint);
            request.messages.truncate(messages);
            (request.is_changed, request.needs_space, request.message_bytes) = (is_changed, needs_space, message_bytes);
        }
        result
    }

    /// Runs one request of a round. `work` gets the draft. `admit` gets the request and its changes in ascending key
    /// order, which are returned too. After an error of either function, the request is undone.
    pub(crate) fn run_request<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T>,
        admit: impl FnOnce(&Request, &[ContentChange]) -> Result<()>,
    ) -> Result<(T, Request, Vec<ContentChange>)> {
        self.changes.begin_request();
        self.may_use_reserve = false;
        let result = work(self);
        let request = std::mem::take(&mut self.request);
        let admitted = result.and_then(|result| {
            request.check()?;
            let changes = self.changes.of_request();
            admit(&request, &changes).map(|()| (result, request, changes))
        });
        if admitted.is_ok() {
            self.changes.keep_request()
        } else {
            self.changes.roll_back_request()
        }
        admitted
    }

    /// The size of all changed keys and values, in bytes.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.changes.bytes()
    }

    /// Ends the draft.
    ///
    /// # Errors
    /// The draft has changes or messages, but a read failed or the changes were too large.
    pub fn finish(mut self) -> Result<Effects> {
        self.request.check()?;
        let Request { is_changed, expired, messages, needs_space, is_upkeep, .. } = std::mem::take(&mut self.request);
        Ok(Effects { changes: self.into_changes(), is_changed, expired, messages, needs_space, is_upkeep })
    }

    /// Encodes the changes, in ascending key order.
    pub(crate) fn into_changes(self) -> Vec<Change> {
        self.changes.into_sorted().map(|(key, content)| (key, content.map(Content::into_held))).collect()
    }

    /// The content of a key, if it needs no read.
    fn known(&self, key: &[u8]) -> Option<&Content> {
        self.changes.get(key).map_or_else(|| self.parsed.get(key), Option::as_ref)
    }

    fn read_parsed(&mut self, key: &[u8], parse: impl FnOnce(Held) -> Result<Content>) -> Result<Option<Content>> {
        match self.known(key) {
            Some(Content::Text(held)) => return parse(Held::clone(held)).map(Some),
            Some(content) => return Ok(Some(content.clone())),
            None => {}
        }
        let Some(content) = self.get(key)?.map(parse).transpose()? else { return Ok(None) };
        if self.parsed.len() >= MAX_PARSED {
            self.parsed.clear();
        }
        self.parsed.insert(key.to_vec(), content.clone());
        Ok(Some(content))
    }

    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        if let Some(changed) = self.changes.get(key) {
            return Ok(changed.as_ref().map(|content| content.to_held(wants_value)));
        }
        match self.source.read(key, wants_value).inspect_err(|error| self.request.failure = Some(error.clone()))? {
            Some(held) if !held.is_expired(self.now) => Ok(Some(held)),
            // The trash needs the head of an expired collection.
            Some(held) if held.kind != Kind::String && !wants_value => self.read(key, true),
            Some(held) => {
                self.request.expired.push(key.to_vec());
                let disposal = self.disposal(&held);
                disposal.for_each(|(key, content)| self.changes.set_for_request(key, content));
                self.changes.set_for_request(key.to_vec(), None);
                Ok(None)
            }
            None => Ok(None),
        }
    }

    /// Like [`put`](Self::put), without checking the limits.
    pub(crate) fn replace(&mut self, key: Vec<u8>, held: Held) -> Result<()> {
        if self.adds_trash
            && self.may_have_collections
            && !is_internal(&key)
            && self.peek(&key)?.is_some_and(|old| old.kind != Kind::String)
            && let Some(old) = self.get(&key)?
            // A collection that only gets another expiry keeps its pages.
            && (old.kind != held.kind || old.value != held.value || held.is_expired(self.now))
        {
            self.discard(&old);
        }
        self.store(key, Some(held));
        Ok(())
    }

    /// Stores or removes a key, without regard to its old value.
    fn store(&mut self, key: Vec<u8>, held: Option<Held>) {
        self.store_content(key, held.filter(|held| !held.is_expired(self.now)).map(Content::from));
    }

    fn store_content(&mut self, key: Vec<u8>, content: Option<Content>) {
        self.request.is_changed = true;
        self.request.needs_space |= content.is_some() && !self.may_use_reserve;
        self.may_have_collections |= content.as_ref().is_some_and(|content| content.kind() != Kind::String);
        self.changes.set(key, content);
    }

    fn discard(&mut self, old: &Held) {
        self.disposal(old).for_each(|(key, content)| self.changes.set(key, content));
    }

    /// The changes that free the pages of a collection, or put them into the trash. A string has none.
    fn disposal(&self, old: &Held) -> impl Iterator<Item = ContentChange> + use<> {
        let changes = if self.adds_trash && old.kind != Kind::String { disposal_of(&old.value) } else { Vec::new() };
        changes.into_iter().map(|(key, value)| (key, value.map(|value| Held::new(value, None).into())))
    }
}

impl Source for Draft<'_> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        Draft::read(self, key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.may_have_collections
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.changes.stored_keys().for_each(&mut *visit);
        self.source.visit_keys(database, visit)
    }

    fn page_of_keys(&mut self, database: u8, cursor: u64, count: usize) -> Result<Option<KeyPage>> {
        let Some((mut keys, next)) = self.source.page_of_keys(database, cursor, count)? else { return Ok(None) };
        // New keys have no place in the order of the source yet, so the first page has them.
        for key in self.changes.stored_keys().take_while(|_| cursor == 0) {
            if split(key).0 == database && !is_internal(key) && self.source.read(key, false)?.is_none() {
                keys.push(key.to_vec());
            }
        }
        Ok(Some((keys, next)))
    }
}

/// A hash of the value, the expiry and the type; 0 if the key is missing.
#[must_use]
pub fn version_of(held: Option<&Held>) -> u64 {
    let Some(Held { value, expires_at, kind }) = held else { return 0 };
    let mut hasher = SipHasher13::new();
    hasher.write(value);
    hasher.write_u64(expires_at.unwrap_or(u64::MAX));
    // The version of a string is part of replicated logs, so it can't include the type.
    if *kind != Kind::String {
        hasher.write(kind.name().as_bytes());
    }
    hasher.finish().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::{DEFAULT_MAX_VALUE_BYTES, MAX_BATCH_BYTES};
    use crate::operation::{Action, Expected, Expiry, ExpiryCondition, Operation};

    /// A store in which every key has the longest value, except `damaged` and `expired`.
    fn long_values(key: &[u8], _: bool) -> Result<Option<Held>> {
        match key {
            b"damaged" => Err(Error::corrupt("file", "damaged")),
            b"expired" => Ok(Some(Held::new(Vec::new(), Some(1)))),
            _ => Ok(Some(Held::new(vec![b'v'; DEFAULT_MAX_VALUE_BYTES], None))),
        }
    }

    fn too_many_keys() -> impl Iterator<Item = Vec<u8>> {
        (0..=MAX_BATCH_BYTES / DEFAULT_MAX_VALUE_BYTES).map(|key| vec![b'k'; key])
    }

    /// Each operation in this transaction is a small request, but rewrites a long value.
    #[test]
    fn a_transaction_over_the_batch_limit_changes_nothing() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        let action = Action::Expire { expiry: Expiry::At(9), condition: ExpiryCondition::Always };
        let expire = |key| Operation::Update { key, condition: Expected::Anything, action: action.clone() };
        let result = draft.apply(Operation::all(too_many_keys().map(expire)));
        assert!(matches!(result, Err(Error::TooLarge { what: "batch", .. })), "{result:?}");
        assert!(draft.finish().unwrap().changes.is_empty());
    }

    #[test]
    fn ignoring_an_error_does_not_store_half_of_a_request() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        for key in too_many_keys() {
            let _ = draft.atomically(|draft| draft.put(key, long_values(b"", true)?.unwrap()));
        }
        assert!(matches!(draft.finish(), Err(Error::TooLarge { what: "batch", .. })));

        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        assert!(draft.remove(b"key").unwrap() && draft.atomically(|draft| draft.get(b"damaged")).is_err());
        assert!(matches!(draft.finish(), Err(Error::Corruption { .. })));
    }

    #[test]
    fn undone_work_still_removes_the_expired_keys_that_it_read() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        let undone = draft.atomically(|draft| {
            assert!(draft.remove(b"key").unwrap() && draft.get(b"expired").unwrap().is_none());
            Err::<(), ()>(())
        });
        let effects = draft.finish().unwrap();
        assert!(undone.is_err() && !effects.is_changed);
        assert_eq!(effects.changes, [(b"expired".to_vec(), None)]);
        assert_eq!(effects.expired, [b"expired"]);
    }

    #[test]
    fn undone_work_publishes_nothing_and_needs_no_space() {
        let mut source = long_values;
        let mut draft = Draft::new(&mut source, Limits::default(), 1);
        for (payload, result) in [("undone", Err(())), ("kept", Ok(()))] {
            let work = |draft: &mut Draft<'_>| {
                draft.may_use_reserve(result.is_ok());
                draft.put(b"key".to_vec(), Held::new(Vec::new(), None)).unwrap();
                draft.publish(b"channel".to_vec(), payload.into());
                result
            };
            assert_eq!(draft.atomically(work), result);
        }
        let effects = draft.finish().unwrap();
        assert!(effects.is_changed && !effects.needs_space);
        assert_eq!(effects.messages, [(b"channel".to_vec(), b"kept".to_vec())]);
    }
}
