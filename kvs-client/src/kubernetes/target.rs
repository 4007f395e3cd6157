//! `Target`: the PVC or bucket that holds backups. It comes from the flags of a command, or from the store's schedules
//! and backups in the cluster.

use kvs_protocol::kubernetes::layout::{BACKUP_MOUNT, BUCKET_CA_MOUNT};
use serde_json::{Value, json};

use crate::arguments::TargetFlags;
use crate::connection::api_server::{BACKUP, Cluster, SCHEDULE, STORE, name_of};
use crate::error::Error;

const VOLUME: &str = "persistentVolumeClaim";
const BUCKET: &str = "objectStorage";
/// The key of the CA in the Secret of `--ca-secret`, and its file name in a pod.
const CA_KEY: &str = "ca.crt";

/// The key that only temporary credentials have.
const SESSION_KEY: &str = "AWS_SESSION_TOKEN";

/// The scheme of a provider's URLs, and its environment variables. The keys have the same names in their Secret.
#[derive(PartialEq, Eq)]
struct Provider {
    scheme: &'static str,
    endpoint: &'static str,
    keys: &'static [&'static str],
}

const S3: Provider = Provider {
    scheme: "s3",
    endpoint: "AWS_ENDPOINT_URL",
    keys: &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", SESSION_KEY],
};
const AZURE: Provider =
    Provider { scheme: "az", endpoint: "AZURE_STORAGE_ENDPOINT", keys: &["AZURE_STORAGE_ACCOUNT_KEY"] };
const GOOGLE: Provider = Provider { scheme: "gs", endpoint: "GOOGLE_BASE_URL", keys: &["GOOGLE_SERVICE_ACCOUNT_KEY"] };

/// What a Job does with a target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
    /// The Job must start even if a Secret of the target is missing.
    WriteIfPossible,
}

/// A PVC or a bucket, optionally with a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    /// The name of the field in a KvsBackup's `target`, which is also its name in `bootstrap`.
    kind: &'static str,
    fields: Value,
}

impl Target {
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
        Ok(Some(Self { kind, fields }))
    }

    /// The target that the flags name. The default is the target of the store's newest schedule or, without a schedule,
    /// of its newest KvsBackup, or else of its archive.
    pub(super) async fn find(cluster: &Cluster, store: Option<&str>, flags: &TargetFlags) -> Result<Self, Error> {
        if let Some(target) = Self::of_flags(flags)? {
            return Ok(target);
        }
        let advice = "name the place of the backups with --claim PVC or --bucket NAME";
        let Some(store) = store else { return Err(Error::Usage(format!("name a store, or {advice}"))) };
        for kind in [SCHEDULE, BACKUP] {
            let objects = cluster.all(kind).await?;
            let own = objects.iter().filter(|object| object["spec"]["storeRef"]["name"] == store);
            let Some(newest) = own.max_by_key(|object| object["metadata"]["creationTimestamp"].as_str()) else {
                continue;
            };
            return Ok(Self::of_spec(&newest["spec"]["target"]).or_at(flags));
        }
        if let Some(target) = cluster.get(STORE, store).await.ok().as_ref().and_then(Self::of_archive) {
            return Ok(target.or_at(flags));
        }
        Err(Error::Usage(format!("store {}/{store} has no schedule and no KvsBackup; {advice}", cluster.namespace)))
    }

    /// The inverse of [`Self::to_spec`].
    pub(super) fn of_spec(target: &Value) -> Self {
        let kind = if target[BUCKET].is_object() { BUCKET } else { VOLUME };
        Self { kind, fields: target[kind].clone() }
    }

    /// The directory of a store's archive.
    pub(super) fn of_archive(store: &Value) -> Option<Self> {
        Some(Self::of_spec(store.pointer("/spec/archive/target")?).or_in(name_of(store)))
    }

    /// The directory of the archive that the flags name; by default that of `store`, which may be null. The default
    /// directory is `name`.
    pub(super) fn find_archive(store: &Value, name: &str, flags: &TargetFlags) -> Result<Self, Error> {
        Self::find_archive_for("--until", store, name, flags)
    }

    /// Like [`Self::find_archive`]. The error says that `purpose` needs an archive.
    pub(super) fn find_archive_for(
        purpose: &str,
        store: &Value,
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
        let mut target = self.clone();
        target.fields["path"] = json!(self.path().and_then(|path| Some(path.rsplit_once('/')?.0)));
        target
    }

    /// The directory, if the target names one.
    pub(super) fn path(&self) -> Option<&str> {
        self.fields["path"].as_str()
    }

    /// The same PVC or bucket with another directory.
    pub(super) fn at(&self, path: &str) -> Self {
        let mut target = self.clone();
        target.fields["path"] = path.into();
        target
    }

    /// The value of `target` in a KvsBackup, or of `bootstrap` in a KvsStore.
    pub(super) fn to_spec(&self) -> Value {
        json!({self.kind: self.fields})
    }

    /// Names the target in a message.
    pub(super) fn describe(&self) -> String {
        match (self.fields["claimName"].as_str(), self.path()) {
            (Some(claim), Some(path)) => format!("{path} of PVC {claim}"),
            (Some(claim), None) => format!("PVC {claim}"),
            (None, _) => self.location(),
        }
    }

    /// The directory or URL under which a pod finds the target after [`Self::grant`].
    pub(super) fn location(&self) -> String {
        let root = self.fields["bucket"]
            .as_str()
            .map_or_else(|| BACKUP_MOUNT.into(), |bucket| format!("{}://{bucket}", self.provider().scheme));
        self.path().map_or_else(|| root.clone(), |path| format!("{root}/{path}"))
    }

    fn provider(&self) -> Provider {
        match self.fields["provider"].as_str() {
            Some("Azure") => AZURE,
            Some("Google") => GOOGLE,
            _ => S3,
        }
    }

    pub(super) fn is_bucket(&self) -> bool {
        self.kind == BUCKET
    }

    /// Whether both are directories of the same PVC or bucket.
    pub(super) fn is_beside(&self, other: &Self) -> bool {
        self.provider() == other.provider()
            && ["claimName", "storageAccount", "bucket", "endpoint"]
                .iter()
                .all(|field| self.fields[field] == other.fields[field])
    }

    /// Gives the container of a Job access to the target.
    pub(super) fn grant(&self, job: &mut Value, access: Access) {
        let (fields, template) = (&self.fields, &mut job["spec"]["template"]);
        // The egress policies of users let pods with this label reach the bucket.
        template["metadata"]["labels"]["app.kubernetes.io/component"] = "backup".into();
        let provider = self.provider();
        if provider == AZURE && fields["serviceAccountName"].is_string() {
            template["metadata"]["labels"]["azure.workload.identity/use"] = "true".into();
        }
        let (pod, is_optional) = (&mut template["spec"], access == Access::WriteIfPossible);
        let is_read_only = access == Access::Read || self.is_bucket();
        let mut mount = |path: &str, volume: Value| {
            pod["volumes"] = json!([volume]);
            pod["containers"][0]["volumeMounts"] =
                json!([{"name": "target", "mountPath": path, "readOnly": is_read_only}]);
        };
        if self.kind == VOLUME {
            mount(BACKUP_MOUNT, json!({"name": "target", VOLUME: {"claimName": fields["claimName"]}}));
            return;
        }
        let mut variables = Vec::new();
        if let Some(ca) = fields.get("caSecretRef") {
            let secret = json!({"secretName": ca["name"], "items": [{"key": ca["key"], "path": CA_KEY}], "optional": is_optional});
            mount(BUCKET_CA_MOUNT, json!({"name": "target", "secret": secret}));
            variables.push(json!({"name": "AWS_CA_BUNDLE", "value": format!("{BUCKET_CA_MOUNT}/{CA_KEY}")}));
        }
        for (name, field) in [
            (provider.endpoint, "endpoint"),
            ("AZURE_STORAGE_ACCOUNT_NAME", "storageAccount"),
            ("AWS_REGION", "region"),
        ] {
            variables.extend(fields.get(field).map(|value| json!({"name": name, "value": value})));
        }
        if let Some(secret) = fields.get("credentialsSecretRef") {
            variables.extend(provider.keys.iter().map(|key| {
                let is_optional = is_optional || *key == SESSION_KEY;
                let reference = json!({"name": secret["name"], "key": key, "optional": is_optional});
                json!({"name": key, "valueFrom": {"secretKeyRef": reference}})
            }));
        }
        pod["serviceAccountName"] = fields["serviceAccountName"].clone();
        pod["containers"][0]["env"] = variables.into();
    }
}
