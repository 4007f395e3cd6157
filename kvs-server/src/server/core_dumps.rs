//! Disables core dumps if the server uses TLS, tokens or replication, because its memory then contains secrets.
//! Lowers both the soft and the hard `RLIMIT_CORE` of the process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::settings::Settings;

/// The `RLIMIT_CORE` value that disables core dumps completely. The value is 1 byte because, with 0, the kernel would
/// still pipe core dumps to a collector program.
const NO_CORE_DUMP: u64 = 1;

/// Disables core dumps of this process if its memory will contain secrets.
pub fn keep_secrets_out_of_core_dumps(settings: &Settings) {
    if settings.auth_tokens.is_none() && settings.tls.is_none() && settings.replication.is_none() {
        return;
    }
    // A hard limit of 0 stays at 0, because the process may not raise it to `NO_CORE_DUMP`.
    let limit = Some(getrlimit(Resource::Core).maximum.unwrap_or(NO_CORE_DUMP).min(NO_CORE_DUMP));
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: limit, maximum: limit }) {
        tracing::warn!(%error, "cannot disable core dumps, which would contain secrets");
    }
}
