//! Gives a new store a generated token, by writing it into the spec. Shards, backups, `kvs-client --store` and an
//! operator of the previous release all read the spec, so they need no default of their own.
//!
//! Invariant: a spec without `auth.mode` never changes who can use a store that exists.

use k8s_openapi::api::core::v1::{PodSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use kvs_resources::reasons;
use serde_json::json;

use super::observed::Observed;
use super::restore_mark::{own, stays};
use super::validate::{AccessOrigin, ValidStore, ValidationError};
use crate::crd::KvsStore;
use crate::error::Error;
use crate::names;
use crate::pod_layout::{AUTH_VOLUME, CA_KEY, TLS_VOLUME};
use crate::runtime::cluster::Cluster;
use crate::runtime::reporter::{Event, record};

/// How a reconcile goes on.
pub(super) enum Decision {
    /// With the spec as it is.
    Continue,
    /// The spec has got a token, which triggers another reconcile.
    Restart,
    /// The user must choose.
    Refuse(ValidationError),
}

/// What a store without `auth.mode` was before.
enum Past {
    Nothing,
    /// It admits every client.
    Open,
    /// Its pods require the token that it got by default. A revert to its first manifest has removed `auth`.
    DefaultToken,
    /// Its pods require another token, or a certificate.
    Protected,
    /// Only the volumes of a former store are left.
    Volumes,
}

/// Settles who can use a store whose spec does not say it.
pub(super) async fn decide(
    cluster: &Cluster,
    store: &KvsStore,
    valid: &mut ValidStore,
    observed: &Observed,
) -> Result<Decision, Error> {
    if valid.access == AccessOrigin::DefaultToken {
        disown(cluster, store).await?;
    }
    if store.spec.names_its_clients() {
        return Ok(Decision::Continue);
    }

    let is_standby = store.spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.standby.is_some());
    match past(store, observed) {
        Past::Protected => Ok(refusal(
            "is missing, although the store authenticates its clients; write its former auth again, such as auth: {mode: \
             Token, generateToken: true}",
        )),
        Past::Nothing if is_standby => Ok(refusal(
            "is missing, and a standby needs the token of the running store; name it in auth: {mode: Token, tokenSecretRef: \
             {name: SECRET, key: token}}",
        )),
        Past::Nothing | Past::DefaultToken => write_token(cluster, store, valid).await,
        Past::Volumes if has_token_secret(cluster, valid).await? => write_token(cluster, store, valid).await,
        Past::Volumes | Past::Open => {
            valid.access = AccessOrigin::LeftOpen;
            Ok(Decision::Continue)
        }
    }
}

fn refusal(problem: &str) -> Decision {
    let problem = format!("{problem}; or admit every client with auth: {{mode: None}}");
    Decision::Refuse(ValidationError { field: "spec.auth.mode".to_owned(), problem })
}

fn past(store: &KvsStore, observed: &Observed) -> Past {
    let set = observed.stateful_set.as_ref();
    let template = own(store, set).and(observed.template());
    if let Some(pod) = template.or_else(|| observed.orphans().next()?.spec.as_ref()) {
        return past_of_pod(store, pod);
    }

    // A store may lose its StatefulSet and all its volumes, and keep its clients.
    let mut warnings = store.status.iter().flat_map(|status| status.warnings.iter().flatten());
    if warnings.any(|warning| warning.reason == reasons::NO_AUTHENTICATION) {
        return Past::Open;
    }
    if observed.claims.iter().any(|claim| stays(claim, store, set)) { Past::Volumes } else { Past::Nothing }
}

/// Tells from the volumes of a pod whether it has a token, or the CA of client certificates.
fn past_of_pod(store: &KvsStore, pod: &PodSpec) -> Past {
    let secret = |name| pod.volumes.iter().flatten().find(|volume| volume.name == name)?.secret.as_ref();
    if secret(TLS_VOLUME).into_iter().flat_map(|tls| tls.items.iter().flatten()).any(|item| item.key == CA_KEY) {
        return Past::Protected;
    }

    let Some(token) = secret(AUTH_VOLUME) else { return Past::Open };
    let is_generated = token.secret_name == Some(names::token_secret(&store.name_any()));
    let was_default = store.annotations().contains_key(names::DEFAULT_TOKEN);
    if is_generated && was_default { Past::DefaultToken } else { Past::Protected }
}

async fn has_token_secret(cluster: &Cluster, store: &ValidStore) -> Result<bool, Error> {
    let secret = cluster.objects::<Secret>(&store.namespace).get(&names::token_secret(&store.name)).await?;
    Ok(secret.is_some())
}

/// A paused store gets its token when it is managed again, and has no pods until then.
async fn write_token(cluster: &Cluster, store: &KvsStore, valid: &ValidStore) -> Result<Decision, Error> {
    if valid.is_paused() {
        return Ok(Decision::Continue);
    }

    // With the version, the patch can't replace an `auth` that a user has just written.
    let metadata = json!({"resourceVersion": store.resource_version(), "annotations": {names::DEFAULT_TOKEN: "true"}});
    let patch = json!({"metadata": metadata, "spec": {"auth": {"mode": "Token", "generateToken": true}}});
    let written = cluster.objects::<KvsStore>(&valid.namespace).merge(&valid.name, &patch).await?;
    disown(cluster, &written).await?;

    let own_secret = store.spec.auth.as_ref().and_then(|auth| auth.token_secret_ref.as_ref());
    let secret = own_secret.map_or_else(|| names::token_secret(&valid.name), |own| own.name.clone());
    let note = format!("clients need the token in Secret {secret}; to admit every client, set auth: {{mode: None}}");
    record(cluster, store, vec![Event::normal("TokenGenerated", note)]).await;
    Ok(Decision::Restart)
}

/// Gives up the fields that [`write_token`] has set. Otherwise, a server-side apply of another `auth` would conflict.
async fn disown(cluster: &Cluster, store: &KvsStore) -> Result<(), Error> {
    let owns_auth = |entry: &&ManagedFieldsEntry| {
        let has_auth = entry.fields_v1.as_ref().is_some_and(|fields| !fields.0["f:spec"]["f:auth"].is_null());
        has_auth && entry.manager.as_deref() == Some(names::OPERATOR)
    };
    let (own, others): (Vec<_>, Vec<_>) = store.managed_fields().iter().partition(owns_auth);
    if own.is_empty() {
        return Ok(());
    }

    // The API server ignores an empty list, and reads one empty entry as no entries.
    let entries = if others.is_empty() { json!([{}]) } else { json!(others) };
    let patch = json!({"metadata": {"resourceVersion": store.resource_version(), "managedFields": entries}});
    let stores = cluster.objects::<KvsStore>(&store.namespace().unwrap_or_default());
    stores.merge(&store.name_any(), &patch).await.map(drop)
}
