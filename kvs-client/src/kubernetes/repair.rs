//! Runs `repair` for a hibernated store, by creating Jobs that mount the store's PVC. A first Job reports which keys
//! can be saved and which are lost. With `--yes`, a second Job replaces the data directory with the keys that can be
//! saved, and keeps the damaged data in `data.damaged`. Kubernetes deletes each Job an hour after it finishes.
//!
//! Invariants: the data is not changed without `--yes`. Except with JSON output, the losses are printed before the
//! second Job starts. The Jobs run only for a hibernated store. If a member starts during a repair, the server's lock
//! file keeps the member from opening the data.

use std::time::Duration;

use k8s_openapi::api::batch::v1 as batch;
use kvs_protocol::kubernetes::layout::{DATA_DIRECTORY, TERMINATION_LOG};
use kvs_resources::crd::ConditionType;
use kvs_resources::pods::Size;
use kvs_resources::{names, reasons};
use serde_json::{Value, json};

use super::job::{self, Job, State};
use super::shards;
use crate::arguments::RepairFlags;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};

/// The two Jobs of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Reports the plan and writes nothing.
    DryRun,
    /// Repairs the data.
    Replace,
}

/// Runs the first Job and prints its report. If the user passed `--yes`, also runs the second Job.
pub(super) async fn run(cluster: &Cluster, id: &StoreName, flags: &RepairFlags, output: Output) -> Result<(), Error> {
    let (name, place) = (&id.name, id.to_string());
    let store = cluster.store(name).await?;
    shards::note_first_only(&store, id);
    let pods = cluster.pods(&store.selector()).await?.len();
    if let Some(cause) = precondition_error(&store, pods, id) {
        return Err(ClusterError::WrongState(cause).into());
    }
    let limit = Duration::from_secs(flags.wait);
    let plan = run_job(cluster, id, job(&store, name, Step::DryRun), limit).await?;
    let is_sound = is_sound(&plan);
    let (resume, repair) = (id.plugin("resume"), id.plugin("repair"));
    if !flags.yes || is_sound {
        let advice = match is_sound {
            true => format!("nothing is damaged, so nothing was changed; `{resume}` starts the store"),
            false => format!("nothing was changed; `{repair} --yes` saves the intact keys"),
        };
        output.report(&format!("{}\n{advice}", text(&place, &plan)), &object(&place, &plan, None))?;
        // For damaged data, exit with the same code as `kvs-server verify`.
        return if is_sound { Ok(()) } else { Err(Error::Reported(7)) };
    }
    if output != Output::Json {
        output::write(&[text(&place, &plan).as_bytes(), b"\n"])?;
    }
    let done = run_job(cluster, id, job(&store, name, Step::Replace), limit).await?;
    let keys = done["repaired"]["keys"].as_u64();
    let saved = keys.map_or_else(|| "nothing had to be saved".to_owned(), |keys| format!("saved {keys} keys"));
    let advice =
        format!("{saved}; the damaged data is kept on the volume, in data.damaged; `{resume}` starts the store");
    output.report(&advice, &object(&place, &plan, Some(&done)))
}

/// Checks whether the store can be repaired now. If not, returns a message with the reason and the next step.
fn precondition_error(store: &StoreObject, pods: usize, id: &StoreName) -> Option<String> {
    let is_hibernated = store
        .condition(ConditionType::Available)
        .is_some_and(|available| available.is_current && available.reason == reasons::HIBERNATED);
    if !store.wants_hibernation() || !is_hibernated || pods > 0 {
        return Some(format!(
            "{id} is not hibernated, and a running store can't be repaired; first `{}`",
            id.plugin("hibernate")
        ));
    }
    let members = store.status.members.len();
    (members > 1).then(|| {
        format!(
            "{id} has {members} members; this command repairs only stores with one member. Resume the store: `{}` shows how \
             the other members replace a damaged one. If they have no data, set replicas: 1", id.plugin("doctor")
        )
    })
}

/// The Job of a step.
fn job(store: &StoreObject, name: &str, step: Step) -> batch::Job {
    let (word, flag) = match step {
        Step::DryRun => ("look", "--dry-run"),
        Step::Replace => ("replace", "--replace"),
    };
    let image = store.status.image.as_deref().or(store.spec.image.as_deref()).unwrap_or_default();
    let command =
        ["/kvs-server", "repair", "--data-dir", DATA_DIRECTORY, flag, "--json", "--termination-log", TERMINATION_LOG];
    let member = names::member(name, 0);
    let pod = job::pod(store, "repair", image, &command, Size::Member).on_volume_of(&member);
    job::manifest(store, &format!("{name}-repair-{word}-"), pod)
}

/// Creates a Job, waits for it, and returns the report in its termination message. If `limit` expires, the Job keeps
/// running.
async fn run_job(cluster: &Cluster, id: &StoreName, manifest: batch::Job, limit: Duration) -> Result<Value, Error> {
    let job = Job::create(cluster, &manifest).await?;
    let name = &job.name;
    let describe_pods = id.kubectl(&format!("describe pods --selector {}", job.selector()));
    let describe = format!("{} && {describe_pods}", id.kubectl(&format!("describe job {name}")));
    let advice = format!("`{describe}` shows details, `{}` tries again", id.plugin("repair"));
    let failed = |cause: &str| ClusterError::WrongState(format!("Job {name} failed: {cause}; {advice}"));
    let poll = async || match job.state().await? {
        State::Ended { message, .. } => Ok(Ok(message)),
        State::Failed(cause) => Err(failed(&cause).into()),
        State::InProgress(state) | State::NoNode(state) | State::Refused(state) | State::Blocked(state) => {
            Ok(Err(state))
        }
    };
    let message = cluster.wait_for(&format!("Job {name} is done"), limit, &describe, poll).await?;
    let report = serde_json::from_str::<Value>(&message).ok().filter(Value::is_object);
    report.ok_or_else(|| failed(&job::server_failure(&message)).into())
}

/// Whether the dry run found no damage.
fn is_sound(plan: &Value) -> bool {
    plan["losses"].as_array().is_none_or(Vec::is_empty)
        && plan["lossesLeftOut"].as_u64().unwrap_or(0) == 0
        && plan["withoutManifest"] != true
}

/// The repair plan as text.
fn text(place: &str, plan: &Value) -> String {
    let number = |field: &str| plan[field].as_u64().unwrap_or(0);
    let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (saved, records) = (number("savedKeys"), number("records"));
    let mut lines = vec![format!("{place}: {saved} keys can be saved, from {records} intact records")];
    for loss in plan["losses"].as_array().into_iter().flatten() {
        let (file, reason) = (word(&loss["file"]), word(&loss["reason"]));
        lines.push(format!("lost: {file} at byte {}, {} bytes: {reason}", loss["offset"], loss["bytes"]));
        for key in loss["keys"].as_array().into_iter().flatten() {
            let what = if key["was_removal"] == true { "a removal of" } else { "a value of" };
            let then = match key["then"].as_str().unwrap_or_default() {
                "nothingIsLost" => "a newer record is intact, nothing is lost",
                "olderValue" => "an older value comes back",
                "removedKeyComesBack" => "the removed key comes back",
                _ => "the key will be missing",
            };
            lines.push(format!("  {what} {:?}: {then}", word(&key["key"])));
        }
        if loss["others"] == true {
            let others =
                "  records with unreadable keys: these keys lose their newest value, or come back although removed";
            lines.push(others.to_owned());
        }
    }
    if number("lossesLeftOut") > 0 {
        lines.push(format!("and {} more damaged places; see the Job's log", number("lossesLeftOut")));
    }
    if plan["withoutManifest"] == true {
        lines.push("caution: without a manifest, values that a compaction had dropped may come back".to_owned());
    }
    escape::join(&lines)
}

fn object(place: &str, plan: &Value, done: Option<&Value>) -> Value {
    let repaired = done.map_or(Value::Null, |done| done["repaired"].clone());
    json!({"store": place, "sound": is_sound(plan), "plan": plan, "changed": done.is_some(), "repaired": repaired})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hibernated_store() -> StoreObject {
        StoreObject::example(json!({
            "metadata": {"generation": 2},
            "spec": {"desiredState": "Hibernated", "scheduling": {"tolerations": [{"key": "disk"}]}},
            "status": {"image": "registry/kvs-server:1", "conditions": [
                {"type": "Available", "status": "False", "reason": "Hibernated", "observedGeneration": 2},
            ]},
        }))
    }

    #[test]
    fn repair_requires_a_hibernated_store() {
        assert_eq!(precondition_error(&hibernated_store(), 0, &"shop/orders".parse().unwrap()), None);
        let mut awake = hibernated_store();
        awake.set("spec.desiredState", "Running");
        let mut unseen = hibernated_store();
        unseen.set("metadata.generation", 3);
        for (store, pods) in [(awake, 0), (unseen, 0), (hibernated_store(), 1)] {
            let refused = precondition_error(&store, pods, &"shop/orders".parse().unwrap()).unwrap();
            assert!(refused.contains("kubectl kvs hibernate orders --namespace shop"), "{refused}");
        }
    }

    #[test]
    fn the_job_is_restricted_and_has_no_token_or_member_labels() {
        for (step, flag, other) in [(Step::DryRun, "--dry-run", "--replace"), (Step::Replace, "--replace", "--dry-run")]
        {
            let job = json!(job(&hibernated_store(), "orders", step));
            let pod = &job["spec"]["template"]["spec"];
            assert_eq!(pod["automountServiceAccountToken"], false);
            assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
            assert_eq!(pod["containers"][0]["securityContext"]["capabilities"]["drop"], json!(["ALL"]));
            assert_eq!(pod["containers"][0]["image"], "registry/kvs-server:1");
            assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], "data-orders-0");
            assert_eq!(pod["tolerations"], json!([{"key": "disk"}]));
            let command = pod["containers"][0]["command"].as_array().unwrap();
            assert!(command.contains(&flag.into()) && !command.contains(&other.into()), "{command:?}");
            assert_ne!(job["spec"]["template"]["metadata"]["labels"]["app.kubernetes.io/name"], "kvs-store");
        }
    }

    #[test]
    fn the_plan_prints_one_line_for_each_loss() {
        let plan = json!({"savedKeys": 21, "records": 24, "withoutManifest": false, "lossesLeftOut": 2, "losses": [{
            "file": "data/1.log", "offset": 7, "bytes": 60, "reason": "the checksum differs", "others": true,
            "keys": [{"key": "a\u{1b}b", "was_removal": true, "then": "removedKeyComesBack"}],
        }]});
        let text = text("shop/orders", &plan);
        let expected: [&[&str]; 5] = [
            &["shop/orders", "21 keys", "24 "],
            &["data/1.log", "byte 7", "60 bytes", "the checksum differs"],
            &["removal", "\"a\\u{1b}b\"", "comes back"],
            &["unreadable"],
            &[" 2 ", "log"],
        ];
        assert_eq!(text.lines().count(), expected.len(), "{text}");
        for (line, parts) in text.lines().zip(expected) {
            assert!(parts.iter().all(|part| line.contains(part)), "{line}");
        }
        assert!(!is_sound(&plan) && is_sound(&json!({"savedKeys": 1, "losses": []})));
    }
}
