//! Fuzz test: applies specs that are generated from the CRD's schema to the real API server and the operator. Then it
//! damages managed resources and kills the operator at random.
//!
//! Invariants: the Rust types and the API server agree about the validity of every spec and every change. An accepted
//! spec leads to a store with all its objects, or to a condition that explains why not. No spec makes the operator
//! panic or write for ever. All damaged objects are restored.

mod specs;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, DynamicObject, ListParams, PostParams};
use kube::{Api, ResourceExt as _};
use kvs_e2e::cluster::{DEFINITION, kvs_stores};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::proxy::Verdict;
use kvs_e2e::runner::Told;
use kvs_e2e::store::condition;
use kvs_e2e::{Failure, NotYet, until};
use kvs_operator::resource::{KvsStore, KvsStoreSpec};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::ground::{Ground, Snapshot, child_kinds};
use crate::hostile::Throws;
use crate::is_torture;
use crate::mending::{self, Change};
use specs::{Dice, Specs};

/// The number of seeds in the long version, unless `KVS_SEEDS` is set.
const MANY: u64 = 6;
/// The time limit until the operator has finished its work on all stores.
const LIMIT: Duration = Duration::from_secs(180);
/// The time without a write after which the operator has finished its work.
const CALM: Duration = Duration::from_millis(1500);
/// The time for which stores are observed, to detect endless writes.
const WATCHED: Duration = Duration::from_secs(5);
/// The maximum number of writes for a store during `WATCHED`. A store that can't be reconciled is retried after 1, 2
/// and 4 seconds, and each attempt writes the objects that are valid.
const MOST_WRITES: usize = 12;
/// The annotation with a hash of the applied manifest.
const MARK: &str = "kvs.aryavarth.io/applied-hash";
/// Kinds that other controllers create from the operator's objects.
const THEIRS: [&str; 3] = ["PersistentVolumeClaim", "Pod", "Job"];
/// One in this many writes kills the operator, while this is enabled.
const DEADLY: u64 = 25;

/// The amount of work for one seed.
struct Size {
    verdicts: usize,
    stores: usize,
    changes: usize,
    broken: usize,
}

/// The short version runs one seed with little work. `KVS_SEED` repeats a seed.
pub(super) async fn judged_alike(namespace: Namespace) -> Told {
    let number = |variable: &str| std::env::var(variable).ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = match number("KVS_SEED") {
        Some(seed) => seed..seed + 1,
        None => 1..1 + number("KVS_SEEDS").unwrap_or(if is_torture() { MANY } else { 1 }),
    };
    let size = if is_torture() {
        Size { verdicts: 400, stores: 24, changes: 8, broken: 60 }
    } else {
        // The short version damages no objects, because that is slow while the operator is being killed. Other tests of
        // this program damage each field.
        let broken = if std::env::var_os("KVS_E2E_LONG").is_some() { 12 } else { 0 };
        Size { verdicts: 100, stores: 8, changes: 3, broken }
    };
    let schema = schema(&namespace).await?;
    for seed in seeds {
        let told = of_seed(&namespace, &schema, seed, &size).await;
        if told.is_err() {
            eprintln!("    repeat it with KVS_SEED={seed}");
        }
        told?;
    }
    Ok(())
}

async fn of_seed(namespace: &Namespace, schema: &Value, seed: u64, size: &Size) -> Told {
    let ground = Ground::new(namespace, &format!("fuzzed-{seed}")).await?;
    let rules = rules(schema);
    let mut specs = Specs::new(schema, seed);
    let (mut accepted, mut refused) = (Vec::new(), 0);
    for _ in 0..size.verdicts {
        let (spec, is_broken) = specs.next();
        match verdict(&ground, &rules, &spec, is_broken).await? {
            Some(kept) => accepted.push(kept),
            None => refused += 1,
        }
    }
    assert!(
        accepted.len() >= size.stores && refused >= size.stores,
        "too few specs were accepted ({}) or refused ({refused})",
        accepted.len()
    );

    let throws = Throws::new(seed, &ground);
    let (is_deadly, kills) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicU64::new(0)));
    {
        let (is_deadly, kills) = (Arc::clone(&is_deadly), Arc::clone(&kills));
        ground.proxy.judge(move |asked| {
            let (throw, _) = throws.of(asked);
            let is_counted = asked.is_write() && !asked.is_lease() && is_deadly.load(Ordering::Relaxed);
            if !is_counted || !throw.is_multiple_of(DEADLY) {
                return Verdict::Pass;
            }
            kills.fetch_add(1, Ordering::Relaxed);
            if throw.is_multiple_of(2) { Verdict::KillAfter } else { Verdict::KillBefore }
        });
    }
    let work = async {
        let names: Vec<String> = (0..size.stores).map(|number| format!("f{number}")).collect();
        for (name, spec) in names.iter().zip(&accepted) {
            let created = stores(&ground).create(&PostParams::default(), &object(name, spec)).await;
            created.map(drop).map_err(Failure::kubernetes(format!("creating {name} of {spec}")))?;
        }
        let before = done(&ground, &names).await?;
        is_deadly.store(false, Ordering::Relaxed);
        nothing_is_hot(&ground, &names).await?;
        let changes = changed(&ground, &rules, &names, &accepted, size.changes).await?;
        is_deadly.store(true, Ordering::Relaxed);
        let broken = break_children(&ground, &before, size.broken, &mut Dice(seed)).await?;
        is_deadly.store(false, Ordering::Relaxed);
        assert_eq!(done(&ground, &names).await?, before, "the managed resources stay restored");
        Ok::<_, Failure>((changes, broken))
    };
    let (changes, broken) = ground.with_operator(|| {}, work).await?;
    let (ends, kills) = (u64::from(ground.ends.get()), kills.load(Ordering::Relaxed));
    assert!(ends <= kills, "the operator exited {ends} times but was killed only {kills} times");
    eprintln!(
        "    seed {seed}: same verdict for {} specs and {changes} changes, {refused} specs refused; {} stores, {broken} damaged resources, {ends} kills, {} writes",
        size.verdicts,
        size.stores,
        ground.proxy.writes().len(),
    );
    ground.leave().await
}

/// The schema of the spec from the CRD in the cluster.
async fn schema(namespace: &Namespace) -> Result<Value, Failure> {
    let definitions = Api::<CustomResourceDefinition>::all(namespace.cluster.client.clone());
    let definition = definitions.get(DEFINITION).await.map_err(Failure::kubernetes("reading the CRD"))?;
    let definition = serde_json::to_value(definition).unwrap_or_default();
    let schema = definition.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec").cloned();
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

/// Sends a new spec to the API server and compares its verdict with that of the Rust types. Returns the spec as it
/// would be stored, or `None` if it is invalid.
async fn verdict(
    ground: &Ground,
    rules: &BTreeSet<String>,
    spec: &Value,
    is_broken: bool,
) -> Result<Option<Value>, Failure> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let theirs = stores(ground).create(&dry_run, &object("probe", spec)).await;
    let ours = typed(spec).and_then(|store| store.validate_cel().map_err(|errors| format!("{errors:?}")));
    match theirs {
        Ok(kept) => {
            let kept = kept.data["spec"].clone();
            let of_kept = typed(&kept).and_then(|store| store.validate_cel().map_err(|errors| format!("{errors:?}")));
            assert_eq!(of_kept, Ok(()), "the Rust types reject {kept}, which the API server would store");
            assert!(is_broken || ours.is_ok(), "the API server accepts {spec}, but the Rust types return {ours:?}");
            Ok(Some(kept))
        }
        Err(kube::Error::Api(status)) if matches!(status.code, 400 | 422) => {
            agree(rules, &status.message, ours, is_broken, spec);
            Ok(None)
        }
        Err(error) => Err(Failure::kubernetes(format!("sending {spec} to the API server"))(error)),
    }
}

/// Checks that the API server and the Rust types reject a spec because of the same rules. The types need not detect
/// violations of the schema.
fn agree(rules: &BTreeSet<String>, theirs: &str, ours: Result<(), String>, is_broken: bool, spec: &Value) {
    let of = |text: &str| rules.iter().filter(|rule| text.contains(rule.as_str())).cloned().collect::<BTreeSet<_>>();
    if is_broken {
        return;
    }
    let said = ours.expect_err(&format!("only the API server refuses {spec}: {theirs}"));
    assert_eq!(of(&said), of(theirs), "the API server refuses {spec} with: {theirs}; the Rust types with: {said}");
}

/// Changes existing stores to the specs of others. The Rust types must give the same verdict as the API server.
async fn changed(
    ground: &Ground,
    rules: &BTreeSet<String>,
    names: &[String],
    specs: &[Value],
    each: usize,
) -> Result<usize, Failure> {
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let mut judged = 0;
    for (number, name) in names.iter().enumerate() {
        for turn in 1..=each {
            let spec = &specs[(number + turn * 7) % specs.len()];
            let live = stores(ground).get(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
            let before = typed(&live.data["spec"]).map_err(Failure::Unexpected)?;
            let mut after = object(name, spec);
            after.metadata.resource_version = live.resource_version();
            let ours = typed(spec)
                .and_then(|after| after.validate_cel_update(&before).map_err(|errors| format!("{errors:?}")));
            match stores(ground).replace(name, &dry_run, &after).await {
                Ok(_) => assert_eq!(
                    ours,
                    Ok(()),
                    "only the API server accepts the change from {} to {spec}",
                    live.data["spec"]
                ),
                Err(kube::Error::Api(status)) if status.code == 422 => {
                    agree(rules, &status.message, ours, false, spec);
                }
                // The status was written in the meantime.
                Err(kube::Error::Api(status)) if status.code == 409 => continue,
                Err(error) => return Err(Failure::kubernetes(format!("changing {name}"))(error)),
            }
            judged += 1;
        }
    }
    Ok(judged)
}

/// Waits until every store and its objects have reached their final state.
async fn done(ground: &Ground, names: &[String]) -> Result<Snapshot, Failure> {
    let mut last = None;
    until("every store is reconciled or has a condition that explains why not", LIMIT, async || {
        let list = stores(ground).list(&ListParams::default()).await.map_err(Failure::kubernetes("listing stores"))?;
        let undecided: Vec<String> = list.iter().filter_map(undecided).collect();
        if list.items.len() != names.len() || !undecided.is_empty() {
            return Err(NotYet(format!("{} stores; {}", list.items.len(), undecided.join("; "))));
        }
        sleep(CALM).await;
        let now = children(ground.snapshot().await?);
        let before = last.replace(now.clone());
        if before.as_ref() == Some(&now) { Ok(now) } else { Err(NotYet("managed resources are still changing".into())) }
    })
    .await
}

/// The reason why a store has not reached its final state. In the final state, all conditions exist and have a reason.
/// If nothing blocks the store, its StatefulSet exists.
fn undecided(store: &DynamicObject) -> Option<String> {
    let name = store.name_any();
    let found = ["Ready", "Progressing", "Degraded", "SpecAccepted"].map(|word| condition(store, word));
    let is_current = |found: &Value| {
        found["observedGeneration"].as_i64() == store.metadata.generation
            && found["reason"].as_str().is_some_and(|reason| !reason.is_empty())
            && found["message"].as_str().is_some_and(|message| !message.is_empty())
    };
    if let Some(missing) = found.iter().find(|found| !is_current(found)) {
        return Some(format!("{name}: {missing}"));
    }
    let [ready, progressing, degraded, accepted] = found;
    let says_why = accepted["status"] == "False" || degraded["status"] == "True";
    let waits = matches!(progressing["reason"].as_str(), Some("Paused" | "Creating" | "Hibernating" | "Hibernated"));
    (!says_why && !waits).then(|| format!("{name}: {ready} {progressing}"))
}

/// A store in its final state must cause no writes. A store that the API server rejects may cause a few.
async fn nothing_is_hot(ground: &Ground, names: &[String]) -> Told {
    let before = ground.proxy.asked().len();
    sleep(WATCHED).await;
    let asked = ground.proxy.asked().split_off(before);
    let writes: Vec<_> = asked.into_iter().filter(|asked| asked.is_write() && !asked.is_lease()).collect();
    let mut tried_again = 0;
    for name in names {
        let store = stores(ground).get(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
        let is_of = |path: &str| {
            path.split(['/', '?']).any(|part| {
                part.strip_prefix(name.as_str())
                    .is_some_and(|rest| matches!(rest, "" | "-peers" | "-config" | "-server"))
            })
        };
        let own: Vec<&str> = writes.iter().map(|asked| asked.path.as_str()).filter(|path| is_of(path)).collect();
        // A change that the API server rejected is retried, because it may be accepted later.
        let is_tried_again = condition(&store, "SpecAccepted")["reason"] == "RefusedByApiServer"
            || condition(&store, "Degraded")["reason"] == "ApplyRefused";
        let most = if is_tried_again { MOST_WRITES } else { 0 };
        assert!(own.len() <= most, "too many writes for {name} ({}): {own:?}", store.data);
        tried_again += usize::from(is_tried_again);
    }
    // The path of an event does not contain the store's name.
    assert!(
        writes.len() <= tried_again * 2 * MOST_WRITES,
        "too many writes for {tried_again} retried stores: {writes:?}"
    );
    Ok(())
}

/// Changes or removes fields of managed resources, or deletes the resources. Waits for each repair before the next
/// fault.
async fn break_children(ground: &Ground, before: &Snapshot, count: usize, dice: &mut Dice) -> Result<usize, Failure> {
    let namespace = &ground.store.namespace;
    let mut all = Vec::new();
    let ours = ListParams::default().labels("app.kubernetes.io/managed-by=kvs-operator");
    // While a user must correct a store or has paused its rollout, the operator does not repair its objects.
    let list = stores(ground).list(&ListParams::default()).await.map_err(Failure::kubernetes("listing stores"))?;
    let is_well = |store: &&DynamicObject| {
        condition(store, "SpecAccepted")["status"] == "True"
            && condition(store, "Degraded")["status"] == "False"
            && store.data.pointer("/spec/update/rollout").is_none_or(|rollout| rollout != "Paused")
    };
    let well: Vec<String> = list.iter().filter(is_well).map(kube::ResourceExt::name_any).collect();
    let is_of_them = |object: &DynamicObject| {
        object.labels().get("app.kubernetes.io/instance").is_some_and(|store| well.contains(store))
    };
    for kind in child_kinds().into_iter().filter(|kind| !THEIRS.contains(&kind.kind.as_str())) {
        let api = Api::<DynamicObject>::namespaced_with(namespace.cluster.client.clone(), &namespace.name, &kind);
        let list = api.list(&ours).await.map_err(Failure::kubernetes(format!("listing {}", kind.plural)))?;
        all.extend(list.items.into_iter().filter(is_of_them).map(|object| (api.clone(), object.name_any())));
    }
    assert!(!all.is_empty(), "no store has managed resources");
    let mut broken = 0;
    for _ in 0..count {
        let (api, name) = dice.of(&all);
        let Ok(Some(live)) = api.get_opt(name).await else { continue };
        let fields: Vec<String> =
            mending::owned_fields(&live).into_iter().filter(|field| !mending::is_identity(field)).collect();
        let (done, what) = if fields.is_empty() || dice.one_in(4) {
            (api.delete(name, &DeleteParams::default()).await.is_ok(), format!("{name} was deleted"))
        } else {
            let change = if dice.one_in(2) { Change::Altered } else { Change::Removed };
            let field = &fields[dice.below(fields.len())];
            let value = serde_json::to_value(&live).unwrap_or_default();
            let Some(edited) = mending::edited(value, field, change) else { continue };
            // The API server may reject a change.
            let replaced = api.replace(name, &PostParams::default(), &edited).await;
            (replaced.is_ok(), format!("{field} of {name}: {change:?}"))
        };
        if done {
            broken += 1;
            let mark = live.annotations().get(MARK);
            until(format!("{what}, and the resource is restored"), LIMIT, async || {
                let now = children(ground.snapshot().await?);
                let again = api.get_opt(name).await.map_err(Failure::kubernetes(format!("reading {name}")))?;
                // A snapshot does not contain hashes.
                let is_marked = again.as_ref().is_some_and(|again| again.annotations().get(MARK) == mark);
                if now == *before && is_marked { Ok(()) } else { Err(NotYet(now.difference(before))) }
            })
            .await?;
        }
    }
    Ok(broken)
}

/// The managed resources in a snapshot. Conditions and objects of other controllers may differ.
fn children(snapshot: Snapshot) -> Snapshot {
    let is_made = |name: &str| name.split(' ').next().is_some_and(|kind| kind != "KvsStore" && !THEIRS.contains(&kind));
    Snapshot(snapshot.0.into_iter().filter(|(name, _)| is_made(name)).collect())
}

fn stores(ground: &Ground) -> Api<DynamicObject> {
    let namespace = &ground.store.namespace;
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
