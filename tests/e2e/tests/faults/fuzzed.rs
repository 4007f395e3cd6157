//! Fuzz test: generates specs from the CRD's schema, and applies them to the real API server with the operator running.
//! The test then damages managed resources and kills the operator at random.
//!
//! Invariants: the Rust types and the API server agree about the validity of every spec and every change. For an
//! accepted spec, the operator either creates all objects or reports in a condition why it cannot. No spec makes the
//! operator panic or write endlessly. All damaged objects are restored.

mod specs;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, DynamicObject, ListParams, PostParams};
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{CRD_NAME, kvs_stores};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::Verdict;
use kvs_e2e::runner::TestResult;
use kvs_e2e::store::condition;
use kvs_e2e::{Failure, NotYet, until};
use kvs_operator::crd::{KvsStore, KvsStoreSpec};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::drift::{self, Change};
use crate::faulty_api::RequestRng;
use crate::fixture::{Fixture, Snapshot, managed_kinds};
use crate::is_torture;
use specs::{Rng, Specs};

/// The number of seeds in the long version, unless `KVS_SEEDS` is set.
const LONG_SEEDS: u64 = 6;
/// How long to wait for the operator to finish its work on all stores.
const LIMIT: Duration = Duration::from_secs(180);
/// The operator counts as idle after this long without a write.
const QUIET_PERIOD: Duration = Duration::from_millis(1500);
/// How long the test watches the stores to detect an endless write loop.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(5);
/// The maximum number of writes for a store during `OBSERVATION_PERIOD`. The operator retries a failed reconcile after
/// 1, 2 and 4 seconds, and each attempt writes the store's valid objects.
const MAX_WRITES: usize = 12;
/// The annotation with a hash of the applied manifest.
const HASH_ANNOTATION: &str = "kvs.aryavarth.io/applied-hash";
/// Kinds that other controllers create from the operator's objects.
const FOREIGN_KINDS: [&str; 3] = ["PersistentVolumeClaim", "Pod", "Job"];
/// While kills are enabled, each write kills the operator with probability `1 / KILL_ONE_IN`.
const KILL_ONE_IN: u64 = 25;

/// The amount of work for one seed: the number of specs to validate, stores to create, updates to validate per store,
/// and objects to damage.
struct Workload {
    verdicts: usize,
    stores: usize,
    changes: usize,
    broken: usize,
}

/// The short version runs one seed with little work. `KVS_SEED` repeats a seed.
pub(super) async fn validation_agrees_and_stores_converge(namespace: Namespace) -> TestResult {
    let number = |variable: &str| std::env::var(variable).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("KVS_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + number("KVS_SEEDS").unwrap_or(if is_torture() { LONG_SEEDS } else { 1 }),
    };
    let workload = if is_torture() {
        Workload { verdicts: 400, stores: 24, changes: 8, broken: 60 }
    } else {
        // Damage objects only if `KVS_E2E_LONG` is set, because repairs are slow while the operator is being killed.
        // The tests in `drift.rs` cover damaged fields.
        let broken = if std::env::var_os("KVS_E2E_LONG").is_some() { 12 } else { 0 };
        Workload { verdicts: 100, stores: 8, changes: 3, broken }
    };
    let schema = schema(&namespace).await?;
    for seed in seeds {
        let result = run_seed(&namespace, &schema, seed, &workload).await;
        if result.is_err() {
            eprintln!("    repeat it with KVS_SEED={seed}");
        }
        result?;
    }
    Ok(())
}

async fn run_seed(namespace: &Namespace, schema: &Value, seed: u64, workload: &Workload) -> TestResult {
    let fixture = Fixture::new(namespace, &format!("fuzzed-{seed}")).await?;
    let rules = rules(schema);
    let mut specs = Specs::new(schema, seed);
    let (mut accepted, mut refused) = (Vec::new(), 0);
    for _ in 0..workload.verdicts {
        let (spec, is_broken) = specs.next();
        match compare_create_validation(&fixture, &rules, &spec, is_broken).await? {
            Some(stored) => accepted.push(stored),
            None => refused += 1,
        }
    }
    assert!(
        accepted.len() >= workload.stores && refused >= workload.stores,
        "too few specs were accepted ({}) or refused ({refused})",
        accepted.len()
    );

    let random = RequestRng::new(seed, &fixture);
    let (kills_enabled, kills) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicU64::new(0)));
    {
        let (kills_enabled, kills) = (Arc::clone(&kills_enabled), Arc::clone(&kills));
        fixture.proxy.set_policy(move |request| {
            let (roll, _) = random.roll_for(request);
            let is_counted = request.is_write() && !request.is_lease() && kills_enabled.load(Ordering::Relaxed);
            if !is_counted || !roll.is_multiple_of(KILL_ONE_IN) {
                return Verdict::Pass;
            }
            kills.fetch_add(1, Ordering::Relaxed);
            if roll.is_multiple_of(2) { Verdict::KillAfter } else { Verdict::KillBefore }
        });
    }
    let work = async {
        let names: Vec<String> = (0..workload.stores).map(|number| format!("f{number}")).collect();
        for (name, spec) in names.iter().zip(&accepted) {
            let created = stores(&fixture).create(&PostParams::default(), &object(name, spec)).await;
            created.map(drop).map_err(Failure::kubernetes(format!("creating {name} of {spec}")))?;
        }
        let before = wait_until_settled(&fixture, &names).await?;
        kills_enabled.store(false, Ordering::Relaxed);
        check_no_hot_loop(&fixture, &names).await?;
        let changes = compare_update_validation(&fixture, &rules, &names, &accepted, workload.changes).await?;
        kills_enabled.store(true, Ordering::Relaxed);
        let broken = damage_resources(&fixture, &before, workload.broken, &mut Rng::new(seed)).await?;
        kills_enabled.store(false, Ordering::Relaxed);
        assert_eq!(wait_until_settled(&fixture, &names).await?, before, "the managed resources must stay restored");
        Ok::<_, Failure>((changes, broken))
    };
    let (changes, broken) = fixture.with_operator(|| {}, work).await?;
    let (exits, kills) = (u64::from(fixture.exits.get()), kills.load(Ordering::Relaxed));
    assert!(exits <= kills, "the operator exited {exits} times but was killed only {kills} times");
    eprintln!(
        "    seed {seed}: same verdict for {} specs and {changes} changes, {refused} specs refused; {} stores, {broken} damaged resources, {exits} kills, {} writes",
        workload.verdicts,
        workload.stores,
        fixture.proxy.writes().len(),
    );
    fixture.tear_down().await
}

/// The schema of the spec from the CRD in the cluster.
async fn schema(namespace: &Namespace) -> Result<Value, Failure> {
    let crds = Api::<CustomResourceDefinition>::all(namespace.cluster.client.clone());
    let crd = crds.get(CRD_NAME).await.map_err(Failure::kubernetes("reading the CRD"))?;
    let crd = serde_json::to_value(crd).unwrap_or_default();
    let schema = crd.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec").cloned();
    schema.ok_or_else(|| Failure::Unexpected("the CRD has no schema for the spec".into()))
}

/// The messages of all validation rules in a schema.
fn rules(schema: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    match schema {
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == "x-kubernetes-validations" {
                    let messages = field.as_array().into_iter().flatten().filter_map(|rule| rule["message"].as_str());
                    found.extend(messages.map(str::to_owned));
                } else {
                    found.extend(rules(field));
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| found.extend(rules(item))),
        _ => {}
    }
    found
}

/// Sends a new spec to the API server, and checks that the API server and the Rust types agree on its validity. Returns
/// the spec as it would be stored, or `None` if it is invalid.
async fn compare_create_validation(
    fixture: &Fixture,
    rules: &BTreeSet<String>,
    spec: &Value,
    is_broken: bool,
) -> Result<Option<Value>, Failure> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let api_result = stores(fixture).create(&dry_run, &object("probe", spec)).await;
    let rust_result = typed(spec).and_then(|store| store.validate_cel().map_err(|errors| format!("{errors:?}")));
    match api_result {
        Ok(stored) => {
            let stored = stored.data["spec"].clone();
            let stored_result =
                typed(&stored).and_then(|store| store.validate_cel().map_err(|errors| format!("{errors:?}")));
            assert_eq!(stored_result, Ok(()), "the Rust types reject {stored}, which the API server would store");
            assert!(
                is_broken || rust_result.is_ok(),
                "the API server accepts {spec}, but the Rust types return {rust_result:?}"
            );
            Ok(Some(stored))
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 422) => {
            assert_same_rules(rules, &status.message, rust_result, is_broken, spec);
            Ok(None)
        }
        Err(error) => Err(Failure::kubernetes(format!("sending {spec} to the API server"))(error)),
    }
}

/// Checks that the API server and the Rust types report the same violated rules. Skips specs that violate the schema on
/// purpose, because the Rust types need not detect schema violations.
fn assert_same_rules(
    rules: &BTreeSet<String>,
    api_message: &str,
    rust_result: Result<(), String>,
    is_broken: bool,
    spec: &Value,
) {
    let rules_in =
        |text: &str| rules.iter().filter(|rule| text.contains(rule.as_str())).cloned().collect::<BTreeSet<_>>();
    if is_broken {
        return;
    }
    let rust_errors = rust_result.expect_err(&format!("only the API server refuses {spec}: {api_message}"));
    assert_eq!(
        rules_in(&rust_errors),
        rules_in(api_message),
        "the API server refuses {spec} with: {api_message}; the Rust types with: {rust_errors}"
    );
}

/// Updates each existing store with other generated specs, as dry runs. The Rust types must give the same verdict as
/// the API server.
async fn compare_update_validation(
    fixture: &Fixture,
    rules: &BTreeSet<String>,
    names: &[String],
    specs: &[Value],
    each: usize,
) -> Result<usize, Failure> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let mut compared = 0;
    for (number, name) in names.iter().enumerate() {
        for turn in 1..=each {
            let spec = &specs[(number + turn * 7) % specs.len()];
            let live = stores(fixture).get(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
            let before = typed(&live.data["spec"]).map_err(Failure::Unexpected)?;
            let mut after = object(name, spec);
            after.metadata.resource_version = live.resource_version();
            let rust_result = typed(spec)
                .and_then(|after| after.validate_cel_update(&before).map_err(|errors| format!("{errors:?}")));
            match stores(fixture).replace(name, &dry_run, &after).await {
                Ok(_) => assert_eq!(
                    rust_result,
                    Ok(()),
                    "only the API server accepts the change from {} to {spec}",
                    live.data["spec"]
                ),
                Err(kube::Error::Api(status)) if status.code == 422 => {
                    assert_same_rules(rules, &status.message, rust_result, false, spec);
                }
                // A conflict: the operator updated the store's status after the test read the store.
                Err(kube::Error::Api(status)) if status.code == 409 => continue,
                Err(error) => return Err(Failure::kubernetes(format!("changing {name}"))(error)),
            }
            compared += 1;
        }
    }
    Ok(compared)
}

/// Waits until every store and its objects have reached their final state.
async fn wait_until_settled(fixture: &Fixture, names: &[String]) -> Result<Snapshot, Failure> {
    let mut last = None;
    until("every store is reconciled or has a condition that explains why not", LIMIT, async || {
        let list = stores(fixture).list(&ListParams::default()).await.map_err(Failure::kubernetes("listing stores"))?;
        let unsettled: Vec<String> = list.iter().filter_map(unsettled).collect();
        if list.items.len() != names.len() || !unsettled.is_empty() {
            return Err(NotYet(format!("{} stores; {}", list.items.len(), unsettled.join("; "))));
        }
        sleep(QUIET_PERIOD).await;
        let now = managed_only(fixture.snapshot().await?);
        let before = last.replace(now.clone());
        if before.as_ref() == Some(&now) { Ok(now) } else { Err(NotYet("managed resources are still changing".into())) }
    })
    .await
}

/// Explains why a store has not reached its final state, or returns `None` if it has. In the final state, all
/// conditions are current and have a reason and a message. This test runs no pods, so no store becomes Ready: the
/// conditions must report a problem or an expected wait instead.
fn unsettled(store: &DynamicObject) -> Option<String> {
    let name = store.name_any();
    let found = ["Ready", "Progressing", "Degraded", "SpecAccepted"].map(|kind| condition(store, kind));
    let is_current = |found: &Value| {
        found["observedGeneration"].as_i64() == store.metadata.generation
            && found["reason"].as_str().is_some_and(|reason| !reason.is_empty())
            && found["message"].as_str().is_some_and(|message| !message.is_empty())
    };
    if let Some(missing) = found.iter().find(|found| !is_current(found)) {
        return Some(format!("{name}: {missing}"));
    }
    let [ready, progressing, degraded, accepted] = found;
    let is_explained = accepted["status"] == "False" || degraded["status"] == "True";
    let waits = matches!(progressing["reason"].as_str(), Some("Paused" | "Hibernating" | "Hibernated"));
    (!is_explained && !waits).then(|| format!("{name}: {ready} {progressing}"))
}

/// Checks that a store in its final state causes no writes. The exception is a store whose objects the API server
/// rejects: its retries may cause up to `MAX_WRITES` writes.
async fn check_no_hot_loop(fixture: &Fixture, names: &[String]) -> TestResult {
    let before = fixture.proxy.requests().len();
    sleep(OBSERVATION_PERIOD).await;
    let requests = fixture.proxy.requests().split_off(before);
    let writes: Vec<_> = requests.into_iter().filter(|request| request.is_write() && !request.is_lease()).collect();
    let mut retried = 0;
    for name in names {
        let store = stores(fixture).get(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
        let is_about_store = |path: &str| {
            path.split(['/', '?']).any(|part| {
                part.strip_prefix(name.as_str())
                    .is_some_and(|rest| matches!(rest, "" | "-peers" | "-config" | "-server"))
            })
        };
        let own: Vec<&str> =
            writes.iter().map(|request| request.path.as_str()).filter(|path| is_about_store(path)).collect();
        // A change that the API server rejected is retried, because it may be accepted later.
        let is_retried = condition(&store, "SpecAccepted")["reason"] == "RefusedByApiServer"
            || condition(&store, "Degraded")["reason"] == "ApplyRefused";
        let max_writes = if is_retried { MAX_WRITES } else { 0 };
        assert!(own.len() <= max_writes, "too many writes for {name} ({}): {own:?}", store.data);
        retried += usize::from(is_retried);
    }
    // Also limit the total, because the per-store counts miss events: an event's path does not name its store.
    assert!(writes.len() <= retried * 2 * MAX_WRITES, "too many writes for {retried} retried stores: {writes:?}");
    Ok(())
}

/// Changes or removes fields of managed resources, or deletes the resources. Waits for each repair before the next
/// fault.
async fn damage_resources(fixture: &Fixture, before: &Snapshot, count: usize, rng: &mut Rng) -> Result<usize, Failure> {
    let namespace = &fixture.store.namespace;
    let mut all = Vec::new();
    let managed = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
    // The operator does not repair the objects of a store that needs manual action or whose rollout is paused.
    let list = stores(fixture).list(&ListParams::default()).await.map_err(Failure::kubernetes("listing stores"))?;
    let is_healthy = |store: &&DynamicObject| {
        condition(store, "SpecAccepted")["status"] == "True"
            && matches!(condition(store, "Degraded")["reason"].as_str(), Some("AsExpected" | "PodRefused" | "Stalled"))
            && store.data.pointer("/spec/update/rollout").is_none_or(|rollout| rollout != "Paused")
    };
    let healthy: Vec<String> = list.iter().filter(is_healthy).map(kube::ResourceExt::name_any).collect();
    let has_healthy_store = |object: &DynamicObject| {
        object.labels().get("app.kubernetes.io/instance").is_some_and(|store| healthy.contains(store))
    };
    for kind in managed_kinds().into_iter().filter(|kind| !FOREIGN_KINDS.contains(&kind.kind.as_str())) {
        let api = Api::<DynamicObject>::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &kind);
        let list = api.list(&managed).await.map_err(Failure::kubernetes(format!("listing {}", kind.plural)))?;
        all.extend(list.items.into_iter().filter(has_healthy_store).map(|object| (api.clone(), object.name_any())));
    }
    assert!(!all.is_empty(), "no store has managed resources");
    let mut broken = 0;
    for _ in 0..count {
        let (api, name) = rng.choose(&all);
        let Ok(Some(live)) = api.get_opt(name).await else { continue };
        let fields: Vec<String> =
            drift::owned_fields(&live).into_iter().filter(|field| !drift::is_identity(field)).collect();
        let (is_damaged, description) = if fields.is_empty() || rng.one_in(4) {
            (api.delete(name, &DeleteParams::default()).await.is_ok(), format!("{name} was deleted"))
        } else {
            let change = if rng.one_in(2) { Change::Altered } else { Change::Removed };
            let field = &fields[rng.below(fields.len())];
            let value = serde_json::to_value(&live).unwrap_or_default();
            let Some(edited) = drift::edited(value, field, change) else { continue };
            // The API server may reject a change.
            let replaced = api.replace(name, &PostParams::default(), &edited).await;
            (replaced.is_ok(), format!("{field} of {name}: {change:?}"))
        };
        if is_damaged {
            broken += 1;
            let hash = live.annotations().get(HASH_ANNOTATION);
            until(format!("{description}, and the resource is restored"), LIMIT, async || {
                let now = managed_only(fixture.snapshot().await?);
                let current = api.get_opt(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
                // Snapshots mask hashes, so compare the hash annotation separately.
                let has_hash =
                    current.as_ref().is_some_and(|current| current.annotations().get(HASH_ANNOTATION) == hash);
                if now == *before && has_hash { Ok(()) } else { Err(NotYet(now.difference(before))) }
            })
            .await?;
        }
    }
    Ok(broken)
}

/// Keeps only the managed resources of a snapshot. Stores and other controllers' objects are dropped, because they may
/// differ after a repair.
fn managed_only(snapshot: Snapshot) -> Snapshot {
    let is_managed =
        |name: &str| name.split(' ').next().is_some_and(|kind| kind != "KvsStore" && !FOREIGN_KINDS.contains(&kind));
    Snapshot(snapshot.0.into_iter().filter(|(name, _)| is_managed(name)).collect())
}

fn stores(fixture: &Fixture) -> Api<DynamicObject> {
    let namespace = &fixture.store.namespace;
    Api::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &kvs_stores())
}

fn object(name: &str, spec: &Value) -> DynamicObject {
    DynamicObject::new(name, &kvs_stores()).data(json!({"spec": spec}))
}

/// Parses a store with the operator's types.
fn typed(spec: &Value) -> Result<KvsStore, String> {
    let spec = serde_json::from_value::<KvsStoreSpec>(spec.clone()).map_err(|error| error.to_string())?;
    Ok(KvsStore::new("probe", spec))
}
