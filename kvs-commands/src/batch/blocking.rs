//! Runs one try of a blocking command whose client [takes turns](crate::turns) with those of other members.

use kvs_engine::Outcome;
use kvs_engine::database::stored_key;
use kvs_protocol::resp::Version;

use crate::command::Command;
use crate::draft::Draft;
use crate::encoding::to_outcome;
use crate::named_keys;
use crate::turns::{Line, Try};
use crate::value::{Blocked, Failure, Result, Value};
use crate::wait::Wait;

/// Clients take turns while the elements last for at most this many runs of the command. A longer queue has enough for
/// many waiters, which then need not wait for each other.
const FEW_RUNS: usize = 16;

/// What a command would take now.
struct Rehearsal {
    /// The stored keys that it would change.
    changed: Vec<Vec<u8>>,
    /// The wait that follows after the last element; `None` if there are more than a few.
    blocked: Option<Box<Blocked>>,
}

/// Runs the command, unless the client must yield.
pub(super) fn try_in_turn(command: &Command, this: Try, draft: &mut Draft, version: Version) -> Outcome {
    let turns = &draft.scripts.turns;
    let line_of = |key: &[u8]| Line::of(key, command.consumer_group());
    let lines_of = |keys: &[Vec<u8>]| keys.iter().map(|key| line_of(key)).collect::<Vec<_>>();
    let names = named_keys::find(command.row, &command.words()).unwrap_or_default();
    let is_contested =
        names.iter().any(|name| turns.has_older_waiter(this, line_of(&stored_key(command.database, name))));
    let mut sources = Vec::new();
    match is_contested.then(|| rehearse(command, draft)).flatten() {
        Some(Rehearsal { mut changed, blocked: Some(blocked) }) => {
            changed.retain(|key| blocked.keys.contains(key));
            sources = lines_of(&changed);
            if sources.iter().any(|line| turns.must_yield(this, *line)) {
                turns.wait(this, lines_of(&blocked.keys), blocked.timeout);
                return Wait::mark_as_yield(to_outcome(Ok(Value::Blocked(blocked)), version));
            }
        }
        Some(Rehearsal { changed, blocked: None }) => turns.dissolve(&lines_of(&changed)),
        None => {}
    }
    let result = command.run_naming_limits(draft);
    match &result {
        // A late round runs again, and must find the lines as they were.
        _ if kvs_engine::deadline::check().is_err() => {}
        Ok(Value::Blocked(blocked)) => turns.wait(this, lines_of(&blocked.keys), blocked.timeout),
        _ => turns.leave(this, &sources),
    }
    to_outcome(result, version)
}

/// Runs the command until it finds nothing, and undoes that. `None` if it finds nothing at once, or fails.
fn rehearse(command: &Command, draft: &mut Draft) -> Option<Rehearsal> {
    let mut rehearsal = None;
    // The error undoes all runs.
    let _: Result<()> = draft.atomically(|draft| {
        draft.taken = None;
        let (first, changed) = draft.listing_changes(|draft| command.run_on(draft))?;
        if !matches!(first, Value::Blocked(_)) {
            let blocked = (0..FEW_RUNS).map_while(|_| command.run_on(draft).ok()).find_map(|value| match value {
                Value::Blocked(blocked) => Some(blocked),
                _ => None,
            });
            kvs_engine::deadline::check()?;
            rehearsal = Some(Rehearsal { changed: changed.into_iter().map(|changed| changed.key).collect(), blocked });
        }
        Err(Failure::new(String::new()))
    });
    rehearsal
}
