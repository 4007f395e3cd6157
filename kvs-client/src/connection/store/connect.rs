//! Selects a pod of a store and opens a connection to it. Reads the KvsStore, its Secrets and its pods from the API
//! server. May forward a port to several ready pods at once, and test each pod with a read.

use std::time::Duration;

use futures::future::select_ok;
use kvs_protocol::ConnectOptions;
use kvs_protocol::config::CLIENT_PORT;

use super::secrets;
use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::{Cluster, is_pod_ready, name_of};
use crate::connection::idempotency::Idempotency;
use crate::connection::security::Security;
use crate::connection::stream::{NEEDS_NO_TOKEN, Protocol};
use crate::error::Error;

/// If a member does not respond within this time, the next member is tried. Readiness alone is not enough: after a node
/// fails, Kubernetes reports its pods as ready for about 40 more seconds.
const NEXT_MEMBER_AFTER: Duration = Duration::from_secs(1);
/// The time limit for the response to a probe. Without this limit, a probe of a pod on a failed node would hang,
/// because the connection is never closed.
const PROBE_LIMIT: Duration = Duration::from_secs(5);

/// Connects to the first ready pod that responds.
pub(super) async fn connect<C: Protocol>(
    cluster: &Cluster,
    name: &StoreName,
    security: &Security,
    idempotency: Idempotency,
) -> Result<C, Error> {
    let store = cluster.store(&name.name).await?;
    let secrets = secrets::read(cluster, &store, security).await?;
    let pods = cluster.pods(&store.selector()).await?;
    let ready: Vec<&str> = pods.iter().filter(|pod| is_pod_ready(pod)).map(name_of).collect();
    if ready.is_empty() {
        let reason = store.ready().map_or_else(|why| why, |_| "it was ready a moment ago".to_owned());
        return Err(ClusterError::NotReady { store: name.clone(), reason }.into());
    }
    // The certificate is for the name of the store's Service, so this name is valid for every pod.
    let host = format!("{}.{}.svc", name.name, name.namespace);
    let options = security.options_with(secrets, Some(&host))?;
    let open = async |pod: &str| {
        let place = format!("store {name} (pod {pod})");
        let open_with =
            async |options| C::open(cluster.forward(pod, CLIENT_PORT).await?, &host, options, place.clone()).await;
        let without_token = ConnectOptions { token: None, ..options.clone() };
        let mut connection = match open_with(&options).await {
            // Authentication was just turned on, and this pod has not been replaced yet.
            Err(Error::Security(text)) if text.contains(NEEDS_NO_TOKEN) && security.token_file.is_none() => {
                open_with(&without_token).await?
            }
            opened => opened?,
        };
        if ready.len() > 1 || !idempotency.is_repeatable() {
            probe(&mut connection, place).await?;
        }
        Ok(connection)
    };
    // Start one attempt per pod, `NEXT_MEMBER_AFTER` apart. Keep the earlier attempts running, because the connection
    // to the cluster may just be slow.
    let open = &open;
    let attempts = (0..).zip(&ready).map(|(number, pod)| {
        Box::pin(async move {
            tokio::time::sleep(NEXT_MEMBER_AFTER * number).await;
            open(pod).await
        })
    });
    select_ok(attempts).await.map(|(first, _)| first)
}

/// Tests a pod with a read before the real request is sent. The probe detects two cases:
/// * A member is cut off from the other members. It takes seconds to respond, so `connect` chooses a faster member.
/// * The pod has just died, but the API server still forwards its port. A request that can't be retried, such as `rm`,
///   would get no response, and its outcome would be unknown.
async fn probe(connection: &mut impl Protocol, place: String) -> Result<(), Error> {
    let response = tokio::time::timeout(PROBE_LIMIT, connection.probe()).await;
    response.map_err(|_| Error::Timeout { place, limit: PROBE_LIMIT, advice: "try again" })?
}
