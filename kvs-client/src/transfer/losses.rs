//! Decides the result of a copy that is not whole: it fails, unless the user has accepted each loss with `--accept-loss`.

use std::collections::BTreeSet;

use clap::ValueEnum as _;

use crate::arguments::Loss;
use crate::connection::redis::Redis;
use crate::connection::scan::no_wildcard;
use crate::error::Error;
use crate::escape::excerpt;
use crate::output::print_info;

/// A loss, and its description.
pub(super) type Finding = (Loss, String);

/// Returns the descriptions of the losses if all of them are accepted.
pub(super) fn accept(accepted: &[Loss], found: impl IntoIterator<Item = Finding>) -> Result<Vec<String>, Error> {
    let (allowed, refused): (Vec<_>, Vec<_>) = found.into_iter().partition(|(loss, _)| accepted.contains(loss));
    if refused.is_empty() {
        return Ok(allowed.into_iter().map(|(_, text)| text).collect());
    }

    let name = |loss: &Loss| loss.to_possible_value().expect("no value is hidden").get_name().to_owned();
    let names = Vec::from_iter(BTreeSet::from_iter(refused.iter().map(|(loss, _)| name(loss))));
    let texts = Vec::from_iter(refused.into_iter().map(|(_, text)| text));
    Err(Error::Condition(format!("{}; to succeed anyway, add --accept-loss {}", texts.join("; "), names.join(","))))
}

/// Ends a copy that has written all that it can, and prints the accepted losses. `outcome` begins the error.
pub(super) fn conclude(outcome: &str, accepted: &[Loss], found: Vec<Finding>) -> Result<(), Error> {
    let texts = accept(accepted, found).map_err(|error| Error::Condition(format!("{outcome}: {error}")))?;
    for text in texts {
        print_info(&text);
    }
    Ok(())
}

/// The loss, if Redis has evicted keys since the first connection.
pub(super) fn evicted(redis: &Redis) -> Option<Finding> {
    let count = Some(redis.evicted()).filter(|count| *count > 0)?;
    Some((Loss::Evicted, format!("Redis has evicted {count} keys meanwhile, because its maxmemory is too low")))
}

/// Refuses a copy whose prefix matches no key, unless the user has accepted an empty copy.
pub(super) fn accept_unmatched(accepted: &[Loss], prefix: &[u8]) -> Result<(), Error> {
    if prefix.contains(&b'*') {
        return Err(no_wildcard(prefix));
    }
    let text = format!("no key has the prefix '{}'", excerpt(prefix));
    conclude("nothing was copied", accepted, vec![(Loss::Empty, text)])
}

/// The number of keys in a database that only the target of a copy has, and the first of them.
#[derive(Default)]
pub(super) struct ExtraKeys {
    count: usize,
    first: Option<String>,
}

impl ExtraKeys {
    pub(super) fn add(&mut self, keys: &[Vec<u8>]) {
        self.count += keys.len();
        self.first = self.first.take().or_else(|| keys.first().map(|key| excerpt(key)));
    }

    /// `None` without such keys.
    pub(super) fn describe(self, database: u32) -> Option<String> {
        self.first.map(|key| format!("{} in database {database}, such as '{key}'", self.count))
    }
}
