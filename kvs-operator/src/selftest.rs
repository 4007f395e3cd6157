//! Implements `kvs-operator selftest`, which `helm test` runs. The command creates a KvsStore through the API server,
//! waits until the store is Ready, and then deletes the store and its data.
//!
//! Invariants: the test changes only its own store, and deletes it even after a failure. If a signal kills the process,
//! the store is left behind. If the store does not become Ready, the last line of the output gives the cause from the
//! store's conditions.

use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{DeleteParams, PostParams};
use kube::{Api, Client};

use crate::cli::SelftestArguments;
use crate::crd::{
    ClaimRetention, ConditionType, KvsStore, KvsStoreSpec, RetentionPolicy, Storage, UserIds, find_condition,
};
use crate::error::{Error as CallError, with_timeout};
use crate::names;
use crate::pod_layout::USER_ID;

/// The polling interval.
const POLL: Duration = Duration::from_millis(250);

/// Why the test failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server returned an error or did not respond.
    #[error(transparent)]
    Call(#[from] CallError),

    /// The store did not become Ready in time, or its PVC was not deleted in time.
    #[error("{0}")]
    TimedOut(String),
}

/// Runs the test and reports each step to `print`.
///
/// # Errors
/// The reason why the store did not become Ready or was not deleted. The test store is deleted in either case.
pub(crate) async fn run(client: Client, arguments: SelftestArguments, print: impl Fn(&str)) -> Result<(), Error> {
    let namespace = arguments.namespace.unwrap_or_else(|| client.default_namespace().to_owned());
    let limit = Duration::from_secs(arguments.timeout_seconds);
    let stores = Api::<KvsStore>::namespaced(client.clone(), &namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(client, &namespace);
    let name = format!("selftest-{:08x}", fastrand::u32(..));
    let storage = Storage {
        size: arguments.storage_size,
        storage_class_name: arguments.storage_class.filter(|class| !class.is_empty()),
        retention_policy: RetentionPolicy { when_deleted: ClaimRetention::Delete },
        ..Storage::default()
    };
    let store =
        KvsStore::new(&name, KvsStoreSpec { replicas: 1, storage, user_ids: user_ids(), ..KvsStoreSpec::default() });
    let parameters = DeleteParams::default();
    let delete = || with_timeout(format!("deleting KvsStore {name}"), stores.delete(&name, &parameters));
    let action = format!("creating KvsStore {namespace}/{name}");
    if let Err(error) = with_timeout(action, stores.create(&PostParams::default(), &store)).await {
        // If the response was lost, the test store may exist, so delete it. A conflict means that another store has the
        // name, and that store must not be deleted.
        if !error.is_refusal() && !error.is_conflict() {
            // Ignore a failure to delete the store, because the error from creating it is more informative.
            let _ = delete().await;
        }
        return Err(error.into());
    }
    print(&format!("created KvsStore {namespace}/{name}"));
    let started = Instant::now();
    let ready = wait_until_ready(&stores, &namespace, &name, limit).await;
    if ready.is_ok() {
        print(&format!("the KvsStore is Ready after {:.1} s", started.elapsed().as_secs_f32()));
    }
    let deleted = delete().await;
    ready?;
    deleted?;
    wait_until_gone(&claims, &names::claim(&name, 0), limit).await?;
    print("deleted the KvsStore and its PVC");
    Ok(())
}

/// If this process runs in a pod whose user the platform has assigned, the test store needs an assigned user too.
fn user_ids() -> Option<UserIds> {
    std::env::var_os("KUBERNETES_SERVICE_HOST")?;
    let user = std::fs::metadata("/proc/self").ok()?.uid();
    (user != 0 && i64::from(user) != USER_ID).then_some(UserIds::Platform)
}

async fn wait_until_ready(stores: &Api<KvsStore>, namespace: &str, name: &str, limit: Duration) -> Result<(), Error> {
    let deadline = Instant::now() + limit;
    loop {
        let store = with_timeout(format!("reading KvsStore {name}"), stores.get(name)).await?;
        if store.has(ConditionType::Ready) {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let cause = find_condition(store.conditions(), ConditionType::Ready).map_or_else(
                || "the operator has not written a status; is it running?".to_owned(),
                |ready| format!("{}: {}", ready.reason, ready.message),
            );
            let message = format!("KvsStore {namespace}/{name} is not Ready after {} s: {cause}", limit.as_secs());
            return Err(Error::TimedOut(message));
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn wait_until_gone(claims: &Api<PersistentVolumeClaim>, name: &str, limit: Duration) -> Result<(), Error> {
    let deadline = Instant::now() + limit;
    while with_timeout(format!("reading PersistentVolumeClaim {name}"), claims.get_opt(name)).await?.is_some() {
        if Instant::now() >= deadline {
            let message = format!("PVC {name} still exists {} s after its store was deleted", limit.as_secs());
            return Err(Error::TimedOut(message));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;

    use super::*;

    /// Runs the self-test against a mock API server that always responds with `code`. Returns the HTTP method of each
    /// request.
    async fn calls(code: u16) -> Vec<Method> {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let calls = tokio::spawn(async move {
            let mut calls = Vec::new();
            while let Some((request, reply)) = server.next_request().await {
                calls.push(request.method().clone());
                let body = serde_json::json!({"status": "Failure", "message": "no", "code": code}).to_string();
                reply.send_response(Response::builder().status(code).body(Body::from(body.into_bytes())).unwrap());
            }
            calls
        });
        let arguments = SelftestArguments {
            namespace: Some("shop".into()),
            timeout_seconds: 0,
            storage_size: "64Mi".into(),
            storage_class: None,
        };
        assert!(run(Client::new(service, "default"), arguments, |_| ()).await.is_err());
        calls.await.unwrap()
    }

    #[tokio::test]
    async fn a_failed_creation_is_cleaned_up_only_if_the_store_may_exist() {
        assert_eq!(calls(504).await, [Method::POST, Method::DELETE], "the store may exist after a lost response");
        for refused in [403, 409] {
            assert_eq!(calls(refused).await, [Method::POST], "{refused}");
        }
    }
}
