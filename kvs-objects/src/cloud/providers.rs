//! Configures the client of S3, Google Cloud Storage or Azure Blob Storage from the environment variables.
//!
//! Invariant: a message names a variable, but never its value.

use std::env;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use kvs_protocol::{secrets, text_file};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::{BackoffConfig, ClientConfigKey, RetryConfig};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::key_files::{self, KeyFile, KeyFiles};
use super::service::Service;
use super::transport::Transport;
use crate::error::InvalidLocation;

/// How long a failed request is retried. Meanwhile, a backup does not read from its server, which disconnects a client
/// after 300 s without a read.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest pause between two attempts.
const MAX_BACKOFF: Duration = Duration::from_secs(4);
/// The variables with the only key of a service, which are also the names of its files.
const AZURE_KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
const GOOGLE_KEY: &str = "GOOGLE_SERVICE_ACCOUNT_KEY";
/// The variable in which Azure App Service and Container Apps name the endpoint of the managed identity.
const AZURE_IDENTITY: &str = "IDENTITY_ENDPOINT";
/// The endings of the variables that name a file with credentials.
const FILE_ENDINGS: [&str; 4] = ["_TOKEN_FILE", "_APPLICATION_CREDENTIALS", "_SERVICE_ACCOUNT", "_ACCOUNT_PATH"];

/// Creates the client of the bucket `name`.
pub(super) fn service(scheme: &str, name: &str) -> Result<Service, InvalidLocation> {
    let (transport, retry) = (Transport::new(roots()?), retry()?);
    let may_retry = retry.max_retries > 0;
    let service = match scheme {
        "s3" => s3(configure(AmazonS3Builder::new(), "AWS_", AmazonS3Builder::with_config)?
            .with_bucket_name(name)
            .with_allow_http(true)
            // Not every service that speaks S3 can delete several objects in one request.
            .with_disable_bulk_delete(true)
            .with_http_connector(transport)
            .with_retry(retry)),
        "gs" => google(
            configure(GoogleCloudStorageBuilder::new(), "GOOGLE_", GoogleCloudStorageBuilder::with_config)?
                .with_bucket_name(name)
                // Such a request goes to the JSON API, which a proxy or a service with the XML API may lack.
                .with_disable_bulk_delete(true)
                .with_http_connector(transport)
                .with_retry(retry),
        ),
        "az" => azure(
            configure(azure_builder()?, "AZURE_", MicrosoftAzureBuilder::with_config)?
                .with_container_name(name)
                .with_http_connector(transport)
                .with_retry(retry),
        ),
        _ => return Err(InvalidLocation(format!("{scheme}:// is not supported; use s3://, gs://, az:// or a path"))),
    };
    let mut service = service.map_err(|error| {
        let error = secrets::without_input(&error);
        InvalidLocation(format!(
            "cannot use {scheme}://{name}: {error}; check the environment variables of the service"
        ))
    })?;
    service.may_retry = may_retry;
    Ok(service)
}

fn s3(mut builder: AmazonS3Builder) -> object_store::Result<Service> {
    if let Some(directory) = variable(key_files::VARIABLE) {
        builder = builder.with_credentials(Arc::new(KeyFiles(directory.into())));
    }
    let store = builder.clone().build()?;
    let credentials = Arc::clone(store.credentials());
    let with_checksums =
        builder.with_credentials(Arc::clone(&credentials)).with_checksum_algorithm(Checksum::SHA256).build()?;
    Ok(Service::new(credentials, store).or_with_checksums(with_checksums))
}

fn google(mut builder: GoogleCloudStorageBuilder) -> object_store::Result<Service> {
    if let Some(url) = builder.get_config_value(&GoogleConfigKey::BaseUrl) {
        builder = builder
            .with_config(GoogleConfigKey::BaseUrl, url.trim_end_matches('/'))
            .with_config(GoogleConfigKey::Client(ClientConfigKey::AllowHttp), "true");
    }
    if let Some(directory) = variable(key_files::VARIABLE) {
        let plain = builder.clone();
        let parse = move |key: &str| Ok(Arc::clone(plain.clone().with_service_account_key(key).build()?.credentials()));
        builder = builder.with_credentials(Arc::new(KeyFile::new(Path::new(&directory).join(GOOGLE_KEY), parse)));
    }
    builder.build().map(|store| Service::new(Arc::clone(store.credentials()), store))
}

/// A builder with the only variable of Azure that lacks its prefix. `from_env` would also apply the blank variables.
fn azure_builder() -> Result<MicrosoftAzureBuilder, InvalidLocation> {
    let builder = MicrosoftAzureBuilder::new();
    let Some(endpoint) = variable(AZURE_IDENTITY) else { return Ok(builder) };
    check(AZURE_IDENTITY, &endpoint)?;
    Ok(builder.with_msi_endpoint(endpoint))
}

fn azure(mut builder: MicrosoftAzureBuilder) -> object_store::Result<Service> {
    if let Some(url) = builder.get_config_value(&AzureConfigKey::Endpoint) {
        builder = builder.with_endpoint(url.trim_end_matches('/').to_owned()).with_allow_http(true);
    }
    if let Some(directory) = variable(key_files::VARIABLE) {
        let plain = builder.clone();
        let parse = move |key: &str| Ok(Arc::clone(plain.clone().with_access_key(key).build()?.credentials()));
        builder = builder.with_credentials(Arc::new(KeyFile::new(Path::new(&directory).join(AZURE_KEY), parse)));
    }
    builder.build().map(|store| Service::new(Arc::clone(store.credentials()), store))
}

/// Applies the environment variables with this prefix that the builder accepts.
fn configure<B, K: FromStr>(mut builder: B, prefix: &str, set: fn(B, K, String) -> B) -> Result<B, InvalidLocation> {
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(|name| name.starts_with(prefix)) {
        if let (Ok(key), Some(value)) = (name.to_ascii_lowercase().parse(), variable(&name)) {
            check(&name, &value)?;
            builder = set(builder, key, value);
        }
    }
    Ok(builder)
}

/// The value of a variable, unless it is blank. A value from a file or a Secret often ends with a line break.
fn variable(name: &str) -> Option<String> {
    Some(env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Refuses values that are invalid in a URL or a header, because `object_store` panics on them. Also refuses a secret in
/// place of a name, which its errors would quote.
fn check(name: &str, value: &str) -> Result<(), InvalidLocation> {
    let (is_valid, expected) =
        if name.contains("_ENDPOINT") || name.ends_with("_FULL_URI") || name.ends_with("_BASE_URL") {
            (is_endpoint(value), "a URL such as https://HOST:PORT, without a user or a query")
        } else if name == GOOGLE_KEY {
            // The error of `object_store` would quote a key that is a JSON string.
            (value.starts_with('{'), "the content of the JSON file with the key")
        } else if FILE_ENDINGS.iter().any(|ending| name.ends_with(ending)) {
            (secrets::is_file_name(Path::new(value)), "the name of a file, not to its content")
        } else if name.ends_with("_REGION") {
            (is_name(value), "a name such as us-east-1")
        } else if name.ends_with("_ACCOUNT_NAME") {
            (is_name(value), "the name of the account, without a key")
        } else {
            (!name.starts_with("AWS_") || !value.contains(char::is_control), "one line of text")
        };
    if is_valid { Ok(()) } else { Err(InvalidLocation(format!("{name} is invalid; set it to {expected}"))) }
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn is_endpoint(text: &str) -> bool {
    let is_http = text.starts_with("http://") || text.starts_with("https://");
    is_http && !text.contains(['@', '?', '#']) && text.parse::<hyper::Uri>().is_ok() && url::Url::parse(text).is_ok()
}

/// The public CAs, and those of `AWS_CA_BUNDLE`.
fn roots() -> Result<RootCertStore, InvalidLocation> {
    let mut roots = RootCertStore { roots: webpki_roots::TLS_SERVER_ROOTS.to_vec() };
    let Some(file) = variable("AWS_CA_BUNDLE") else { return Ok(roots) };
    let invalid = |cause: &str| InvalidLocation(format!("AWS_CA_BUNDLE: {cause}; name a PEM file with the CA"));
    let text = std::fs::read(file).map_err(|error| invalid(&format!("cannot read the file: {error}")))?;
    let (added, _) =
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&text_file::decode(&text)).flatten());
    if added == 0 { Err(invalid("the file contains no certificate")) } else { Ok(roots) }
}

/// Retries for [`RETRY_TIMEOUT`], but at most as often as `AWS_MAX_ATTEMPTS` allows.
fn retry() -> Result<RetryConfig, InvalidLocation> {
    let attempts = variable("AWS_MAX_ATTEMPTS").map_or(Some(usize::MAX), |text| text.parse().ok());
    let max_retries = attempts.and_then(|attempts| attempts.checked_sub(1));
    let max_retries =
        max_retries.ok_or_else(|| InvalidLocation("AWS_MAX_ATTEMPTS is invalid; set it to 1 or more".to_owned()))?;
    let backoff = BackoffConfig { max_backoff: MAX_BACKOFF, ..BackoffConfig::default() };
    Ok(RetryConfig { backoff, max_retries, retry_timeout: RETRY_TIMEOUT })
}
