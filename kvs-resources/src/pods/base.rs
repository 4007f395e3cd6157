//! Builds what all pods of a store have in common, also those of its members.
//!
//! Caution: changing a value here changes the pod template of every store, and so restarts all pods.

use k8s_openapi::api::core::v1::{Container, PodSecurityContext, PodSpec, Volume};

use super::size::Size;
use crate::crd::{KvsStoreSpec, UserIds};
use crate::image::pull_policy;
use crate::pod_layout::{self, TERMINATION_LOG, container_security};

/// The permissions of files from a Secret if the platform chooses the ids. Not every platform gives the pod an
/// `fsGroup`, and without one the files belong to root. Only the containers that mount a file can see it.
const PLATFORM_SECRET_FILE_MODE: i32 = 0o444;

/// A pod without containers.
pub fn pod(spec: &KvsStoreSpec) -> PodSpec {
    PodSpec {
        automount_service_account_token: Some(false),
        // With service links, a Service called `kvs` would set environment variables such as `KVS_PORT`. The server
        // and the client would read those variables as settings.
        enable_service_links: Some(false),
        security_context: Some(pod_security(spec)),
        image_pull_secrets: spec.image_pull_secrets.clone().filter(|secrets| !secrets.is_empty()),
        node_selector: spec.scheduling.node_selector.clone(),
        tolerations: spec.scheduling.tolerations.clone(),
        ..PodSpec::default()
    }
}

/// A container that runs `command`, with the resources of a member.
pub fn container(spec: &KvsStoreSpec, name: &str, image: &str, command: Vec<String>) -> Container {
    Container {
        name: name.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some(pull_policy(spec, image).as_str().to_owned()),
        command: Some(command),
        resources: Some(Size::Member.requirements(spec)),
        security_context: Some(container_security()),
        termination_message_path: Some(TERMINATION_LOG.to_owned()),
        termination_message_policy: Some("File".to_owned()),
        ..Container::default()
    }
}

/// A volume with keys of a Secret, which the user of the store's pods can read.
pub fn secret_volume(spec: &KvsStoreSpec, name: &str, secret: &str, items: &[(&str, &str)]) -> Volume {
    let mut volume = pod_layout::secret_volume(name, secret, items);
    if has_platform_ids(spec) {
        volume.secret.get_or_insert_default().default_mode = Some(PLATFORM_SECRET_FILE_MODE);
    }
    volume
}

pub(super) fn pod_security(spec: &KvsStoreSpec) -> PodSecurityContext {
    let fixed = pod_layout::pod_security();
    match has_platform_ids(spec) {
        true => PodSecurityContext { run_as_user: None, run_as_group: None, fs_group: None, ..fixed },
        false => fixed,
    }
}

fn has_platform_ids(spec: &KvsStoreSpec) -> bool {
    spec.user_ids == Some(UserIds::Platform)
}
