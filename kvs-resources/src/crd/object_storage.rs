//! Defines `objectStorage`, which names a directory in a bucket and the credentials for it. Backups, schedules and
//! `spec.bootstrap` share this type. The doc comments become descriptions in the CRD.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::auth::SecretKeyRef;

/// A directory in a bucket of S3 or a service with its API, of Azure Blob Storage, or of Google Cloud Storage.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.credentialsSecretRef) != has(self.serviceAccountName)").message(
    "objectStorage must have either credentialsSecretRef or serviceAccountName"
))]
#[x_kube(validation = Rule::new("has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')").message(
    "objectStorage must have storageAccount if its provider is Azure, and only then"
))]
#[x_kube(validation = Rule::new("!has(self.region) || !has(self.provider) || self.provider == 'S3'").message(
    "objectStorage can have a region only if its provider is S3"
))]
pub struct ObjectStorage {
    /// API of the service: S3, Azure or Google. Defaults to S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<StorageProvider>,

    /// With Azure, the storage account of the container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 24), regex(pattern = r"^[a-z0-9]+$"))]
    pub storage_account: Option<String>,

    /// Name of an existing bucket, without s3://. With Azure, the name of a container.
    #[schemars(length(min = 1, max = 255), regex(pattern = r"^[a-zA-Z0-9][-._a-zA-Z0-9]*$"))]
    pub bucket: String,

    /// Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
    /// the name of the store. In any other bootstrap, it is the directory of one backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 300), regex(pattern = r"^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$"))]
    #[x_kube(validation = Rule::new("!self.matches('(^|/)[.][.]?(/|$)')").message(
        "path must be a directory inside of the bucket, without '.' and '..'"
    ))]
    pub path: Option<String>,

    /// URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300), regex(pattern = r"^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$"))]
    pub endpoint: Option<String>,

    /// Region of the bucket. Defaults to us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = r"^[-_a-zA-Z0-9]+$"))]
    pub region: Option<String>,

    /// A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
    /// it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<SecretRef>,

    /// A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
    /// provider gives it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub service_account_name: Option<String>,

    /// The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret_ref: Option<SecretKeyRef>,
}

/// The API of an object storage.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StorageProvider {
    /// Amazon S3, or a service with its API.
    #[default]
    S3,
    /// Azure Blob Storage.
    Azure,
    /// Google Cloud Storage.
    Google,
}

/// A Secret in the same namespace.
#[derive(JsonSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"))]
    pub name: String,
}

impl ObjectStorage {
    /// The URL of the bucket.
    pub fn url(&self) -> String {
        let scheme = match self.provider.unwrap_or_default() {
            StorageProvider::S3 => "s3",
            StorageProvider::Azure => "az",
            StorageProvider::Google => "gs",
        };
        format!("{scheme}://{}", self.bucket)
    }

    /// Identifies the bucket. Two services can have buckets of the same name.
    pub fn identity(&self) -> (String, Option<&str>, Option<&str>) {
        (self.url(), self.storage_account.as_deref(), self.endpoint.as_deref())
    }
}
