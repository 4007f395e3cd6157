//! Selects a pod of a store and opens a connection to it.

use std::time::Duration;

use futures::future::select_ok;
use k8s_openapi::api::core::v1::Pod;
use kvs_protocol::Verb;
use kvs_protocol::config::CLIENT_PORT;

use super::secrets;
use crate::cluster::{Cluster, Condition};
use crate::connection::{Connection, broken};
use crate::error::Error;
use crate::kubernetes::{ClusterError, StoreName};
use crate::security::Security;

/// How long a member may take to respond before the next one is tried. The pod on a lost node stays ready for about 40 s.
const NEXT_MEMBER_AFTER: Duration = Duration::from_secs(1);

/// Connects to the first ready pod that responds.
pub(super) async fn connect(cluster: &Cluster, name: &StoreName, security: &Security) -> Result<Connection, Error> {
    let store = cluster.store(&name.name).await?;
    let secrets = secrets::read(cluster, &store, security).await?;
    let pods = cluster.pods_of(&store, &name.name).await?;
    let ready: Vec<&str> =
        pods.iter().filter(|pod| is_ready(pod)).filter_map(|pod| pod.metadata.name.as_deref()).collect();
    if ready.is_empty() {
        let reason = Condition::ready(&store).map_or_else(|why| why, |_| "it was ready a moment ago".to_owned());
        return Err(ClusterError::NotReady { store: name.clone(), reason }.into());
    }
    // The certificate is for the name of the store's Service, so this name is valid for every pod.
    let host = format!("{}.{}.svc", name.name, name.namespace);
    let options = security.options_with(secrets, Some(&host))?;
    let open = async |pod: &str| {
        let (stream, place) = (cluster.forward(pod, CLIENT_PORT).await?, format!("store {name} (pod {pod})"));
        let mut connection = Connection::open(stream, &host, &options, place.clone()).await?;
        if ready.len() > 1 {
            // A member that is cut off from the others responds to a read only after seconds.
            let read = Verb::Exists { key: b"kvs-client".to_vec() };
            connection.exchange(&read.into()).await.map_err(|error| broken(place, &error, "try again"))?;
        }
        Ok(connection)
    };
    first_to_respond(ready.iter().map(|pod| open(pod)).collect()).await
}

/// Begins the attempts one after the other. Earlier ones continue, because the way to the cluster may be slow.
async fn first_to_respond<T>(attempts: Vec<impl Future<Output = Result<T, Error>>>) -> Result<T, Error> {
    let mut delayed = Vec::new();
    for (number, attempt) in (0..).zip(attempts) {
        delayed.push(Box::pin(async move {
            tokio::time::sleep(NEXT_MEMBER_AFTER * number).await;
            attempt.await
        }));
    }
    select_ok(delayed).await.map(|(first, _)| first)
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_that_is_being_deleted_is_not_ready() {
        let pod = |ready: &str, deleted: Option<&str>| -> Pod {
            serde_json::from_value(serde_json::json!({
                "metadata": {"name": "orders-0", "deletionTimestamp": deleted},
                "status": {"conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}]},
            }))
            .unwrap()
        };
        assert!(is_ready(&pod("True", None)));
        assert!(!is_ready(&pod("False", None)) && !is_ready(&pod("True", Some("2026-01-01T00:00:00Z"))));
    }
}
