//! Runs one try of a blocking command. In a group, its client [takes turns](crate::turns) with those of other members.

use crate::result::CommandResult;
use kvs_engine::database::stored_key;
use kvs_protocol::resp::Version;

use crate::command::Command;
use crate::credit::JobStep;
use crate::draft::Draft;
use crate::encoding::encode_result;
use crate::holds::take;
use crate::named_keys;
use crate::turns::{Line, Try};
use crate::value::{Blocked, Failure, Result, Value};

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
pub(super) fn try_in_turn(command: &Command, this: Try, draft: &mut Draft, version: Version) -> CommandResult {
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
                return encode_result(Ok(Value::Blocked(blocked)), version).yielding();
            }
        }
        Some(Rehearsal { changed, blocked: None }) => turns.dissolve(&lines_of(&changed)),
        None => {}
    }
    let result = command.run_naming_limits(draft).or_else(|failure| wait_despite(failure, command, draft));
    let wait = match &result {
        Ok(Value::Blocked(blocked)) => Some((lines_of(&blocked.keys), blocked.timeout)),
        _ => None,
    };
    let result = take::finish(command, result, draft, version);
    match wait {
        // A late round runs again, and must find the lines as they were.
        _ if kvs_engine::deadline::check().is_err() => {}
        Some((lines, timeout)) => turns.wait(this, lines, timeout),
        None => turns.leave(this, &sources),
    }
    result
}

/// Lets a client wait on if its try has failed only because another client has given a key another type. As in Redis, a
/// consumer of a group gets the error, and so does a client for which one of the keys has elements.
pub(super) fn wait_despite(failure: Failure, command: &Command, draft: &mut Draft) -> Result<Value> {
    if !command.has_waited() || !failure.text.starts_with("WRONGTYPE ") || command.consumer_group().is_some() {
        return Err(failure);
    }
    let words = command.words();
    let mut sources = named_keys::find(command.row, &words).unwrap_or_default();
    // The second key of a move is its destination.
    if command.row.is_write() && command.row.access.job_step == Some(JobStep::Fetch) {
        sources.truncate(1);
    }

    for name in &sources {
        if draft.kind_of(command.database, name)? == Some(command.awaited_kind()) {
            return Err(failure);
        }
    }
    // The client's member has the timeout and its reply from the first try.
    let keys = sources.iter().map(|name| stored_key(command.database, name).into_owned()).collect();
    Ok(Blocked { keys, timeout: None, otherwise: Value::NilArray, retry_with: None, wakes_all: false }.into())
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_protocol::forwarded::Attempt;
    use kvs_protocol::forwarded::AttemptCause::{self, Sent, Woken};

    use super::*;
    use crate::testing::connection::{Connection, Route};
    use crate::testing::host::{Store, run_batch};
    use crate::{Batch, Request};

    /// The commands that push and take a job, for each kind of queue.
    const QUEUES: [(&str, &str); 3] = [
        ("LPUSH list JOB", "BRPOP list 0"),
        ("ZADD sorted 1 JOB", "BZPOPMIN sorted 0"),
        ("XADD stream * job JOB", "XREADGROUP GROUP workers worker COUNT 1 BLOCK 0 STREAMS stream >"),
    ];
    /// The members, in the order in which their workers begin to wait.
    const OLDEST_FIRST: [u64; 3] = [2, 3, 1];

    fn batch(store: &Store, line: &str) -> Batch {
        let request = Connection::new(store, Route::Direct).accept_line(line).request;
        let Request::Command(command) = request else { panic!("not a command: {line}") };
        Batch::of_command(command, Version::Two, Arc::clone(&store.scripts))
    }

    fn run(store: &Store, line: &str) {
        assert!(Batch::check(run_batch(&store.engine, batch(store, line)).unwrap()).is_ok(), "{line}");
    }

    /// Makes one try for the only worker of a member.
    fn gets_job(store: &Store, take: &str, member: u64, cause: AttemptCause) -> bool {
        let mut batch = batch(store, take);
        batch.set_client(member);
        batch.set_attempt(Attempt { member, cause });
        matches!(run_batch(&store.engine, batch).unwrap().into(), CommandResult::Reply(_))
    }

    fn store_with_workers(take: &str) -> Store {
        let store = Store::new();
        run(&store, "XGROUP CREATE stream workers $ MKSTREAM");
        for member in OLDEST_FIRST {
            assert!(!gets_job(&store, take, member, Sent));
        }
        store
    }

    #[test]
    fn single_jobs_go_round_although_the_same_worker_always_tries_first() {
        for (push, take) in QUEUES {
            let store = store_with_workers(take);
            for oldest in OLDEST_FIRST.repeat(3) {
                run(&store, push);
                assert_eq!((1..=3).find(|member| gets_job(&store, take, *member, Woken)), Some(oldest), "{take}");
                assert!(!gets_job(&store, take, oldest, Sent));
            }
        }
    }

    #[test]
    fn several_jobs_go_to_the_oldest_workers_although_the_newest_try_first() {
        for (push, take) in QUEUES {
            let store = store_with_workers(take);
            for job in ["a", "b", "c"] {
                run(&store, &push.replace("JOB", job));
            }

            for (place, oldest) in OLDEST_FIRST.iter().enumerate() {
                let taker = OLDEST_FIRST[place..].iter().rfind(|member| gets_job(&store, take, **member, Woken));
                assert_eq!(taker, Some(oldest), "{take}");
            }
        }
    }
}
