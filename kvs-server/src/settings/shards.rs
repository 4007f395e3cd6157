//! Checks the settings `shards.*`, and builds the shard that they describe.

use kvs_commands::Shards;
use kvs_protocol::config::ShardsConfig;

/// The shard of the store with the name `store`; `None` without `shards.count`.
///
/// # Errors
/// The text names the wrong setting.
pub(crate) fn shards_of(config: Option<&ShardsConfig>, store: Option<&str>) -> Result<Option<Shards>, String> {
    let ShardsConfig { count, address, .. } = config.cloned().unwrap_or_default();
    let split = |text: String| {
        split_address(&text).ok_or_else(|| format!("shards-address '{text}' is not of the form HOST:PORT"))
    };
    match (count, address.map(split).transpose()?) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err("shards-address needs shards-count".to_owned()),
        (Some(1), address) => Ok(Some(Shards::new(store.unwrap_or_default(), address))),
        (Some(count), _) => {
            Err(format!("shards-count must be 1, not {count}: a store can't spread over several shards"))
        }
    }
}

/// Cluster clients get an IPv6 address without its brackets.
fn split_address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_name = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let host = bracketed.filter(|host| host.parse::<std::net::Ipv6Addr>().is_ok()).or(is_name.then_some(host))?;
    Some((host.to_owned(), port.parse().ok().filter(|port| *port != 0)?))
}
