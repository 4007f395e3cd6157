//! Refuses a setting that protects the store if it is left empty, as by a template without its value, or if its
//! environment variable is mistyped. Other settings then have their defaults, but the default of these is no
//! protection, or an empty store.

use kvs_protocol::config::ServerConfig;
use serde_yaml::Value;

use super::fields::{FIELDS, Field, flat};

/// The settings whose absence no other check notices. Their environment variables must not be empty either.
const UNCHECKED: [&str; 5] = ["authTokens", "tls.cert", "tls.clientCa", "allowFlush", "dataDir"];
const OTHERS: [&str; 4] = ["allowUnauthenticated", "tls.key", "replication.secretFile", "shards.secretFile"];
/// The most typing mistakes in a name that is still taken for that of a protection.
const MAX_TYPOS: usize = 2;

/// Checks the text of a valid configuration file. `is_overridden` says whether a flag or a variable has the value.
pub(super) fn check_file(text: &str, is_overridden: impl Fn(&str) -> bool) -> Result<(), String> {
    let file: Value = serde_yaml::from_str(text).unwrap_or_default();
    let is_empty = |path: &str| path.split('.').try_fold(&file, Value::get).is_some_and(|it| it.is_null() || it == "");
    refuse(UNCHECKED.into_iter().chain(OTHERS).find(|path| is_empty(path) && !is_overridden(path)))
}

/// Checks the environment variables of the settings that are missing in `config`.
pub(super) fn check_variables(config: &ServerConfig) -> Result<(), String> {
    let given = flat(config);
    let missing = FIELDS.iter().filter(|field| UNCHECKED.contains(&field.path) && !given.contains_key(field.path));
    for name in missing.map(Field::variable) {
        if std::env::var_os(&name).is_some_and(|value| value.is_empty()) {
            return refuse(Some(&name));
        }
        if let Some(typed) = similar_variable(&name) {
            return Err(format!("{typed} is not a setting; rename it to {name}, or unset it to run with the default"));
        }
    }
    Ok(())
}

/// An environment variable with nearly this name. Other unknown variables may be those of the client.
fn similar_variable(name: &str) -> Option<String> {
    let mut names = std::env::vars_os().filter_map(|(typed, _)| typed.into_string().ok());
    names.find(|typed| strsim::osa_distance(&typed.to_uppercase(), name) <= MAX_TYPOS)
}

fn refuse(empty: Option<&str>) -> Result<(), String> {
    empty.map_or(Ok(()), |name| Err(format!("{name} is empty; give it a value, or remove it to run with the default")))
}
