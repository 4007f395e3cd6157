//! Defines `objectStorage`, which names a directory in a bucket and the credentials for it. Backups, schedules and
//! `spec.bootstrap` share this type. The doc comments become descriptions in the CRD.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::auth::SecretKeyRef;

/// A directory in a bucket of S3, or of a service with the API of S3.
#[derive(KubeSchema, Deserialize, Serialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.credentialsSecretRef) != has(self.serviceAccountName)").message(
    "objectStorage must have either credentialsSecretRef or serviceAccountName"
))]
pub struct ObjectStorage {
    /// Name of an existing bucket, without s3://.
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

    /// URL of the service, beginning with https:// or http://. Defaults to Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300), regex(pattern = r"^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$"))]
    pub endpoint: Option<String>,

    /// Region of the bucket. Defaults to us-east-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), regex(pattern = r"^[-_a-zA-Z0-9]+$"))]
    pub region: Option<String>,

    /// A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN.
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
    pub(crate) fn url(&self) -> String {
        format!("s3://{}", self.bucket)
    }

    /// Identifies the bucket. Two services can have buckets of the same name.
    pub(crate) fn identity(&self) -> (&str, Option<&str>) {
        (&self.bucket, self.endpoint.as_deref())
    }
}
