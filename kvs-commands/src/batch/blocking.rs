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

/// Runs the command, unless the client must yield.
pub(super) fn try_in_turn(command: &Command, this: Try, draft: &mut Draft, version: Version) -> Outcome {
    let turns = &draft.scripts.turns;
    let line_of = |key: &[u8]| Line::of(key, command.consumer_group());
    let lines_of = |keys: &[Vec<u8>]| keys.iter().map(|key| line_of(key)).collect::<Vec<_>>();
    let names = named_keys::find(command.row, &command.words()).unwrap_or_default();
    let is_contested =
        names.iter().any(|name| turns.has_older_waiter(this, line_of(&stored_key(command.database, name))));
    let mut emptied = Vec::new();
    if is_contested && let Some((blocked, keys)) = rehearse(command, draft) {
        emptied = lines_of(&keys);
        if emptied.iter().any(|line| turns.must_yield(this, *line)) {
            turns.wait(this, lines_of(&blocked.keys), blocked.timeout);
            return Wait::mark_as_yield(to_outcome(Ok(Value::Blocked(blocked)), version));
        }
    }
    let result = command.run_naming_limits(draft);
    match &result {
        // A late round runs again, and must find the lines as they were.
        _ if kvs_engine::deadline::check().is_err() => {}
        Ok(Value::Blocked(blocked)) => turns.wait(this, lines_of(&blocked.keys), blocked.timeout),
        _ => turns.leave(this, &emptied),
    }
    to_outcome(result, version)
}

/// Runs the command twice, and undoes that. If only the first run finds something, it takes the last elements. The result
/// then has the wait of the second run, and the keys that the elements come from.
fn rehearse(command: &Command, draft: &mut Draft) -> Option<(Box<Blocked>, Vec<Vec<u8>>)> {
    let mut found = None;
    // The error undoes both runs.
    let _: Result<()> = draft.atomically(|draft| {
        draft.taken = None;
        let (first, changed) = draft.listing_changes(|draft| command.run_on(draft))?;
        if !matches!(first, Value::Blocked(_))
            && let Value::Blocked(blocked) = command.run_on(draft)?
        {
            let keys =
                changed.into_iter().map(|changed| changed.key).filter(|key| blocked.keys.contains(key)).collect();
            found = Some((blocked, keys));
        }
        Err(Failure::new(String::new()))
    });
    found
}
