//! Refuses a setting that protects the store if it is named but left empty, as by a template without its value. Other
//! empty settings have their defaults, but the default of these settings is no protection.

use kvs_protocol::config::ServerConfig;
use serde_yaml::Value;

use super::fields::{FIELDS, Field, flat};

/// The settings whose absence no other check notices. Their environment variables must not be empty either.
const OF_CLIENTS: [&str; 4] = ["authTokens", "tls.cert", "tls.clientCa", "allowFlush"];
const OTHERS: [&str; 4] = ["allowUnauthenticated", "tls.key", "replication.secretFile", "shards.secretFile"];

/// Checks the text of a valid configuration file. `is_overridden` says whether a flag or a variable has the value.
pub(super) fn check_file(text: &str, is_overridden: impl Fn(&str) -> bool) -> Result<(), String> {
    let file: Value = serde_yaml::from_str(text).unwrap_or_default();
    let is_empty = |path: &str| path.split('.').try_fold(&file, Value::get).is_some_and(|it| it.is_null() || it == "");
    refuse(OF_CLIENTS.into_iter().chain(OTHERS).find(|path| is_empty(path) && !is_overridden(path)))
}

/// Checks the environment variables of the settings that are missing in `config`.
pub(super) fn check_variables(config: &ServerConfig) -> Result<(), String> {
    let given = flat(config);
    let missing = FIELDS.iter().filter(|field| OF_CLIENTS.contains(&field.path) && !given.contains_key(field.path));
    refuse(missing.map(Field::variable).find(|name| std::env::var_os(name).is_some_and(|it| it.is_empty())).as_deref())
}

fn refuse(empty: Option<&str>) -> Result<(), String> {
    empty.map_or(Ok(()), |name| {
        Err(format!("{name} is empty; give it a value, or remove it to run without this protection"))
    })
}
