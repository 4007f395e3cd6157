//! Defines the flags with which `import --from-redis` and `export --to-redis` authenticate, and verify the server.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Arg, Args};

/// The password and the TLS files for a Redis server. The environment variables are those of `import`; see
/// [`with_export_variable`].
#[derive(Debug, Default, Clone, Args)]
pub(crate) struct RedisAccess {
    /// The file with the password of Redis; by default the password is read from REDISCLI_AUTH or VALKEYCLI_AUTH
    #[arg(long, value_name = "FILE", env = "KVS_IMPORT_REDIS_PASSWORD_FILE")]
    pub(crate) redis_password_file: Option<PathBuf>,
    /// If the address is that of a Sentinel with several primaries, the name of the primary
    #[arg(long, value_name = "NAME", env = "KVS_IMPORT_REDIS_SENTINEL_NAME")]
    pub(crate) redis_sentinel_name: Option<String>,
    /// With rediss://, trust the CAs in this file or directory (PEM) [default: /etc/ssl/certs/ca-certificates.crt]
    #[arg(long, value_name = "FILE", env = "KVS_IMPORT_REDIS_TLS_CA")]
    pub(crate) redis_tls_ca: Option<PathBuf>,
    /// With rediss://, the client's certificate (PEM), which Redis requires by default
    #[arg(long, value_name = "FILE", env = "KVS_IMPORT_REDIS_TLS_CERT")]
    pub(crate) redis_tls_cert: Option<PathBuf>,
    /// The private key of that certificate (PEM); by default it is read from the certificate's file
    #[arg(long, value_name = "FILE", env = "KVS_IMPORT_REDIS_TLS_KEY", requires = "redis_tls_cert")]
    pub(crate) redis_tls_key: Option<PathBuf>,
    /// With rediss://, the name in the certificate of Redis; by default the host
    #[arg(long, value_name = "NAME", env = "KVS_IMPORT_REDIS_TLS_SERVER_NAME")]
    pub(crate) redis_tls_server_name: Option<String>,
    /// With rediss://, accept any certificate; an attacker on the network can then read the password and the data
    #[arg(long, env = "KVS_IMPORT_REDIS_TLS_INSECURE", value_parser = BoolishValueParser::new())]
    pub(crate) redis_tls_insecure: bool,
}

/// Gives a flag of [`RedisAccess`] the environment variable that it has in `export`.
pub(crate) fn with_export_variable(flag: Arg) -> Arg {
    let variable = match flag.get_id().as_str() {
        "redis_password_file" => "KVS_EXPORT_REDIS_PASSWORD_FILE",
        "redis_sentinel_name" => "KVS_EXPORT_REDIS_SENTINEL_NAME",
        "redis_tls_ca" => "KVS_EXPORT_REDIS_TLS_CA",
        "redis_tls_cert" => "KVS_EXPORT_REDIS_TLS_CERT",
        "redis_tls_key" => "KVS_EXPORT_REDIS_TLS_KEY",
        "redis_tls_server_name" => "KVS_EXPORT_REDIS_TLS_SERVER_NAME",
        "redis_tls_insecure" => "KVS_EXPORT_REDIS_TLS_INSECURE",
        _ => return flag,
    };
    flag.env(variable)
}
