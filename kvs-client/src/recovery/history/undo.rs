//! Prints the `restore` commands that undo the changes in a history.
//!
//! Invariant: no command loses a write that is newer than the changes that it undoes. A key with such writes is left
//! alone, or its old value is restored beside it.

use kvs_objects::archive::changes::{Burst, Event, Line};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::shell::quoted;

use crate::arguments::HistoryQuery;
use crate::output::print_info;

/// The flags that put the old keys in place of the present ones, and beside them.
const IN_PLACE: &str = "--replace";
const BESIDE: &str = "--as restored:";

/// A command that undoes the changes between two times.
struct Undo {
    title: String,
    first_ms: u64,
    last_ms: u64,
    flags: &'static str,
}

impl Undo {
    fn beside(self) -> Self {
        Self { title: format!("{}, beside the newer data", self.title), flags: BESIDE, ..self }
    }
}

/// Prints the commands for the `changes` of a history. `restore` is the start of each command.
pub(super) fn print(changes: &[Line], query: &HistoryQuery, (restore, database): (&str, u8), zone: &Zone) {
    let undos = if query.key.is_some() { of_key(changes) } else { of_prefix(changes) };
    if undos.is_empty() {
        return;
    }
    let mut command = format!("{restore} --db {database}");
    command.extend(query.key.as_ref().map(|key| format!(" --key={}", quoted(key.as_encoded_bytes()))));
    let prefix = query.prefix.as_ref().filter(|prefix| !prefix.is_empty());
    command.extend(prefix.map(|prefix| format!(" --prefix={}", quoted(prefix.as_encoded_bytes()))));
    command.extend(query.from_store.as_ref().map(|store| format!(" --from-store {}", quoted(store.as_bytes()))));

    print_info(
        "to undo a mistake, run one of these commands, with the flags that reach your store; for several lines, take \
         --until of the first and --changed-until of the last:",
    );
    for Undo { title, first_ms, last_ms, flags } in &undos {
        let [before, last] = [first_ms.saturating_sub(1), *last_ms].map(|at| zone.exact(at));
        print_info(&format!("{title}: {command} --until {before} --changed-until {last} {flags}"));
    }
    if undos.iter().any(|undo| undo.flags == BESIDE) {
        print_info(&format!("after {BESIDE}, merge the old data yourself, as in docs/backup.md#a-sidekiq-queue"));
    }
}

/// Of the many changes of one key, undoes its last removal, and its last write after that.
fn of_key(changes: &[Line]) -> Vec<Undo> {
    let removal = changes.iter().rposition(|line| matches!(line.event, Event::Removed | Event::Evicted));
    let write = changes.iter().rposition(|line| matches!(line.event, Event::Changed(_) | Event::Written(_)));
    let chosen = removal.into_iter().chain(write.filter(|_| write > removal));

    let undo = |index: usize| {
        let Line { at_ms, event } = &changes[index];
        let title = match event {
            Event::Changed(_) => "the last write",
            Event::Written(_) => "the last write, if the key existed before it",
            _ => "the last removal",
        };
        let undo = Undo { title: title.to_owned(), first_ms: *at_ms, last_ms: *at_ms, flags: IN_PLACE };
        if index + 1 == changes.len() { undo } else { undo.beside() }
    };
    chosen.filter(|index| changes[..*index].last().is_none_or(|before| !has_expired(before))).map(undo).collect()
}

/// Whether the value that a line has written can't be restored, because its TTL has ended.
fn has_expired(line: &Line) -> bool {
    let (Event::Created(state) | Event::Changed(state) | Event::Written(state)) = &line.event else { return false };
    state.expires_at_ms.is_some_and(|at_ms| at_ms <= time::now())
}

/// Undoes each line of writes or removals, and all of them together.
fn of_prefix(changes: &[Line]) -> Vec<Undo> {
    let bursts = Vec::from_iter(changes.iter().filter_map(|line| match &line.event {
        Event::Keys(burst) if matches!(burst.change.as_str(), "written" | "removed") => Some((line.at_ms, burst)),
        _ => None,
    }));

    let mut undos = Vec::new();
    for &(first_ms, burst) in &bursts {
        let title = format!("{} {}", burst.count, burst.change);
        let undo = || Undo { title: title.clone(), first_ms, last_ms: burst.until_ms, flags: IN_PLACE };
        let has_later_writes = bursts.iter().any(|(_, other)| may_follow(other, burst));
        if !has_later_writes || burst.count > 1 {
            undos.push(undo());
        }
        // In place, a key with later writes is left alone. That restores nothing of a queue that was used again.
        if has_later_writes && (burst.count == 1 || burst.change == "removed") {
            undos.push(undo().beside());
        }
    }
    if let [(first_ms, _), _, ..] = bursts[..] {
        let last_ms = bursts.iter().map(|(_, burst)| burst.until_ms).fold(first_ms, u64::max);
        undos.push(Undo { title: "all these lines".to_owned(), first_ms, last_ms, flags: IN_PLACE });
    }
    undos
}

/// Whether `later` may have changed a key of `burst` after it.
fn may_follow(later: &Burst, burst: &Burst) -> bool {
    let may_share_keys = later.prefix.starts_with(&burst.prefix) || burst.prefix.starts_with(&later.prefix);
    later.until_ms > burst.until_ms && may_share_keys
}
