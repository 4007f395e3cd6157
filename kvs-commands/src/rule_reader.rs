//! Reads the rules of a token, and finds the commands that they take away.
//!
//! Invariant: an error never quotes an item, because any text in a file of tokens may be a secret.

use kvs_protocol::rules::{Names, RuleFields};

use crate::rights::Rules;
use crate::row::{Flag, Row};
use crate::table::FAMILIES;

/// The categories that are a family of the table, each with the name of that family.
const CATEGORIES: [(&str, &str); 11] = [
    ("@pubsub", "pubsub"),
    ("@scripting", "scripting"),
    ("@string", "string"),
    ("@bitmap", "bitmap"),
    ("@hash", "hash"),
    ("@list", "list"),
    ("@set", "set"),
    ("@sortedset", "sorted-set"),
    ("@geo", "geo"),
    ("@stream", "stream"),
    ("@hyperloglog", "hyperloglog"),
];

/// Reads the rules of a token.
///
/// # Errors
/// A message that names the wrong item by its position.
pub fn read_rules(fields: RuleFields) -> Result<Rules, String> {
    let mut denied_rows: Vec<&Row> = Vec::new();
    fields.check(|name| rows_of(name).map(|rows| denied_rows.extend(rows)))?;

    // Only commands with a key at a fixed position have shortcuts.
    let permit_shortcuts = fields.keys.is_none() && denied_rows.iter().all(|row| row.keys.first == 0);
    let mut denied = Vec::from_iter(denied_rows.iter().map(|row| row.id));
    denied.sort_unstable();
    let [keys, channels] = [&fields.keys, &fields.channels].map(|items| items.as_deref().map(Names::new));
    Ok(Rules { fields, keys, channels, denied, permit_shortcuts })
}

/// The rows of a command or a category.
fn rows_of(name: &str) -> Result<Vec<&'static Row>, &'static str> {
    let name = name.to_ascii_lowercase();

    let mut named: Vec<&Row> = Vec::new();
    for (family, rows) in FAMILIES {
        for parent in *rows {
            let is_named = |row: &&Row| parent.name == name || row.name == name || is_in_category(row, family, &name);
            named.extend(parent.subcommands.iter().chain([parent]).filter(is_named));
        }
    }
    if named.is_empty() {
        return Err("is not a command of this server, nor one of the categories @read, @write, @pubsub, @scripting, \
                    @string, @bitmap, @hash, @list, @set, @sortedset, @geo, @stream and @hyperloglog");
    }

    // A connection obeys these commands when it reads them, before any check.
    named.retain(|row| row.control.is_none() || row.role().is_some());
    if named.is_empty() {
        return Err("is a command that every connection may send, such as AUTH, SELECT or MULTI; remove it");
    }
    Ok(named)
}

fn is_in_category(row: &Row, family: &str, category: &str) -> bool {
    match category {
        "@read" => row.has(Flag::ReadOnly) && !row.runs_script(),
        "@write" => row.has(Flag::Write),
        // As in Redis, `SORT` belongs to each type that it sorts.
        "@list" | "@set" | "@sortedset" if row.has_key_patterns => true,
        _ => category.starts_with('@') && CATEGORIES.contains(&(category, family)),
    }
}
