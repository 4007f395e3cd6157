//! Parses the settings that name queues: `queues`, whose lengths are metrics, and `redeliver`.

use std::collections::BTreeSet;

use kvs_protocol::config::MemberList;
use kvs_protocol::limits::DATABASES;
use kvs_protocol::queues::{NO_DEFAULT_HOLDS, split_name, stands_for, switch_problem};
use kvs_protocol::secrets::shown;

/// Each queue costs a read in every second, and a series in Prometheus.
const MAX_QUEUES: usize = 64;
const MAX_KEY_CHARS: usize = 256;

/// In the metrics, the name of all queues that have neither a usual name nor one of a setting.
pub(crate) const OTHER_QUEUES: &str = "*";

/// The database and the key of each queue.
pub(crate) type Queues = BTreeSet<(u8, String)>;

/// Parses `queues`.
///
/// # Errors
/// A message that names the setting and the invalid item.
pub(crate) fn parse(list: Option<&MemberList>) -> Result<Queues, String> {
    let queues = parse_names("queues", items(list))?;
    match queues.iter().find(|(_, key)| key.contains('*')) {
        Some((_, key)) => Err(format!("queues takes keys, not patterns; list each key of '{key}'")),
        None => Ok(queues),
    }
}

/// Like [`parse`], for `redeliver`. A prefix keeps its `*`.
pub(crate) fn parse_redeliver(list: Option<&MemberList>, has_shards: bool) -> Result<Queues, String> {
    if let Some(problem) = items(list).find_map(switch_problem) {
        return Err(format!("redeliver {problem}"));
    }
    let names = parse_names("redeliver", items(list).filter(|item| *item != NO_DEFAULT_HOLDS))?;
    if has_shards && !names.is_empty() {
        return Err(
            "redeliver does not work in a store with shards; remove it, or give the jobs their own store".into()
        );
    }
    for (_, name) in &names {
        if name.strip_suffix('*').unwrap_or(name).contains('*') {
            return Err(format!("redeliver takes a * only at the end of a name, as in queue:*, not '{name}'"));
        }
        // Such a name would silently protect no queue.
        if name.contains(char::is_whitespace) {
            return Err(format!("redeliver takes names without white space, not '{name}'; separate them by commas"));
        }
    }
    Ok(names)
}

/// Whether `redeliver` leaves the holds of the known libraries on.
pub(crate) fn keeps_default_holds(list: Option<&MemberList>) -> bool {
    items(list).all(|item| item != NO_DEFAULT_HOLDS)
}

/// Whether a name of `redeliver` stands for a key.
pub(crate) fn covers((own_database, name): &(u8, String), database: u8, key: &[u8]) -> bool {
    *own_database == database && stands_for(name, key)
}

fn items(list: Option<&MemberList>) -> impl Iterator<Item = &str> {
    list.into_iter().flat_map(|list| &list.0).map(String::as_str).filter(|item| !item.is_empty())
}

fn parse_names<'a>(setting: &str, items: impl Iterator<Item = &'a str>) -> Result<Queues, String> {
    let queues: Queues = items.map(|item| queue_of(setting, item)).collect::<Result<_, _>>()?;
    if queues.len() > MAX_QUEUES {
        return Err(format!("{setting} has {} keys, and the limit is {MAX_QUEUES}; remove some", queues.len()));
    }
    Ok(queues)
}

fn queue_of(setting: &str, item: &str) -> Result<(u8, String), String> {
    match split_name(item).filter(|(database, _)| *database < DATABASES) {
        None => Err(format!("{setting} takes KEY, or db0=KEY to db{}=KEY, not '{}'", DATABASES - 1, shown(item))),
        Some((database, key)) if (1..=MAX_KEY_CHARS).contains(&key.chars().count()) => Ok((database, key.to_owned())),
        Some(_) => Err(format!("{setting} takes keys of 1 to {MAX_KEY_CHARS} characters, not '{}'", shown(item))),
    }
}
