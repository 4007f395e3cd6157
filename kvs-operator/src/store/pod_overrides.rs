//! Validates the overrides in `spec.podTemplate`, and merges them into the pod template.
//!
//! Invariants: overrides can't change the operator's labels, annotations and volumes, or the server's image, command,
//! ports and settings. They can change other fields that the operator sets, such as probes and security contexts.
//! Unknown fields are an error, because ignoring them would hide a typo.

use k8s_openapi::api::core::v1::{Container, ContainerPort, PodSpec, PodTemplateSpec, VolumeMount};
use kube::api::ObjectMeta;
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};
use kvs_protocol::secrets::without_input;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::crd::{OverlayMetadata, PodTemplateOverlay};
use crate::names;
use crate::pod_layout::{
    ADMIN_PORT_NAME, AUTH_MOUNT, AUTH_VOLUME, BACKUP_VOLUME, CLIENT_PORT_NAME, CONFIG_MOUNT, CONFIG_VOLUME, DATA_MOUNT,
    DATA_VOLUME, PEER_PORT_NAME, PEERS_MOUNT, PEERS_VOLUME, RESTORE_CONTAINER, SERVER_CONTAINER, SHARDS_MOUNT,
    SHARDS_VOLUME, TLS_MOUNT, TLS_VOLUME,
};

/// The prefix of the operator's labels and annotations.
const OWN_PREFIX: &str = "kvs.aryavarth.io/";
/// The prefix of environment variables that would override the server's configuration file.
const SETTINGS_PREFIX: &str = "KVS_";
/// The volumes that the operator adds to pods.
const OWN_VOLUMES: [&str; 7] =
    [DATA_VOLUME, CONFIG_VOLUME, AUTH_VOLUME, TLS_VOLUME, PEERS_VOLUME, SHARDS_VOLUME, BACKUP_VOLUME];
/// The error message for an override of a field that the operator sets.
const OWN_FIELD: &str = "is set by the operator; leave it out";

/// A user's additions to the pod template.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PodOverrides(PodTemplateSpec);

/// The path of a rejected field, and the error message for the user.
pub(super) type OverrideError = (String, String);

impl PodOverrides {
    /// Validates the overrides.
    ///
    /// # Errors
    /// Every field that must be removed or corrected.
    pub fn check(overlay: &PodTemplateOverlay) -> Result<Self, Vec<OverrideError>> {
        let OverlayMetadata { labels, annotations } = overlay.metadata.clone().unwrap_or_default();
        let mut errors = Vec::new();
        let mut refuse = |place: String, problem: &str| errors.push((place, problem.to_owned()));
        let metadata = ObjectMeta { labels, annotations, ..ObjectMeta::default() };
        check_metadata("metadata", &metadata, &mut refuse);
        let spec = overlay.spec.as_ref().map_or_else(|| Ok(PodSpec::default()), typed);
        let mut spec = spec.inspect_err(|problem| refuse("spec".to_owned(), problem)).unwrap_or_default();
        check_spec(&spec, &mut refuse);
        let containers = spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten());
        for port in containers.flat_map(|container| container.ports.iter_mut().flatten()) {
            // Kubernetes identifies a port by its number and protocol, so set the default protocol.
            port.protocol.get_or_insert_with(|| "TCP".to_owned());
        }
        let template = PodTemplateSpec { metadata: Some(metadata), spec: Some(spec) };
        if errors.is_empty() { Ok(Self(template)) } else { Err(errors) }
    }

    /// Merges the overrides into a template.
    ///
    /// # Panics
    /// Never: both inputs are typed, so the result is a valid pod template.
    #[must_use]
    pub(crate) fn apply_to(&self, template: PodTemplateSpec) -> PodTemplateSpec {
        let mut value = json!(template);
        merge(&mut value, json!(self.0), "");
        serde_json::from_value(value).expect("two pod templates, merged, are a pod template")
    }
}

/// Parses a value as a Kubernetes type.
///
/// # Errors
/// If a field has the wrong type, or `T` has no such field.
pub(super) fn typed<T: DeserializeOwned + Serialize>(value: &Value) -> Result<T, String> {
    let typed: T = serde_json::from_value(value.clone()).map_err(|error| not_understood(value, &error.to_string()))?;
    match first_lost(value, &json!(typed), "") {
        Some(path) => Err(format!("{path} is not a field of a pod, or is null; correct it or leave it out")),
        None => Ok(typed),
    }
}

/// Names the fields with the value that `error` quotes, instead of that value, which may be a password.
fn not_understood(value: &Value, error: &str) -> String {
    let paths = quoted_fields(value, error, "");
    let place = if paths.is_empty() { String::new() } else { format!(" at {}", paths.join(" or ")) };
    format!("is not understood{place}: {}", without_input(&error))
}

fn quoted_fields(value: &Value, error: &str, path: &str) -> Vec<String> {
    let quote = match value {
        Value::Object(fields) => {
            return fields.iter().flat_map(|(name, field)| quoted_fields(field, error, &join(path, name))).collect();
        }
        Value::Array(items) => {
            let of_item = |(index, item)| quoted_fields(item, error, &format!("{path}[{index}]"));
            return items.iter().enumerate().flat_map(of_item).collect();
        }
        Value::String(text) => format!("{text:?}"),
        other => format!("`{other}`"),
    };
    if error.contains(&quote) && !path.is_empty() { vec![path.to_owned()] } else { Vec::new() }
}

fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// The path of the first field that is in `before` and not in `after`.
fn first_lost(before: &Value, after: &Value, path: &str) -> Option<String> {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => before.iter().find_map(|(name, field)| {
            let path = join(path, name);
            after.get(name).map_or_else(|| Some(path.clone()), |after| first_lost(field, after, &path))
        }),
        (Value::Array(before), Value::Array(after)) => before
            .iter()
            .zip(after)
            .enumerate()
            .find_map(|(index, (before, after))| first_lost(before, after, &format!("{path}[{index}]"))),
        _ => None,
    }
}

/// Refuses the labels and annotations of the operator. `field` is the path of `metadata`.
pub(super) fn check_metadata(field: &str, metadata: &ObjectMeta, refuse: &mut impl FnMut(String, &str)) {
    let own_labels = names::labels("");
    for (key, _) in metadata.labels.iter().flatten() {
        if own_labels.contains_key(key) || key.starts_with(OWN_PREFIX) {
            refuse(format!("{field}.labels.{key}"), OWN_FIELD);
        }
    }
    for (key, _) in metadata.annotations.iter().flatten().filter(|(key, _)| key.starts_with(OWN_PREFIX)) {
        refuse(format!("{field}.annotations.{key}"), OWN_FIELD);
    }
}

fn check_spec(spec: &PodSpec, refuse: &mut impl FnMut(String, &str)) {
    for (field, is_set) in [("hostname", spec.hostname.is_some()), ("subdomain", spec.subdomain.is_some())] {
        if is_set {
            refuse(format!("spec.{field}"), "is set by the StatefulSet; leave it out");
        }
    }
    for volume in spec.volumes.iter().flatten().filter(|volume| OWN_VOLUMES.contains(&volume.name.as_str())) {
        refuse(format!("spec.volumes[{}]", volume.name), "is a volume of the operator; choose another name");
    }
    let init_containers = || spec.init_containers.iter().flatten();
    let taken =
        spec.containers.iter().filter(|container| container.name == RESTORE_CONTAINER).map(|one| ("containers", one));
    let reserved = [SERVER_CONTAINER, RESTORE_CONTAINER];
    let taken_first = init_containers().filter(|container| reserved.contains(&container.name.as_str()));
    for (list, container) in taken.chain(taken_first.map(|one| ("initContainers", one))) {
        refuse(format!("spec.{list}[{}]", container.name), "is a container of the operator; choose another name");
    }
    for container in spec.containers.iter().chain(init_containers()) {
        if container.name.is_empty() {
            refuse("spec.containers".to_owned(), "has a container without a name; give it one");
        }
        for port in container.ports.iter().flatten().filter(|port| is_own_port(port)) {
            let place = format!("spec.containers[{}].ports[{}]", container.name, port.container_port);
            refuse(place, "conflicts with a port of the server; choose another number and name");
        }
    }
    if let Some(server) = spec.containers.iter().find(|container| container.name == SERVER_CONTAINER) {
        check_server(server, refuse);
    }
}

fn check_server(server: &Container, refuse: &mut impl FnMut(String, &str)) {
    let fields = [
        ("image", server.image.is_some(), "belongs in spec.image"),
        ("imagePullPolicy", server.image_pull_policy.is_some(), "belongs in spec.imagePullPolicy"),
        ("resources", server.resources.is_some(), "belongs in spec.resources"),
        ("command", server.command.is_some(), OWN_FIELD),
        ("args", server.args.is_some(), OWN_FIELD),
        ("workingDir", server.working_dir.is_some(), OWN_FIELD),
        ("envFrom", server.env_from.is_some(), "could change the server's settings; name each variable in env"),
        ("terminationMessagePath", server.termination_message_path.is_some(), OWN_FIELD),
        ("terminationMessagePolicy", server.termination_message_policy.is_some(), OWN_FIELD),
    ];
    for (field, _, problem) in fields.into_iter().filter(|(_, is_set, _)| *is_set) {
        refuse(format!("spec.containers[kvs-server].{field}"), problem);
    }
    for variable in server.env.iter().flatten().filter(|variable| variable.name.starts_with(SETTINGS_PREFIX)) {
        let place = format!("spec.containers[kvs-server].env[{}]", variable.name);
        refuse(place, "is a setting of the server; use the field of the KvsStore for it");
    }
    for mount in server.volume_mounts.iter().flatten().filter(|mount| is_own_mount(mount)) {
        let place = format!("spec.containers[kvs-server].volumeMounts[{}]", mount.mount_path);
        refuse(place, "would cover or expose a volume of the operator; choose another path or volume");
    }
}

fn is_own_port(port: &ContainerPort) -> bool {
    let numbers = [CLIENT_PORT, PEER_PORT, ADMIN_PORT];
    let names = [CLIENT_PORT_NAME, PEER_PORT_NAME, ADMIN_PORT_NAME];
    numbers.into_iter().any(|number| i32::from(number) == port.container_port)
        || port.name.as_deref().is_some_and(|name| names.contains(&name))
}

/// Whether a mount in the server container conflicts with the operator's mounts, by using the same volume or an
/// overlapping path.
fn is_own_mount(mount: &VolumeMount) -> bool {
    let path = format!("{}/", mount.mount_path.trim_end_matches('/'));
    let covers = |own: &str| format!("{own}/").starts_with(&path) || path.starts_with(&format!("{own}/"));
    [CONFIG_MOUNT, DATA_MOUNT, AUTH_MOUNT, TLS_MOUNT, PEERS_MOUNT, SHARDS_MOUNT].into_iter().any(covers)
        || OWN_VOLUMES.contains(&mount.name.as_str())
}

/// Merges `from` into `into` by the rules in the CRD's documentation:
/// * Maps are merged.
/// * Lists whose entries have keys are merged by key.
/// * Other lists are replaced.
///
/// k8s-openapi's `DeepMerge` has different rules. For example, it replaces `nodeSelector`.
fn merge(into: &mut Value, from: Value, name: &str) {
    let keys = list_keys(name);
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, value) in from {
                merge(into.entry(name.clone()).or_insert(Value::Null), value, &name);
            }
        }
        (Value::Array(into), Value::Array(from)) if !keys.is_empty() => {
            for entry in from {
                match into.iter_mut().find(|there| keys.iter().all(|key| there.get(key) == entry.get(key))) {
                    Some(there) => merge(there, entry, ""),
                    None => into.push(entry),
                }
            }
        }
        (into, from) => *into = from,
    }
}

/// The merge keys of the pod field `list`; empty if the entries of that list have no keys.
fn list_keys(list: &str) -> &'static [&'static str] {
    match list {
        "containers" | "initContainers" | "volumes" | "env" | "imagePullSecrets" | "resourceClaims" => &["name"],
        "hostAliases" => &["ip"],
        "volumeDevices" => &["devicePath"],
        "volumeMounts" => &["mountPath"],
        "ports" => &["containerPort", "protocol"],
        "topologySpreadConstraints" => &["topologyKey", "whenUnsatisfiable"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(yaml: &str) -> Result<PodOverrides, Vec<OverrideError>> {
        PodOverrides::check(&serde_yaml::from_str(yaml).unwrap())
    }

    fn template() -> PodTemplateSpec {
        serde_yaml::from_str(
            "{metadata: {labels: {a: '1'}}, spec: {tolerations: [{key: x}], containers: [{name: kvs-server, image: i, \
             ports: [{name: client, containerPort: 4000, protocol: TCP}], env: [{name: A, value: '1'}]}]}}",
        )
        .unwrap()
    }

    #[test]
    fn empty_overrides_leave_the_template_unchanged() {
        for empty in ["{}", "{spec: {}}", "{metadata: {}}", "{metadata: {labels: {}}, spec: {containers: []}}"] {
            assert_eq!(check(empty).unwrap().apply_to(template()), template(), "{empty}");
        }
    }

    #[test]
    fn maps_and_keyed_lists_are_merged_and_other_lists_replaced() {
        let overrides = check(
            "{metadata: {labels: {team: shop}, annotations: {a.example/b: c}}, spec: {hostAliases: [{ip: 10.0.0.1}], \
             tolerations: [{key: y}], runtimeClassName: gvisor, volumes: [{name: scratch, emptyDir: {}}], containers: [\
             {name: kvs-server, env: [{name: A, value: '2'}, {name: B, value: ''}], volumeMounts: [{name: scratch, mountPath: /tmp}]}, \
             {name: proxy, image: p, ports: [{containerPort: 8080}], tty: false}]}}",
        )
        .unwrap();
        let merged = overrides.apply_to(template());
        assert_eq!(merged.metadata.unwrap().labels.unwrap().len(), 2);
        let spec = merged.spec.unwrap();
        assert_eq!(spec.tolerations.unwrap()[0].key.as_deref(), Some("y"));
        assert_eq!(spec.containers.len(), 2);
        let [server, proxy] = &spec.containers[..] else { panic!("two containers") };
        assert_eq!((server.image.as_deref(), server.ports.as_ref().unwrap().len()), (Some("i"), 1));
        let env: Vec<_> =
            server.env.iter().flatten().map(|entry| (entry.name.as_str(), entry.value.as_deref())).collect();
        assert_eq!(env, [("A", Some("2")), ("B", Some(""))]);
        assert_eq!(proxy.ports.as_ref().unwrap()[0].protocol.as_deref(), Some("TCP"));
    }

    #[test]
    fn overrides_of_operator_fields_are_rejected_with_their_path() {
        let places = |yaml: &str| check(yaml).unwrap_err().into_iter().map(|(place, _)| place).collect::<Vec<_>>();
        for (yaml, place) in [
            ("{metadata: {labels: {app.kubernetes.io/instance: x}}}", "metadata.labels.app.kubernetes.io/instance"),
            ("{metadata: {labels: {kvs.aryavarth.io/role: x}}}", "metadata.labels.kvs.aryavarth.io/role"),
            ("{metadata: {annotations: {kvs.aryavarth.io/a: x}}}", "metadata.annotations.kvs.aryavarth.io/a"),
            ("{spec: {hostname: x}}", "spec.hostname"),
            ("{spec: {volumes: [{name: data, emptyDir: {}}]}}", "spec.volumes[data]"),
            ("{spec: {volumes: [{name: tls, emptyDir: {}}]}}", "spec.volumes[tls]"),
            ("{spec: {volumes: [{name: kvs-backups, emptyDir: {}}]}}", "spec.volumes[kvs-backups]"),
            (
                "{spec: {containers: [{name: proxy, ports: [{name: client, containerPort: 1}]}]}}",
                "spec.containers[proxy].ports[1]",
            ),
            ("{spec: {initContainers: [{name: kvs-server}]}}", "spec.initContainers[kvs-server]"),
            ("{spec: {initContainers: [{name: kvs-restore}]}}", "spec.initContainers[kvs-restore]"),
            ("{spec: {containers: [{name: kvs-restore}]}}", "spec.containers[kvs-restore]"),
            ("{spec: {containers: [{image: x}]}}", "spec.containers"),
            ("{spec: {priority: high}}", "spec"),
        ] {
            assert_eq!(places(yaml), [place], "{yaml}");
        }
        for (fields, place) in [
            ("image: x", "image"),
            ("command: [x]", "command"),
            ("args: [x]", "args"),
            ("resources: {}", "resources"),
            ("envFrom: []", "envFrom"),
            ("env: [{name: KVS_SYNC, value: os}]", "env[KVS_SYNC]"),
            ("ports: [{containerPort: 4000}]", "ports[4000]"),
            ("volumeMounts: [{name: x, mountPath: /var/lib/kvs/data}]", "volumeMounts[/var/lib/kvs/data]"),
            ("volumeMounts: [{name: x, mountPath: /var}]", "volumeMounts[/var]"),
            ("volumeMounts: [{name: data, mountPath: /x}]", "volumeMounts[/x]"),
        ] {
            let yaml = format!("{{spec: {{containers: [{{name: kvs-server, {fields}}}]}}}}");
            assert_eq!(places(&yaml), [format!("spec.containers[kvs-server].{place}")], "{yaml}");
        }
    }

    #[test]
    fn errors_name_the_unknown_field_or_the_field_to_use_instead() {
        for (yaml, field) in [
            ("{spec: {contaniers: []}}", "contaniers"),
            ("{spec: {containers: [{name: a, imgae: x}]}}", "containers[0].imgae"),
            ("{spec: {priority: null}}", "priority"),
            ("{spec: {containers: [{name: kvs-server, image: x}]}}", "spec.image"),
            ("{spec: {containers: [{name: kvs-server, resources: {}}]}}", "spec.resources"),
        ] {
            let (_, problem) = &check(yaml).unwrap_err()[0];
            assert!(problem.contains(field), "{yaml}: {problem}");
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_located_and_not_quoted() {
        for (variables, place) in
            [("[{name: PIN, value: 31337}]", "env[0].value: "), ("['PIN=31337']", "env[0]: "), ("PIN=31337", "env: ")]
        {
            let yaml = format!("{{spec: {{containers: [{{name: a, env: {variables}}}]}}}}");
            let (_, problem) = &check(&yaml).unwrap_err()[0];
            assert!(problem.contains(&format!("at containers[0].{place}")) && !problem.contains("31337"), "{problem}");
        }
    }

    #[test]
    fn mount_paths_next_to_the_operators_paths_are_allowed() {
        for path in ["/etc/kvs-more", "/var/lib/kvs2", "/tmp"] {
            let yaml = format!(
                "{{spec: {{containers: [{{name: kvs-server, volumeMounts: [{{name: x, mountPath: {path}}}]}}]}}}}"
            );
            assert!(check(&yaml).is_ok(), "{path}");
        }
    }
}
