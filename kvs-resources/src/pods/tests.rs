//! Tests what a pod beside the members gets from the spec of its store.

use serde_json::{Value, json};

use super::*;

fn company() -> Value {
    json!({
        "resources": {"requests": {"cpu": 2}, "limits": {"cpu": "100m", "memory": "14Gi"}},
        "commonMetadata": {"labels": {"cost-center": "7"}},
        "scheduling": {
            "nodeSelector": {"pool": "data"}, "priorityClassName": "high",
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}, "podAntiAffinity": {}},
        },
        "podTemplate": {
            "metadata": {"labels": {"team": "shop"}, "annotations": {"linkerd.io/inject": "disabled"}},
            "spec": {
                "nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "data"}], "hostAliases": [{"ip": "10.0.0.1"}],
                "securityContext": {"runAsUser": 1000}, "terminationGracePeriodSeconds": 5,
                "volumes": [{"name": "ca", "configMap": {"name": "ca"}}, {"name": "shared", "emptyDir": {}}],
                "containers": [
                    {"name": "sidecar", "env": [{"name": "OF_SIDECAR", "value": "1"}]},
                    {
                        "name": "kvs-server",
                        "env": [{"name": "HTTPS_PROXY", "value": "proxy:3128"}, {"name": "AWS_REGION", "value": "other"}],
                        "volumeMounts": [{"name": "ca", "mountPath": "/ca"}, {"name": "shared", "mountPath": "/shared"}],
                    },
                ],
            },
        },
    })
}

fn bucket() -> Value {
    json!({"objectStorage": {"bucket": "shop", "region": "own", "serviceAccountName": "archive"}})
}

fn build(spec: Value, target: Value, member: Option<&str>, size: Size) -> Value {
    let spec: KvsStoreSpec = serde_json::from_value(spec).unwrap();
    let target: BackupTarget = serde_json::from_value(target).unwrap();
    let pod = JobPod::new(&spec, "job", "kvs:1", Vec::new(), size).with_target(&target, Access::Read);
    json!(member.into_iter().fold(pod, JobPod::on_volume_of).build())
}

#[test]
fn a_pod_gets_the_metadata_the_placement_and_the_variables_of_the_members() {
    let template = build(company(), bucket(), None, Size::Small);
    assert_eq!(template["metadata"]["labels"], json!({"cost-center": "7", "team": "shop"}));
    assert_eq!(template["metadata"]["annotations"], json!({"linkerd.io/inject": "disabled"}));
    let pod = &template["spec"];
    assert_eq!(pod["nodeSelector"], json!({"disk": "ssd", "pool": "data"}));
    assert_eq!(pod["tolerations"], json!([{"key": "data"}]));
    assert_eq!(pod["hostAliases"], json!([{"ip": "10.0.0.1"}]));
    assert_eq!(pod["priorityClassName"], "high");
    assert_eq!(pod["securityContext"]["runAsUser"], 1000);
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    let variables = json!([{"name": "AWS_REGION", "value": "own"}, {"name": "HTTPS_PROXY", "value": "proxy:3128"}]);
    assert_eq!(pod["containers"][0]["env"], variables);
    assert_eq!(pod["containers"][0]["volumeMounts"], json!([{"name": "ca", "mountPath": "/ca"}]));
    assert_eq!(pod["volumes"], json!([{"name": "ca", "configMap": {"name": "ca"}}]));
}

#[test]
fn a_pod_gets_no_sidecar_and_avoids_the_members_only_in_the_place_of_one() {
    let pod = build(company(), bucket(), None, Size::Small)["spec"].take();
    assert_eq!(pod["containers"].as_array().unwrap().len(), 1);
    assert!(pod["terminationGracePeriodSeconds"].is_null());
    assert!(pod["affinity"]["nodeAffinity"].is_object() && pod["affinity"]["podAntiAffinity"].is_null());
    let pod = build(company(), bucket(), Some("orders-1"), Size::Member)["spec"].take();
    assert!(pod["affinity"]["podAntiAffinity"].is_object());
    assert_eq!(pod["volumes"][0]["persistentVolumeClaim"]["claimName"], "data-orders-1");
}

#[test]
fn the_backups_on_a_pvc_keep_their_owner() {
    let user = |member| {
        let target = json!({"persistentVolumeClaim": {"claimName": "backups"}});
        build(company(), target, member, Size::Small)["spec"]["securityContext"]["runAsUser"].take()
    };
    assert_eq!(user(None), 65532);
    assert_eq!(user(Some("orders-0")), 1000);
}

#[test]
fn only_a_pod_in_the_place_of_a_member_requests_as_much_as_a_member() {
    let resources = |spec, size| build(spec, bucket(), None, size)["spec"]["containers"][0]["resources"].take();
    let little = json!({"cpu": "10m", "memory": "32Mi"});
    assert_eq!(resources(company(), Size::Member)["requests"], json!({"cpu": "2"}));
    assert_eq!(
        resources(company(), Size::Burstable),
        json!({"requests": little, "limits": {"cpu": "100m", "memory": "14Gi"}})
    );
    assert_eq!(
        resources(company(), Size::Small),
        json!({"requests": little, "limits": {"cpu": "100m", "memory": "256Mi"}})
    );
    let mut spec = company();
    spec["jobResources"] = json!({"requests": {"memory": "512Mi"}, "limits": {"cpu": "5m"}});
    let amounts = json!({"cpu": "5m", "memory": "512Mi"});
    assert_eq!(resources(spec.clone(), Size::Small), json!({"requests": amounts, "limits": amounts}));
    assert_eq!(resources(spec, Size::Member)["limits"]["memory"], "14Gi");
}
