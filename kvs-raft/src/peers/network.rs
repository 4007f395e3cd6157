//! Defines `Network`, which has a [`Route`] to each other member.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt as _};

use kvs_protocol::status::{Cause, Unreachable};
use openraft::Instant as _;

use super::hello::Hello;
use super::local_member::LocalMember;
use super::probe::Contact;
use super::route::{Lease, Route};
use crate::base::level::LEVEL;
use crate::base::lock::Lock as _;
use crate::storage::types::EntryId;

pub(crate) struct Network {
    own: Arc<LocalMember>,
    /// The routes by address. The lock is never held across an await.
    routes: Mutex<BTreeMap<String, Arc<Route>>>,
}

impl Network {
    /// Starts to probe the configured members.
    pub(crate) fn open(own: &Arc<LocalMember>) -> Arc<Self> {
        let network = Self { own: Arc::clone(own), routes: Mutex::default() };
        network.set_addresses(&own.members.iter().collect());
        Arc::new(network)
    }

    /// Probes these addresses from now on, and closes the routes to all others.
    pub(crate) fn set_addresses(&self, addresses: &BTreeSet<&String>) {
        self.routes.locked().retain(|address, _| addresses.contains(address));
        addresses.iter().filter(|address| ***address != self.own.address).for_each(|address| drop(self.route(address)));
    }

    fn route(&self, address: &str) -> Arc<Route> {
        let mut routes = self.routes.locked();
        if !routes.contains_key(address) {
            routes.insert(address.to_owned(), Arc::new(Route::open(&self.own, address)));
        }
        Arc::clone(&routes[address])
    }

    /// Takes a connection to the member `node` at `address`.
    pub(crate) async fn take(&self, address: &str, node: u64) -> io::Result<Lease> {
        self.route(address).take(node).await
    }

    /// Requests the current [`Hello`] of another member. The error is a message for the user.
    pub(crate) async fn request_hello(&self, address: &str) -> Result<Hello, String> {
        let probed = self.route(address).probe().await;
        probed.map(|contact| contact.hello.clone()).map_err(|failure| failure.message)
    }

    /// The current [`Hello`] of each other configured member that responds, in the order of the responses.
    pub(crate) fn request_hellos(&self) -> impl Stream<Item = Hello> {
        let others = self.own.members.iter().filter(|address| **address != self.own.address);
        let requests: FuturesUnordered<_> = others.map(|address| self.request_hello(address)).collect();
        requests.filter_map(|hello| ready(hello.ok()))
    }

    /// Asks the other configured members for their levels, before this member opens its data.
    ///
    /// # Errors
    /// A message for the user, if a member is too old. That member does not count if a majority runs this release,
    /// because it must not keep the others from restarting.
    pub(crate) async fn check_levels(&self) -> Result<(), String> {
        let others = self.own.members.iter().filter(|address| **address != self.own.address);
        let mut probes: FuturesUnordered<_> = others.map(async |address| self.route(address).probe().await).collect();
        let mut upgraded = 1;
        let mut refusal = None;
        while let Some(probed) = probes.next().await {
            match probed {
                Ok(contact) if contact.hello.level() >= LEVEL => upgraded += 1,
                Err(failure) if failure.cause == Cause::TooOld => refusal = Some(failure.message),
                _ => {}
            }
            if upgraded > self.own.members.len() / 2 {
                return Ok(());
            }
        }
        refusal.map_or(Ok(()), Err)
    }

    /// The last probe of an address, if it succeeded.
    pub(crate) fn contact(&self, address: &str) -> Option<Arc<Contact>> {
        self.routes.locked().get(address)?.report()?.ok()
    }

    /// The last successful probe of an address, however old it is.
    pub(crate) fn last_contact(&self, address: &str) -> Option<Arc<Contact>> {
        self.routes.locked().get(address)?.last_contact()
    }

    /// The last entry of the member `node` at `address`, if its last probe succeeded.
    pub(crate) fn last_entry(&self, address: &str, node: u64) -> Option<EntryId> {
        self.contact(address).filter(|contact| contact.hello.node == node)?.hello.last_entry
    }

    /// The address and the id of each other member that is not silent.
    pub(crate) fn responding(&self) -> Vec<(String, u64)> {
        let mut contacts = self.contacts();
        contacts.retain(|_, contact| contact.at.elapsed() < self.own.timing.silence());
        contacts.into_iter().map(|(address, contact)| (address, contact.hello.node)).collect()
    }

    /// The size of the smallest volume that another member has reported last, even if it does not respond now.
    pub(crate) fn smallest_volume_bytes(&self) -> Option<u64> {
        self.routes.locked().values().filter_map(|route| route.last_contact()?.hello.volume_bytes).min()
    }

    /// The last probe of each address at which it succeeded.
    pub(crate) fn contacts(&self) -> BTreeMap<String, Arc<Contact>> {
        let routes = self.routes.locked();
        routes.iter().filter_map(|(address, route)| Some((address.clone(), route.report()?.ok()?))).collect()
    }

    /// The last successful probe of each member that reported damage in it, even if it does not respond now.
    pub(crate) fn damaged(&self) -> Vec<(String, Arc<Contact>)> {
        let routes = self.routes.locked();
        let damaged = |route: &Route| route.last_contact().filter(|contact| contact.hello.is_damaged);
        routes.iter().filter_map(|(address, route)| Some((address.clone(), damaged(route)?))).collect()
    }

    /// The last successful probe of each member that has responded within this time, even if it does not respond now.
    pub(crate) fn contacts_within(&self, time: Duration) -> Vec<Arc<Contact>> {
        self.routes
            .locked()
            .values()
            .filter_map(|route| route.last_contact())
            .filter(|it| it.at.elapsed() < time)
            .collect()
    }

    /// The members whose last probe failed.
    pub(crate) fn unreachable(&self) -> Vec<Unreachable> {
        self.routes.locked().values().filter_map(|route| route.report()?.err()).collect()
    }

    /// Probes all members at once, because one of them has probably started or become the leader.
    pub(crate) fn hurry(&self) {
        self.routes.locked().values().for_each(|route| route.hurry());
    }
}
