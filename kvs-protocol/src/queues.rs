//! Describes the names in the settings `queues` and `redeliver`, and the keys that hold popped jobs. The server, the
//! client and the operator share these rules.

/// The hash that has a field for each queue with holds. Its value is the number of jobs that have returned.
pub const HOLD_INDEX: &[u8] = b"kvs:redeliver";

/// The item of `redeliver` that turns off the default holds. A key with this name is written `db0=none`.
pub const NO_DEFAULT_HOLDS: &str = "none";

/// Words that a user of `redeliver` means as a switch. As the name of a queue, they would silently change nothing.
const SWITCH_WORDS: [&str; 12] =
    ["none", "off", "on", "false", "true", "no", "yes", "0", "1", "disabled", "enabled", "all"];

const HELD_END: &[u8] = b"}:held";
const ABANDONED_END: &[u8] = b"}:abandoned";

/// The hash with the held jobs of a queue.
#[must_use]
pub fn held_key(queue: &[u8]) -> Vec<u8> {
    [b"{", queue, HELD_END].concat()
}

/// The key with the abandoned jobs of a queue.
#[must_use]
pub fn abandoned_key(queue: &[u8]) -> Vec<u8> {
    [b"{", queue, ABANDONED_END].concat()
}

/// The inverse of [`held_key`].
#[must_use]
pub fn queue_of_held(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(b"{")?.strip_suffix(HELD_END)
}

/// The inverse of [`abandoned_key`].
#[must_use]
pub fn queue_of_abandoned(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(b"{")?.strip_suffix(ABANDONED_END)
}

/// Splits `KEY` or `dbN=KEY` into its database and its key.
#[must_use]
pub fn split_name(name: &str) -> Option<(u8, &str)> {
    let (database, key) = name.split_once('=').unwrap_or(("db0", name));
    Some((database.strip_prefix("db")?.parse().ok()?, key))
}

/// Whether a name, which may end with `*`, stands for a key.
#[must_use]
pub fn stands_for(name: &str, key: &[u8]) -> bool {
    name.strip_suffix('*').map_or(key == name.as_bytes(), |prefix| key.starts_with(prefix.as_bytes()))
}

/// The problem and its solution, if an item of `redeliver` is a word such as `off` instead of a name.
#[must_use]
pub fn switch_problem(item: &str) -> Option<String> {
    let is_switch = item != NO_DEFAULT_HOLDS && SWITCH_WORDS.iter().any(|word| item.eq_ignore_ascii_case(word));
    is_switch.then(|| {
        format!(
            "takes names of queues, not '{item}'; write {NO_DEFAULT_HOLDS} to turn it off, or db0={item} for a queue \
             with this name"
        )
    })
}

/// The warning for a cache of these databases and prefixes, if it can evict keys without an expiry beside a queue that
/// one of the `names` stands for.
#[must_use]
pub fn cache_warning<'a>(
    names: impl Iterator<Item = &'a String>,
    databases: &[u8],
    prefixes: &[Vec<u8>],
    only_expiring: Option<bool>,
) -> Option<String> {
    let (databases, example) = match only_expiring {
        None => (&[][..], "the id counter of BullMQ"),
        Some(false) => (databases, "the job hashes of BullMQ and RQ"),
        Some(true) => return None,
    };
    let is_covered = |(database, key): (u8, &str)| {
        databases.contains(&database) || prefixes.iter().any(|prefix| overlaps(key.as_bytes(), prefix))
    };
    let names = names.filter(|name| !name.is_empty() && *name != NO_DEFAULT_HOLDS);
    let mut covered = names.filter(|name| split_name(name).is_some_and(is_covered));
    Some(format!(
        "the cache covers the queue {}. Its list, sorted set or stream is never evicted, but other keys of its library \
         can be, such as {example}; give the cache a database or a prefix of its own",
        covered.next()?
    ))
}

/// Whether a name, which may end with `*`, stands for any key with this prefix.
fn overlaps(name: &[u8], prefix: &[u8]) -> bool {
    name.starts_with(prefix) || name.strip_suffix(b"*").is_some_and(|start| prefix.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cache_covers_a_queue_by_its_database_or_by_a_prefix() {
        let warns = |name: &str| {
            cache_warning([name.to_owned()].iter(), &[1], &[b"app:cache:".to_vec()], Some(false)).is_some()
        };
        assert_eq!(["db1=celery", "app:cache:jobs", "db2=app:*", "*"].map(warns), [true; 4]);
        assert_eq!(["celery*", "db2=celery", "app:", "app:queue:*", ""].map(warns), [false; 5]);
    }
}
