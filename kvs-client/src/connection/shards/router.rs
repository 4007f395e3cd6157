//! `Router`: the session with the server that the user has named, and a session with each other shard of its store.
//!
//! Invariants:
//! * The map is only a hint. A shard refuses a key of another shard, and that request is then sent to the new owner.
//! * If a request is sent again, the later requests for its slot are sent again too, so the last write to a key wins.
//! * A request about all keys counts only if the same [`Layout`] is found before and after it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use futures::future::join_all;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::shards::{Map, Moved, Shard, Slots, Status, slot_of};
use kvs_protocol::{Answer, Change, Request, RequestId, Verb};

use super::map::{session_of, status, status_of};
use crate::connection::idempotency::Idempotency;
use crate::connection::retry::Retry;
use crate::connection::session::{Routed, Session, is_applied};
use crate::error::Error;
use crate::escape;

/// The sessions with a store. It dereferences to the first one, for requests about the server that the user has named.
pub(crate) struct Router {
    first: Session,
    /// The number of the first session's shard, and the latest map; `None` until the store turns out to have shards.
    known: Option<Status>,
    others: BTreeMap<u32, Session>,
    /// If the last pipeline has failed, the number of its later writes that were applied, in any shard.
    pub(crate) applied_after_failure: usize,
}

/// The shards that own slots, as each of them has confirmed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    /// Changes whenever slots get another owner.
    pub(crate) epoch: u64,
    /// The numbers of the shards, in ascending order.
    pub(crate) owners: Vec<u32>,
    /// Whether a shard takes part in a move, and so may have copies of another shard's keys.
    pub(crate) has_copies: bool,
}

/// Whether a server has refused a request about all keys, because its store has several shards.
pub(crate) fn needs_shard(error: &Error) -> bool {
    matches!(error, Error::Refused { error, .. } if error.refusal == Some(Refusal::NeedsShard))
}

impl Deref for Router {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.first
    }
}

impl DerefMut for Router {
    fn deref_mut(&mut self) -> &mut Session {
        &mut self.first
    }
}

impl Router {
    pub(crate) const fn new(first: Session) -> Self {
        Self { first, known: None, others: BTreeMap::new(), applied_after_failure: 0 }
    }

    /// A router with the same map, and separate connections.
    pub(crate) fn another(&self) -> Self {
        Self { known: self.known.clone(), ..Self::new(self.first.another()) }
    }

    /// Gives the later calls on all shards this id, or none.
    pub(crate) fn set_request_id(&mut self, id: Option<&str>) {
        for session in self.others.values_mut().chain([&mut self.first]) {
            session.request_id = id.map(|id| RequestId::Text(id.to_owned()));
        }
    }

    /// The latest map; `None` until the store turns out to have shards.
    pub(crate) fn map(&self) -> Option<&Map> {
        self.known.as_ref()?.map.as_ref()
    }

    /// The number of the first session's shard.
    pub(crate) fn own(&self) -> u32 {
        self.known.as_ref().map_or(0, |known| known.number)
    }

    /// The shard that probably has a key.
    pub(crate) fn owner(&self, key: &[u8]) -> u32 {
        self.map().and_then(|map| map.owner(slot_of(key))).map_or_else(|| self.own(), |shard| shard.number)
    }

    /// The session with a shard.
    pub(crate) fn shard(&mut self, number: u32) -> Result<&mut Session, Error> {
        let Some(known) = self.known.as_ref().filter(|known| known.number != number) else {
            return Ok(&mut self.first);
        };
        let session = session_of(&self.first, known, number)?;
        Ok(self.others.entry(number).or_insert(session))
    }

    /// Asks the first server for the map. Returns its status if the store has or is getting several shards.
    pub(crate) async fn discover(&mut self) -> Result<Option<Status>, Error> {
        let is_split = |status: &Status| status.count > 1 || status.slots != Slots::all() || status.map.is_some();
        let reported = status(&mut self.first).await?.filter(is_split);
        self.know(reported.as_ref().map(|reported| (reported.number, map_of(reported))));
        Ok(reported)
    }

    /// A separate session with each shard that owns slots, or with the only server.
    pub(crate) async fn servers(&mut self) -> Result<Vec<Session>, Error> {
        self.discover().await?;
        let owners: Vec<u32> = self.map().into_iter().flat_map(Map::owners).map(|shard| shard.number).collect();
        if owners.is_empty() {
            return Ok(vec![self.first.split_off()]);
        }
        owners.into_iter().map(|number| Ok(self.shard(number)?.split_off())).collect()
    }

    fn know(&mut self, known: Option<(u32, Map)>) {
        self.first.name_shard(known.as_ref().map(|(number, _)| *number));
        self.known = known.map(|(number, map)| Status { number, map: Some(map), ..Status::default() });
        if self.known.is_none() {
            self.others.clear();
        }
    }

    /// Takes the map of the shard `from`, which has sent the error `moved`. Returns the shard that the error names;
    /// `None` if the time is over. `retry` is the time limit of one request, which begins with its first redirection.
    pub(crate) async fn follow(
        &mut self,
        from: u32,
        moved: &Moved,
        retry: &mut Option<Retry>,
    ) -> Result<Option<u32>, Error> {
        // A second refusal means that the shards disagree, which lasts about a second.
        if let Some(retry) = retry
            && !retry.pause().await
        {
            return Ok(None);
        }
        retry.get_or_insert_with(|| Retry::new(self.timeout));
        let (is_first, session) = (from == self.own(), self.shard(from)?);
        let reported = match is_first {
            true => status(session).await?.ok_or_else(|| session.unexpected("info"))?,
            false => status_of(session, from).await?,
        };
        let (own, map) = (if is_first { reported.number } else { self.own() }, map_of(&reported));
        let named = map.shards.iter().find(|shard| moved.names(shard));
        let owner = named.or_else(|| map.owner(moved.slot)).map_or(reported.number, |shard| shard.number);
        self.know(Some((own, map)));
        Ok(Some(owner))
    }

    /// Reads the map, and waits until each owner has exactly its slots in that map.
    pub(crate) async fn layout(&mut self) -> Result<Layout, Error> {
        let mut retry = Retry::new(self.timeout);
        loop {
            let Some(first) = self.discover().await? else {
                return Ok(Layout { epoch: 0, owners: vec![0], has_copies: false });
            };
            let map = map_of(&first);
            let (mut served, mut has_copies) = (Slots::default(), false);
            for shard in map.owners() {
                let reported = status_of(self.shard(shard.number)?, shard.number).await?;
                has_copies |= reported.step.is_some();
                if reported.slots == shard.slots {
                    served = served.with(&shard.slots);
                }
            }
            let missing = Slots::all().without(&served).len();
            if missing == 0 {
                let owners = map.owners().map(|shard| shard.number).collect();
                return Ok(Layout { epoch: map.epoch, owners, has_copies });
            }
            let problem = first.problem.as_deref().unwrap_or("check each shard with `kvs-client status`");
            let causes = format!("no shard serves {missing} of the slots; {}", escape::line(problem));
            retry.announce(&causes);
            if !retry.pause().await {
                return Err(Error::NotReady { place: self.target_name(), causes });
            }
        }
    }

    /// Sends a request, and waits for its response. A request about a key goes to the shard of that key.
    pub(crate) async fn call(&mut self, verb: Verb) -> Result<Answer, Error> {
        let (idempotency, mut results) = (Idempotency::of(&verb), Vec::new());
        self.pipeline(&[self.database], &[verb.into()], idempotency, &mut results).await?;
        Ok(results.remove(0))
    }

    /// Like [`Session::pipeline`], with a pipeline for each shard.
    pub(crate) async fn pipeline(
        &mut self,
        databases: &[u8],
        requests: &[Request],
        idempotency: Idempotency,
        results: &mut Vec<Answer>,
    ) -> Result<(), Error> {
        let applied = Cell::new(0);
        let send = async |session: &mut Session, chosen: &[usize], results: &mut Vec<Routed<Answer>>| {
            let outcome = if chosen.len() == requests.len() {
                session.pipeline(databases, requests, idempotency, results).await
            } else {
                let (databases, requests): (Vec<_>, Vec<_>) =
                    chosen.iter().map(|index| (databases[*index], requests[*index].clone())).unzip();
                session.pipeline(&databases, &requests, idempotency, results).await
            };
            let before_refusal = results.iter().flatten().filter(|result| is_applied(result)).count();
            applied.update(|sum| sum + before_refusal + session.applied_after_refusal);
            outcome
        };
        let keys: Vec<_> = requests.iter().map(|request| keys_of(&request.verb)).collect();
        let outcome = self.route(&keys, send, results).await;

        let before_failure = results.iter().filter(|result| is_applied(result)).count();
        self.applied_after_failure = if outcome.is_err() { applied.get() - before_failure } else { 0 };
        outcome
    }

    /// Sends each of several requests, which have the `keys`, to its shard. `send` sends the requests with some indexes
    /// to one shard, and appends their results until one fails. After an error, `results` holds the results of the
    /// requests before the failed one.
    pub(crate) async fn route<T>(
        &mut self,
        keys: &[Vec<&[u8]>],
        send: impl AsyncFn(&mut Session, &[usize], &mut Vec<Routed<T>>) -> Result<(), Error>,
        results: &mut Vec<T>,
    ) -> Result<(), Error> {
        let mut progress = Progress { results: keys.iter().map(|_| None).collect(), failure: None };
        let mut retry = None;
        loop {
            let waiting = progress.waiting().count();
            let Some((from, moved)) = self.send_waiting(keys, &send, &mut progress).await else { break };
            let Some(first) = progress.waiting().next() else { break };
            if progress.waiting().count() < waiting {
                retry.iter_mut().for_each(Retry::restart);
            }
            let followed = self.follow(from, &moved, &mut retry).await.and_then(|owner| match owner {
                Some(_) => self.check_one_shard(&keys[first]),
                None => Err(Error::SlotsMoved { place: self.target_name() }),
            });
            followed.unwrap_or_else(|error| progress.fail(first, error));
        }
        let count = progress.end();
        results.extend(progress.results.into_iter().take(count).flatten());
        let Some((_, error)) = progress.failure else { return Ok(()) };
        if !matches!(error, Error::Refused { .. }) {
            // The map may name a shard that is retired, so the next command at the prompt must read it again.
            self.know(None);
        }
        Err(error)
    }

    /// Sends the requests without a result, to all their shards at once. Returns a shard and its error `moved`, if any.
    async fn send_waiting<T>(
        &mut self,
        keys: &[Vec<&[u8]>],
        send: &impl AsyncFn(&mut Session, &[usize], &mut Vec<Routed<T>>) -> Result<(), Error>,
        progress: &mut Progress<T>,
    ) -> Option<(u32, Moved)> {
        let (own, mut groups) = (self.own(), BTreeMap::<u32, Vec<usize>>::new());
        for index in progress.waiting() {
            groups.entry(keys[index].first().map_or(own, |key| self.owner(key))).or_default().push(index);
        }
        groups.retain(|number, chosen| self.shard(*number).map_err(|error| progress.fail(chosen[0], error)).is_ok());
        let sessions = self.others.iter_mut().map(|(number, session)| (*number, session));
        let sending = sessions.chain([(own, &mut self.first)]).filter_map(|(number, session)| {
            let (chosen, mut results) = (groups.remove(&number)?, Vec::new());
            Some(async move { (number, send(session, &chosen, &mut results).await, chosen, results) })
        });
        let mut refusal = None;
        for (number, outcome, chosen, results) in join_all(sending).await {
            outcome.unwrap_or_else(|error| progress.fail(chosen[results.len()], error));
            let mut moved_slots = BTreeSet::new();
            for (index, result) in chosen.into_iter().zip(results) {
                let slot = || keys[index].first().copied().map(slot_of);
                match result {
                    Ok(result) if moved_slots.is_empty() || !moved_slots.contains(&slot()) => {
                        progress.results[index] = Some(result);
                    }
                    Ok(_) => {}
                    Err(moved) => {
                        moved_slots.insert(slot());
                        refusal = Some((number, moved));
                    }
                }
            }
        }
        refusal
    }

    /// Refuses a batch whose keys are in several shards.
    fn check_one_shard(&self, keys: &[&[u8]]) -> Result<(), Error> {
        let Some(other) = keys.iter().find(|key| self.owner(key) != self.owner(keys[0])) else { return Ok(()) };
        Err(Error::Data(format!(
            "nothing was changed: a batch must stay in one shard, but '{}' is in shard {} and '{}' in shard {}; give \
             its keys the same hash tag, as in {{cart:17}}:items",
            escape::excerpt(keys[0]),
            self.owner(keys[0]),
            escape::excerpt(other),
            self.owner(other)
        )))
    }

    /// Sends a verb about all keys to each shard, once for each of the `databases`. Returns the results of each shard,
    /// and whether they may include copies of keys. If slots move meanwhile, a read begins again, and a change fails.
    pub(crate) async fn call_each(&mut self, databases: &[u8], verb: Verb) -> Result<(Vec<Vec<Answer>>, bool), Error> {
        let (idempotency, requests) = (Idempotency::of(&verb), vec![self.request(verb); databases.len()]);
        let ask = async |session: &mut Session| {
            let mut results = Vec::new();
            session.pipeline(databases, &requests, idempotency, &mut results).await?;
            results.into_iter().collect::<Routed<Vec<_>>>().map_err(|_| Error::SlotsMoved { place: session.place() })
        };
        if self.known.is_none() {
            match ask(&mut self.first).await {
                Err(error) if needs_shard(&error) => {}
                results => return Ok((vec![results?], false)),
            }
        }
        let (mut retry, mut before) = (Retry::new(self.timeout), self.layout().await?);
        while !idempotency.is_repeatable() && before.has_copies && retry.pause().await {
            before = self.layout().await?;
        }
        loop {
            let mut results = Vec::new();
            for number in &before.owners {
                results.push(ask(self.shard(*number)?).await?);
            }
            let after = self.layout().await?;
            if after.epoch == before.epoch {
                return Ok((results, before.has_copies || after.has_copies));
            }
            if !idempotency.is_repeatable() || !retry.pause().await {
                return Err(Error::SlotsMoved { place: self.target_name() });
            }
            before = after;
        }
    }
}

/// The results of routed requests, and the first request that has failed.
struct Progress<T> {
    results: Vec<Option<T>>,
    failure: Option<(usize, Error)>,
}

impl<T> Progress<T> {
    /// The number of requests before the failed one.
    fn end(&self) -> usize {
        self.failure.as_ref().map_or(self.results.len(), |(index, _)| *index)
    }

    /// The indexes of the requests that must still be sent.
    fn waiting(&self) -> impl Iterator<Item = usize> {
        (0..self.end()).filter(|index| self.results[*index].is_none())
    }

    fn fail(&mut self, index: usize, error: Error) {
        if index < self.end() {
            self.failure = Some((index, error));
        }
    }
}

/// The map of a status. Until a store has one, only the server's own slots are known.
fn map_of(status: &Status) -> Map {
    status.map.clone().unwrap_or_else(|| {
        let own = Shard { number: status.number, slots: status.slots.clone(), ..Shard::default() };
        Map { count: status.count, shards: vec![own], ..Map::default() }
    })
}

fn keys_of(verb: &Verb) -> Vec<&[u8]> {
    match verb {
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } => vec![key],
        Verb::Set { key, .. } | Verb::SetIf { key, .. } | Verb::Remove { key } => vec![key],
        Verb::Update(update) => vec![&update.key],
        Verb::Batch(changes) => changes
            .iter()
            .map(|change| match change {
                Change::Set { key, .. } | Change::Remove { key } => &key[..],
                Change::Update(update) => &update.key,
            })
            .collect(),
        _ => Vec::new(),
    }
}
