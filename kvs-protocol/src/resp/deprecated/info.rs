//! Encodes the response to `INFO`: the server's sections, as text for Redis clients.
//!
//! Invariant: the fields that Redis clients read have the same names as in Redis.

use crate::response::Info;

/// The version that `INFO` and `HELLO` report: the Redis version whose commands are most similar. Clients use it to
/// decide which commands to send.
pub(super) const REDIS_VERSION: &str = "7.0.0";

/// The Redis `INFO` sections whose text is constant.
const FIXED_SECTIONS: [(&str, &str); 3] = [
    ("persistence", "# Persistence\r\nloading:0\r\naof_enabled:1\r\n\r\n"),
    // Clients and load balancers check the role before they write.
    ("replication", "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n"),
    ("cluster", "# Cluster\r\ncluster_enabled:0\r\n\r\n"),
];

/// The sections in the format of Redis, with the fields that Redis clients need.
pub(super) fn info_text(info: &Info, sections: &[String]) -> String {
    let wants = |name: &str| {
        let is_wanted = |section: &String| section == name || matches!(&section[..], "all" | "default" | "everything");
        sections.is_empty() || sections.iter().any(is_wanted)
    };
    let mut text = String::new();
    for (name, fields) in info.sections.iter().filter(|(name, _)| wants(name)) {
        text += &format!("# {}\r\n", title(name));
        if name == "server" {
            text += &format!("redis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\n");
            let seconds = fields.get("uptimeSeconds").and_then(serde_json::Value::as_u64).unwrap_or(0);
            let days = seconds / (24 * 60 * 60);
            text += &format!("arch_bits:{}\r\nuptime_in_seconds:{seconds}\r\nuptime_in_days:{days}\r\n", usize::BITS);
        }
        for (field, value) in fields {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            text += &format!("{}:{value}\r\n", snake(field));
        }
        text += "\r\n";
    }
    text.extend(FIXED_SECTIONS.iter().filter(|(name, _)| wants(name)).map(|(_, section)| *section));
    // If the engine does not count its keys, the section is omitted, because an empty section would mean "no keys".
    if let Some(keys) = info.get("store", "keys").and_then(serde_json::Value::as_i64).filter(|_| wants("keyspace")) {
        text += &keyspace(keys);
    }
    text
}

/// Formats the `keyspace` section. As in Redis, the line for the database is omitted if it has no keys.
pub(super) fn keyspace(keys: i64) -> String {
    let line = if keys > 0 { format!("db0:keys={keys},expires=0,avg_ttl=0\r\n") } else { String::new() };
    format!("# Keyspace\r\n{line}")
}

/// Converts `server` to `Server`.
fn title(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Converts `uptimeSeconds` to `uptime_seconds`.
fn snake(word: &str) -> String {
    let mut text = String::new();
    for letter in word.chars() {
        if letter.is_ascii_uppercase() {
            text.push('_');
        }
        text.push(letter.to_ascii_lowercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn titles_handle_empty_and_non_ascii_names() {
        let names = ["", "server", "\u{e9}t\u{e9}"];
        assert_eq!(names.map(title), ["", "Server", "\u{c9}t\u{e9}"]);
    }

    #[test]
    fn the_keyspace_section_is_omitted_without_a_key_count() {
        assert_eq!(info_text(&Info::default(), &["keyspace".to_owned()]), "");
    }
}
