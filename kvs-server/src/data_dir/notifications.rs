//! Keeps the classes of keyspace notifications that a client has chosen, so that they outlast a restart. Each member has
//! its own file, and the members adopt the newest choice from each other.

use std::path::Path;

use kvs_commands::Channels;

use super::small_file::{read, write_json};

const NAME: &str = "notifications.json";
const MAX_BYTES: u64 = 256;

/// Restores the last choice, and saves each later one.
pub(crate) fn keep(directory: &Path, channels: &Channels) {
    let saved = read(&directory.join(NAME), MAX_BYTES);
    let saved = saved.and_then(|text| Ok(text.map(|text| serde_json::from_slice(&text)).transpose()?));
    let saved =
        saved.inspect_err(|error| tracing::warn!(%error, "cannot read {NAME}; set notify-keyspace-events again"));
    let directory = directory.to_owned();
    channels.keep_choice(saved.ok().flatten(), move |choice| {
        if let Err(error) = write_json(&directory, NAME, choice) {
            tracing::warn!(%error, "cannot write {NAME}; a restart may lose notify-keyspace-events");
        }
    });
}
