//! Creates the Secrets whose random content the operator chooses.
//!
//! Invariant: an existing Secret is never changed, so an administrator may change it, and the operator needs no
//! permission to change Secrets.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PodSpec, Secret};
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use kvs_protocol::crypto;
use kvs_protocol::digest::digest;
use kvs_protocol::token_file::TokenFile;

use super::secrets::Secrets;
use super::validate::ValidStore;
use crate::crd::ClaimRetention;
use crate::error::Error;
use crate::names::{self, MANAGED_BY, OPERATOR};
use crate::pod_layout::{GENERATED_TOKEN_KEY, TOKEN_LIST_KEY, mounts_token_list};
use crate::runtime::cluster::Cluster;

/// Creates the Secret `name` if it does not exist. `entries` builds its content from 64 random hex digits.
pub(super) async fn create(
    cluster: &Cluster,
    store: &ValidStore,
    name: &str,
    entries: impl FnOnce(String) -> Vec<(&'static str, String)>,
) -> Result<(), Error> {
    if cluster.objects::<Secret>(&store.namespace).get(name).await?.is_some() {
        return Ok(());
    }
    create_new(cluster, store, store.metadata(name.to_owned()), entries).await
}

async fn create_new<'a>(
    cluster: &Cluster,
    store: &ValidStore,
    metadata: ObjectMeta,
    entries: impl FnOnce(String) -> Vec<(&'a str, String)>,
) -> Result<(), Error> {
    let (secrets, name) = (cluster.objects::<Secret>(&store.namespace), metadata.name.clone().unwrap_or_default());
    let mut random = [0; 32];
    crypto::provider().secure_random.fill(&mut random).expect("the system has random numbers");
    let entries = entries(hex::encode(random)).into_iter().map(|(key, value)| (key.to_owned(), value));
    let secret = Secret { metadata, string_data: Some(entries.collect()), ..Secret::default() };
    secrets.create(&name, &secret).await
}

/// Creates the Secret with the clients' token, if the spec asks for it. Returns the Secret if it exists
/// already, and adds a warning to the store for each way in which it is outdated.
pub(super) async fn create_token(cluster: &Cluster, store: &mut ValidStore) -> Result<Option<Secret>, Error> {
    if store.is_paused() || !store.generates_token() {
        return Ok(None);
    }
    let name = names::token_secret(&store.name);
    let Some(found) = cluster.objects::<Secret>(&store.namespace).get(&name).await? else {
        // A new token would lock out all clients of the running servers.
        if !is_mounted(cluster, store, &name).await? {
            create_new(cluster, store, token_metadata(store), |token| token_entries(store, token)).await?;
        }
        return Ok(None);
    };

    let warnings = [
        origin_warning(store, &found),
        list_warning(store, &found),
        deletion_warning(store, &found.metadata),
        port_warning(store, &found),
        scheme_warning(store, &found),
        keys_warning(store, &found),
    ];
    store.warnings.extend(warnings.into_iter().flatten());
    Ok(Some(found))
}

/// Whether the store is running with this Secret. Its pods don't tell, because they may be restarting.
async fn is_mounted(cluster: &Cluster, store: &ValidStore, secret: &str) -> Result<bool, Error> {
    let set = cluster.objects::<StatefulSet>(&store.namespace).get(&store.name).await?;
    let own = set.filter(|set| set.owner_references().iter().all(|owner| owner.uid == store.owner.uid));
    let running = own.and_then(|set| set.spec).filter(|spec| spec.replicas != Some(0));
    let volumes = running.and_then(|spec| spec.template.spec?.volumes).unwrap_or_default();
    Ok(volumes.iter().filter_map(|volume| volume.secret.as_ref()?.secret_name.as_deref()).any(|name| name == secret))
}

/// Whether the operator has created a Secret, and not an application that uses the same name.
pub(super) fn is_generated(secret: &Secret) -> bool {
    secret.labels().get(MANAGED_BY).is_some_and(|by| by == OPERATOR)
}

fn origin_warning(store: &ValidStore, secret: &Secret) -> Option<String> {
    let (name, namespace) = (names::token_secret(&store.name), &store.namespace);
    (!is_generated(secret)).then(|| {
        format!(
            "the operator has not generated Secret {name}, so its token may be weak, and it may lack the keys url, \
             host and port; if it is the right one, run: kubectl --namespace {namespace} label secret {name} {MANAGED_BY}={OPERATOR}"
        )
    })
}

/// Gives the pods the list of a rotated token. While the Secret is unusable, they keep the key that they have.
pub(super) fn follow_rotation(store: &mut ValidStore, secrets: &Secrets, template: Option<&PodSpec>) {
    let is_list = match &secrets.token {
        Some(Ok(token)) => token.is_list,
        _ => template.is_some_and(|pod| mounts_token_list(pod, &names::token_secret(&store.name))),
    };
    if is_list
        && store.generates_token()
        && let Some(token) = &mut store.token_secret
    {
        TOKEN_LIST_KEY.clone_into(&mut token.key);
    }
}

/// Once the servers load the list, a change of the token alone would revoke nothing.
fn list_warning(store: &ValidStore, secret: &Secret) -> Option<String> {
    let data = secret.data.as_ref()?;
    let list = TokenFile::parse(str::from_utf8(&data.get(TOKEN_LIST_KEY)?.0).ok()?).ok()?;
    let token = digest(data.get(GENERATED_TOKEN_KEY)?.0.trim_ascii());
    let name = names::token_secret(&store.name);
    list.tokens.iter().all(|(listed, _)| *listed != token).then(|| {
        format!(
            "the servers load the key {TOKEN_LIST_KEY} of Secret {name}, which lacks its {GENERATED_TOKEN_KEY}; undo that \
             change, and run kubectl kvs rotate-token"
        )
    })
}

fn retains_data(store: &ValidStore) -> bool {
    store.spec.storage.retention_policy.when_deleted == ClaimRetention::Retain
}

/// Applications depend on the token as they do on the data, so its Secret is retained like the PVCs.
fn token_metadata(store: &ValidStore) -> ObjectMeta {
    let mut metadata = store.metadata(names::token_secret(&store.name));
    if retains_data(store) {
        let labels = metadata.labels.get_or_insert_default();
        labels.remove(names::INSTANCE);
        labels.extend(names::retained_labels(&store.name));
        metadata.owner_references = None;
    }
    metadata
}

fn deletion_warning(store: &ValidStore, secret: &ObjectMeta) -> Option<String> {
    let is_owned = secret.owner_references.iter().flatten().any(|owner| owner.uid == store.owner.uid);
    let (name, namespace) = (names::token_secret(&store.name), &store.namespace);
    (is_owned && retains_data(store)).then(|| {
        format!(
            r#"Secret {name} would be deleted with the store, although the data is retained; to keep the token, run: kubectl --namespace {namespace} patch secret {name} --type merge --patch '{{"metadata":{{"ownerReferences":null}}}}'"#
        )
    })
}

fn port_warning(store: &ValidStore, secret: &Secret) -> Option<String> {
    let (name, port) = (names::token_secret(&store.name), store.service_port().to_string());
    (secret.data.as_ref()?.get("port")?.0 != port.as_bytes())
        .then(|| format!("Secret {name} has another port than the Service; change its keys port and url to {port}"))
}

fn scheme(store: &ValidStore) -> &'static str {
    if store.tls.is_some() { "rediss" } else { "redis" }
}

/// The command passes the token through a pipe, so that no list of processes shows it.
fn scheme_warning(store: &ValidStore, secret: &Secret) -> Option<String> {
    let url = &secret.data.as_ref()?.get("url")?.0;
    let found = ["redis", "rediss"].into_iter().find(|it| url.starts_with(format!("{it}:").as_bytes()))?;
    let (name, wanted) = (names::token_secret(&store.name), scheme(store));
    let kubectl = format!("kubectl --namespace {}", store.namespace);
    let template = format!("stringData: {{url: \"{wanted}{{{{slice (base64decode .data.url) {}}}}}\"}}", found.len());
    (found != wanted).then(|| {
        format!(
            "the url in Secret {name} begins with {found}://, which does not match spec.tls; when the store is Ready, \
             run: {kubectl} get secret {name} -o 'go-template={template}' | {kubectl} patch secret {name} --patch-file \
             /dev/stdin"
        )
    })
}

fn extra_keys(store: &ValidStore) -> impl Iterator<Item = &str> {
    store.spec.auth.iter().flat_map(|auth| auth.extra_token_keys.iter().flatten()).map(String::as_str)
}

fn keys_warning(store: &ValidStore, secret: &Secret) -> Option<String> {
    let key = extra_keys(store).find(|key| secret.data.as_ref().is_none_or(|data| !data.contains_key(*key)))?;
    let (name, namespace) = (names::token_secret(&store.name), &store.namespace);
    Some(format!(
        r#"Secret {name} lacks the key {key}; to add it, run: kubectl --namespace {namespace} patch secret {name} --type json --patch '[{{"op":"copy","from":"/data/{GENERATED_TOKEN_KEY}","path":"/data/{key}"}}]'"#
    ))
}

/// An extra key can't replace one of the usual four.
fn token_entries(store: &ValidStore, token: String) -> Vec<(&str, String)> {
    let (host, port) = (store.host(), store.service_port());
    let scheme = scheme(store);
    // With the user's name, a client can already send the token to a store that requires none yet.
    let url = format!("{scheme}://default:{token}@{host}:{port}");
    let usual = [("url", url), ("host", host), ("port", port.to_string()), (GENERATED_TOKEN_KEY, token.clone())];
    let extra = extra_keys(store).filter(|key| usual.iter().all(|(name, _)| name != key));
    usual.iter().cloned().chain(extra.map(|key| (key, token.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::store::fixture;
    use crate::store::validate::{Settings, validate};

    fn valid(spec: Value) -> ValidStore {
        validate(&fixture::store(spec), &Settings { server_image: "kvs-server:1".into() }).unwrap()
    }

    #[test]
    fn the_url_has_the_scheme_and_the_port_of_the_store() {
        let url = |spec| token_entries(&valid(spec), "t0".into()).remove(0).1;
        assert_eq!(url(json!({})), "redis://default:t0@orders.shop.svc:4000");
        let secured = json!({"service": {"port": 6379}, "tls": {"mode": "Server", "secretName": "c"}});
        assert_eq!(url(secured), "rediss://default:t0@orders.shop.svc:6379");
    }

    #[test]
    fn extra_keys_hold_the_token_and_a_missing_one_is_reported() {
        let store = valid(json!({"auth": {"generateToken": true, "extraTokenKeys": ["host", "redis-password"]}}));
        assert_eq!(token_entries(&store, "t0".into())[4..], [("redis-password", "t0".into())]);
        let secret = |data| serde_json::from_value::<Secret>(json!({"data": data})).unwrap();
        assert_eq!(keys_warning(&store, &secret(json!({"host": "", "redis-password": ""}))), None);
        assert!(keys_warning(&store, &secret(json!({"host": ""}))).unwrap().contains("/data/redis-password"));
    }

    #[test]
    fn a_url_without_tls_is_reported_once_the_store_has_it() {
        // The url is `redis://`.
        let secret: Secret = serde_json::from_value(json!({"data": {"url": "cmVkaXM6Ly8="}})).unwrap();
        assert_eq!(scheme_warning(&valid(json!({})), &secret), None);
        let warning = scheme_warning(&valid(json!({"tls": {"mode": "Server", "secretName": "c"}})), &secret).unwrap();
        assert!(warning.contains("rediss{{slice (base64decode .data.url) 5}}"), "{warning}");
    }

    #[test]
    fn a_changed_port_is_reported() {
        let secret: Secret = serde_json::from_value(json!({"data": {"port": "NDAwMA=="}})).unwrap();
        assert_eq!(port_warning(&valid(json!({})), &secret), None);
        assert!(port_warning(&valid(json!({"service": {"port": 6379}})), &secret).unwrap().ends_with("to 6379"));
    }

    #[test]
    fn the_token_is_retained_like_the_data() {
        let with = |policy| valid(json!({"storage": {"retentionPolicy": {"whenDeleted": policy}}}));
        let (kept, deleted) = (token_metadata(&with("Retain")), token_metadata(&with("Delete")));
        assert_eq!((&kept.owner_references, &kept.labels), (&None, &Some(names::retained_labels("orders"))));
        assert_eq!(deleted.owner_references, Some(vec![with("Delete").owner]));
        assert_eq!(deletion_warning(&with("Retain"), &kept), None);
        assert_eq!(deletion_warning(&with("Delete"), &deleted), None);
        assert!(deletion_warning(&with("Retain"), &deleted).unwrap().contains("patch secret orders-token"));
    }

    #[test]
    fn the_servers_require_a_generated_token_only_in_the_mode_token() {
        let secret = |mode| valid(json!({"auth": {"mode": mode, "generateToken": true}})).token_secret;
        assert_eq!(secret("None"), None);
        assert_eq!(json!(secret("Token")), json!({"name": "orders-token", "key": "token"}));
    }
}
