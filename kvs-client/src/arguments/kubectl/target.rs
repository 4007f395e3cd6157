//! Defines the flags of `kubectl kvs` that name the PVC or bucket with the backups.

use clap::Args;

/// The place of the backups. Without `--claim` and `--bucket`, a command uses the target of the store's schedule.
#[derive(Debug, Clone, Args)]
pub(crate) struct TargetFlags {
    /// The existing PVC with the backups
    #[arg(long, value_name = "CLAIM", env = "KVS_KUBECTL_BACKUP_CLAIM", conflicts_with = "bucket")]
    pub(crate) claim: Option<String>,
    /// The existing bucket with the backups; with Azure, the container
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_BUCKET")]
    pub(crate) bucket: Option<String>,
    /// The API of the bucket's service; by default S3
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_PROVIDER", requires = "bucket")]
    #[arg(value_parser = ["S3", "Azure", "Google"])]
    pub(crate) provider: Option<String>,
    /// With Azure, the storage account of the container
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_STORAGE_ACCOUNT", requires = "provider")]
    #[arg(required_if_eq("provider", "Azure"))]
    pub(crate) storage_account: Option<String>,
    /// The directory within the volume or bucket; by default the store's name
    #[arg(long, value_name = "DIR", env = "KVS_KUBECTL_BACKUP_PATH")]
    pub(crate) path: Option<String>,
    /// The URL at which pods reach the bucket's service; by default the public cloud of the provider
    #[arg(long, value_name = "URL", env = "KVS_KUBECTL_BACKUP_ENDPOINT", requires = "bucket")]
    pub(crate) endpoint: Option<String>,
    /// The region of the bucket
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_REGION", requires = "bucket")]
    pub(crate) region: Option<String>,
    /// The Secret with the keys of the bucket; for S3, `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_SECRET", requires = "bucket")]
    pub(crate) secret: Option<String>,
    /// The service account whose identity has access to the bucket
    #[arg(
        long,
        value_name = "NAME",
        env = "KVS_KUBECTL_BACKUP_SERVICE_ACCOUNT",
        requires = "bucket",
        conflicts_with = "secret"
    )]
    pub(crate) service_account: Option<String>,
    /// The Secret whose key ca.crt is the CA of the endpoint
    #[arg(long, value_name = "NAME", env = "KVS_KUBECTL_BACKUP_CA_SECRET", requires = "bucket")]
    pub(crate) ca_secret: Option<String>,
}
