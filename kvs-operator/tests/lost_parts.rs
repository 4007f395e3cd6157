//! Tests how a store starts after it has lost some of its objects, or on PVCs that it has not made. The API server is in
//! memory, and the tests play the part of Kubernetes.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use serde_json::{Value, json};

use crate::reconcile::{Fixture, PODS, SET, STORE, condition};
use crate::support::store_with;

const CONFIG_MAP: &str = "/api/v1/namespaces/shop/configmaps/orders-config";
const MEMBERS: &str = "kvs.aryavarth.io/members";
const ARCHIVE: &str = "archive: {restoreIfEmpty: true, target: {persistentVolumeClaim: {claimName: backups}}}";
const BOOTSTRAP: &str = "bootstrap: {persistentVolumeClaim: {claimName: backups, path: monday}}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Kubernetes deletes the StatefulSet and the ConfigMap with it, and the user applies the manifest again.
    KvsStore,
    StatefulSet,
    ConfigMap,
    Claim(u64),
}

/// How the operator starts the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    /// There is no StatefulSet.
    Never,
    /// The first member restores a backup or the archive, unless its volume has data.
    Restore,
    Alone {
        refuses_empty: bool,
    },
    /// A group is founded only if all these members respond, and none of them belongs to a group.
    Group {
        members: u64,
        refuses_empty: bool,
    },
}

const fn group(members: u64) -> Start {
    Start::Group { members, refuses_empty: false }
}

fn claim_path(ordinal: u64) -> String {
    format!("/api/v1/namespaces/shop/persistentvolumeclaims/data-orders-{ordinal}")
}

impl Fixture {
    /// A new store with PVCs that a user has made.
    fn on_hand_made_claims(spec: &str, ordinals: &[u64]) -> Self {
        let fixture = Self::new(spec);
        ordinals.iter().for_each(|ordinal| fixture.put_claim(*ordinal, json!({})));
        fixture
    }

    /// A store whose servers have served.
    async fn with_data(spec: &str) -> Self {
        let fixture = Self::new(spec);
        fixture.converge().await;
        if fixture.start() == Start::Restore {
            fixture.finish_restore().await;
        }
        fixture.store_members_secret();
        fixture.serve().await;
        fixture
    }

    /// Starts the pods. They have no address, so the test writes the mark that follows from their reports.
    async fn serve(&self) {
        self.start_pods();
        let mark = if matches!(self.start(), Start::Alone { .. }) { "has-data" } else { "founded" };
        self.server.edit(SET, |set| set["metadata"]["annotations"][format!("kvs.aryavarth.io/{mark}")] = json!("true"));
        self.converge().await;
    }

    async fn finish_restore(&self) {
        let end = json!({"name": "kvs-restore", "state": {"terminated": {"exitCode": 0}}});
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "orders", "uid": SET});
        let pod = json!({"metadata": {"name": "orders-0", "ownerReferences": [owner]}, "spec": self.template()["spec"],
                         "status": {"initContainerStatuses": [end]}});
        self.server.put(&format!("{PODS}/orders-0"), pod);
        self.reconcile().await.unwrap();
        self.remove_if_any(&format!("{PODS}/orders-0"));
        self.converge().await;
    }

    /// Reconciles until the StatefulSet stays as it is, and creates the missing PVCs of the StatefulSet meanwhile.
    async fn converge(&self) {
        loop {
            let before = self.server.get(SET);
            self.reconcile().await.unwrap();
            let pods = self.server.get(SET).map_or(0, |set| set["spec"]["replicas"].as_u64().unwrap());
            for ordinal in (0..pods).filter(|ordinal| self.server.get(&claim_path(*ordinal)).is_none()) {
                let labels =
                    json!({"app.kubernetes.io/managed-by": "kvs-operator", "app.kubernetes.io/instance": "orders"});
                self.put_claim(ordinal, labels);
            }
            if self.server.get(SET) == before {
                return;
            }
        }
    }

    fn put_claim(&self, ordinal: u64, labels: Value) {
        let metadata = json!({"name": format!("data-orders-{ordinal}"), "labels": labels});
        let claim = json!({"metadata": metadata, "spec": {"volumeName": format!("volume-{ordinal}")}});
        self.server.put(&claim_path(ordinal), claim);
    }

    fn remove_if_any(&self, path: &str) {
        if self.server.get(path).is_some() {
            self.server.remove(path);
        }
    }

    /// Deletes these parts and all pods, while the operator is not looking.
    fn lose(&self, parts: &[Part]) {
        (0..5).for_each(|ordinal| self.remove_if_any(&format!("{PODS}/orders-{ordinal}")));
        for part in parts {
            match part {
                Part::KvsStore => {
                    self.lose(&[Part::StatefulSet, Part::ConfigMap]);
                    self.server.edit(STORE, |store| store["status"] = Value::Null);
                }
                Part::StatefulSet => self.remove_if_any(SET),
                Part::ConfigMap => self.remove_if_any(CONFIG_MAP),
                Part::Claim(ordinal) => self.remove_if_any(&claim_path(*ordinal)),
            }
        }
    }

    /// Deletes the KvsStore and these parts, and creates a store with another spec.
    async fn create_again(&self, parts: &[Part], spec: &str) {
        self.lose(&[parts, &[Part::KvsStore]].concat());
        self.server.put(STORE, json!(store_with(spec)));
        self.converge().await;
    }

    /// Leaves the StatefulSet as it is when the group has shrunk to one member.
    async fn shrink_to_one(&self) {
        self.change("replicas", json!(1));
        self.converge().await;
        self.lose(&[]);
        self.server.edit(SET, |set| set["metadata"]["annotations"][MEMBERS] = json!("1"));
        self.converge().await;
    }

    fn start(&self) -> Start {
        let Some(set) = self.server.get(SET) else { return Start::Never };
        let pod = &set["spec"]["template"]["spec"];
        let server = &pod["containers"][0];
        let words = server["command"].as_array().unwrap();
        let list = words.iter().skip_while(|word| *word != "--replication-members").nth(1);

        let config = self.server.get(CONFIG_MAP).unwrap();
        let mut keys = server["env"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|it| it["valueFrom"]["configMapKeyRef"]["key"].as_str());
        let refuses_empty = keys.any(|key| config["data"][key] == "true");
        match list {
            None if pod["initContainers"].is_array() => Start::Restore,
            None => Start::Alone { refuses_empty },
            Some(list) => Start::Group { members: list.as_str().unwrap().split(',').count() as u64, refuses_empty },
        }
    }

    /// The annotation of each PVC, and `-` for a PVC without one.
    fn marks(&self) -> Vec<String> {
        let claims = (0..5).filter_map(|ordinal| self.server.get(&claim_path(ordinal)));
        claims.map(|claim| claim["metadata"]["annotations"][MEMBERS].as_str().unwrap_or("-").to_owned()).collect()
    }

    fn remove_mark(&self, ordinal: u64) {
        self.server.edit(&claim_path(ordinal), |claim| claim["metadata"]["annotations"] = json!({}));
    }

    /// Asserts that a condition names a PVC, and advises to keep its volume.
    fn assert_keeps(&self, kind: &str, claim: &str) {
        let message = condition(&self.server, STORE, kind)["message"].to_string().to_lowercase();
        assert!(message.contains(claim) && message.contains("aside") && !message.contains("delete"), "{message}");
    }
}

/// Each part of a store with this number of members, alone and in pairs.
fn losses(members: u64) -> Vec<Vec<Part>> {
    let objects = [Part::KvsStore, Part::StatefulSet, Part::ConfigMap];
    let parts: Vec<Part> = objects.into_iter().chain((0..members).map(Part::Claim)).collect();
    let pairs = (0..parts.len()).flat_map(|second| (0..second).map(move |first| [first, second]));
    let pairs = pairs.map(|pair| pair.map(|index| parts[index]).to_vec());
    parts.iter().map(|part| vec![*part]).chain(pairs).collect()
}

#[tokio::test]
async fn a_store_that_loses_one_or_two_parts_serves_its_data_or_refuses() {
    let mut wrong = Vec::new();
    for (members, more) in [(1, ""), (3, ""), (1, ARCHIVE), (3, ARCHIVE), (3, BOOTSTRAP)] {
        let fixture = Fixture::with_data(&format!("{{replicas: {members}, {more}}}")).await;
        let whole = fixture.server.snapshot();
        for parts in losses(members) {
            fixture.server.roll_back(&whole);
            fixture.lose(&parts);
            fixture.converge().await;

            let has_volume = (0..members).any(|ordinal| !parts.contains(&Part::Claim(ordinal)));
            // Without its KvsStore and all its PVCs, a store is a new one. That is the way to start empty.
            let is_new = !has_volume && parts.contains(&Part::KvsStore);
            let is_right = match fixture.start() {
                Start::Never => false,
                Start::Restore => is_new,
                Start::Alone { .. } if (members, more) != (1, "") => false,
                Start::Group { members: started, .. } if started != members => false,
                Start::Alone { refuses_empty } | Start::Group { refuses_empty, .. } => {
                    has_volume || refuses_empty != is_new
                }
            };
            wrong.extend((!is_right).then(|| format!("{members} {more} without {parts:?}: {:?}", fixture.start())));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn a_group_that_loses_its_stateful_set_and_all_pvcs_refuses() {
    let fixture = Fixture::with_data("{replicas: 3}").await;
    fixture.lose(&[Part::StatefulSet, Part::Claim(0), Part::Claim(1), Part::Claim(2)]);
    fixture.converge().await;
    assert_eq!(fixture.start(), Start::Group { members: 3, refuses_empty: true });
}

#[tokio::test]
async fn a_single_server_grows_only_on_the_volume_that_has_served() {
    for (lost, start) in [(&[][..], group(3)), (&[Part::Claim(0)], Start::Alone { refuses_empty: true })] {
        let fixture = Fixture::with_data("{}").await;
        fixture.lose(lost);
        fixture.converge().await;
        fixture.reconcile().await.unwrap();

        fixture.change("replicas", json!(3));
        fixture.converge().await;
        assert_eq!(fixture.start(), start);
    }
}

#[tokio::test]
async fn a_store_that_refuses_starts_empty_when_it_is_created_again() {
    for (spec, start) in [("{}", Start::Alone { refuses_empty: false }), ("{replicas: 3}", group(3))] {
        let fixture = Fixture::with_data(spec).await;
        fixture.lose(&[Part::StatefulSet, Part::Claim(0), Part::Claim(1), Part::Claim(2)]);
        fixture.converge().await;
        fixture.create_again(&[], spec).await;
        assert_eq!(fixture.start(), start);
    }
}

#[tokio::test]
async fn the_pvcs_of_an_existing_store_are_marked_without_another_write() {
    let fixture = Fixture::with_data("{replicas: 3}").await;
    // Release 0.10.0 marks only the first PVC, and leaves those of removed members as they are.
    (1..3).for_each(|ordinal| fixture.remove_mark(ordinal));
    fixture.put_claim(4, json!({"kvs.aryavarth.io/store": "orders"}));

    let fixture = fixture.with_new_operator();
    fixture.server.writes();
    fixture.converge().await;
    assert_eq!(fixture.marks(), ["3", "3", "3", "former"]);
    let merges = [4, 2, 1].map(|ordinal| format!("merge persistentvolumeclaims/data-orders-{ordinal}"));
    assert_eq!(fixture.server.writes(), merges);
}

#[tokio::test]
async fn the_pvc_of_a_removed_member_is_former_until_the_member_returns() {
    let fixture = Fixture::with_data("{replicas: 3}").await;
    fixture.shrink_to_one().await;
    assert_eq!(fixture.marks(), ["1", "former", "former"]);

    fixture.create_again(&[], "{}").await;
    assert_eq!(fixture.start(), group(1));
    fixture.change("replicas", json!(3));
    fixture.converge().await;
    assert_eq!(fixture.start(), group(3));
    assert_eq!(fixture.marks(), ["3"; 3]);
}

#[tokio::test]
async fn former_pvcs_revive_no_old_data() {
    let fixture = Fixture::with_data("{replicas: 3}").await;
    fixture.shrink_to_one().await;
    fixture.lose(&[Part::StatefulSet, Part::Claim(0)]);
    fixture.converge().await;
    assert_eq!(fixture.start(), Start::Group { members: 1, refuses_empty: true });

    fixture.create_again(&[Part::Claim(0)], "{replicas: 3}").await;
    assert_eq!((fixture.start(), fixture.reason("Degraded")), (Start::Never, json!("VolumeNotEmpty")));
    fixture.assert_keeps("Degraded", "data-orders-1");

    fixture.create_again(&[], "{}").await;
    assert_eq!(fixture.start(), Start::Alone { refuses_empty: false });
}

#[tokio::test]
async fn unmarked_pvcs_of_several_members_start_them_all() {
    for (replicas, ordinals, start) in [
        (3, &[0, 1, 2][..], group(3)),
        (3, &[1, 2], group(3)),
        (3, &[2], group(3)),
        (1, &[0, 1, 2], group(3)),
        (1, &[1, 2], group(3)),
        (3, &[1, 2, 3], group(5)),
        (5, &[0, 1, 2], group(5)),
        (3, &[0], group(3)),
        (1, &[0], Start::Alone { refuses_empty: false }),
    ] {
        let fixture = Fixture::on_hand_made_claims(&format!("{{replicas: {replicas}}}"), ordinals);
        fixture.converge().await;
        assert_eq!(fixture.start(), start, "{replicas} replicas on {ordinals:?}");
    }
}

#[tokio::test]
async fn pvcs_that_may_be_empty_do_not_keep_a_store_from_its_archive_or_backup() {
    for source in [ARCHIVE, BOOTSTRAP] {
        for ordinals in [&[0][..], &[0, 1, 2]] {
            let fixture = Fixture::on_hand_made_claims(&format!("{{replicas: 3, {source}}}"), ordinals);
            fixture.converge().await;
            assert_eq!(fixture.start(), Start::Restore, "{source} on {ordinals:?}");
            fixture.finish_restore().await;
            assert_eq!(fixture.start(), group(3), "{source} on {ordinals:?}");
        }
    }
}

#[tokio::test]
async fn the_pvcs_of_a_group_come_before_its_archive_and_stop_another_restore() {
    for (replicas, ordinals) in [(3, &[1, 2][..]), (1, &[0, 1, 2])] {
        let archived = Fixture::on_hand_made_claims(&format!("{{replicas: {replicas}, {ARCHIVE}}}"), ordinals);
        archived.converge().await;
        assert_eq!(archived.start(), group(3));
    }

    let fixture = Fixture::with_data("{replicas: 3}").await;
    fixture.create_again(&[Part::Claim(0)], &format!("{{replicas: 3, {BOOTSTRAP}}}")).await;
    assert_eq!((fixture.start(), fixture.reason("Degraded")), (Start::Never, json!("VolumeNotEmpty")));
    fixture.assert_keeps("Degraded", "data-orders-1");
}

#[tokio::test]
async fn a_single_server_stays_alone_beside_the_pvcs_of_another_store() {
    let fixture = Fixture::with_data("{}").await;
    fixture.put_claim(1, json!({}));
    fixture.change("replicas", json!(3));
    for lost in [&[][..], &[Part::StatefulSet]] {
        fixture.lose(lost);
        fixture.converge().await;
        assert_eq!(fixture.start(), Start::Alone { refuses_empty: true });
    }

    fixture.serve().await;
    fixture.assert_keeps("Progressing", "data-orders-1");
    assert_eq!(fixture.marks(), ["single", "-"]);

    fixture.create_again(&[], "{}").await;
    assert_eq!(fixture.start(), Start::Alone { refuses_empty: false });

    // The user follows the advice, and chooses the other data.
    fixture.server.edit(&claim_path(0), |claim| claim["metadata"]["deletionTimestamp"] = json!("2026-03-01T12:00:00Z"));
    fixture.create_again(&[], "{replicas: 3}").await;
    assert_eq!(fixture.start(), group(3));
}
