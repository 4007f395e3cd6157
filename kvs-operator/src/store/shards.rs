//! Runs the shards of a store with `spec.shards`. The store itself is shard 0. Each further shard is a KvsStore that it
//! owns, and that the ordinary reconcile runs. The servers move the slots; the operator only gives shard 0 the number
//! and the addresses of the shards, and reads its map.
//!
//! Invariants:
//! * A shard is never deleted, and runs as long as the spec or the map names it.
//! * A change of the number of shards restarts no pod.
//! * Shard 0 never gets the address of a KvsStore that is not its own shard.

mod claims;
mod member;
mod owned;
mod plan;
mod summary;
#[cfg(test)]
mod tests;

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use kube::runtime::reflector::ObjectRef;
use kvs_protocol::config::{MemberList, PEER_PORT};
use kvs_protocol::kubernetes::in_place::Restore;
use kvs_protocol::shards::{MAX_SHARDS, Status};
use kvs_resources::reasons;

pub(super) use claims::update_owners;
pub(super) use member::{add_to_pod, config_file, config_text, pod_selector};
pub(super) use summary::Summary;

use owned::{Found, Write};
use plan::Plan;
use summary::ShardFacts;

use super::group::server_of;
use super::observe::{Observed, Observer};
use super::restarts::is_rolled_out;
use super::validate::ValidStore;
use super::{generated_secret, in_place, members, members_secret, old_release, secrets};
use crate::crd::{KvsStore, ShardsStatus};
use crate::error::Error;
use crate::names;
use crate::pod_layout::{PEERS_KEY, SHARDS_VOLUME};
use crate::problem::Problem;
use crate::runtime::cluster::Cluster;
use crate::runtime::reporter::{Event, record};

/// The shards of a store during one reconcile.
pub(super) struct Shards {
    plan: Plan,
    /// The report of the leader of shard 0.
    report: Option<Status>,
    /// The KvsStores with the names of the shards 1, 2 and so on.
    found: Vec<Found>,
    /// Why the number of shards is not raised.
    obstacle: Option<Problem>,
    secret: String,
}

impl Shards {
    /// Reads the shards of a store and decides which of them run; `None` without `spec.shards`.
    pub(super) async fn observe(
        observer: &Observer,
        store: &KvsStore,
        valid: &ValidStore,
        observed: &Observed,
    ) -> Result<Option<Self>, Error> {
        let Some(wanted) = store.spec.shards else { return Ok(None) };
        let (cluster, report) = (&observer.cluster, observer.poller.shards(store));
        let previous = previous(store);
        let reached = plan::reached_count(&previous, report.as_ref()).min(wanted);
        let too_old = too_old_for_new_shards(valid, observed).filter(|_| reached < wanted);
        let wanted = if too_old.is_some() { reached } else { wanted };

        let restore = in_place::of(store).filter(Restore::is_unfinished);
        let needed = restore.map_or(wanted, |restore| restore.plan.shards.min(MAX_SHARDS).cast_signed().max(wanted));
        let plan = |count| Plan::new(needed, count, &previous, report.as_ref(), &observed.source, Timestamp::now());
        let listed = previous.stores.last().map_or(0, |shard| shard.number + 1);
        let mut found = Vec::new();
        for number in 1..plan(wanted).active.max(listed) {
            let shard = cluster.objects::<KvsStore>(&valid.namespace).get(&names::shard(&valid.name, number)).await?;
            found.push(Found::of(valid, number, shard));
        }
        let mut obstacle =
            found.iter().take_while(|shard| shard.number < plan(wanted).needed).find_map(Found::conflict).or(too_old);
        if obstacle.is_none() {
            // The shards of a backup must serve, whatever names the certificate has.
            obstacle = match plan(wanted).is_restoring {
                true => owned::unknown_backup(&observed.source).filter(|_| !found.is_empty()),
                false => missing_names(cluster, valid, reached..wanted).await?,
            };
        }
        let plan = plan(if obstacle.is_some() { reached } else { wanted });
        Ok(Some(Self { plan, report, found, obstacle, secret: member::secret_name(valid, observed) }))
    }

    /// Gives the servers of shard 0 the number of shards and their addresses.
    pub(super) fn configure(&self, valid: &mut ValidStore) {
        let others = self.found.iter().take_while(|shard| shard.number < self.plan.active && !shard.is_foreign);
        let pods = others.map(|shard| (shard.number, shard.pods().max(valid.spec.replicas)));
        let own = (0, i32::from(valid.members).max(valid.spec.replicas));
        let groups = [own].into_iter().chain(pods).map(|(number, pods)| group(valid, number, pods)).collect::<Vec<_>>();
        let count = u32::try_from(groups.len()).unwrap_or(1).min(self.plan.count.unsigned_abs());
        let config = valid.config.shards.get_or_insert_default();
        (config.count, config.groups) = (Some(count), Some(MemberList(groups)));
    }

    /// Creates the Secret with which the shards authenticate each other. Returns a problem instead if the Secret was
    /// deleted while a server has its key, because a new key would separate the shards.
    pub(super) async fn create_secret(
        &self,
        cluster: &Cluster,
        valid: &ValidStore,
        observed: &Observed,
    ) -> Result<Option<Problem>, Error> {
        let (name, namespace) = (&self.secret, &valid.namespace);
        let is_in_use = members_secret::is_mounted(SHARDS_VOLUME, name, &observed.pods)
            || self.found.iter().any(|shard| shard.status().is_some_and(|status| status.ready_replicas > Some(0)));
        if !is_in_use && !valid.is_paused() {
            generated_secret::create(cluster, valid, name, |key| vec![(PEERS_KEY, key)]).await?;
        }
        if !is_in_use || cluster.objects::<Secret>(namespace).get(name).await?.is_some() {
            return Ok(None);
        }
        let message = format!(
            "Secret {name} of the shards was deleted, so no new pod can start; restore it, or get a new one with a short \
             outage: kubectl kvs hibernate {} --namespace {namespace}, and then resume the store",
            valid.name
        );
        Ok(Some(Problem::degrades(reasons::SHARDS_SECRET_MISSING, message)))
    }

    /// Creates and updates the KvsStores of the shards. `is_stable` says that shard 0 has completed its own rollout, and
    /// that its pods have passed their probation.
    pub(super) async fn apply(
        &mut self,
        cluster: &Cluster,
        store: &KvsStore,
        valid: &ValidStore,
        observed: &Observed,
        is_stable: bool,
    ) -> Result<(), Error> {
        let objects = cluster.objects::<KvsStore>(&valid.namespace);
        let owner = owned::Owner { store, valid, observed, plan: &self.plan, secret: &self.secret };
        let writes = owner.writes(&self.found, is_stable);
        for (shard, write) in self.found.iter_mut().zip(writes) {
            let name = &shard.name;
            shard.is_outdated = write.is_outdated;
            let event = match write.write {
                None => continue,
                Some(Write::Create(new)) => {
                    objects.create(name, &new).await?;
                    Event::normal("Created", format!("created KvsStore {name} for shard {}", shard.number))
                }
                Some(Write::Patch(patch)) => {
                    shard.store = Some(objects.merge(name, &patch).await?);
                    Event::normal("Updated", format!("updated KvsStore {name} of shard {}", shard.number))
                }
            };
            record(cluster, store, vec![event]).await;
        }
        Ok(())
    }

    /// Describes the shards for the status of the store.
    pub(super) fn summary(
        &self,
        observer: &Observer,
        store: &KvsStore,
        valid: &ValidStore,
        is_stable: bool,
    ) -> Summary {
        let Self { plan, report, found, obstacle, .. } = self;
        let (previous, report, obstacle) = (&previous(store), report.as_ref(), obstacle.as_ref());
        let facts = ShardFacts { valid, previous, plan, report, found, obstacle, is_stable };
        let (stopwatch, head_start) = (observer.poller.shards_stopwatch(), summary::time_already_reported(store));
        facts.summary(stopwatch.time_in(ObjectRef::from_obj(store), facts.state(), head_start))
    }
}

/// Whether all members of shard 0 are ready and have the current pod template.
pub(super) fn is_stable(observed: &Observed) -> bool {
    observed.evidence.is_whole && is_rolled_out(observed)
}

/// Returns a problem if the servers of shard 0 are old, and a new shard would get another image.
fn too_old_for_new_shards(valid: &ValidStore, observed: &Observed) -> Option<Problem> {
    let release = old_release::of_servers(observed)?;
    let running = server_of(observed.template()?)?.image.as_ref()?;

    (*running != valid.image).then(|| Problem::degrades(reasons::IMAGE_TOO_OLD, old_release::advice(valid, &release)))
}

fn previous(store: &KvsStore) -> ShardsStatus {
    store.status.as_ref().and_then(|status| status.shards.clone()).unwrap_or_default()
}

/// One entry of the setting `shards.groups`.
fn group(valid: &ValidStore, number: i32, pods: i32) -> String {
    let shard = ValidStore { name: names::shard(&valid.name, number), ..valid.clone() };
    let member = |ordinal| {
        let pod = names::member(&shard.name, ordinal);
        match members::has_moved(&shard) || members::has_overlong_addresses(&shard) {
            true => format!("{pod}.{}:{PEER_PORT}", names::peers_service(&shard.name)),
            false => members::address(&shard, &pod),
        }
    };
    let members: Vec<String> = (0..u8::try_from(pods).unwrap_or(1)).map(member).collect();
    format!("{}:{}={}", shard.host(), shard.service_port(), members.join("+"))
}

/// Returns a problem if the store's certificate lacks the name of one of these shards. Clients would refuse that shard.
async fn missing_names(
    cluster: &Cluster,
    valid: &ValidStore,
    numbers: std::ops::Range<i32>,
) -> Result<Option<Problem>, Error> {
    let Some(tls) = valid.tls.as_ref().filter(|_| !numbers.is_empty()) else { return Ok(None) };
    let secret = match cluster.objects::<Secret>(&valid.namespace).get(&tls.secret).await {
        // The store's own check reports the missing permission.
        Err(error) if error.is_refusal() => return Ok(None),
        secret => secret?,
    };
    let hosts = numbers.map(|number| format!("{}.{}.svc", names::shard(&valid.name, number), valid.namespace));
    let missing: Vec<String> = hosts.filter(|host| !secrets::covers(secret.as_ref(), host)).collect();
    let fact = format!("the certificate in Secret {} lacks {}, so no shard is added", tls.secret, missing.join(", "));
    Ok((!missing.is_empty()).then(|| match tls.issuer {
        Some(_) => Problem::waits(secrets::CERTIFICATE_PENDING, format!("{fact} until cert-manager renews it")),
        None => Problem::degrades(
            reasons::NAME_NOT_IN_CERTIFICATE,
            format!("{fact}; add these DNS names to the certificate"),
        ),
    }))
}
