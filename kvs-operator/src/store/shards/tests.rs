//! Tests the plan, the specs of the shards and the summary with reports of shard 0.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kvs_protocol::shards::Status;
use serde_json::{Value, json};

use super::claims::owner_patch;
use super::owned::{Found, Owner, Write, unknown_backup};
use super::plan::Plan;
use super::summary::{ShardFacts, Summary};
use crate::crd::{ClaimRetention, KvsStore, Restored, ShardsStatus};
use crate::store::evidence::PROGRESS_DEADLINE;
use crate::store::fixture;
use crate::store::observe::Observed;
use crate::store::restore::BootstrapSource;
use crate::store::validate::{Settings, ValidStore, validate};

const THREE: [&str; 3] = ["0-5461", "5462-10922", "10923-16383"];
const ALL_IN_ONE: [&str; 3] = ["0-16383", "", ""];

/// The report of a shard 0 that has applied `count`.
fn report(count: u32, slots: &[&str], is_settled: bool) -> Status {
    let shards = slots.iter().enumerate();
    let shards = shards.map(|(number, slots)| json!({"number": number, "address": "", "members": [], "slots": slots}));
    let map = json!({"epoch": 3, "count": count, "shards": shards.collect::<Vec<_>>(), "isSettled": is_settled});
    serde_json::from_value(json!({"count": count, "slots": slots[0], "map": map})).unwrap()
}

/// A store whose status says that `active` shards run, with its shards.
struct World {
    store: KvsStore,
    previous: ShardsStatus,
    report: Option<Status>,
    observed: Observed,
    found: Vec<Found>,
}

impl World {
    /// All shards exist and are ready.
    fn new(spec: Value, active: i32) -> Self {
        let previous = ShardsStatus { count: active, active, ..ShardsStatus::default() };
        let store = fixture::store(spec);
        let mut world = Self { store, previous, report: None, observed: Observed::default(), found: Vec::new() };
        world.found = (1..active).map(|number| Found::of(&world.valid(), number, None)).collect();
        for (index, write) in world.writes(true).into_iter().enumerate() {
            let mut shard: KvsStore = serde_json::from_value(write).unwrap();
            shard.metadata.generation = Some(1);
            world.found[index].store = Some(shard);
            world.reports(index + 1, &["Ready", "Available"]);
        }
        world
    }

    fn reports(&mut self, number: usize, true_conditions: &[&str]) {
        let condition = |name| json!({"type": name, "status": "True", "reason": "Why", "message": "text", "lastTransitionTime": Timestamp::UNIX_EPOCH});
        let conditions: Vec<Value> = true_conditions.iter().map(condition).collect();
        let status = json!({"observedGeneration": 1, "replicas": 1, "conditions": conditions});
        self.found[number - 1].store.as_mut().unwrap().status = serde_json::from_value(status).unwrap();
    }

    fn valid(&self) -> ValidStore {
        validate(&self.store, &Settings { server_image: "kvs-server:1".into() }).unwrap()
    }

    fn plan(&self, second: i64) -> Plan {
        let (count, now) = (self.store.spec.shards.unwrap(), Timestamp::from_second(second).unwrap());
        Plan::new(count, count, &self.previous, self.report.as_ref(), &self.observed.source, now)
    }

    /// The new object or the patch of the spec for each shard; null if it is left alone.
    fn writes(&self, is_stable: bool) -> Vec<Value> {
        let (store, valid, plan) = (&self.store, &self.valid(), &self.plan(0));
        let steps = Owner { store, valid, observed: &self.observed, plan, secret: "s" }.writes(&self.found, is_stable);
        let to_json = |write| match write {
            Some(Write::Create(new)) => json!(new),
            Some(Write::Patch(patch)) => patch["spec"].clone(),
            None => Value::Null,
        };
        steps.into_iter().map(|step| to_json(step.write)).collect()
    }

    fn summary(&self, second: i64, unchanged_for: Duration) -> Summary {
        let (valid, plan, report) = (&self.valid(), &self.plan(second), self.report.as_ref());
        let Self { previous, found, .. } = self;
        ShardFacts { valid, previous, plan, report, found, obstacle: None, is_stable: true }.summary(unchanged_for)
    }

    /// Reconciles at this second, and returns the number of shards that run.
    fn active_at(&mut self, second: i64, report: Option<Status>) -> i32 {
        self.report = report;
        self.previous = self.summary(second, Duration::ZERO).status.unwrap();
        self.previous.active
    }
}

#[test]
fn an_emptied_shard_is_hibernated_ten_minutes_after_the_last_move() {
    let mut world = World::new(json!({"shards": 3}), 3);
    world.store.spec.shards = Some(1);
    assert_eq!(world.active_at(0, Some(report(3, &THREE, true))), 3);
    assert_eq!(world.active_at(1000, Some(report(3, &THREE, true))), 3, "the servers still have the old count");
    assert_eq!(world.active_at(2000, Some(report(1, &ALL_IN_ONE, false))), 3, "a shard still purges");
    assert_eq!(world.active_at(3000, Some(report(1, &ALL_IN_ONE, true))), 3);
    assert_eq!(world.active_at(3599, Some(report(1, &ALL_IN_ONE, true))), 3);
    assert_eq!(world.active_at(3600, None), 3, "nothing stops without a report");
    assert_eq!(world.active_at(3601, Some(report(1, &ALL_IN_ONE, true))), 1);
    assert_eq!(world.writes(false), [(); 2].map(|()| json!({"desiredState": "Hibernated"})));
}

#[test]
fn a_shard_runs_again_if_the_servers_name_it() {
    let mut moving = report(1, &ALL_IN_ONE, false);
    moving.map.as_mut().unwrap().moving =
        serde_json::from_value(json!({"epoch": 4, "source": 0, "target": 2, "slots": "7"})).unwrap();
    for late in [report(3, &ALL_IN_ONE, false), report(1, &THREE, false), moving] {
        assert_eq!(World::new(json!({"shards": 1}), 1).active_at(0, Some(late)), 3);
    }
}

#[test]
fn shards_use_the_secrets_that_the_store_creates() {
    let spec = json!({"shards": 2, "replicas": 3, "auth": {"mode": "Token", "generateToken": true},
                      "tls": {"mode": "Mutual", "issuerRef": {"name": "ca"}}});
    let shard = json!(World::new(spec, 2).found[0].store);
    assert_eq!(
        shard["spec"]["auth"],
        json!({"mode": "Token", "tokenSecretRef": {"name": "orders-token", "key": "token"}})
    );
    assert_eq!(shard["spec"]["tls"], json!({"mode": "Mutual", "secretName": "orders-tls"}));
    assert_eq!((&shard["spec"]["replicas"], &shard["spec"]["shards"]), (&json!(3), &Value::Null));
    serde_json::from_value::<KvsStore>(shard).unwrap().validate_cel().unwrap();
}

#[test]
fn a_new_spec_reaches_one_ready_shard_at_a_time() {
    let mut world = World::new(json!({"shards": 3, "maxScriptMs": 100}), 3);
    assert_eq!(world.writes(true), [Value::Null, Value::Null]);
    (world.store.spec.image, world.store.spec.max_script_ms) = (Some("kvs:2".into()), None);
    let patch = json!({"image": "kvs:2", "maxScriptMs": null});
    assert_eq!(world.writes(false), [Value::Null, Value::Null], "shard 0 comes first");
    assert_eq!(world.writes(true), [patch.clone(), Value::Null]);
    world.reports(2, &["Degraded"]);
    assert_eq!(world.writes(false), [Value::Null, patch], "the new spec may fix a shard");
    world.store.spec.reconcile_policy = crate::crd::ReconcilePolicy::Paused;
    assert_eq!(world.writes(true), [(); 2].map(|()| json!({"reconcilePolicy": "Paused"})));
}

#[test]
fn a_change_to_retain_reaches_all_shards_while_another_change_waits() {
    let mut world = World::new(json!({"shards": 3, "storage": {"retentionPolicy": {"whenDeleted": "Delete"}}}), 3);
    world.store.spec.storage.retention_policy.when_deleted = ClaimRetention::Retain;
    world.store.spec.image = Some("kvs:2".into());
    assert_eq!(
        world.writes(false),
        [(); 2].map(|()| json!({"storage": {"retentionPolicy": {"whenDeleted": "Retain"}}}))
    );
}

#[test]
fn a_new_shard_starts_with_the_grown_size_and_keeps_it() {
    let mut world = World::new(json!({"shards": 2, "storage": {"size": "1Gi", "growUpTo": "50Gi"}}), 2);
    let (mut valid, plan, missing) = (world.valid(), &world.plan(0), [Found::of(&world.valid(), 1, None)]);
    valid.spec.storage.size = "27Gi".into();
    let owner = Owner { store: &world.store, valid: &valid, observed: &world.observed, plan, secret: "s" };
    let Some(Write::Create(shard)) = owner.writes(&missing, true).remove(0).write else {
        panic!("no shard is created")
    };
    assert_eq!(shard.spec.storage.size, "27Gi");
    world.found[0].store.as_mut().unwrap().spec = shard.spec;
    assert_eq!(world.writes(true), [Value::Null]);
    world.store.spec.storage.size = "30Gi".into();
    assert_eq!(world.writes(true), [json!({"storage": {"size": "30Gi"}})]);
    (world.store.spec.storage.size, world.store.spec.storage.grow_up_to) = ("2Gi".into(), None);
    assert_eq!(world.writes(true), [json!({"storage": {"size": "2Gi", "growUpTo": null}})]);
}

#[test]
fn all_parts_come_from_the_backup_that_shard_0_chose_and_later_shards_start_empty() {
    let mut world = World::new(json!({"shards": 2}), 1);
    world.found = (1..3).map(|number| Found::of(&world.valid(), number, None)).collect();
    let newest =
        Restored { claim_name: "backups".into(), path: "orders".into(), newest: Some(true), ..Restored::default() };
    world.observed.source = BootstrapSource::Backup(newest.clone());
    assert_eq!((world.active_at(0, None), world.writes(true)), (2, vec![Value::Null; 2]));

    world.observed.source = BootstrapSource::Restored(newest.clone());
    assert_eq!(unknown_backup(&world.observed.source).unwrap().reason, "BackupAmbiguous");
    assert_eq!(world.writes(true), [Value::Null, Value::Null], "the newest backup may be another one by now");

    let restored = Restored { newest_path: Some("orders/monday".into()), shards: Some(3), ..newest };
    world.observed.source = BootstrapSource::Restored(restored);
    assert_eq!(world.active_at(0, Some(Status { count: 2, ..Status::default() })), 3, "the backup has three parts");
    let bootstraps =
        |world: &World| world.writes(true).iter().map(|new| new["spec"]["bootstrap"].clone()).collect::<Vec<_>>();
    let monday = json!({"persistentVolumeClaim": {"claimName": "backups", "path": "orders/monday"}});
    assert_eq!(bootstraps(&world), [monday.clone(), monday]);

    world.active_at(0, Some(report(2, &THREE, false)));
    world.report = None;
    assert!(world.writes(true).iter().all(Value::is_object));
    assert_eq!(bootstraps(&world), [Value::Null, Value::Null]);
}

#[test]
fn the_store_is_ready_during_a_move_but_not_without_an_owner() {
    let mut world = World::new(json!({"shards": 3}), 3);
    world.report = Some(Status { count: 3, slots: ALL_IN_ONE[0].parse().unwrap(), ..Status::default() });
    assert!(world.summary(0, Duration::ZERO).waiting.is_some(), "an empty store serves nothing before its first map");

    world.report = Some(report(3, &["0-10922", "10923-16383", ""], false));
    let Summary { fault, outage, waiting, moving, .. } = world.summary(0, PROGRESS_DEADLINE);
    assert_eq!((fault, outage, waiting), (None, None, None));
    assert!(moving.unwrap().contains("5461 of 16384"));

    world.report.as_mut().unwrap().problem = Some("the target is full".into());
    let reason = |world: &World, time| world.summary(0, time).fault.map(|fault| fault.reason);
    assert_eq!([Duration::ZERO, PROGRESS_DEADLINE].map(|time| reason(&world, time)), [None, Some("MoveStuck")]);
    world.report.as_mut().unwrap().map.as_mut().unwrap().without_owner = "16383".parse().unwrap();
    assert_eq!(reason(&world, PROGRESS_DEADLINE), Some("SlotsWithoutOwner"));

    world.reports(1, &["Degraded"]);
    let Summary { fault, outage, .. } = world.summary(0, Duration::ZERO);
    assert_eq!(fault.unwrap().message, "shard orders-s1 reports Why: text");
    assert!(outage.unwrap().contains("orders-s1"));
}

#[test]
fn the_pvcs_of_a_shard_belong_to_the_whole_store_while_the_policy_is_delete() {
    let world = World::new(json!({"shards": 2, "storage": {"retentionPolicy": {"whenDeleted": "Delete"}}}), 2);
    let mut shard = world.found[0].store.clone().unwrap();
    let valid = validate(&shard, &Settings { server_image: "kvs-server:1".into() }).unwrap();
    assert_eq!(valid.stateful_set_retention(), ClaimRetention::Retain);
    assert_eq!(world.valid().stateful_set_retention(), ClaimRetention::Delete);

    let other = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "other", "uid": "other"});
    let claim = serde_json::from_value(json!({"metadata": {"ownerReferences": [other]}})).unwrap();
    assert_eq!(owner_patch(&world.store, &claim), None);
    let patch = owner_patch(&shard, &claim).unwrap();
    assert_eq!(patch["metadata"]["ownerReferences"][1]["uid"], world.valid().owner.uid);
    let claim = serde_json::from_value(patch).unwrap();
    assert_eq!(owner_patch(&shard, &claim), None);
    shard.spec.storage.retention_policy.when_deleted = ClaimRetention::Retain;
    assert_eq!(owner_patch(&shard, &claim).unwrap()["metadata"]["ownerReferences"], json!([other]));
}

#[test]
fn a_volume_that_does_not_grow_in_one_shard_is_reported_for_the_store() {
    let mut world = World::new(json!({"shards": 2}), 2);
    world.reports(1, &["StorageResized"]);
    assert!(world.summary(0, Duration::ZERO).not_resized.is_none());
    world.found[0].store.as_mut().unwrap().status.as_mut().unwrap().conditions[0].reason = "GrowthRefused".into();
    assert_eq!(world.summary(0, Duration::ZERO).not_resized.unwrap().message, "shard orders-s1: text");
}
