//! Tests that each environment variable of a member's pod is a setting of the server. The server ignores unknown
//! variables, so a misspelled one would silently leave its setting at the default.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::collections::BTreeSet;

use kvs_operator::crd::KvsStore;
use kvs_operator::store::build::build;
use kvs_operator::store::observe::Observed;
use kvs_operator::store::validate::{Settings, validate};
use kvs_server::{FIELDS, Field};

const PREFIX: &str = "KVS_";
const POD_TEMPLATE_SOURCE: &str = include_str!("../../kvs-operator/src/store/build/pod_template.rs");

/// A store that sets every variable. Its long names make the members look each other up by short names.
const STORE: &str = "
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders-of-all-the-shops-in-all-regions-and-all-zones
  namespace: a-namespace-with-a-name-that-is-as-long-as-a-name-is-able-to-be
  uid: 11111111-2222-3333-4444-555555555555
spec:
  replicas: 3
  replication: {roundTripMilliseconds: 100}
  archive: {target: {objectStorage: {bucket: backups, region: eu-west-1, credentialsSecretRef: {name: keys}}}}
  maxChangeBytes: 16Mi
  maxScriptMs: 1000
  allowFlush: false
  journals: false
  notifyKeyspaceEvents: Ex
  cache: {databases: [1], prefixes: ['cache:'], onlyExpiring: true, maxDataBytes: 64Mi}
  queues: [celery]
  redeliver: [celery]
";

fn variables_of_the_pod() -> BTreeSet<String> {
    let store: KvsStore = serde_yaml::from_str(STORE).unwrap();
    let valid = validate(&store, &Settings { server_image: "localhost/kvs-server:1".into() }).unwrap();
    let stateful_set = build(&valid, &Observed::default()).pop().unwrap().body;

    let env = stateful_set["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap();
    let names = env.iter().map(|variable| variable["name"].as_str().unwrap());
    names.filter(|name| name.starts_with(PREFIX)).map(str::to_owned).collect()
}

#[test]
fn each_variable_of_the_operator_is_a_setting_of_the_server() {
    let variables = variables_of_the_pod();
    let spelled = POD_TEMPLATE_SOURCE.split('"').filter(|text| text.starts_with(PREFIX));
    assert_eq!(variables, spelled.map(str::to_owned).collect(), "STORE must set every variable");

    let settings: BTreeSet<String> = FIELDS.iter().map(Field::variable).collect();
    let unknown = Vec::from_iter(variables.difference(&settings));
    assert!(unknown.is_empty(), "the server has no setting for {unknown:?}");
}
