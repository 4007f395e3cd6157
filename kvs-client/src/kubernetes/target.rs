//! `Target`: the PVC or bucket that holds backups. It comes from the flags of a command, or from the store's schedules
//! and backups in the cluster.

use kvs_resources::crd::{BackupTarget, ObjectStorage};
use kvs_resources::pod_layout::CA_KEY;
use kvs_resources::pods::{Access, JobPod};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::arguments::TargetFlags;
use crate::cluster::ClusterError;
use crate::connection::api_server::{BackupObject, Cluster, StoreObject};
use crate::error::Error;

const VOLUME: &str = "persistentVolumeClaim";
const BUCKET: &str = "objectStorage";

/// A PVC or a bucket, optionally with a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    /// The name of the field in a KvsBackup's `target`, which is also its name in `bootstrap`.
    kind: &'static str,
    /// The value of that field, with the fields of a newer version.
    fields: Value,
    /// Empty if `fields` has a value of a newer version.
    typed: BackupTarget,
}

impl Target {
    fn new(kind: &'static str, fields: Value) -> Self {
        let typed = BackupTarget::deserialize(json!({kind: fields})).unwrap_or_default();
        Self { kind, fields, typed }
    }

    /// The target that the flags name, if any.
    pub(super) fn of_flags(flags: &TargetFlags) -> Result<Option<Self>, Error> {
        let TargetFlags {
            claim,
            bucket,
            provider,
            storage_account,
            path,
            endpoint,
            region,
            secret,
            service_account,
            ca_secret,
        } = flags;
        let (kind, mut fields) = match (claim, bucket) {
            (Some(claim), _) => (VOLUME, json!({"claimName": claim, "path": path})),
            (None, Some(_)) if secret.is_none() && service_account.is_none() => {
                return Err(Error::Usage("--bucket needs credentials: --secret NAME or --service-account NAME".into()));
            }
            (None, Some(bucket)) if bucket.contains('/') => {
                return Err(Error::Usage(
                    "--bucket takes the bucket's name alone; give the directory with --path".into(),
                ));
            }
            (None, Some(bucket)) => {
                let fields = json!({
                    "provider": provider, "storageAccount": storage_account,
                    "bucket": bucket, "path": path, "endpoint": endpoint, "region": region,
                    "credentialsSecretRef": secret.as_ref().map(|name| json!({"name": name})),
                    "serviceAccountName": service_account,
                    "caSecretRef": ca_secret.as_ref().map(|name| json!({"name": name, "key": CA_KEY})),
                });
                (BUCKET, fields)
            }
            (None, None) => return Ok(None),
        };
        fields.as_object_mut().expect("the fields are an object").retain(|_, value| !value.is_null());
        Ok(Some(Self::new(kind, fields)))
    }

    /// The target that the flags name. The default is the target of the store's newest schedule or, without a schedule,
    /// of its newest KvsBackup, or else of its archive.
    pub(super) async fn find(cluster: &Cluster, store: Option<&str>, flags: &TargetFlags) -> Result<Self, Error> {
        if let Some(target) = Self::of_flags(flags)? {
            return Ok(target);
        }
        let advice = "name the place of the backups with --claim PVC or --bucket NAME";
        let Some(store) = store else { return Err(Error::Usage(format!("name a store, or {advice}"))) };
        if let Some(target) = Self::of_backups(cluster, store).await? {
            return Ok(target.or_at(flags));
        }
        if let Some(target) = cluster.store(store).await.ok().as_ref().and_then(Self::of_archive) {
            return Ok(target.or_at(flags));
        }
        Err(Error::Usage(format!("store {}/{store} has no schedule and no KvsBackup; {advice}", cluster.namespace)))
    }

    /// The target of a store's newest schedule or, without a schedule, of its newest KvsBackup.
    pub(super) async fn of_backups(cluster: &Cluster, store: &str) -> Result<Option<Self>, ClusterError> {
        let schedules = cluster.schedules().await?;
        let own = schedules.iter().filter(|schedule| schedule.spec.store_ref.name == store);
        if let Some(newest) = own.max_by_key(|schedule| &schedule.metadata.creation_timestamp) {
            return Ok(Some(Self::of_spec(&newest.json()["spec"]["target"])));
        }
        let backups = cluster.backups().await?;
        let own = backups.iter().filter(|backup| backup.spec.store_ref.name == store);
        Ok(own.max_by_key(|backup| &backup.metadata.creation_timestamp).map(Self::of_backup))
    }

    pub(super) fn of_backup(backup: &BackupObject) -> Self {
        Self::of_spec(&backup.json()["spec"]["target"])
    }

    /// The inverse of [`Self::to_spec`].
    pub(super) fn of_spec(target: &Value) -> Self {
        let kind = if target[BUCKET].is_object() { BUCKET } else { VOLUME };
        Self::new(kind, target[kind].clone())
    }

    /// The directory of a store's archive.
    pub(super) fn of_archive(store: &StoreObject) -> Option<Self> {
        Some(Self::of_spec(store.json().pointer("/spec/archive/target")?).or_in(store.name()))
    }

    /// The directory of the archive that the flags name; by default that of `store`, which may be missing. The default
    /// directory is `name`.
    pub(super) fn find_archive(store: &StoreObject, name: &str, flags: &TargetFlags) -> Result<Self, Error> {
        Self::find_archive_for("--until", store, name, flags)
    }

    /// Like [`Self::find_archive`]. The error says that `purpose` needs an archive.
    pub(super) fn find_archive_for(
        purpose: &str,
        store: &StoreObject,
        name: &str,
        flags: &TargetFlags,
    ) -> Result<Self, Error> {
        let target = Self::of_flags(flags)?.or_else(|| Some(Self::of_archive(store)?.or_at(flags)));
        let advice = "name a store with spec.archive, or the archive with --bucket NAME or --claim PVC";
        target
            .map(|target| target.or_in(name))
            .ok_or_else(|| Error::Usage(format!("{purpose} needs an archive: {advice}")))
    }

    /// This target, in the directory `default` unless it names one.
    pub(super) fn or_in(&self, default: &str) -> Self {
        self.at(self.path().unwrap_or(default))
    }

    /// This target, in the directory of `--path` if that is given.
    fn or_at(self, flags: &TargetFlags) -> Self {
        flags.path.as_deref().map_or_else(|| self.clone(), |path| self.at(path))
    }

    /// The directory that contains this one.
    pub(super) fn parent(&self) -> Self {
        self.with_path(self.path().and_then(|path| Some(path.rsplit_once('/')?.0)))
    }

    /// The directory, if the target names one.
    pub(super) fn path(&self) -> Option<&str> {
        self.typed.object_storage.as_ref().map_or(&self.typed.persistent_volume_claim.path, |it| &it.path).as_deref()
    }

    /// The same PVC or bucket with another directory.
    pub(super) fn at(&self, path: &str) -> Self {
        self.with_path(Some(path))
    }

    fn with_path(&self, path: Option<&str>) -> Self {
        let mut fields = self.fields.clone();
        fields["path"] = json!(path);
        Self::new(self.kind, fields)
    }

    /// The value of `target` in a KvsBackup, or of `bootstrap` in a KvsStore.
    pub(super) fn to_spec(&self) -> Value {
        json!({self.kind: self.fields})
    }

    /// Names the target in a message.
    pub(super) fn describe(&self) -> String {
        let claim = &self.typed.persistent_volume_claim.claim_name;
        match self.path() {
            _ if self.is_bucket() => self.location(),
            Some(path) => format!("{path} of PVC {claim}"),
            None => format!("PVC {claim}"),
        }
    }

    /// The directory or URL under which a pod finds the target after [`Self::grant`].
    pub(super) fn location(&self) -> String {
        let root = self.typed.root();
        self.path().map_or_else(|| root.clone(), |path| format!("{root}/{path}"))
    }

    pub(super) fn is_bucket(&self) -> bool {
        self.kind == BUCKET
    }

    /// Whether both are directories of the same PVC or bucket.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }

    fn identity(&self) -> impl PartialEq {
        let bucket = self.typed.object_storage.as_ref().map(ObjectStorage::identity);
        (&self.typed.persistent_volume_claim.claim_name, bucket)
    }

    /// Fails if this program can't give a pod access to the target.
    pub(super) fn require_readable(&self) -> Result<(), ClusterError> {
        if self.typed != BackupTarget::default() {
            return Ok(());
        }
        Err(ClusterError::WrongState(format!("{} has a value of a newer version; update kubectl kvs", self.kind)))
    }

    /// Gives the pod of a Job access to the target.
    pub(super) fn grant<'a>(&'a self, pod: JobPod<'a>, access: Access) -> JobPod<'a> {
        // The egress policies of users let pods with this label reach the bucket.
        let label = ("app.kubernetes.io/component".to_owned(), "backup".to_owned());
        pod.with_labels([label].into()).with_target(&self.typed, access)
    }
}
