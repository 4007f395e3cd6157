//! `hand-over`: moves a store to its standby. The planned form talks to the store, and the forced form runs Jobs beside
//! the standby. [`hand_over`] has the steps of both.
//!
//! Invariants: no KvsStore is changed. Either form refuses to run in the cluster of the other one.

use std::time::Duration;

use kvs_resources::crd::ConditionType;
use kvs_resources::reasons;
use serde_json::json;

use super::backups::{Reader, name_on_volumes, objects};
use super::target::Target;
use super::{source, standby};
use crate::arguments::KubectlHandOverFlags;
use crate::cluster::{ClusterError, NOT_CONFIRMED, StoreName};
use crate::connection::api_server::Cluster;
use crate::connection::session::Session;
use crate::error::Error;
use crate::output::{Output, print_info};
use crate::recovery::archive::hand_over::{self, Cut};

/// Hands a running store over.
pub(super) async fn planned(
    cluster: &Cluster,
    id: &StoreName,
    session: &mut Session,
    flags: &KubectlHandOverFlags,
    output: Output,
) -> Result<(), Error> {
    let (store, to) = (cluster.store(&id.name).await?, flags.to);
    let obstacle = if standby::name(&store).is_some() {
        "is a standby; run this command in the cluster of the running store, or add --force if that store is lost"
    } else if standby::given_name(&store) == Some(&to.to_string()) {
        "has the name in --to itself, and has taken over already"
    } else if store.spec.has_shards() {
        "has shards, which can't be handed over"
    } else if !Target::of_archive(&store).is_some_and(|target| target.is_bucket()) {
        "has no archive in a bucket; set spec.archive.target.objectStorage"
    } else if source::is_archiver_down(cluster, &store).await {
        "has no running archiver; try again when it runs"
    } else {
        return hand_over::planned(session, to, Duration::from_secs(flags.wait), flags.yes, output).await;
    };
    Err(refusal(id, obstacle))
}

/// Lets a standby take over, and waits until it is Ready.
pub(super) async fn forced(
    cluster: &Cluster,
    id: &StoreName,
    flags: &KubectlHandOverFlags,
    output: Output,
) -> Result<(), Error> {
    let (store, to, limit) = (cluster.store(&id.name).await?, flags.to, Duration::from_secs(flags.wait));
    if standby::given_name(&store) != Some(&to.to_string()) {
        return Err(refusal(id, &format!("is not the standby {to}; use --force in the cluster of that standby")));
    }
    if standby::name(&store).is_some() {
        end_archive(&Reader { cluster, store: &store, image: None, limit }, id, flags, output).await?;
    }
    let poll = async || {
        let store = cluster.store(&id.name).await?;
        if let Some(found) =
            store.condition(ConditionType::Degraded).filter(|found| found.reason == reasons::HANDED_OVER)
        {
            return Err(refusal(id, &format!("is no longer a standby: {}", found.message)));
        }
        Ok(match standby::name(&store) {
            Some(_) => Err(store.condition(reasons::FOLLOWING).map(|found| found.summary()).unwrap_or_default()),
            None => store.ready().map(|_| store.status.restored.and_then(|restored| restored.point)),
        })
    };
    let point = cluster.wait_for(&format!("{id} has taken over"), limit, &id.plugin("doctor"), poll).await?;
    let text = format!("{id} has taken over as {to}, and is Ready; move the applications to it");
    output.report(&text, &json!({"store": id.to_string(), "to": to, "point": point}))
}

/// Shows the loss and, if the user agrees and the standby responds, ends the newest timeline.
async fn end_archive(
    reader: &Reader<'_>,
    id: &StoreName,
    flags: &KubectlHandOverFlags,
    output: Output,
) -> Result<(), Error> {
    let to = flags.to;
    let target = Target::of_spec(&reader.store.json()["spec"]["bootstrap"]).or_in(&id.name);
    let from_store = reader.store.spec.bootstrap.as_ref().and_then(|bootstrap| bootstrap.from_store.as_ref());
    let run = async |timeline: Option<String>| {
        let mut words = vec![format!("--to={to}"), format!("--own-store={}", name_on_volumes(reader.store, id))];
        words.extend(from_store.map(|store| format!("--from-store={store}")));
        words.extend(timeline.into_iter().chain(["--output=json".to_owned()]));
        let cut =
            objects::<Cut>(&reader.run(&["/kvs-client", "hand-over", "--force"], &target, &words).await?, "handOver")
                .pop();
        cut.ok_or_else(|| Error::from(ClusterError::WrongState("the Job left no result; try again".to_owned())))
    };
    let (timeline, loss, plan) = if let Some(timeline) = flags.timeline {
        let loss = format!("{to} would continue the data of {timeline}, and lose all later writes");
        (timeline, loss, json!({"timeline": timeline}))
    } else {
        let cut = run(None).await?;
        // If another user was faster, the newest timeline may be that of this store.
        if cut.is_done || standby::name(&reader.cluster.store(&id.name).await?).is_none() {
            return Ok(());
        }
        (cut.timeline, cut.describe(to), json!(cut))
    };
    print_info(&format!("{loss}; {}", hand_over::IF_IT_RUNS));
    if !flags.yes && !output.confirms("Take over?", &json!({"handOver": plan}))? {
        return Err(Error::Reported(NOT_CONFIRMED));
    }
    print_info(&run(Some(format!("--timeline={timeline}"))).await?.describe(to));
    Ok(())
}

fn refusal(id: &StoreName, obstacle: &str) -> Error {
    ClusterError::WrongState(format!("nothing was changed, because {id} {obstacle}")).into()
}
