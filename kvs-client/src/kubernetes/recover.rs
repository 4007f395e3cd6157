//! Runs `recover`, which starts a new group from the newest data that is left after most members have lost theirs. It
//! asks every pod for its last log entry, ready or not. With `--yes`, it runs `kvs-server recover` in the pod with the
//! newest entry, and deletes that pod. The server founds the new group when it starts again.
//!
//! Invariants: nothing is changed without `--yes`, or while the group has a leader or a majority with data. No PVC is
//! deleted. Except with JSON output, the plan is printed before the first change.

use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{AttachParams, DeleteParams};
use kvs_protocol::kubernetes::layout::{DATA_DIRECTORY, SERVER_CONTAINER};
use kvs_protocol::status::Status;
use kvs_resources::names;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;

use super::collect::server_status;
use super::group::{Group, view_of};
use super::shards;
use crate::cluster::{ClusterError, Permission, StoreName};
use crate::connection::api_server::Cluster;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};

/// The exit code if the store needs a recovery, but `--yes` is missing.
const NOT_CONFIRMED: u8 = 8;
/// The maximum length of the server's error message, in bytes.
const MAX_ERROR_BYTES: u64 = 4096;
const EXEC: Permission = Permission::namespaced("get,create", "pods/exec", "");
const DELETE: Permission = Permission::namespaced("delete", "pods", "");

/// The responses of all members.
#[derive(Default)]
struct Survey {
    group: Group,
    /// The pods that did not report their last entry, each with the reason.
    unreachable: Vec<(String, String)>,
}

/// Prints the plan and, if `is_confirmed`, carries it out. `limit` is the time to wait for the new group.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    is_confirmed: bool,
    limit: Option<Duration>,
    output: Output,
) -> Result<(), Error> {
    let survey = Survey::take(cluster, id).await?;
    let survivor = match survey.survivor(id) {
        Ok(survivor) => survivor,
        Err(refusal) => {
            output.report(&escape::join(&survey.lines()), &survey.object(id, None, false))?;
            return Err(ClusterError::WrongState(refusal).into());
        }
    };
    let plan = escape::join(&survey.plan(survivor));
    if !is_confirmed {
        let text = format!("{plan}\nnothing was changed; `{} --yes` starts the new group", id.plugin("recover"));
        output.report(&text, &survey.object(id, Some(survivor), false))?;
        return Err(Error::Reported(NOT_CONFIRMED));
    }
    if output != Output::Json {
        output::write(&[plan.as_bytes(), b"\n"])?;
    }
    leave_group(cluster, survivor).await?;
    cluster.call(DELETE, cluster.api::<Pod>().delete(survivor, &DeleteParams::default())).await?;
    let text = match (survey.next(id, survivor), limit) {
        (Some(next), _) => {
            format!("{survivor} starts the new group when all other members run with empty volumes; next: {next}")
        }
        (None, None) => format!("{survivor} is starting the new group"),
        (None, Some(limit)) => {
            let done = format!("{id} is ready with the data of {survivor}");
            let is_ready = async || Ok(cluster.store(&id.name).await?.ready());
            cluster.wait_for(&done, limit, &id.plugin("status"), is_ready).await?;
            done
        }
    };
    output.report(&text, &survey.object(id, Some(survivor), true))
}

/// The command that keeps the volumes of these PVCs when the PVCs are deleted. A PVC may be missing, or have no volume.
fn retain_volumes(id: &StoreName, pvcs: &[String]) -> String {
    let volumes =
        id.kubectl(&format!("get pvc {} --ignore-not-found --output 'jsonpath={{..volumeName}}'", pvcs.join(" ")));
    format!(
        r#"{volumes} | xargs -r kubectl patch pv --patch '{{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}'"#
    )
}

/// Marks the member so that it leaves its group at its next start.
async fn leave_group(cluster: &Cluster, pod: &str) -> Result<(), ClusterError> {
    let (pods, parameters) = (cluster.api::<Pod>(), AttachParams::default().container(SERVER_CONTAINER).stdout(false));
    let exec = async {
        let mut process = pods.exec(pod, ["/kvs-server", "recover", "--data-dir", DATA_DIRECTORY], &parameters).await?;
        let status = process.take_status().expect("the status is taken only once");
        let mut errors = process.stderr().expect("the error output is attached").take(MAX_ERROR_BYTES);
        let mut text = Vec::new();
        // The status decides. The text only explains a failure.
        let _ = errors.read_to_end(&mut text).await;
        Ok((status.await.and_then(|status| status.status), text))
    };
    match cluster.call(EXEC, exec).await? {
        (Some(status), _) if status == "Success" => Ok(()),
        (_, text) => {
            let text = escape::join(&[String::from_utf8_lossy(&text).trim().to_owned()]);
            Err(ClusterError::WrongState(format!("kvs-server recover failed in pod {pod}: {text}")))
        }
    }
}

impl Survey {
    async fn take(cluster: &Cluster, id: &StoreName) -> Result<Self, Error> {
        let store = cluster.store(&id.name).await?;
        shards::note_first_only(&store, id);
        let pods = (0..store.member_count()).map(|ordinal| format!("{}-{ordinal}", id.name));
        let mut survey = Self::default();
        for (status, pod) in join_all(pods.map(async |pod| (server_status(cluster, &pod).await, pod))).await {
            survey.add(pod, status);
        }
        Ok(survey)
    }

    fn add(&mut self, pod: String, status: Result<Status, String>) {
        let no_view = || "its server runs alone, or is still opening its data".to_owned();
        match status.and_then(|status| view_of(&status).ok_or_else(no_view)) {
            Ok(view) => drop(self.group.0.insert(pod, view)),
            Err(why) => self.unreachable.push((pod, why)),
        }
    }

    /// The pod to start the new group from, or the reason why the store must not be recovered.
    fn survivor(&self, id: &StoreName) -> Result<&str, String> {
        let doctor = format!("`{}` shows what else is wrong", id.plugin("doctor"));
        if let Some(to) = self.group.0.values().find_map(|view| view.sealed_for) {
            return Err(format!("{id} was handed over to {to}, and a new group would accept writes beside that store"));
        }
        if let Some(leader) = self.group.views().leader() {
            return Err(format!("{id} has the leader {leader}, and needs no recovery; {doctor}"));
        }
        if let Some(pod) = self.group.views().founder() {
            let next = self.next(id, pod).unwrap_or_else(|| id.plugin("status"));
            return Err(format!("{pod} already waits to start a new group with its data; next: {next}"));
        }
        if self.group.views().has_majority() {
            return Err(format!(
                "a majority of the members of {id} still has its data, so a recovery does not help; {doctor}"
            ));
        }
        let newest = self.group.views().newest().map(|(pod, _)| pod);
        newest.ok_or_else(|| format!("no member of {id} that responds has the data of a group; {doctor}"))
    }

    /// One line for each member.
    fn lines(&self) -> Vec<String> {
        let responding = self.group.0.iter().map(|(pod, view)| match view.last_entry {
            Some((term, index)) => format!("{pod}  last entry: term {term}, index {index}"),
            None if view.has_group() => format!("{pod}  last entry: not reported, but it has data"),
            None => format!("{pod}  last entry: none"),
        });
        let unreachable = self.unreachable.iter().map(|(pod, why)| format!("{pod}  not reachable: {why}"));
        let mut lines: Vec<String> = responding.chain(unreachable).collect();
        lines.sort();
        lines
    }

    fn plan(&self, survivor: &str) -> Vec<String> {
        let mut lines = self.lines();
        lines.push(format!(
            "plan: start a new group from the data of {survivor}; writes that it did not receive are lost"
        ));
        lines.extend(self.unreachable.iter().map(|(pod, _)| {
            format!("caution: {pod} may have newer data, and can't rejoin with it; if its volume still exists, start it first")
        }));
        lines
    }

    /// The command that gives the other members empty volumes; `None` if all are empty. It first retains each volume
    /// that may have writes which the survivor lacks.
    fn next(&self, id: &StoreName, survivor: &str) -> Option<String> {
        let newest = self.group.0.get(survivor).and_then(|view| view.last_entry);
        let is_older =
            |pod: &str| self.group.0.get(pod).and_then(|view| view.last_entry).is_some_and(|it| Some(it) <= newest);

        let with_data = self.group.0.iter().filter(|(_, view)| view.has_group()).map(|(pod, _)| pod.as_str());
        let unreachable = self.unreachable.iter().map(|(pod, _)| pod.as_str());
        let pods: Vec<&str> = with_data.chain(unreachable).filter(|pod| *pod != survivor).collect();
        let pvcs: Vec<String> = pods.iter().map(|pod| names::claim_of_member(pod)).collect();
        let to_keep: Vec<String> =
            pods.iter().filter(|pod| !is_older(pod)).map(|pod| names::claim_of_member(pod)).collect();

        let delete = |what: String| id.kubectl(&format!("delete {what} --wait=false"));
        let mut commands = Vec::from_iter((!to_keep.is_empty()).then(|| retain_volumes(id, &to_keep)));
        commands.extend([delete(format!("pvc {}", pvcs.join(" "))), delete(format!("pod {}", pods.join(" ")))]);
        (!pods.is_empty()).then(|| commands.join(" && "))
    }

    fn object(&self, id: &StoreName, survivor: Option<&str>, has_changed: bool) -> Value {
        let members = self.group.0.iter().map(|(pod, view)| json!({"name": pod, "lastEntry": view.last_entry}));
        let unreachable = self.unreachable.iter().map(|(pod, why)| json!({"name": pod, "why": why}));
        json!({
            "store": id.to_string(), "members": members.collect::<Value>(), "unreachable": unreachable.collect::<Value>(),
            "from": survivor, "changed": has_changed, "next": survivor.filter(|_| has_changed).and_then(|pod| self.next(id, pod)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::group::status;

    fn id() -> StoreName {
        "shop/orders".parse().unwrap()
    }

    /// A survey of members with these responses. A member with `null` does not respond.
    fn survey(statuses: &[Value]) -> Survey {
        let mut survey = Survey::default();
        for (ordinal, status) in statuses.iter().enumerate() {
            let response = if status.is_null() {
                Err("timed out".to_owned())
            } else {
                Ok(serde_json::from_value(status.clone()).unwrap())
            };
            survey.add(format!("orders-{ordinal}"), response);
        }
        survey
    }

    #[test]
    fn the_plan_has_every_member_and_prefers_the_higher_term_to_the_higher_index() {
        let empty = || status(5, None);
        let survey = survey(&[empty(), status(5, Some((2, 90))), Value::Null, status(5, Some((3, 70))), empty()]);
        assert_eq!(survey.survivor(&id()), Ok("orders-3"));
        let plan = survey.plan("orders-3");
        assert_eq!(
            plan[..3],
            [
                "orders-0  last entry: none",
                "orders-1  last entry: term 2, index 90",
                "orders-2  not reachable: timed out"
            ]
        );
        assert!(plan[6].starts_with("caution: orders-2 may have newer data"), "{plan:?}");
        let next = survey.next(&id(), "orders-3").unwrap();
        assert!(next.contains("delete pvc data-orders-1 data-orders-2 --wait") && !next.contains("orders-3"), "{next}");
        assert!(next.starts_with(&retain_volumes(&id(), &["data-orders-2".to_owned()])), "{next}");
    }

    #[test]
    fn the_volumes_of_a_group_are_retained_beside_a_member_with_other_data() {
        let mut founder = status(3, None);
        founder["keys"] = 7.into();
        let refused = survey(&[founder, status(3, Some((2, 9))), status(3, None)]).survivor(&id()).unwrap_err();
        let retain = retain_volumes(&id(), &["data-orders-1".to_owned()]);
        assert!(refused.contains(&format!("next: {retain} && ")), "{refused}");
    }

    #[test]
    fn an_older_server_with_an_empty_log_still_has_its_data() {
        let mut survivor = status(3, Some((2, 9)));
        (survivor["keys"], survivor["replication"]["lastEntry"]) = (7.into(), Value::Null);
        assert_eq!(survey(&[status(3, None), survivor, status(3, None)]).survivor(&id()), Ok("orders-1"));
    }

    #[test]
    fn a_group_that_does_not_need_a_recovery_or_cannot_have_one_is_refused() {
        let (voter, empty) = (|| status(3, Some((2, 9))), || status(3, None));
        let (mut follower, mut founder) = (voter(), empty());
        follower["replication"]["leader"] = "orders-2.orders-peers:4001".into();
        founder["keys"] = 7.into();
        let mut sealed = voter();
        sealed["replication"]["sealedFor"] = "west".into();
        for (statuses, refusal) in [
            ([sealed, empty(), empty()], "was handed over to west"),
            ([follower, Value::Null, Value::Null], "has the leader orders-2"),
            ([voter(), voter(), empty()], "still has its data"),
            ([founder, voter(), empty()], "orders-0 already waits"),
            ([empty(), empty(), Value::Null], "no member"),
        ] {
            let refused = survey(&statuses).survivor(&id()).unwrap_err();
            assert!(refused.contains(refusal), "{refused}");
        }
    }
}
