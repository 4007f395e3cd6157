//! Validates the overrides in `spec.podTemplate`, and merges them into the pod template.
//!
//! Invariants: overrides can't change fields that the operator sets, so they can't break a server. Unknown fields are
//! an error, because ignoring them would hide a typing error.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, ContainerPort, PodSpec, PodTemplateSpec, VolumeMount};
use kvs_protocol::config::{ADMIN_PORT, CLIENT_PORT, PEER_PORT};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::crd::{OverlayMetadata, PodTemplateOverlay};
use crate::names;
use crate::pod_layout::{
    ADMIN_PORT_NAME, AUTH_MOUNT, AUTH_VOLUME, BACKUP_VOLUME, CLIENT_PORT_NAME, CONFIG_MOUNT, CONFIG_VOLUME, DATA_MOUNT,
    DATA_VOLUME, PEER_PORT_NAME, PEERS_MOUNT, PEERS_VOLUME, RESTORE_CONTAINER, SERVER_CONTAINER, TLS_MOUNT, TLS_VOLUME,
};

/// The prefix of the operator's labels and annotations.
const OWN_PREFIX: &str = "kvs.aryavarth.io/";
/// The prefix of environment variables that would override the server's configuration file.
const SETTINGS_PREFIX: &str = "KVS_";
/// The volumes that the operator adds to pods.
const OWN_VOLUMES: [&str; 6] = [DATA_VOLUME, CONFIG_VOLUME, AUTH_VOLUME, TLS_VOLUME, PEERS_VOLUME, BACKUP_VOLUME];
/// The message for a field that the operator sets.
const OWN_FIELD: &str = "is set by the operator; leave it out";

/// The additions of a user to the pod template.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PodOverrides {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    spec: Map<String, Value>,
}

/// A field that can't be overridden, and the advice for the user.
pub type OverrideError = (String, String);

impl PodOverrides {
    /// Validates the overrides.
    ///
    /// # Errors
    /// Every field that must be removed or corrected.
    pub fn check(overlay: &PodTemplateOverlay) -> Result<Self, Vec<OverrideError>> {
        let OverlayMetadata { labels, annotations } = overlay.metadata.clone().unwrap_or_default();
        let (labels, annotations) = (labels.unwrap_or_default(), annotations.unwrap_or_default());
        let mut errors = Vec::new();
        let owned = names::labels("");
        for label in labels.keys().filter(|label| owned.contains_key(*label) || label.starts_with(OWN_PREFIX)) {
            errors.push((format!("metadata.labels.{label}"), OWN_FIELD.to_owned()));
        }
        for annotation in annotations.keys().filter(|annotation| annotation.starts_with(OWN_PREFIX)) {
            errors.push((format!("metadata.annotations.{annotation}"), OWN_FIELD.to_owned()));
        }
        let mut spec = Map::new();
        match overlay.spec.as_ref().map_or_else(|| Ok(PodSpec::default()), typed::<PodSpec>) {
            Ok(mut typed) => {
                check_spec(&typed, &mut |place, problem| errors.push((place, problem.to_owned())));
                for container in typed.containers.iter_mut().chain(typed.init_containers.iter_mut().flatten()) {
                    for port in container.ports.iter_mut().flatten() {
                        // Kubernetes identifies a port by its number and protocol, so set the default protocol.
                        port.protocol.get_or_insert_with(|| "TCP".to_owned());
                    }
                }
                if let Value::Object(fields) = json!(typed) {
                    spec = fields;
                }
                // Serializing a pod's spec always adds this list, even if it is empty.
                spec.retain(|name, field| name != "containers" || field.as_array().is_some_and(|all| !all.is_empty()));
            }
            Err(problem) => errors.push(("spec".to_owned(), problem)),
        }
        if errors.is_empty() { Ok(Self { labels, annotations, spec }) } else { Err(errors) }
    }

    /// Merges the overrides into a template.
    ///
    /// # Panics
    /// Never: both inputs are typed, so the result is a valid pod template.
    #[must_use]
    pub fn apply_to(&self, mut template: PodTemplateSpec) -> PodTemplateSpec {
        if *self == Self::default() {
            return template;
        }
        let Self { labels, annotations, spec } = self;
        let metadata = template.metadata.get_or_insert_default();
        metadata.labels.get_or_insert_default().extend(labels.clone());
        metadata.annotations.get_or_insert_default().extend(annotations.clone());
        let mut value = json!(template);
        merge(&mut value["spec"], Value::Object(spec.clone()), "spec");
        serde_json::from_value(value).expect("two pod specs, merged, are a pod spec")
    }
}

/// Parses a value as a Kubernetes type.
///
/// # Errors
/// If a field has a wrong type, or the type does not have the field.
pub fn typed<T: DeserializeOwned + Serialize>(value: &Value) -> Result<T, String> {
    let typed: T = serde_json::from_value(value.clone()).map_err(|error| format!("is not understood: {error}"))?;
    match first_lost(value, &json!(typed), "") {
        Some(path) => Err(format!("{path} is not a field of a pod, or is null; correct it or leave it out")),
        None => Ok(typed),
    }
}

/// The path of the first field that is in `before` and not in `after`.
fn first_lost(before: &Value, after: &Value, path: &str) -> Option<String> {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => before.iter().find_map(|(name, field)| {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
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
            refuse(place, "has the number or the name of a port of the server; choose others");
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

/// Whether a mount of the server's container uses one of the operator's volumes, or overlaps with one of its paths.
fn is_own_mount(mount: &VolumeMount) -> bool {
    let path = format!("{}/", mount.mount_path.trim_end_matches('/'));
    let covers = |own: &str| format!("{own}/").starts_with(&path) || path.starts_with(&format!("{own}/"));
    [CONFIG_MOUNT, DATA_MOUNT, AUTH_MOUNT, TLS_MOUNT, PEERS_MOUNT].into_iter().any(covers)
        || OWN_VOLUMES.contains(&mount.name.as_str())
}

/// Merges a value into another as the CRD documents it: maps are merged, lists with keys are merged by key, and other
/// lists are replaced.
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

/// The fields that identify the entries of a pod's list; empty for a list without keys.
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

    fn check(yaml: &str) -> Result<PodOverrides, String> {
        let overlay: PodTemplateOverlay = serde_yaml::from_str(yaml).unwrap();
        PodOverrides::check(&overlay).map_err(|problems| {
            problems.iter().map(|(place, problem)| format!("{place}: {problem}")).collect::<Vec<_>>().join("; ")
        })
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
        let overlay = check(
            "{metadata: {labels: {team: shop}, annotations: {a.example/b: c}}, spec: {hostAliases: [{ip: 10.0.0.1}], \
             tolerations: [{key: y}], runtimeClassName: gvisor, volumes: [{name: scratch, emptyDir: {}}], containers: [\
             {name: kvs-server, env: [{name: A, value: '2'}, {name: B, value: ''}], volumeMounts: [{name: scratch, mountPath: /tmp}]}, \
             {name: proxy, image: p, ports: [{containerPort: 8080}], tty: false}]}}",
        )
        .unwrap();
        let laid = overlay.apply_to(template());
        assert_eq!(laid.metadata.unwrap().labels.unwrap().len(), 2);
        let spec = laid.spec.unwrap();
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
        for (yaml, words) in [
            (
                "{metadata: {labels: {app.kubernetes.io/instance: x}}}",
                "metadata.labels.app.kubernetes.io/instance: is set by the operator",
            ),
            ("{metadata: {labels: {kvs.aryavarth.io/role: x}}}", "metadata.labels.kvs.aryavarth.io/role"),
            (
                "{metadata: {annotations: {kvs.aryavarth.io/config-hash: x}}}",
                "metadata.annotations.kvs.aryavarth.io/config-hash",
            ),
            ("{spec: {hostname: x}}", "spec.hostname: is set by the StatefulSet"),
            ("{spec: {volumes: [{name: data, emptyDir: {}}]}}", "spec.volumes[data]: is a volume of the operator"),
            ("{spec: {volumes: [{name: tls, emptyDir: {}}]}}", "spec.volumes[tls]"),
            ("{spec: {volumes: [{name: kvs-backups, emptyDir: {}}]}}", "spec.volumes[kvs-backups]"),
            ("{spec: {containers: [{name: kvs-server, image: x}]}}", "image: belongs in spec.image"),
            ("{spec: {containers: [{name: kvs-server, command: [x]}]}}", "command: is set by the operator"),
            ("{spec: {containers: [{name: kvs-server, args: [x]}]}}", "args: is set by the operator"),
            ("{spec: {containers: [{name: kvs-server, resources: {}}]}}", "resources: belongs in spec.resources"),
            ("{spec: {containers: [{name: kvs-server, envFrom: []}]}}", "envFrom: could change"),
            (
                "{spec: {containers: [{name: kvs-server, env: [{name: KVS_SYNC, value: os}]}]}}",
                "env[KVS_SYNC]: is a setting",
            ),
            (
                "{spec: {containers: [{name: kvs-server, ports: [{containerPort: 4000}]}]}}",
                "ports[4000]: has the number",
            ),
            (
                "{spec: {containers: [{name: proxy, ports: [{name: client, containerPort: 1}]}]}}",
                "ports[1]: has the number or the name",
            ),
            (
                "{spec: {containers: [{name: kvs-server, volumeMounts: [{name: x, mountPath: /var/lib/kvs/data}]}]}}",
                "volumeMounts[/var/lib/kvs/data]",
            ),
            (
                "{spec: {containers: [{name: kvs-server, volumeMounts: [{name: x, mountPath: /var}]}]}}",
                "volumeMounts[/var]",
            ),
            (
                "{spec: {containers: [{name: kvs-server, volumeMounts: [{name: data, mountPath: /x}]}]}}",
                "volumeMounts[/x]",
            ),
            ("{spec: {initContainers: [{name: kvs-server}]}}", "initContainers[kvs-server]"),
            ("{spec: {initContainers: [{name: kvs-restore}]}}", "initContainers[kvs-restore]"),
            ("{spec: {containers: [{name: kvs-restore}]}}", "spec.containers[kvs-restore]"),
            ("{spec: {containers: [{image: x}]}}", "a container without a name"),
            ("{spec: {contaniers: []}}", "spec: contaniers is not a field of a pod"),
            ("{spec: {containers: [{name: a, imgae: x}]}}", "containers[0].imgae is not a field"),
            ("{spec: {priority: null}}", "priority is not a field of a pod, or is null"),
            ("{spec: {priority: high}}", "spec: is not understood"),
        ] {
            let refused = check(yaml).unwrap_err();
            assert!(refused.contains(words), "{yaml}: {refused}");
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
