//! Tests accidents and faults that affect a store. The tests also act directly on the host: they write files on the
//! store's volume, kill its server, and shut down and remount the volume's file system.
//!
//! Invariants: the condition Degraded and an event name the cause. Once the cause is resolved, all acknowledged data is
//! available again.

use std::fs;
use std::path::PathBuf;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume};
use k8s_openapi::api::events::v1::Event;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::page::Page;
use kvs_e2e::runner::TestResult;
use kvs_e2e::server_process::ServerProcess;
use kvs_e2e::store::{READY_LIMIT, Store, condition};
use kvs_e2e::terminal::Terminal;
use kvs_e2e::{Failure, NotYet, until};
use serde_json::json;

use super::access::{self, wait_for_reason};
use super::doctor;

/// The section of docs/operator.md with the commands that rescue the data of a deleted PVC.
pub(super) const RESCUE: &str = "Rescue the data of a deleted PVC";

/// If a user deletes a PVC, its data can be rescued by following the condition's message and the document.
pub(super) async fn pvc_deleted(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let pvc = store.pvc().await?;
    let volume = volume(&store).await?.name_any();
    let delete = ["delete", "persistentvolumeclaim", &store.pvc_name(), "--wait=false"];
    namespace.kubectl(delete).succeed().await?;

    let message = wait_until_degraded(&store, "VolumeClaimDeleted").await?;
    assert!(message.contains(&store.pvc_name()) && message.contains(&volume), "{message}");
    let object = store.read().await?;
    assert_eq!(condition(&object, "Available")["status"], "True", "the store must keep serving");
    assert_eq!(store.get("order/1").await?, "kept");

    let rescue = Page::read("docs/operator.md")?.take_section(RESCUE)?.with("VOLUME", &volume);
    let first = rescue.block_commands().swap_remove(0);
    assert!(message.contains(&first), "the message must contain the document's first command: {first}");
    Terminal::open(&store).await?.follow(&rescue).await?;
    store.ready().await?;
    let now = store.pvc().await?;
    assert!(now.uid() != pvc.uid() && now.metadata.deletion_timestamp.is_none(), "the PVC must be recreated");
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await?;
    delete_with_namespace(&namespace, &volume).await
}

/// Restores the reclaim policy of a retained volume, so that the volume is deleted with the test's namespace.
pub(super) async fn delete_with_namespace(namespace: &Namespace, volume: &str) -> TestResult {
    let policy = Patch::Merge(json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}}));
    let volumes = Api::<PersistentVolume>::all(namespace.cluster.client.clone());
    let patched = volumes.patch(volume, &PatchParams::default(), &policy).await;
    patched.map(drop).map_err(Failure::kubernetes("restoring the policy of the volume"))
}

/// If an image does not exist, the store can't start. After the spec is changed back to the former image, the store
/// recovers by itself.
pub(super) async fn image_missing(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let image = "localhost/aryavarth/kvs-server:no-such-version";
    store.apply(&format!("{{image: '{image}'}}")).await?;
    let message = wait_until_degraded(&store, "ImagePullFailed").await?;
    assert!(message.contains(image) && message.contains("spec.image"), "{message}");
    store.apply("{}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

/// A server refuses the volume of another store and does not change it.
pub(super) async fn foreign_volume(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let identity = data_directory(&store).await?.join("identity.json");
    let own = fs::read_to_string(&identity).map_err(Failure::io(format!("reading {}", identity.display())))?;
    let foreign = own.replace(&store.full_name(), &format!("{}/other", namespace.name));
    assert_ne!(own, foreign, "the identity file must name its store");
    let write = |text: &str| fs::write(&identity, text).map_err(Failure::io(format!("writing {}", identity.display())));
    write(&foreign)?;
    ServerProcess::of(&store.pod().await?)?.kill()?;
    let message = wait_until_degraded(&store, "ForeignVolume").await?;
    assert!(message.contains(&store.full_name()) && message.contains("/other"), "{message}");
    assert_eq!(
        fs::read_to_string(&identity).unwrap_or_default(),
        foreign,
        "the server must not change the identity file"
    );

    write(&own)?;
    namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

/// If the disk fails, the server exits and reports the cause, which the doctor names too. After the file system is
/// repaired, the store recovers.
pub(super) async fn disk_fails(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    let volume_directory = volume_directory(&store).await?;
    // The content is at DATA/NODE/volumes/VOLUME/content, and the file system's image at DATA/images/VOLUME.img.
    let mount = volume_directory.parent().map(PathBuf::from).unwrap_or_default();
    let name = mount.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let data = mount.ancestors().nth(3).map(PathBuf::from).unwrap_or_default();
    let image = data.join("images").join(format!("{name}.img"));
    let shell = |line: String| namespace.cluster.shell(&line).succeed();
    shell(format!("/usr/sbin/xfs_io -x -c shutdown {}", mount.display())).await?;
    let refused = store.client(["--timeout", "5", "set", "order/2", "not stored"]).fail().await?;
    assert!(!refused.stderr.is_empty());
    // The restarted server can't open its data directory, so the condition soon reports that error instead of the disk
    // failure. Check the event, which keeps the original cause.
    wait_for_event(&store, "StorePoisoned: ").await?;
    until("the condition reports the failed server", READY_LIMIT, async || {
        let degraded = condition(&store.read().await?, "Degraded");
        let is_named = matches!(degraded["reason"].as_str(), Some("StorePoisoned" | "ServerFailed"));
        if degraded["status"] == "True" && is_named { Ok(()) } else { Err(NotYet(degraded.to_string())) }
    })
    .await?;
    doctor::wait_for_first_finding(&store, "StorePoisoned").await?;

    store.apply("{desiredState: Hibernated}").await?;
    wait_for_reason(&store, "Ready", "Hibernated").await?;
    // While a container is being created, it briefly holds a copy of every mount. Wait until all copies are gone,
    // because only then is the loop device free.
    let remount = "umount MOUNT; until [ -z \"$(/usr/sbin/losetup --associated IMAGE)\" ]; do sleep 0.1; done; mount -o loop IMAGE MOUNT";
    let remount = remount.replace("MOUNT", &mount.display().to_string()).replace("IMAGE", &image.display().to_string());
    shell(remount).await?;
    store.apply("{desiredState: Running}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

/// If a configuration is damaged while reconciliation is paused, the operator reports the damage. It repairs the
/// configuration as soon as reconciliation resumes.
pub(super) async fn configuration_broken(namespace: Namespace) -> TestResult {
    let store = store_with_one_key(&namespace).await?;
    store.apply("{reconcilePolicy: Paused}").await?;
    wait_for_reason(&store, "Paused", "ReconcilePolicyPaused").await?;
    let maps = Api::<ConfigMap>::namespaced(namespace.cluster.client.clone(), &namespace.name);
    let name = format!("{}-config", store.name);
    let map = maps.get(&name).await.map_err(Failure::kubernetes("reading the configuration"))?;
    let broken: serde_json::Map<String, serde_json::Value> = map
        .data
        .unwrap_or_default()
        .into_iter()
        .map(|(file, text)| (file, json!(format!("{text}\nnoSuchSetting: 1\n"))))
        .collect();
    let patch = Patch::Merge(json!({"data": broken}));
    maps.patch(&name, &PatchParams::default(), &patch)
        .await
        .map_err(Failure::kubernetes("damaging the configuration"))?;
    namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
    let message = wait_until_degraded(&store, "ConfigurationRefused").await?;
    assert!(message.contains("noSuchSetting"), "{message}");

    store.apply("{reconcilePolicy: Managed}").await?;
    store.ready().await?;
    assert_eq!(store.get("order/1").await?, "kept");
    wait_until_healthy(&store).await
}

/// A full volume is reported while the server is running, regardless of authentication and network policies. After the
/// expansion that the message recommends, no data is lost.
pub(super) async fn volume_full(namespace: Namespace) -> TestResult {
    access::secret(&namespace, "orders-token", &[("token", "token-of-this-test")]).await?;
    access::certificate(&namespace, "orders").await?;
    let store = namespace.store("orders");
    let spec = |size: &str, policy: &str| {
        format!(
            "{{auth: {{mode: Token, tokenSecretRef: {{name: orders-token, key: token}}}}, tls: {{mode: Server, secretName: orders-tls}}, storage: {{size: {size}}}, reconcilePolicy: {policy}}}"
        )
    };
    store.apply(&spec("64Mi", "Managed")).await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    let pod = store.pod().await?;
    let filler = ServerProcess::of(&pod)?.root().join("var/lib/kvs/filler");
    store.apply(&spec("64Mi", "Paused")).await?;
    doctor::fill(&store, &filler).await?;

    let message = wait_until_degraded(&store, "VolumeFull").await?;
    assert!(message.contains(&store.pvc_name()) && message.contains("spec.storage.size"), "{message}");
    let object = store.read().await?;
    assert_eq!(condition(&object, "Available")["status"], "True", "the store must still serve reads");
    assert_eq!(condition(&object, "Ready")["reason"], "VolumeFull");
    assert_eq!(store.get("order/1").await?, "kept");
    assert_eq!(store.pod().await?.uid(), pod.uid(), "the pod must not be replaced");

    store.apply(&spec("96Mi", "Managed")).await?;
    let mut is_deleted = false;
    // The operator clears VolumeFull only after the server has reported free space for a minute.
    until("the volume is expanded, and the store is not degraded", 2 * READY_LIMIT, async || {
        let object = store.read().await?;
        let (degraded, resized) = (condition(&object, "Degraded"), condition(&object, "StorageResized"));
        // If this machine's kernel can't expand a mounted file system, the KvsStore says what to do.
        if !is_deleted && resized["reason"] == "FileSystemResizePending" {
            namespace.kubectl(["delete", "pod", &store.pod_name()]).succeed().await?;
            is_deleted = true;
        }
        let is_healthy = degraded["status"] == "False" && resized["status"] == "True";
        if is_healthy { Ok(()) } else { Err(NotYet(format!("{degraded} {resized}"))) }
    })
    .await?;
    store.ready().await?;
    store.set("order/2", "written again").await?;
    assert_eq!(store.get("order/1").await?, "kept");
    Ok(())
}

/// A store that is Ready and has acknowledged the key `order/1`.
pub(super) async fn store_with_one_key(namespace: &Namespace) -> Result<Store, Failure> {
    let store = namespace.store("orders");
    store.apply("{}").await?;
    store.ready().await?;
    store.set("order/1", "kept").await?;
    Ok(store)
}

/// Waits until `Degraded` has this reason and an event reports it. Returns the message.
pub(super) async fn wait_until_degraded(store: &Store, reason: &str) -> Result<String, Failure> {
    let message = until(format!("Degraded has the reason {reason}"), READY_LIMIT, async || {
        let degraded = condition(&store.read().await?, "Degraded");
        match degraded["message"].as_str() {
            Some(message) if degraded["reason"] == reason => Ok(message.to_owned()),
            _ => Err(NotYet(degraded.to_string())),
        }
    })
    .await?;
    wait_for_event(store, &format!("{reason}: ")).await?;
    Ok(message)
}

/// Waits until the store is not degraded.
pub(super) async fn wait_until_healthy(store: &Store) -> TestResult {
    until("the store is not degraded", READY_LIMIT, async || {
        let degraded = condition(&store.read().await?, "Degraded");
        if degraded["status"] == "False" { Ok(()) } else { Err(NotYet(degraded.to_string())) }
    })
    .await
}

/// Waits for an event of the store that contains this text, in the format `Reason: note`.
pub(super) async fn wait_for_event(store: &Store, expected: &str) -> TestResult {
    let events = Api::<Event>::namespaced(store.namespace.cluster.client.clone(), &store.namespace.name);
    until(format!("an event contains '{expected}'"), READY_LIMIT, async || {
        let list = events.list(&ListParams::default()).await.map_err(Failure::kubernetes("listing events"))?;
        let of_store = list.into_iter().filter(|event| {
            event.regarding.as_ref().is_some_and(|about| {
                about.kind.as_deref() == Some("KvsStore") && about.name.as_deref() == Some(&store.name)
            })
        });
        let notes =
            of_store.map(|event| format!("{}: {}", event.reason.unwrap_or_default(), event.note.unwrap_or_default()));
        let notes: Vec<String> = notes.collect();
        if notes.iter().any(|text| text.contains(expected)) { Ok(()) } else { Err(NotYet(notes.join(", "))) }
    })
    .await
}

/// The PersistentVolume of a store's PVC.
async fn volume(store: &Store) -> Result<PersistentVolume, Failure> {
    let name = store.pvc().await?.spec.and_then(|spec| spec.volume_name).unwrap_or_default();
    let volumes = Api::<PersistentVolume>::all(store.namespace.cluster.client.clone());
    volumes.get(&name).await.map_err(Failure::kubernetes(format!("reading volume {name}")))
}

/// The directory with a store's volume on this machine. The test cluster's volumes are local directories.
async fn volume_directory(store: &Store) -> Result<PathBuf, Failure> {
    let local = volume(store).await?.spec.and_then(|spec| spec.local);
    local
        .map(|local| PathBuf::from(local.path))
        .ok_or_else(|| Failure::Unexpected("the volume is not a directory".into()))
}

/// The data directory of a store.
async fn data_directory(store: &Store) -> Result<PathBuf, Failure> {
    Ok(volume_directory(store).await?.join("data"))
}
