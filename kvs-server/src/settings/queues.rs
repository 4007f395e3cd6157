//! Parses the setting `queues`, which names the keys whose lengths are metrics.

use std::collections::BTreeSet;

use kvs_protocol::config::MemberList;
use kvs_protocol::limits::DATABASES;

/// Each queue costs a read in every second, and a series in Prometheus.
const MAX_QUEUES: usize = 64;
const MAX_KEY_CHARS: usize = 256;

/// The database and the key of each queue.
pub(crate) type Queues = BTreeSet<(u8, String)>;

/// # Errors
/// A message that names the setting and the invalid item.
pub(crate) fn parse(list: Option<&MemberList>) -> Result<Queues, String> {
    let items = list.into_iter().flat_map(|list| &list.0).filter(|item| !item.is_empty());
    let queues: Queues = items.map(|item| queue_of(item)).collect::<Result<_, _>>()?;
    if queues.len() > MAX_QUEUES {
        return Err(format!("queues has {} keys, and the limit is {MAX_QUEUES}; remove some", queues.len()));
    }
    Ok(queues)
}

fn queue_of(item: &str) -> Result<(u8, String), String> {
    let (database, key) = item.split_once('=').unwrap_or(("db0", item));
    let database = database.strip_prefix("db").and_then(|number| number.parse().ok());
    match database.filter(|number| *number < DATABASES) {
        None => Err(format!("queues takes KEY, or db0=KEY to db{}=KEY, not '{item}'", DATABASES - 1)),
        Some(_) if key.contains('*') => Err(format!("queues takes keys, not patterns; list each key of '{item}'")),
        Some(database) if (1..=MAX_KEY_CHARS).contains(&key.chars().count()) => Ok((database, key.to_owned())),
        Some(_) => Err(format!("queues takes keys of 1 to {MAX_KEY_CHARS} characters, not '{item}'")),
    }
}
