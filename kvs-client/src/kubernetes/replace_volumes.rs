//! Runs `replace-volumes`, which deletes the PVC and the pod of one member after the other. Kubernetes creates both
//! again, and the leader sends the member a copy of the store. The command keeps no state: the PVCs that still differ
//! from the spec are its remaining work.
//!
//! Invariants:
//! * Only the PVCs of the confirmed plan are deleted, and only while `spec.storage` is that of the plan.
//! * Concurrent commands never delete two PVCs of a group. Before a deletion, a command changes the version of every
//!   PVC of the group, and each of its writes requires the version that it has checked. So the checks of any other
//!   command become void, and there is no lock that a killed command could leave behind.

mod step;
mod survey;
#[cfg(test)]
mod tests;
mod wanted;

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::shards;
use crate::arguments::ReplaceVolumesFlags;
use crate::cluster::{ClusterError, NOT_CONFIRMED, Permission, StoreName};
use crate::connection::api_server::{Cluster, json, name_of};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};

use step::{Plan, Step};
use survey::Survey;

/// The annotation that changes the version of a PVC.
const CHECKED: &str = "kvs.aryavarth.io/checked-version";
/// How long the operator may take to process a spec that has just been changed.
const OPERATOR_LIMIT: Duration = Duration::from_secs(60);
const PATCH: Permission = Permission::namespaced("patch", "persistentvolumeclaims", "");

/// Prints the plan and, with the user's consent, carries it out.
pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    flags: &ReplaceVolumesFlags,
    output: Output,
) -> Result<(), Error> {
    let (plans, limit) = (plan(cluster, id, flags).await?, Duration::from_secs(flags.wait));
    let members: Vec<&String> = plans.iter().flat_map(|plan| plan.claims.keys()).collect();
    let lines: Vec<String> = plans.iter().flat_map(|plan| plan.lines.clone()).collect();
    let object = |changed| json!({"store": id.to_string(), "members": members, "plan": lines, "changed": changed});
    if output != Output::Json && !lines.is_empty() {
        output::write(&[escape::join(&lines).as_bytes(), b"\n"])?;
    }
    if !(members.is_empty() || flags.yes || output.confirms("Replace the volumes?", &object(false))?) {
        return Err(Error::Reported(NOT_CONFIRMED));
    }
    for plan in &plans {
        let awaited = format!("all members of {} serve", plan.store);
        let poll = async || match advance(cluster, plan).await {
            Err(error) if error.may_be_temporary() => Ok(Err(error.to_string())),
            result => Ok(result?),
        };
        while !cluster.wait_or_give_up(&awaited, limit, poll).await? {}
    }
    let text = match members.len() {
        0 => format!("ok: no volume of {id} differs from its spec, and all members serve"),
        count => format!("ok: replaced {count} of the volumes of {id}, and their members serve"),
    };
    output.report(&text, &object(!members.is_empty()))
}

/// One plan for each shard.
async fn plan(cluster: &Cluster, id: &StoreName, flags: &ReplaceVolumesFlags) -> Result<Vec<Plan>, Error> {
    let (store, mut groups) = (cluster.store(&id.name).await?, vec![id.clone()]);
    match flags.member {
        Some(_) => shards::note_first_only(&store, id),
        None => groups.extend(shards::further(&store, id)),
    }
    let classes = match cluster.list(Api::<StorageClass>::all(cluster.client.clone()), ListParams::default()).await {
        Err(error @ ClusterError::Forbidden { .. }) => {
            print_info(&format!("the storage class was not checked: {}", error.short()));
            None
        }
        classes => Some(classes?),
    };
    let (mut plans, limit) = (Vec::new(), OPERATOR_LIMIT.min(Duration::from_secs(flags.wait)));
    for group in groups {
        let refuse = |cause| ClusterError::WrongState(format!("cannot replace the volumes of {group}: {cause}"));
        let poll = async || {
            let survey = Survey::take(cluster, &group.name).await?;
            survey.check_spec().map_err(refuse)?;
            Ok(survey.check_processed().map(|()| survey))
        };
        let survey = cluster.wait_or_give_up(&format!("the spec of {group} is applied"), limit, poll).await?;
        plans.push(Plan::new(&survey, flags.member, classes.as_deref()).map_err(refuse)?);
    }
    Ok(plans)
}

/// Takes one step. Returns `true` if the plan is done, `false` after the deletion of a PVC, or what to wait for.
async fn advance(cluster: &Cluster, plan: &Plan) -> Result<Result<bool, String>, ClusterError> {
    let survey = Survey::take(cluster, &plan.store).await?;
    let stop = |cause| ClusterError::WrongState(format!("stopped replacing the volumes of {}: {cause}", plan.store));
    match plan.next(&survey).map_err(stop)? {
        Step::Done => return Ok(Ok(true)),
        Step::Wait(state) => return Ok(Err(state)),
        Step::DeletePod(member) => {
            delete::<Pod>(cluster, &survey.members[member].pod, DeleteParams::default()).await?;
        }
        Step::DeleteStatefulSet => {
            if void_other_checks(cluster, &survey).await?.is_some() {
                delete::<StatefulSet>(cluster, &survey.set, DeleteParams::orphan()).await?;
            }
        }
        Step::DeleteClaim(member) => {
            // A deleted PVC can't be taken back, so the user must be allowed to delete its pod too.
            let pod = &survey.members[member].pod;
            if (pod.is_null() || delete::<Pod>(cluster, pod, DeleteParams::default().dry_run()).await?)
                && let Some(claims) = void_other_checks(cluster, &survey).await?
                && delete::<PersistentVolumeClaim>(cluster, &claims[member], DeleteParams::default()).await?
            {
                return Ok(Ok(false));
            }
        }
    }
    Ok(Err("Kubernetes is applying a change".to_owned()))
}

/// Gives each PVC a new version, and returns the PVCs; `None` if one has changed since the survey.
async fn void_other_checks(cluster: &Cluster, survey: &Survey) -> Result<Option<Vec<Value>>, ClusterError> {
    let (api, parameters) = (cluster.api::<PersistentVolumeClaim>(), PatchParams::default());
    let mut claims: Vec<Value> = survey.members.iter().map(|member| member.claim.clone()).collect();
    for claim in claims.iter_mut().filter(|claim| !claim.is_null()) {
        let version = &claim["metadata"]["resourceVersion"];
        let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version, "annotations": {CHECKED: version}}}));
        let patched = cluster.call(PATCH, unless_changed(api.patch(name_of(claim), &parameters, &patch))).await?;
        let Some(patched) = patched else { return Ok(None) };
        *claim = json(patched);
    }
    Ok(Some(claims))
}

/// Deletes this very version of an object. Returns whether that was still the current one.
async fn delete<K>(cluster: &Cluster, object: &Value, parameters: DeleteParams) -> Result<bool, ClusterError>
where
    K: k8s_openapi::Resource + Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + DeserializeOwned,
{
    let [uid, resource_version] =
        ["uid", "resourceVersion"].map(|field| object["metadata"][field].as_str().map(str::to_owned));
    let parameters = parameters.preconditions(Preconditions { resource_version, uid });
    let (api, permission) = (cluster.api::<K>(), Permission::namespaced("delete", K::URL_PATH_SEGMENT, K::GROUP));
    let deleted = cluster.call(permission, unless_changed(api.delete(name_of(object), &parameters))).await?;
    if deleted.is_some() && !parameters.dry_run {
        print_info(&format!("deleted {} {}", K::KIND, name_of(object)));
    }
    Ok(deleted.is_some())
}

/// Runs a write with a precondition. Returns `None` if its object has changed or is gone.
async fn unless_changed<T>(write: impl Future<Output = kube::Result<T>>) -> kube::Result<Option<T>> {
    match write.await {
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => Ok(None),
        result => result.map(Some),
    }
}
