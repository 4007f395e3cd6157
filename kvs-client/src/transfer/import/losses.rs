//! Describes what a copy from Redis loses, and fails unless the user has accepted it with `--accept-loss`.

use std::collections::BTreeMap;

use clap::ValueEnum as _;

use crate::arguments::Loss;
use crate::connection::redis::{Info, Redis};
use crate::error::Error;
use crate::escape::excerpt;

/// A loss, and its description.
pub(super) type Finding = (Loss, String);

/// Returns the descriptions of the losses if all of them are accepted.
pub(super) fn accept(accepted: &[Loss], found: impl IntoIterator<Item = Finding>) -> Result<Vec<String>, Error> {
    let (allowed, refused): (Vec<_>, Vec<_>) = found.into_iter().partition(|(loss, _)| accepted.contains(loss));
    if refused.is_empty() {
        return Ok(allowed.into_iter().map(|(_, text)| text).collect());
    }
    let name = |loss: Loss| loss.to_possible_value().expect("no value is hidden").get_name().to_owned();
    let (mut names, texts): (Vec<_>, Vec<_>) = refused.into_iter().map(|(loss, text)| (name(loss), text)).unzip();
    names.dedup();
    Err(Error::Condition(format!("{}; fix that, or add --accept-loss {}", texts.join("; "), names.join(","))))
}

pub(super) fn evicted(redis: &Redis) -> Option<Finding> {
    let count = Some(redis.evicted()).filter(|count| *count > 0)?;
    Some((Loss::Evicted, format!("Redis has evicted {count} keys meanwhile, because its maxmemory is too low")))
}

pub(super) fn field_expiry(info: &Info, routes: &[(u32, u8)]) -> Option<Finding> {
    let count: u64 = routes.iter().map(|(from, _)| info.hashes_with_times(*from)).sum();
    let text = format!(
        "{count} hashes in Redis have fields that expire; in the store, these fields stay, unless all its members are \
         upgraded and running"
    );
    (count > 0).then_some((Loss::FieldExpiry, text))
}

/// Describes keys that were left out, each with its type, as in `2 hash (such as 'a'), 1 list (such as 'b')`.
pub(super) fn keys<'a>(left_out: impl Iterator<Item = (&'a Vec<u8>, &'a String)>, cause: &str) -> Option<Finding> {
    let (mut kinds, mut count) = (BTreeMap::new(), 0_u64);
    for (key, kind) in left_out {
        kinds.entry(kind).or_insert((0_u64, key)).0 += 1;
        count += 1;
    }
    let kinds: Vec<_> =
        kinds.iter().map(|(kind, (count, key))| format!("{count} {kind} (such as '{}')", excerpt(key))).collect();
    (count > 0).then(|| (Loss::Keys, format!("{count} keys were not copied{cause}: {}", kinds.join(", "))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::redis::Reply;

    #[test]
    fn expiring_fields_count_only_in_the_copied_databases() {
        let text = b"db0:keys=1,subexpiry=0\r\ndb1:keys=2,subexpiry=2\r\ndb10:keys=3,keys_with_volatile_items=3\r\n";
        let info = Info::of(&[Reply::Bytes(text.to_vec())]);
        assert_eq!(field_expiry(&info, &[(0, 1)]), None);
        let error = accept(&[Loss::Keys], field_expiry(&info, &[(1, 1), (10, 10)])).unwrap_err().to_string();
        assert!(error.starts_with("5 hashes") && error.ends_with("--accept-loss field-expiry"), "{error}");
    }
}
