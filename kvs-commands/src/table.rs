//! Holds the table of all commands, and finds the row for the words of a command. Each file of `table/` has a family
//! of commands, with their rows at the top.

mod all_keys;
mod bit_fields;
mod bits;
mod clients;
mod cluster;
mod collections;
mod connection;
mod counters;
mod dump;
mod expiry;
mod field_expiry;
mod field_options;
pub(crate) mod flushes;
mod functions;
mod hashes;
mod info;
mod introspection;
pub(crate) mod keys;
mod list_pops;
pub(crate) mod listing;
mod lists;
pub(crate) mod messages;
mod numbers;
mod other_clients;
mod place_search;
mod places;
mod random_key;
mod range;
pub(crate) mod scripts;
mod server;
mod set_options;
mod sets;
mod sort;
mod sorted_set_algebra;
mod sorted_set_ranges;
mod sorted_sets;
mod stream_claims;
mod stream_groups;
mod stream_info;
mod streams;
mod strings;
mod subsequence;
mod time;
mod tracking;
pub(crate) mod transactions;
mod unsupported;

use std::sync::LazyLock;

use kvs_protocol::ErrorCode;
use kvs_protocol::limits::MAX_TRANSACTION_KEYS;
use kvs_protocol::monitor::HIDDEN;

use crate::args::{QUOTED_BYTES, WordList, quoted};
use crate::limits::MAX_OPTIONS;
use crate::row::{Family, Row};
use crate::statistics::CommandId;
use crate::value::Failure;

/// The families, each with its group in Redis.
pub(crate) const FAMILIES: &[Family] = &[
    ("string", strings::ROWS),
    ("string", numbers::ROWS),
    ("string", subsequence::ROWS),
    ("bitmap", bits::ROWS),
    ("bitmap", bit_fields::ROWS),
    ("hash", hashes::ROWS),
    ("hash", field_expiry::ROWS),
    ("list", lists::ROWS),
    ("list", list_pops::ROWS),
    ("set", sets::ROWS),
    ("sorted-set", sorted_sets::ROWS),
    ("sorted-set", sorted_set_ranges::ROWS),
    ("sorted-set", sorted_set_algebra::ROWS),
    ("geo", places::ROWS),
    ("geo", place_search::ROWS),
    ("stream", streams::ROWS),
    ("stream", stream_groups::ROWS),
    ("stream", stream_claims::ROWS),
    ("stream", stream_info::ROWS),
    ("hyperloglog", counters::ROWS),
    ("generic", sort::ROWS),
    ("generic", keys::ROWS),
    ("generic", dump::ROWS),
    ("generic", expiry::ROWS),
    ("generic", all_keys::ROWS),
    ("pubsub", messages::ROWS),
    ("transactions", transactions::ROWS),
    ("scripting", scripts::ROWS),
    ("scripting", functions::ROWS),
    ("connection", connection::ROWS),
    ("connection", clients::ROWS),
    ("cluster", cluster::ROWS),
    ("server", info::ROWS),
    ("server", introspection::ROWS),
    ("server", server::ROWS),
];

/// The rows, sorted by the [`start_of`] their names.
static SORTED: LazyLock<Vec<(u64, &Row)>> = LazyLock::new(|| {
    let mut sorted: Vec<_> = rows().map(|row| (start_of(row.name.as_bytes()), row)).collect();
    sorted.sort_by_key(|(start, _)| *start);
    sorted
});

/// Why the words are not a command of the table.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) failure: Failure,
    /// The name of the command, if Redis has it and this server does not.
    pub(crate) unsupported: Option<&'static str>,
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self { failure, unsupported: None }
    }
}

/// All commands, without their subcommands.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    FAMILIES.iter().flat_map(|(_, rows)| *rows)
}

/// The names of all commands and subcommands.
pub fn names() -> impl Iterator<Item = &'static str> {
    rows().flat_map(|row| row.subcommands.iter().chain([row])).map(|row| row.name)
}

/// The name of a command, for an error.
pub(crate) fn name_of(command: CommandId) -> &'static str {
    let mut all = rows().flat_map(|row| row.subcommands.iter().chain([row]));
    all.find(|row| row.id == command).map_or("", |row| row.name)
}

/// The row with this name, at compile time.
pub(crate) const fn named(name: &str) -> &'static Row {
    let (mut family, mut row) = (0, 0);
    loop {
        let rows = FAMILIES[family].1;
        if row == rows.len() {
            (family, row) = (family + 1, 0);
        } else if rows[row].name.as_bytes().eq_ignore_ascii_case(name.as_bytes()) {
            return &rows[row];
        } else {
            row += 1;
        }
    }
}

/// Finds the row of a command, and checks its number of words. There must be at least one word.
pub(crate) fn find(words: &[&[u8]]) -> Result<&'static Row, Refusal> {
    let mut row = by_name(words[0]).ok_or_else(|| unknown(words))?;
    if let (false, Some(name)) = (row.subcommands.is_empty(), words.get(1)) {
        match row.subcommands.iter().find(|row| name.eq_ignore_ascii_case(row.own_name().as_bytes())) {
            Some(subcommand) if server::sets_other_setting(subcommand, words) => {
                return Err(unknown_subcommand(row, name));
            }
            Some(subcommand) => row = subcommand,
            None if !name.eq_ignore_ascii_case(b"help") => return Err(unknown_subcommand(row, name)),
            None if words.len() > 2 => return Err(Failure::wrong_count(&format!("{}|help", row.name)).into()),
            None => {}
        }
    }
    match words.len() {
        count if row.is_per_key && count - 1 > MAX_TRANSACTION_KEYS => {
            Err(Failure::too_many(row.name, MAX_TRANSACTION_KEYS, "keys").into())
        }
        count if row.accepts(count) => Ok(row),
        count if count > MAX_OPTIONS && row.arity < 0 => Err(Failure::too_many(row.name, MAX_OPTIONS, "words").into()),
        _ => Err(Failure::wrong_count(row.name).into()),
    }
}

/// The words of a command as `MONITOR` shows them. Any argument of an invalid command may be a secret too, and so may
/// a name that Redis does not have. There must be at least one word.
pub(crate) fn without_secrets<'a>(words: &[&'a [u8]]) -> WordList<'a> {
    if find(words).is_ok_and(|row| !row.has_secrets) {
        return words.into();
    }
    if by_name(words[0]).is_none() && unsupported::find(words[0]).is_none() {
        return [HIDDEN][..].into();
    }

    let subcommands = by_name(words[0]).map_or(&[][..], |row| row.subcommands);
    let is_subcommand =
        |name: &&[u8]| subcommands.iter().any(|row| name.eq_ignore_ascii_case(row.own_name().as_bytes()));
    let (names, arguments) = words.split_at(if words.get(1).is_some_and(is_subcommand) { 2 } else { 1 });
    names.iter().copied().chain((!arguments.is_empty()).then_some(HIDDEN)).collect()
}

fn by_name(name: &[u8]) -> Option<&'static Row> {
    let wanted = start_of(name);
    let similar = SORTED[SORTED.partition_point(|(start, _)| *start < wanted)..].iter();
    let mut similar = similar.take_while(|(start, _)| *start == wanted).map(|(_, row)| *row);

    // The start covers a short name completely.
    let is_short = name.len() <= size_of::<u64>();
    similar.find(|row| row.name.len() == name.len() && (is_short || name.eq_ignore_ascii_case(row.name.as_bytes())))
}

/// The first eight bytes of a name in lower case, as a number. Comparing these reads no row.
fn start_of(name: &[u8]) -> u64 {
    name.iter().take(8).fold(0, |start, byte| start << 8 | u64::from(byte.to_ascii_lowercase()))
}

/// The unsupported commands whose arguments may be passwords.
const WITH_PASSWORDS: [&str; 3] = ["acl", "migrate", "sentinel"];

/// The error for an unknown command, in the wording of Redis. It quotes the beginning of the command, and suggests an
/// alternative if there is one.
fn unknown(words: &[&[u8]]) -> Refusal {
    let mut text = format!("ERR unknown command '{}', with args beginning with:", quoted(words[0]));
    let has_passwords = WITH_PASSWORDS.iter().any(|name| words[0].eq_ignore_ascii_case(name.as_bytes()));
    for word in &words[1..] {
        if has_passwords || text.len() > 2 * QUOTED_BYTES {
            break;
        }
        text += &format!(" '{}'", quoted(word));
    }
    let (unsupported, advice) = unsupported::find(words[0]).unzip();
    text.extend(advice.map(|advice| format!("; {advice}")));
    Refusal { failure: Failure { code: ErrorCode::UnknownVerb, text }, unsupported }
}

fn unknown_subcommand(parent: &Row, name: &[u8]) -> Refusal {
    let (name, command) = (quoted(name), parent.name);
    let mut text = format!("ERR unknown subcommand '{name}'. Try {} HELP.", command.to_ascii_uppercase());
    let (unsupported, advice) = unsupported::find_subcommand(&format!("{command} {name}")).unzip();
    text.extend(advice.map(|advice| format!(" {advice}")));
    Refusal { failure: Failure::new(text), unsupported }
}
