//! Runs `rotate-token`, which replaces the generated token of a store in two calls. The Secret has all the state, so an
//! interrupted call can be repeated.
//!
//! Invariant: applications get a token only after all members have loaded it.

mod token_secret;

use std::time::Duration;

use k8s_openapi::api::core::v1::{PodSpec, Secret};
use kube::api::{Patch, PatchParams};
use kvs_resources::crd::AuthMode;
use kvs_resources::pod_layout::mounts_token_list;
use kvs_resources::{names, reasons};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::shards;
use crate::arguments::{ConnectionFlags, RotateTokenFlags};
use crate::cluster::{ClusterError, NOT_CONFIRMED, Permission, StoreName};
use crate::connection::api_server::{Cluster, StoreObject};
use crate::connection::redis::Reply;
use crate::connection::session::{Session, Target};
use crate::connection::shards::Router;
use crate::connection::store::Store;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};
use crate::transfer::collection::StoreEndpoint;

use token_secret::{Stage, TokenSecret};

/// The annotation of a KvsStore with the version of its Secret. No watch tells the operator that a Secret has changed.
const SECRET_VERSION: &str = "kvs.aryavarth.io/token-version";
const PATCH_SECRET: Permission = Permission::namespaced("patch", "secrets", "");

struct Rotation<'a> {
    cluster: &'a Cluster,
    id: &'a StoreName,
    secret_name: String,
    limit: Duration,
    output: Output,
}

pub(super) async fn run(
    cluster: &Cluster,
    id: &StoreName,
    connection: &ConnectionFlags,
    flags: &RotateTokenFlags,
    output: Output,
) -> Result<(), Error> {
    let store = cluster.store(&id.name).await?;
    shards::require_whole(&store, id)?;
    if let Some(cause) = obstacle(&store, id) {
        return Err(ClusterError::WrongState(format!("{id} {cause}")).into());
    }

    let (secret_name, limit) = (names::token_secret(&id.name), Duration::from_secs(flags.wait));
    let rotation = Rotation { cluster, id, secret_name, limit, output };
    if flags.revoke { rotation.revoke(connection, flags.yes).await } else { rotation.rotate().await }
}

fn obstacle(store: &StoreObject, id: &StoreName) -> Option<String> {
    match store.spec.auth.as_ref().filter(|auth| auth.mode == Some(AuthMode::Token)) {
        None => Some("requires no token; set spec.auth.mode: Token first".to_owned()),
        Some(auth) if !auth.generates_token() => {
            Some("has a Secret of your own; follow docs/production.md#rotate-a-token".to_owned())
        }
        _ if store.is_paused() => Some(format!("is paused; first run `{}`", id.plugin("unpause"))),
        _ if store.wants_hibernation() => Some(format!("is hibernated; first run `{}`", id.plugin("resume"))),
        _ => None,
    }
}

impl Rotation<'_> {
    /// Adds a new token, and gives it to the applications.
    async fn rotate(&self) -> Result<(), Error> {
        let mut secret = self.read().await?;
        let is_new = secret.stage() != Stage::Switched;
        if secret.stage() == Stage::Original {
            print_info("the first rotation restarts the members once, one at a time");
        }
        if secret.other_name().is_none() {
            self.write(secret.add(new_token())).await?;
        }
        if is_new {
            secret = self.wait_until_loaded("rotate-token").await?;
        }
        if secret.stage() == Stage::Added {
            self.write(secret.switch()).await?;
        }

        let next = format!("{} --revoke", self.id.plugin("rotate-token"));
        let text = format!(
            "ok: Secret {} has the new token{}, and the old one still works\nnext: restart the applications, and run {next}",
            self.secret_name,
            if is_new { "" } else { " already" }
        );
        self.output.report(&text, &json!({"store": self.id.to_string(), "changed": is_new, "next": next}))
    }

    /// Names the clients with the old token and, with the user's consent, removes it.
    async fn revoke(&self, connection: &ConnectionFlags, is_confirmed: bool) -> Result<(), Error> {
        let (id, secret) = (self.id, self.read().await?);
        if matches!(secret.stage(), Stage::Original | Stage::Added) {
            let cause = format!("the clients of {id} have no new token yet; first run `{}`", id.plugin("rotate-token"));
            return Err(ClusterError::WrongState(cause).into());
        }

        let mut object = json!({"store": id.to_string(), "clients": [], "changed": false});
        if let Some(old) = secret.other_name() {
            let clients = self.clients_with(old, connection).await?;
            if self.output != Output::Json {
                let heading = format!("Redis connections with the old token: {}", clients.len());
                output::write(&[escape::join(&[vec![heading], clients.clone()].concat()).as_bytes(), b"\n"])?;
            }
            object["clients"] = clients.into();
            if !(is_confirmed || self.output.confirms("Revoke the old token?", &object)?) {
                return Err(Error::Reported(NOT_CONFIRMED));
            }
            self.write(secret.revoke()).await?;
            object["changed"] = true.into();
        }

        self.wait_until_loaded("rotate-token --revoke").await?;
        self.output.report(&format!("ok: all members of {id} accept only the new token"), &object)
    }

    /// The address and the name of each connection with this token, on all members of all shards.
    async fn clients_with(&self, token_name: &str, connection: &ConnectionFlags) -> Result<Vec<String>, Error> {
        let store = Store::in_cluster(self.cluster, &self.id.name, connection.security.clone());
        let router = Router::new(Session::new(Target::Store(Box::new(store)), connection.timeout()));
        let command = ["CLIENT", "LIST", "TOKEN-NAME", token_name].map(Vec::from);

        let mut clients = Vec::new();
        for reply in StoreEndpoint::new(&router).send_to_all(command.into()).await? {
            let Reply::Bytes(list) = reply else {
                let cause = format!("cannot list the clients of {}: {}", self.id, reply.error().unwrap_or_default());
                return Err(ClusterError::WrongState(cause).into());
            };
            clients.extend(String::from_utf8_lossy(&list).lines().map(describe_client));
        }
        Ok(clients)
    }

    /// Waits until all members have loaded the Secret, and returns it. `command` continues after a timeout.
    async fn wait_until_loaded(&self, command: &str) -> Result<TokenSecret, Error> {
        let Self { cluster, id, .. } = *self;
        let poll = async || {
            let (store, secret) = (cluster.store(&id.name).await?, self.read().await?);
            if store.json()["metadata"]["annotations"][SECRET_VERSION] != *secret.version {
                let annotation = json!({"metadata": {"annotations": {SECRET_VERSION: secret.version}}});
                cluster.patch_store(&id.name, &annotation).await?;
            }
            let pods = cluster.pods(&store.selector()).await?;
            Ok(self.check_loaded(&store, &pods, &secret).map(|()| secret))
        };
        cluster
            .wait_for(&format!("all members of {id} have loaded the tokens"), self.limit, &id.plugin(command), poll)
            .await
    }

    /// The error says what is still missing.
    fn check_loaded(&self, store: &StoreObject, pods: &[Value], secret: &TokenSecret) -> Result<(), String> {
        // An operator of 0.10.0 ignores the list, and reports the single token as loaded.
        let has_list =
            |pod: &Value| PodSpec::deserialize(&pod["spec"]).is_ok_and(|it| mounts_token_list(&it, &self.secret_name));
        if !pods.iter().any(has_list) {
            return Err("the operator has not restarted a member yet; it must be newer than 0.10.0".to_owned());
        }

        let loaded = store.current(reasons::TOKENS_LOADED)?;
        if !loaded.message.ends_with(&format!(" version {} of Secret {}", secret.version, self.secret_name)) {
            return Err("the operator has not read the changed Secret yet".to_owned());
        }
        if loaded.holds { Ok(()) } else { Err(loaded.message) }
    }

    async fn read(&self) -> Result<TokenSecret, ClusterError> {
        let (secrets, name) = (self.cluster.api::<Secret>(), &self.secret_name);
        let secret = self.cluster.call(Permission::GET_SECRET, secrets.get_opt(name)).await?;
        secret.ok_or_else(|| "does not exist".to_owned()).and_then(TokenSecret::new).map_err(|cause| {
            ClusterError::Secret { namespace: self.cluster.namespace.clone(), secret: name.clone(), cause }
        })
    }

    async fn write(&self, patch: Value) -> Result<(), ClusterError> {
        let (secrets, parameters) = (self.cluster.api::<Secret>(), PatchParams::default());
        self.cluster
            .call(PATCH_SECRET, secrets.patch(&self.secret_name, &parameters, &Patch::Merge(patch)))
            .await
            .map(drop)
    }
}

fn new_token() -> String {
    let mut random = [0; 32];
    getrandom::fill(&mut random).expect("the kernel has random numbers");
    hex::encode(random)
}

/// Shortens a line of `CLIENT LIST` to the fields that tell who the client is.
fn describe_client(line: &str) -> String {
    let is_telling = |field: &&str| matches!(field.split_once('='), Some(("addr" | "name" | "lib-name", value)) if !value.is_empty());
    format!("  {}", Vec::from_iter(line.split(' ').filter(is_telling)).join(" "))
}
