//! Validates the fields `keys`, `channels` and `commands` of a token, and finds the commands that they take away.
//!
//! Invariant: an error never quotes an item, because any text in a file of tokens may be a secret.

use crate::rights::{RuleFields, Rules};
use crate::row::{Flag, Row};
use crate::table::FAMILIES;

/// The maximum number of items in a field, because each access to a key compares its name with them.
const MAX_ITEMS: usize = 256;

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
    check_items("keys", fields.keys.as_deref().unwrap_or_default(), check_name)?;
    check_items("channels", fields.channels.as_deref().unwrap_or_default(), check_name)?;
    let mut denied_rows: Vec<&Row> = Vec::new();
    check_items("commands", &fields.commands, |item| rows_of(item).map(|rows| denied_rows.extend(rows)))?;

    // Only commands with a key at a fixed position have shortcuts.
    let permit_shortcuts = fields.keys.is_none() && denied_rows.iter().all(|row| row.keys.first == 0);
    let mut denied = Vec::from_iter(denied_rows.iter().map(|row| row.id));
    denied.sort_unstable();
    Ok(Rules { fields, denied, permit_shortcuts })
}

fn check_items(
    field: &str,
    items: &[String],
    mut check: impl FnMut(&str) -> Result<(), &'static str>,
) -> Result<(), String> {
    if items.len() > MAX_ITEMS {
        return Err(format!("`{field}` has more than the limit of {MAX_ITEMS} items; use prefixes or categories"));
    }
    for (number, item) in (1..).zip(items) {
        check(item).map_err(|cause| format!("item {number} of `{field}` {cause}"))?;
    }
    Ok(())
}

/// Refuses the forms of Redis that would have another meaning here.
fn check_name(item: &str) -> Result<(), &'static str> {
    if item.is_empty() {
        return Err("is empty; write a name, or a prefix with a trailing `*`");
    }
    if item.starts_with(['~', '&', '%']) {
        return Err("begins with `~`, `&` or `%`; write only the name, or the prefix with a trailing `*`");
    }
    if item.strip_suffix('*').unwrap_or(item).contains(['*', '?', '[', '\\']) {
        return Err("has a wildcard other than a trailing `*`; write a name or a prefix");
    }
    Ok(())
}

/// The rows that an item of `commands` takes away.
fn rows_of(item: &str) -> Result<Vec<&'static Row>, &'static str> {
    let name = item.strip_prefix('-').ok_or("does not begin with `-`; the field only takes commands away")?;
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
