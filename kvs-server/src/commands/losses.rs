//! Decides the result of a dump that is not whole: it fails, unless the user has accepted each loss with `--accept-loss`.

use std::collections::BTreeMap;
use std::io::Write as _;

use clap::ValueEnum;

use crate::error::ServerError;

/// What a dump may leave out. `kvs-client export` has the same names, except for `stream-entries`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Loss {
    /// The libraries of functions
    Functions,
    /// The held jobs of a queue with the prefix, or in an RDB file those of any queue
    HeldJobs,
    /// In an RDB file, the TTLs of hash fields
    FieldExpiry,
    /// In an RDB file, the stream entries whose encoding depends on the release of the target
    StreamEntries,
    /// All keys, because none has the prefix
    Empty,
}

/// The description of each kind of loss in a dump.
pub(super) type Losses = BTreeMap<Loss, String>;

/// The loss of a dump whose prefix no key has. Such a prefix is probably mistyped.
pub(super) fn unmatched(prefix: &[u8]) -> (Loss, String) {
    (Loss::Empty, format!("no key has the prefix '{}'", prefix.escape_ascii()))
}

/// Ends a dump that has written all that it can. Prints the accepted losses, and fails if there are others.
pub(super) fn conclude(found: Losses, accepted: &[Loss]) -> Result<(), ServerError> {
    let (allowed, refused): (Losses, Losses) = found.into_iter().partition(|(loss, _)| accepted.contains(loss));
    for description in allowed.values() {
        // If standard error is closed, the failure can't be reported.
        let _ = writeln!(std::io::stderr(), "kvs-server: {description}");
    }
    if refused.is_empty() {
        return Ok(());
    }

    let name = |loss: &Loss| loss.to_possible_value().expect("no value is hidden").get_name().to_owned();
    let loss = Vec::from_iter(refused.keys().map(name)).join(",");
    let description = Vec::from_iter(refused.into_values()).join("; ");
    Err(ServerError::IncompleteDump { description, loss })
}
