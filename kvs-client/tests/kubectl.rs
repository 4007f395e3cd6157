//! Tests the `kubectl kvs` plugin: the requests that it sends to the API server, the changes that it makes, and its
//! output. These tests use a small fake API server. The tests in tests/e2e use a real one.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::cluster::{Cluster, condition, pod, store};
use support::{Outcome, client, run, until};

/// A secret that must not appear in any output.
const CANARY: &str = "canary-of-a-token-0123";

struct Setup {
    cluster: Cluster,
    directory: tempfile::TempDir,
}

impl Setup {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cluster = Cluster::start(None);
        cluster.write_kubeconfig(&directory.path().join("kubeconfig"));
        cluster.state().objects = vec![
            ("/persistentvolumeclaims?", 200, list("PersistentVolumeClaimList", &json!([]))),
            ("/shop/events?", 200, list("EventList", &json!([]))),
            ("/storageclasses?", 200, list("StorageClassList", &json!([]))),
            ("/deployments?", 200, list("DeploymentList", &json!([operator()]))),
            ("/leases?", 200, list("LeaseList", &json!([]))),
            (
                "/customresourcedefinitions/",
                403,
                json!({"kind": "Status", "code": 403, "reason": "Forbidden", "message": "no"}),
            ),
        ];
        Self { cluster, directory }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = client(["kubectl"]);
        command.args(line.split_whitespace()).args(["--namespace", "shop", "--kubeconfig"]);
        command.arg(self.directory.path().join("kubeconfig")).current_dir(self.directory.path());
        command
    }

    fn run(&self, line: &str) -> Outcome {
        run(&mut self.command(line))
    }

    /// Sets a condition for the current spec, as the operator does.
    fn set_condition(&self, name: &str, status: &str, reason: &str) {
        let mut state = self.cluster.state();
        let store = state.store.as_mut().unwrap();
        let mut condition = condition(name, status, reason, "words");
        condition["observedGeneration"] = store["metadata"]["generation"].clone();
        store["status"]["conditions"] = json!([condition]);
    }

    fn hibernate(&self) {
        {
            let mut state = self.cluster.state();
            state.pods = Vec::new();
            let store = state.store.as_mut().unwrap();
            store["spec"] = json!({"desiredState": "Hibernated"});
            store["status"]["image"] = "registry/kvs-server:1".into();
        }
        self.set_condition("Available", "False", "Hibernated");
    }

    fn writes(&self) -> Vec<(String, Value)> {
        self.cluster.state().writes.clone()
    }
}

fn list(kind: &str, items: &Value) -> Value {
    let version = match kind {
        "StorageClassList" => "storage.k8s.io/v1",
        "DeploymentList" => "apps/v1",
        "LeaseList" => "coordination.k8s.io/v1",
        _ => "v1",
    };
    json!({"apiVersion": version, "kind": kind, "metadata": {}, "items": items})
}

fn archive() -> Value {
    json!({"target": {"objectStorage": {"bucket": "shop", "credentialsSecretRef": {"name": "keys"}}}})
}

fn operator() -> Value {
    json!({
        "metadata": {"name": "kvs-operator", "namespace": "kvs-system"},
        "spec": {"replicas": 2, "selector": {}, "template": {}}, "status": {"availableReplicas": 2},
    })
}

#[test]
fn the_program_runs_as_a_plugin_if_named_kubectl_kvs() {
    let setup = Setup::new();
    let plugin = setup.directory.path().join("kubectl-kvs");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_kvs-client"), &plugin).unwrap();
    let kubeconfig = setup.directory.path().join("kubeconfig");
    let mut command = Command::new(&plugin);
    command.args(["status", "orders", "-n", "shop", "--kubeconfig"]).arg(&kubeconfig);
    let outcome = run(&mut command);
    assert_eq!((outcome.code, outcome.text()), (Some(0), setup.run("status orders").text()), "{}", outcome.errors);
    assert!(outcome.text().starts_with("shop/orders: Ready, all members are ready\n"), "{}", outcome.text());
    assert!(outcome.text().ends_with("\nnext: nothing\n"), "{}", outcome.text());

    let help = run(Command::new(&plugin).arg("--help"));
    assert!(help.text().contains("Usage: kubectl kvs") && help.text().contains("doctor"), "{}", help.text());
    let outcome = run(Command::new(&plugin).args(["get", "key"]));
    outcome.assert_fails_naming(2, &["status, doctor, "]);
    setup.run("status orders --addr 127.0.0.1:1").assert_fails(2);
}

#[test]
fn status_has_json_output() {
    let setup = Setup::new();
    setup.cluster.state().store = Some(store("False", "SecretMissing", "Secret auth does not exist"));
    let outcome = setup.run("status orders -o json");
    let object: Value = serde_json::from_str(outcome.text()).unwrap();
    assert_eq!((&object["store"], &object["ready"]), (&"shop/orders".into(), &false.into()));
    assert_eq!(object["status"]["conditions"][0]["reason"], "SecretMissing");
    assert_eq!(object["next"], "kubectl kvs doctor orders --namespace shop");
}

#[test]
fn a_change_is_one_patch_and_waits_for_its_condition() {
    for (verb, field, value, condition) in [
        ("hibernate", "desiredState", "Hibernated", ("Available", "False", "Hibernated")),
        ("pause", "reconcilePolicy", "Paused", ("Paused", "True", "ReconcilePolicyPaused")),
    ] {
        let setup = Setup::new();
        let child = setup.command(&format!("{verb} orders")).stdout(Stdio::piped()).spawn().unwrap();
        until("the spec is patched", || (!setup.writes().is_empty()).then_some(()));
        setup.set_condition(condition.0, condition.1, condition.2);
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success());
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.starts_with("shop/orders is "), "{text}");
        let path = "PATCH /apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsstores/orders";
        assert_eq!(setup.writes(), [(path.to_owned(), json!({"spec": {field: value}}))]);

        let again = setup.run(&format!("{verb} orders -o json"));
        let object: Value = serde_json::from_str(again.text()).unwrap();
        assert_eq!((&object["changed"], &object["done"]), (&false.into(), &true.into()));
        assert_eq!(setup.writes().len(), 1, "the field already has the wanted value");
    }
}

#[test]
fn hibernate_warns_if_the_archive_lacks_writes() {
    for (reason, warns) in [("Hibernated", false), ("ArchiveLate", true)] {
        let setup = Setup::new();
        setup.hibernate();
        setup.cluster.state().store.as_mut().unwrap()["status"]["conditions"] = json!([
            condition("Available", "False", "Hibernated", ""),
            condition("Archiving", "False", reason, "7 writes")
        ]);
        let outcome = setup.run("hibernate orders");
        assert_eq!((outcome.code, outcome.errors.contains("7 writes")), (Some(0), warns), "{outcome:?}");
    }
}

#[test]
fn waiting_times_out_and_no_wait_skips_it() {
    let setup = Setup::new();
    let outcome = setup.run("hibernate orders --wait 1");
    outcome.assert_fails_naming(5, &["operator", "`kubectl kvs status orders --namespace shop`"]);
    let outcome = setup.run("resume orders --no-wait");
    assert!(outcome.text().starts_with("shop/orders"), "{outcome:?}");
    assert_eq!(setup.writes().last().unwrap().1, json!({"spec": {"desiredState": "Running"}}));
}

#[test]
fn errors_name_the_missing_permission_or_resource() {
    for (line, part, permission) in [
        ("status orders", "kvsstores", "`get` on kvsstores.kvs.aryavarth.io in namespace shop"),
        ("logs orders", "/pods?", "`list` on pods in namespace shop"),
    ] {
        let setup = Setup::new();
        setup.cluster.state().forbidden = Some(part);
        let outcome = setup.run(line);
        assert!(outcome.assert_fails(8).contains(permission), "{}", outcome.errors);
    }
    let setup = Setup::new();
    setup.cluster.state().store = None;
    setup.run("doctor orders").assert_fails_naming(8, &["KvsStore orders", "namespace shop"]);
    setup.cluster.state().installed = false;
    setup.run("pause orders").assert_fails_naming(8, &["kvsstores", "chart kvs-operator"]);
}

/// A pod whose server runs, after one restart.
fn running_pod(name: &str) -> Value {
    let mut server = pod(true);
    server["metadata"]["name"] = name.into();
    server["status"]["containerStatuses"] = json!([{"name": "kvs-server", "image": "", "imageID": "", "ready": true,
        "restartCount": 1, "state": {"running": {}}}]);
    server
}

#[test]
fn the_logs_of_both_runs_are_printed_in_order() {
    let setup = Setup::new();
    {
        let mut state = setup.cluster.state();
        state.pods = vec![running_pod("orders-0")];
        state.objects.push(("log?&container=kvs-server&previous=true", 200, "the end of the first\n".into()));
        state.objects.push(("/log?", 200, "the second\n".into()));
    }
    let outcome = setup.run("logs orders");
    let (before, now) = outcome.text().split_once("==> orders-0 <==\n").unwrap();
    assert!(before.starts_with("==> orders-0, the previous run <==\n") && now.contains("second"), "{outcome:?}");
    setup.cluster.state().pods = Vec::new();
    assert!(setup.run("logs orders").assert_fails(8).contains("kubectl kvs doctor orders"));
}

#[test]
fn a_member_on_a_dead_node_is_named_and_hides_no_other_member() {
    let setup = Setup::new();
    {
        let mut state = setup.cluster.state();
        state.pods = ["orders-0", "orders-1"].map(running_pod).into();
        state.objects.push(("orders-0/log?", 500, json!({"kind": "Status", "code": 500, "message": "no route"})));
        state.objects.push(("/log?", 200, "a line\n".into()));
    }

    let logs = setup.run("logs orders");
    assert!(logs.code == Some(8) && logs.text().ends_with("==> orders-1 <==\na line\n"), "{logs:?}");
    assert!(logs.errors.lines().count() == 1 && logs.errors.contains("orders-0 is missing"), "{logs:?}");

    let doctor = setup.run("doctor orders");
    assert!(["(orders-0: ", "(orders-1: "].iter().all(|pod| doctor.text().contains(pod)), "{}", doctor.text());
}

#[test]
fn doctor_lists_the_cause_and_the_unreadable_parts() {
    let setup = Setup::new();
    let outcome = setup.run("doctor orders -o json");
    let object: Value = serde_json::from_str(outcome.text()).unwrap();
    assert_eq!((outcome.code, &object["ok"], &object["findings"]), (Some(0), &true.into(), &json!([])));
    let [unread] = &object["notLookedAt"].as_array().unwrap()[..] else { panic!("one part is unreadable: {object}") };
    assert!(unread["why"].as_str().unwrap().contains("`get` on customresourcedefinitions.apiextensions.k8s.io"));
    setup.hibernate();
    let outcome = setup.run("doctor orders -o json");
    assert_eq!(outcome.code, Some(8), "{}", outcome.errors);
    let object: Value = serde_json::from_str(outcome.text()).unwrap();
    assert_eq!(object["findings"][0]["cause"], "Hibernated");
    assert_eq!(object["findings"][0]["next"], "kubectl kvs resume orders --namespace shop");
}

#[test]
fn doctor_mentions_a_store_without_backups_and_stays_ok() {
    let of = |store: &str, works: bool| {
        let complete = condition("Complete", if works { "True" } else { "False" }, "", "");
        let spec = json!({"storeRef": {"name": store}, "suspend": !works});
        json!([{"metadata": {"name": "daily"}, "spec": spec, "status": {"conditions": [complete]}}])
    };
    for (schedules, backups, archive, has_hint) in [
        (of("other", true), of("other", true), Value::Null, true),
        (of("orders", false), of("orders", false), Value::Null, true),
        (of("orders", true), json!([]), Value::Null, false),
        (json!([]), of("orders", true), Value::Null, false),
        (json!([]), json!([]), archive(), false),
    ] {
        let setup = Setup::new();
        setup.cluster.state().store.as_mut().unwrap()["spec"]["archive"] = archive;
        setup.cluster.state().objects.extend([
            ("/kvsbackupschedules", 200, list("KvsBackupScheduleList", &schedules)),
            ("/kvsbackups", 200, list("KvsBackupList", &backups)),
        ]);
        let mentions = |line: &str, text: &str| {
            let outcome = setup.run(line);
            assert_eq!(outcome.code, Some(0), "{outcome:?}");
            outcome.text().contains(text)
        };
        assert_eq!(mentions("doctor orders", "\nhint: the store has neither"), has_hint, "{schedules} {backups}");
        assert_eq!(mentions("doctor orders -o json", "\"hints\":[\"the store has neither"), has_hint);
        setup.cluster.state().forbidden = Some("/kvsbackups");
        assert!(!mentions("doctor orders", "hint:"), "backups that can't be listed may exist");
    }
}

#[test]
fn doctor_finds_a_refused_restore_but_does_not_blame_a_missing_permission() {
    let forbidden = r#"User "ann" cannot create resource "pods""#;
    for (kind, code, message, expected) in [
        ("/none", 403, "", "no problems found"),
        ("/pods?&dryRun=All", 403, "exceeded quota", "1. RestoreRefused: a restore could not start"),
        ("/pods?&dryRun=All", 422, "the cause", "seen: dry run of a Pod: the cause"),
        ("/jobs?&dryRun=All", 422, "the cause", "spec.commonMetadata"),
        ("/persistentvolumeclaims?&dryRun=All", 403, "exceeded quota", "a drill or a restore of some keys could not"),
        ("/kvsstores?&dryRun=All", 403, "exceeded quota", "dry run of a KvsStore: exceeded quota"),
        ("/pods?&dryRun=All", 403, forbidden, "not checked: whether a restore could start"),
    ] {
        let setup = setup_for_dry_runs((kind, code, json!({"kind": "Status", "code": code, "message": message})));
        let outcome = setup.run("doctor orders");
        let is_refused = ![forbidden, ""].contains(&message);
        assert_eq!(outcome.code, Some(if is_refused { 8 } else { 0 }), "{outcome:?}");
        assert!(outcome.text().contains(expected), "{outcome:?}");
        assert_eq!(outcome.text().contains("not checked: whether a restore"), message == forbidden, "{outcome:?}");
    }
}

#[test]
fn doctor_finds_that_no_node_would_run_a_restore() {
    let node = json!({"metadata": {}, "spec": {"taints": [{"key": "dedicated", "effect": "NoSchedule"}]}});
    let setup = setup_for_dry_runs(("/nodes", 200, list("NodeList", &json!([node]))));
    let outcome = setup.run("doctor orders");
    assert!(outcome.code == Some(8) && outcome.text().contains("such as dedicated"), "{outcome:?}");
    setup.cluster.state().store.as_mut().unwrap()["spec"]["scheduling"] =
        json!({"tolerations": [{"operator": "Exists"}]});
    assert_eq!(setup.run("doctor orders").code, Some(0));
}

/// An archived store in a cluster that admits each dry run, except for this response.
fn setup_for_dry_runs(response: (&'static str, u16, Value)) -> Setup {
    let setup = Setup::new();
    setup.cluster.state().store.as_mut().unwrap()["spec"] = json!({"archive": archive(), "image": "server"});
    let paths =
        ["/jobs?&dryRun=All", "/pods?&dryRun=All", "/persistentvolumeclaims?&dryRun=All", "/kvsstores?&dryRun=All"];
    let admitted = json!({"metadata": {"name": "trial"}, "spec": {"containers": [], "template": {}}});
    let responses = [response].into_iter().chain(paths.map(|path| (path, 201, admitted.clone())));
    setup.cluster.state().objects.splice(0..0, responses);
    setup
}

#[test]
fn doctor_is_not_ok_if_it_could_not_read_the_pods_or_the_pvcs() {
    for part in ["/pods", "/persistentvolumeclaims"] {
        let setup = Setup::new();
        setup.cluster.state().forbidden = Some(part);
        let outcome = setup.run("doctor orders -o json");
        let object: Value = serde_json::from_str(outcome.text()).unwrap();
        assert_eq!((outcome.code, &object["ok"]), (Some(8), &false.into()), "{object}");
        assert_eq!(object["findings"][0]["cause"], "NotChecked", "{object}");
    }
}

#[test]
fn doctor_times_out_on_an_unresponsive_api_server() {
    let setup = Setup::new();
    setup.hibernate();
    // The API server returns the store and does not respond to any later request.
    setup.cluster.state().responses_left = Some(1);
    let outcome = setup.run("doctor orders");
    assert!(outcome.text().contains("\n1. Hibernated: "), "{outcome:?}");
    assert!(outcome.text().lines().any(|line| line.contains(": pods (") && line.contains(" 3 s")), "{outcome:?}");
}

#[test]
fn doctor_reads_the_pvcs_of_all_members() {
    let setup = Setup::new();
    {
        let mut state = setup.cluster.state();
        state.store.as_mut().unwrap()["spec"]["replicas"] = 3.into();
        let pvc = json!({"metadata": {"name": "data-orders-2"}, "spec": {"storageClassName": "fats"}});
        state
            .objects
            .insert(0, ("metadata.name%3Ddata-orders-2", 200, list("PersistentVolumeClaimList", &json!([pvc]))));
    }
    let outcome = setup.run("doctor orders");
    assert!(outcome.text().contains("data-orders-2"), "{}", outcome.text());
}

#[test]
fn report_warns_if_it_could_not_read_a_secret_to_remove() {
    let setup = Setup::new();
    let auth = json!({"mode": "Token", "tokenSecretRef": {"name": "auth", "key": "token"}});
    setup.cluster.state().store.as_mut().unwrap()["spec"]["auth"] = auth;
    setup.cluster.state().forbidden = Some("/secrets/");
    let outcome = setup.run("report orders");
    assert!(outcome.text().contains("may contain the value of a Secret"), "{}", outcome.text());
}

#[test]
fn a_report_has_all_files_and_no_secrets() {
    let setup = Setup::new();
    {
        let mut server = pod(true);
        server["spec"] = json!({"containers": [{"name": "kvs-server", "env": [{"name": "TOKEN", "value": CANARY}]}]});
        server["status"]["containerStatuses"] = json!([{"name": "kvs-server", "image": "", "imageID": "",
            "ready": false, "restartCount": 0, "state": {"terminated": {"exitCode": 1, "message": CANARY}}}]);
        let mut state = setup.cluster.state();
        state.pods = vec![server];
        state.secrets.insert("auth".into(), [("token".to_owned(), CANARY.to_owned())].into());
        let store = state.store.as_mut().unwrap();
        store["spec"] = json!({"auth": {"mode": "Token", "tokenSecretRef": {"name": "auth", "key": "token"}}});
        store["metadata"]["annotations"] = json!({"note": CANARY});
        let event = json!({"metadata": {"name": "e"}, "involvedObject": {}, "message": format!("said {CANARY}")});
        state.objects.retain(|(part, ..)| *part != "/shop/events?");
        state.objects.push(("/shop/events?", 200, list("EventList", &json!([event]))));
        state.objects.push(("/log?", 200, format!("a line with {CANARY} in it\nauthorization: Bearer abc\n").into()));
        state.objects.push(("/kvs-system/pods?", 200, list("PodList", &json!([]))));
        state.objects.push((
            "/version",
            200,
            json!({"major": "1", "minor": "36", "gitVersion": "v1.36.3", "gitCommit": "",
            "gitTreeState": "", "buildDate": "", "goVersion": "", "compiler": "", "platform": "linux/amd64"}),
        ));
    }
    let outcome = setup.run("report orders");
    assert_eq!(outcome.code, Some(0), "{}", outcome.errors);
    let directory = setup.directory.path().join("orders-report");
    let mut names = Vec::new();
    for entry in std::fs::read_dir(&directory).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(!text.contains(CANARY) && !text.contains("Y2FuYXJ5"), "{}: {text}", path.display());
        names.push(path.file_name().unwrap().to_str().unwrap().to_owned());
    }
    for name in
        ["store.yaml", "pods.yaml", "events.yaml", "doctor.txt", "log-orders-0.txt", "versions.txt", "missing.txt"]
    {
        assert!(names.iter().any(|found| found == name), "{name} is not among {names:?}");
    }
    let log = std::fs::read_to_string(directory.join("log-orders-0.txt")).unwrap();
    assert_eq!(log, "a line with [removed] in it\nauthorization: Bearer [removed]\n");
    assert!(std::fs::read_to_string(directory.join("missing.txt")).unwrap().contains("customresourcedefinitions"));
    assert!(std::fs::read_to_string(directory.join("versions.txt")).unwrap().contains("v1.36.3"));
    let again = setup.run("report orders");
    again.assert_fails_naming(7, &["orders-report", "--to"]);
}

#[test]
fn repair_prints_the_losses_and_writes_only_with_yes() {
    let setup = Setup::new();
    setup.run("repair orders --yes").assert_fails_naming(8, &["`kubectl kvs hibernate orders --namespace shop`"]);
    assert_eq!(setup.writes(), [], "a running store is not changed");

    setup.hibernate();
    let plan = json!({"savedKeys": 21, "records": 24, "withoutManifest": false, "repaired": {"keys": 21}, "losses": [{
        "kind": "damagedRecord", "file": "data/1.log", "offset": 7, "bytes": 60, "reason": "the checksum differs",
        "keys": [{"key": "key-05", "was_removal": false, "then": "missing"}], "others": false,
    }]});
    let ended = |message: &str| {
        let state = json!({"terminated": {"exitCode": 65, "message": message}});
        list(
            "PodList",
            &json!([{"metadata": {"name": "p"}, "status": {"containerStatuses": [
            {"name": "repair", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]}}]),
        )
    };
    {
        let mut state = setup.cluster.state();
        state.objects.insert(0, ("job-name", 200, ended(&plan.to_string())));
        state.objects.insert(
            0,
            ("POST /apis/batch/v1/namespaces/shop/jobs", 201, json!({"metadata": {"name": "orders-repair-1"}})),
        );
        state.objects.push(("/apis/batch/v1/namespaces/shop/jobs/", 200, json!({"metadata": {}})));
    }
    let outcome = setup.run("repair orders");
    assert_eq!((outcome.code, outcome.errors.as_str()), (Some(7), ""));
    assert!(
        outcome.text().lines().any(|line| line.contains("\"key-05\"") && line.contains("missing")),
        "{}",
        outcome.text()
    );
    assert!(outcome.text().contains("`kubectl kvs repair orders --namespace shop --yes`"));
    let flags = |writes: &[(String, Value)]| -> Vec<Value> {
        writes.iter().map(|(_, job)| job["spec"]["template"]["spec"]["containers"][0]["command"][4].clone()).collect()
    };
    assert_eq!(flags(&setup.writes()), ["--dry-run"]);

    let outcome = setup.run("repair orders --yes");
    assert_eq!((outcome.code, outcome.errors.as_str()), (Some(0), ""));
    assert!(outcome.text().contains("key-05") && outcome.text().contains("\nsaved 21 keys; "), "{}", outcome.text());
    assert_eq!(flags(&setup.writes()), ["--dry-run", "--dry-run", "--replace"]);

    setup.cluster.state().objects.insert(0, ("job-name", 200, ended("configuration: data.damaged already exists")));
    let outcome = setup.run("repair orders");
    assert!(outcome.assert_fails(8).contains("data.damaged already exists"), "{}", outcome.errors);
}

#[test]
fn repair_fails_at_once_if_its_job_failed_without_a_pod() {
    let setup = Setup::new();
    setup.hibernate();
    let job = json!({"metadata": {"name": "orders-repair-1"}, "status": {"failed": 1}});
    setup.cluster.state().objects.push(("/apis/batch/v1/namespaces/shop/jobs", 200, job));
    setup.cluster.state().objects.push(("job-name", 200, list("PodList", &json!([]))));
    let outcome = setup.run("repair orders --wait 600");
    outcome.assert_fails_naming(
        8,
        &["Job orders-repair-1", "pod was deleted", "`kubectl kvs repair orders --namespace shop`"],
    );
}

#[test]
fn backup_and_restore_create_resources_and_report_the_result() {
    let backup = |result: &str| {
        json!({"apiVersion": "kvs.aryavarth.io/v1alpha1", "kind": "KvsBackup", "metadata": {"name": "monday"},
               "spec": {"storeRef": {"name": "orders"}},
               "status": {"sizeBytes": 7, "path": "orders/monday", "conditions": [condition(result, "True", "JobFailed", "no space")]}})
    };
    let setup = Setup::new();
    setup.cluster.state().objects.push(("kvsbackups", 200, backup("Complete")));
    let outcome = setup.run("backup orders --claim tapes --name monday");
    assert!(
        ["shop/monday", "7 bytes", "orders/monday"].iter().all(|part| outcome.text().contains(part)),
        "{outcome:?}"
    );
    let (path, body) = setup.writes().pop().unwrap();
    assert_eq!(path, "POST /apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsbackups");
    let spec = json!({"storeRef": {"name": "orders"}, "target": {"persistentVolumeClaim": {"claimName": "tapes"}}});
    assert_eq!((&body["metadata"]["name"], &body["spec"]), (&"monday".into(), &spec));
    let outcome = setup.run("backup orders --claim tapes --name monday --no-wait");
    assert!(outcome.text().contains("`kubectl --namespace shop get kvsbackup monday`"), "{outcome:?}");

    setup.cluster.state().objects.push((
        "POST /apis/kvs.aryavarth.io/v1alpha1/namespaces/shop/kvsstores",
        201,
        store("True", "", ""),
    ));
    let outcome = setup.run("restore copy --from monday --no-wait");
    assert!(outcome.text().contains("`kubectl kvs status copy --namespace shop`"), "{outcome:?}");
    assert_eq!(setup.writes().pop().unwrap().1["spec"], json!({"bootstrap": {"backupRef": {"name": "monday"}}}));

    setup.cluster.state().objects.retain(|(part, ..)| *part != "kvsbackups");
    setup.cluster.state().objects.push(("kvsbackups", 200, backup("Failed")));
    let outcome = setup.run("backup orders --claim tapes --name tuesday");
    outcome.assert_fails_naming(8, &["shop/tuesday", "JobFailed: no space"]);
    let outcome = setup.run("restore copy --from monday");
    outcome.assert_fails_naming(8, &["shop/monday", "get kvsbackups"]);
}

#[test]
fn status_without_a_name_shows_each_store_of_the_namespace() {
    let setup = Setup::new();
    let stores = json!([setup.cluster.state().store]);
    setup.cluster.state().objects.push(("/shop/kvsstores?", 200, list("KvsStoreList", &stores)));
    setup.run("status").assert_prints(setup.run("status orders").text());
    setup.cluster.state().objects.insert(0, ("/shop/kvsstores?", 200, list("KvsStoreList", &json!([]))));
    setup.run("status").assert_notes("", "shop has no KvsStores");
}

/// The flags for a bucket.
const BUCKET: &str = "--bucket shop --secret keys --endpoint http://127.0.0.1:9";

/// A cluster whose Job for the list of backups ends with `exit_code` and `message`.
fn with_listing(exit_code: u8, message: &str) -> Setup {
    let setup = Setup::new();
    let state = json!({"terminated": {"exitCode": exit_code, "message": message}});
    let pod =
        json!({"metadata": {"name": "p"}, "status": {"containerStatuses": [{"name": "backups", "state": state}]}});
    let line = |path| json!({"path": path, "completed": "2026-12-01T02:00:00Z", "bytes": 7, "storeId": null});
    setup.cluster.state().objects.extend([
        ("job-name", 200, list("PodList", &json!([pod]))),
        ("/pods/p/log", 200, format!("{}\n{}\n", line("monday"), line("tuesday")).into()),
        ("/shop/jobs", 200, json!({"metadata": {"name": "listing"}})),
    ]);
    setup
}

#[test]
fn backups_lists_a_bucket_or_names_the_cause_and_deletes_its_job() {
    let line = format!("backups orders {BUCKET} --image server");
    let denied = json!({"error": {"storage": "AccessDenied", "message": "s3://shop: denied; set AWS_REGION"}});
    for (exit_code, message, cause) in [(4, denied.to_string(), "AccessDenied"), (2, String::new(), "--image")] {
        let setup = with_listing(exit_code, &message);
        setup.run(&line).assert_fails_naming(8, &["s3://shop/orders", cause]);
        assert_eq!(setup.writes().pop().unwrap().0, "DELETE /apis/batch/v1/namespaces/shop/jobs/listing");
    }
    let outcome = with_listing(0, "").run(&line);
    let paths: Vec<_> = outcome.text().lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(paths, ["PATH", "orders/monday", "orders/tuesday"], "{outcome:?}");
    Setup::new().run("backups").assert_fails_naming(2, &["--claim", "--bucket"]);
    Setup::new().run("backups --bucket shop").assert_fails_naming(2, &["--secret"]);
}

#[test]
fn no_deployment_of_another_namespace_chooses_the_image_of_a_job() {
    let container = json!({"name": "c", "env": [{"name": "KVS_SERVER_IMAGE", "value": "of-a-tenant"}]});
    let mut imitation = operator();
    imitation["spec"] = json!({"selector": {}, "template": {"spec": {"containers": [container]}}});

    for (store, image) in [("orders", "of-the-store"), ("", kvs_resources::image::DEFAULT_SERVER_IMAGE)] {
        let setup = with_listing(0, "");
        setup.cluster.state().objects.insert(0, ("/deployments?", 200, list("DeploymentList", &json!([imitation]))));
        setup.cluster.state().store.as_mut().unwrap()["status"]["image"] = "of-the-store".into();
        setup.run(&format!("backups {store} {BUCKET}"));

        let (_, job) = setup.writes().remove(0);
        assert_eq!(job["spec"]["template"]["spec"]["containers"][0]["image"], image);
    }
}

#[test]
fn backups_until_and_history_pass_the_flags_of_the_client_to_their_jobs() {
    let point =
        json!({"point": {"until": "latest", "atMs": 0, "flush": {"database": 3, "keys": 2}, "shards": [], "bytes": 1}});
    for (line, log, flag, printed) in [
        ("backups orders --until before-flush --db 3", point, "--db=3", "before a flush of 2 keys of database 3"),
        ("history orders --prefix a:", json!({"atMs": 0, "event": "before"}), "--prefix=613a", "restore this time"),
    ] {
        let setup = with_listing(0, "");
        setup.cluster.state().objects.insert(0, ("/pods/p/log", 200, format!("{log}\n").into()));
        let outcome = setup.run(&format!("{line} {BUCKET} --image server"));
        assert!(outcome.text().contains(printed), "{outcome:?}");
        assert!(setup.writes()[0].1.to_string().contains(flag), "{line}");
    }
    let outcome = with_listing(2, "").run(&format!("history orders --prefix a: {BUCKET} --image server"));
    outcome.assert_fails_naming(8, &["the image is too old"]);
}

#[test]
fn a_listing_without_a_node_names_the_cause_before_its_deadline() {
    let setup = with_listing(0, "");
    let pending = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "a taint"});
    let pod = json!({"metadata": {"name": "p"}, "status": {"conditions": [pending]}});
    setup.cluster.state().objects.insert(0, ("job-name", 200, list("PodList", &json!([pod]))));
    setup.run(&format!("backups orders {BUCKET} --image server --wait 1")).assert_fails_naming(5, &["a taint"]);
    assert!(setup.writes()[0].1["spec"]["activeDeadlineSeconds"].as_u64() > Some(10));
}

#[test]
fn a_drill_fits_into_a_quota_and_has_the_users_labels_and_proxy() {
    let setup = with_listing(0, "");
    let proxy = json!({"name": "HTTPS_PROXY", "value": "http://127.0.0.1:9"});
    let pod = json!({"tolerations": [{"key": "shop"}], "containers": [{"name": "kvs-server", "env": [proxy]}]});
    setup.cluster.state().store.as_mut().unwrap()["spec"] = json!({
        "archive": archive(), "resources": {"requests": {"cpu": "500m"}},
        "podTemplate": {"metadata": {"labels": {"team": "shop"}}, "spec": pod},
    });
    let ready = || store("True", "", "");
    setup.cluster.state().objects.extend([("POST /apis/kvs", 201, ready()), ("-drill-", 200, ready())]);
    setup.run(&format!("drill orders {BUCKET} --image server --size 1Gi"));
    let created: Vec<_> = setup.writes().into_iter().filter(|(path, _)| path.starts_with("POST")).collect();
    let [(_, job), (_, scratch)] = &created[..] else { panic!("{created:?}") };
    let template = &job["spec"]["template"];
    for object in [job, template, scratch] {
        assert_eq!(object["metadata"]["labels"]["team"], "shop", "{object}");
    }
    let container = &template["spec"]["containers"][0];
    for resources in [&container["resources"], &scratch["spec"]["resources"]] {
        assert_eq!(resources["requests"]["cpu"], "10m");
    }
    assert!(container["env"].as_array().unwrap().contains(&proxy), "{container}");
    assert_eq!(template["spec"]["tolerations"], pod["tolerations"]);
    assert_eq!((&scratch["spec"]["storage"]["size"], &scratch["spec"]["archive"]), (&"1Gi".into(), &Value::Null));
}

#[test]
fn restore_takes_the_newest_backup_of_a_bucket() {
    let setup = Setup::new();
    setup.cluster.state().objects.push(("POST /apis/kvs.aryavarth.io", 201, store("True", "", "")));
    setup.run(&format!("restore copy {BUCKET}")).assert_fails_naming(2, &["--path", "--newest"]);
    setup.run(&format!("restore copy {BUCKET} --path orders --newest --size 2Gi --no-wait"));
    let storage = json!({"bucket": "shop", "path": "orders", "endpoint": "http://127.0.0.1:9",
                         "credentialsSecretRef": {"name": "keys"}});
    let spec = json!({"bootstrap": {"objectStorage": storage, "newest": true}, "storage": {"size": "2Gi"}});
    assert_eq!(setup.writes().pop().unwrap().1["spec"], spec);
}

#[test]
fn an_interrupted_drill_deletes_its_scratch_store() {
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let setup = with_listing(0, "");
        let starting = || store("False", "Creating", "");
        setup.cluster.state().objects.extend([("POST /apis/kvs", 201, starting()), ("-drill-", 200, starting())]);
        let mut drill = setup.command(&format!("drill orders {BUCKET} --image server"));
        let mut child = drill.stderr(Stdio::null()).spawn().unwrap();
        let (_, scratch) = until("the scratch store is created", || {
            setup.writes().into_iter().find(|(path, _)| path.ends_with("/kvsstores"))
        });
        assert_eq!(scratch["spec"]["bootstrap"]["objectStorage"]["path"], "orders/tuesday");
        assert_eq!(scratch["spec"]["storage"]["retentionPolicy"]["whenDeleted"], "Delete");
        kill_process(Pid::from_child(&child), signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(code));
        let (last, name) = (setup.writes().pop().unwrap().0, scratch["metadata"]["name"].as_str().unwrap());
        assert!(last.starts_with("DELETE ") && last.ends_with(name), "{last}");
    }
}

#[test]
fn a_finished_restore_is_not_continued() {
    let setup = Setup::new();
    let plan = json!({"id": "0000abcd", "step": "start", "shards": 1, "description": "monday"}).to_string();
    setup.cluster.state().store.as_mut().unwrap()["metadata"]["annotations"] =
        json!({"kvs.aryavarth.io/restore-in-place": plan});
    let would_continue = || setup.run("restore orders --in-place").text().contains("finish the interrupted restore");
    assert!(would_continue());
    setup.cluster.state().store.as_mut().unwrap()["status"]["restoreInPlace"] =
        json!({"plan": plan, "state": "Finished"});
    assert!(!would_continue());
    setup
        .run("restore orders --continue --yes")
        .assert_fails_naming(8, &["no restore to continue", "monday is finished"]);
    assert_eq!(setup.writes(), []);
}

#[test]
fn a_restore_in_place_refuses_a_member_that_could_not_start_again() {
    let cordoned = json!({"spec": {"taints": [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]}});
    let silent = json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}});
    let refuses = |(name, node, words): (Option<&str>, Value, &str)| {
        let setup = Setup::new();
        setup.cluster.state().store.as_mut().unwrap()["status"]["members"] = json!([{"name": "orders-0"}]);
        setup.cluster.state().pods[0]["spec"] = json!({"containers": [], "nodeName": name});
        setup.cluster.state().objects.push(("/nodes/a", 200, node));
        setup.cluster.state().objects.push((
            "/log?",
            500,
            json!({"kind": "Status", "code": 500, "message": "no route"}),
        ));
        setup
            .run("restore orders --in-place --yes")
            .assert_fails_naming(8, &["orders-0", words, "nothing was stopped"]);
        assert_eq!(setup.writes(), []);
    };
    std::thread::scope(|scope| {
        for case in [
            (Some("a"), cordoned, "a takes no new"),
            (Some("a"), silent, "a is not ready"),
            (Some("a"), json!({}), "a does not respond"),
            (None, json!({}), "no node"),
        ] {
            scope.spawn(move || refuses(case));
        }
    });
}

#[test]
fn a_restore_in_place_plans_for_a_member_that_waits_in_its_init_container() {
    let setup = with_listing(0, "");
    {
        let mut state = setup.cluster.state();
        let mut waiting = store("False", "BackupAmbiguous", "");
        waiting["spec"] = json!({"replicas": 3, "image": "server", "archive": archive()});
        waiting["status"]["members"] = json!([{"name": "orders-0"}]);
        state.store = Some(waiting);
        state.pods[0]["spec"] = json!({"containers": [], "nodeName": "a"});
        let point = json!({"point": {"until": "latest@2026-03-01T12:00:00Z", "atMs": 1, "shards": [], "bytes": 1}});
        state.objects.insert(0, ("/pods/p/log", 200, point.to_string().into()));
        state.objects.push((
            "/orders-0/log",
            400,
            json!({"kind": "Status", "code": 400, "message": "PodInitializing"}),
        ));
    }
    let outcome = setup.run("restore orders --in-place --until latest@2026-03-01T12:00:00Z");
    assert!(outcome.text().starts_with("plan: replace the data of shop/orders"), "{outcome:?}");
}

#[test]
fn a_restore_in_place_says_whether_the_archive_has_the_restored_data() {
    for (status, reason) in [("True", "Archiving"), ("False", "ArchiveHalted")] {
        let setup = Setup::new();
        let plan = json!({"id": "0000abcd", "step": "start", "shards": 1}).to_string();
        let mut started = store("True", "", "");
        started["metadata"]["annotations"] = json!({"kvs.aryavarth.io/restore-in-place": plan});
        started["spec"]["archive"] = archive();
        started["status"]["conditions"].as_array_mut().unwrap().push(condition("Archiving", status, reason, ""));
        setup.cluster.state().store = Some(started);
        let outcome = setup.run("restore orders --continue --wait 1");
        let warns = outcome.errors.contains("not archived yet (ArchiveHalted)");
        assert_eq!((outcome.code, warns), (Some(0), status == "False"), "{outcome:?}");
    }
}

#[test]
fn a_forced_hand_over_passes_its_timeline_to_one_job_after_consent() {
    let setup = with_listing(0, "");
    {
        let mut state = setup.cluster.state();
        let bootstrap = json!({"standby": "west", "objectStorage": archive()["target"]["objectStorage"]});
        state.store.as_mut().unwrap()["spec"] = json!({"image": "server", "bootstrap": bootstrap});
        let cut = json!({"handOver": {"timeline": "shard-0-7", "atMs": 0, "isDone": true}});
        state.objects.insert(0, ("/pods/p/log", 200, cut.to_string().into()));
    }
    let line = "hand-over orders --to west --force --timeline shard-0-7";
    setup.run(&line.replace("--force", "")).assert_fails_naming(2, &["--force"]);
    setup.run(&line.replace("west", "wset --yes")).assert_fails_naming(8, &["is not the standby wset"]);
    let plan = setup.run(line);
    assert!(plan.code != Some(0) && plan.errors.contains("would continue the data of shard-0-7"), "{plan:?}");
    assert_eq!(setup.writes(), []);

    let mut command = setup.command(&format!("{line} --yes"));
    let running = std::thread::spawn(move || run(&mut command));
    until("the Job is deleted", || setup.writes().into_iter().find(|(path, _)| path.starts_with("DELETE ")));
    setup.cluster.state().store.as_mut().unwrap()["status"]["restored"] = json!({"path": "orders", "standby": "west"});
    let outcome = running.join().unwrap();
    assert!(outcome.code == Some(0) && outcome.text().contains("has taken over as west"), "{outcome:?}");
    let [(_, job), _deletion] = &setup.writes()[..] else { panic!("{:?}", setup.writes()) };
    for words in [r#""--force","s3://shop/orders""#, "--to=west", "--timeline=shard-0-7"] {
        assert!(job.to_string().contains(words), "{words}: {job}");
    }
}

#[test]
fn doctor_names_the_limit_when_all_connections_are_taken() {
    let setup = Setup::new();
    let admin = support::free_address();
    let flags = ["--limits-connections", "2", "--admin-addr", &admin.to_string()];
    let server = support::Server::start_with(&setup.directory.path().join("data"), &flags);
    setup.cluster.state().pods = vec![running_pod("orders-0")];
    setup.cluster.state().server = Some(admin);
    let connect = || {
        let mut client = kvs_testing::resp::Client::connect(server.addr);
        client.run("PING");
        client
    };

    let _first = connect();
    assert_eq!(setup.run("doctor orders").code, Some(0));

    let _second = connect();
    let outcome = setup.run("doctor orders");
    let words = ["ConnectionsExhausted", "orders-0 has 2 of 2 connections", "limits.connections", "kvs logs orders"];
    assert!(outcome.code == Some(8) && words.iter().all(|word| outcome.text().contains(word)), "{}", outcome.text());
}
