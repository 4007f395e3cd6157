//! Gives a store without `auth.mode` a generated token, by writing it into the spec. Shards, backups, `kvs-client --store` and an
//! operator of the previous release all read the spec, so they need no default of their own.
//!
//! Invariant: such a store is open only if it was open before, and it never gets a token that its pods have given up.

use k8s_openapi::api::core::v1::{Secret, SecretVolumeSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use kvs_resources::reasons;
use serde_json::json;

use super::generated_secret::is_generated;
use super::observed::Observed;
use super::restore_mark::own;
use super::validate::{AccessOrigin, ValidStore, ValidationError};
use crate::crd::KvsStore;
use crate::error::Error;
use crate::names;
use crate::pod_layout::{AUTH_VOLUME, CA_KEY, GENERATED_TOKEN_KEY, TLS_VOLUME, TOKEN_LIST_KEY};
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

/// What the pods of a store require of clients.
enum Pods {
    Open,
    GeneratedToken,
    /// Another token, or a certificate.
    OtherProof,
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
    let pods = pods(store, observed);
    let stays_open = match pods {
        Some(Pods::OtherProof) => {
            return Ok(refusal(
                "is missing, although the store authenticates its clients; write its former auth again",
            ));
        }
        Some(Pods::GeneratedToken) => false,
        Some(Pods::Open) => is_left_open(store) || !has_had_token(cluster, store, valid).await?,
        // A store may lose its StatefulSet and all its volumes, and keep its clients.
        None => is_left_open(store),
    };

    if stays_open {
        valid.access = AccessOrigin::LeftOpen;
        return Ok(Decision::Continue);
    }
    if is_standby && pods.is_none() {
        return Ok(refusal(
            "is missing, and a standby needs the token of the running store; name it in auth: {mode: Token, tokenSecretRef: \
             {name: SECRET, key: token}}",
        ));
    }
    write_token(cluster, store, valid).await
}

fn refusal(problem: &str) -> Decision {
    let problem = format!("{problem}; or admit every client with auth: {{mode: None}}");
    Decision::Refuse(ValidationError { field: "spec.auth.mode".to_owned(), problem })
}

/// Tells from their volumes what the pods require; `None` if the store has neither a StatefulSet nor pods.
fn pods(store: &KvsStore, observed: &Observed) -> Option<Pods> {
    let template = own(store, observed.stateful_set.as_ref()).and(observed.template());
    let pod = template.or_else(|| observed.orphans().next()?.spec.as_ref())?;
    let secret = |name| pod.volumes.iter().flatten().find(|volume| volume.name == name)?.secret.as_ref();
    if secret(TLS_VOLUME).is_some_and(|tls| has_key(tls, CA_KEY)) {
        return Some(Pods::OtherProof);
    }

    let Some(token) = secret(AUTH_VOLUME) else { return Some(Pods::Open) };
    let has_generated_name = token.secret_name == Some(names::token_secret(&store.name_any()));
    let has_generated_key = has_key(token, GENERATED_TOKEN_KEY) || has_key(token, TOKEN_LIST_KEY);
    Some(if has_generated_name && has_generated_key { Pods::GeneratedToken } else { Pods::OtherProof })
}

fn has_key(volume: &SecretVolumeSource, key: &str) -> bool {
    volume.items.iter().flatten().any(|item| item.key == key)
}

/// Whether an earlier reconcile has left the store open.
fn is_left_open(store: &KvsStore) -> bool {
    let mut warnings = store.status.iter().flat_map(|status| status.warnings.iter().flatten());
    warnings.any(|warning| warning.reason == reasons::NO_AUTHENTICATION)
}

/// A replace of the KvsStore removes the annotation, but not the Secret. An application may have a Secret of that name.
async fn has_had_token(cluster: &Cluster, store: &KvsStore, valid: &ValidStore) -> Result<bool, Error> {
    if store.annotations().contains_key(names::DEFAULT_TOKEN) {
        return Ok(true);
    }
    let secret = cluster.objects::<Secret>(&valid.namespace).get(&names::token_secret(&valid.name)).await?;
    Ok(secret.as_ref().is_some_and(is_generated))
}

/// A paused store gets its token when it is managed again, and has no pods until then.
async fn write_token(cluster: &Cluster, store: &KvsStore, valid: &ValidStore) -> Result<Decision, Error> {
    if valid.is_paused() {
        return Ok(Decision::Continue);
    }

    // With the version, the patch can't replace an `auth` that a user has just written.
    let metadata = json!({"resourceVersion": store.resource_version(), "annotations": {names::DEFAULT_TOKEN: "true"}});
    let patch = json!({"metadata": metadata, "spec": {"auth": {"mode": "Token", "generateToken": true}}});
    let written = match cluster.objects::<KvsStore>(&valid.namespace).merge(&valid.name, &patch).await {
        Err(error) if error.is_refusal() => {
            return Ok(refusal(&format!(
                "is missing, and the operator may not add it ({error}); write auth: {{mode: Token, generateToken: true}}"
            )));
        }
        written => written?,
    };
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
