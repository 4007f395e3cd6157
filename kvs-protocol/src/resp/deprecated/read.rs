//! Converts the words of a command to a request.

use super::command::{CommandInfo, Kind};
use super::decoded::{
    DecodeResult, Decoded, Each, QUOTED_BYTES, What, ask, integer, invalid, local, lower, number, pattern, per_key,
    quoted, signed,
};
use super::reply::Reply;
use super::subcommands::{MEMORY, OBJECT};
use super::unsupported::Missing;
use super::{expiry, hello, scripts, unsupported, update};
use crate::error_code::ErrorCode;
use crate::limits::{MAX_BATCH_CHANGES, MAX_PAGE_ENTRIES};
use crate::pattern::Pattern;
use crate::request::{Action, Change, Condition, Verb};
use crate::resp::frame::Words;
use crate::resp::write::write_bulk;
use crate::response::WireError;

/// Default number of entries in a page of SCAN, as in Redis.
const DEFAULT_SCAN_COUNT: u32 = 10;

/// Decodes a command.
pub(super) fn command(mut words: Words<'_>, connection: u64) -> Decoded {
    let count = words.left();
    let Some(name) = words.next() else { return Decoded::Plain(What::Nothing) };
    let Some(command) = CommandInfo::find(name) else { return Decoded::Plain(unknown(name, words)) };
    if !command.accepts(count) {
        return Decoded::Plain(What::Refuse(wrong_count(command)));
    }
    let read = match command.kind {
        Kind::Get => ask(Verb::Get { key: words.owned() }, Reply::Value),
        Kind::GetDel => ask(Verb::Take { key: words.owned() }, Reply::Value),
        Kind::StrLen => ask(Verb::Length { key: words.owned() }, Reply::Number),
        Kind::Set => expiry::set(words),
        Kind::MSet | Kind::MSetNx if count.is_multiple_of(2) => Err(wrong_count(command)),
        Kind::MSet => pairs(words).and_then(|changes| ask(Verb::Batch(changes), Reply::Word("OK"))),
        Kind::MSetNx => pairs(words).and_then(update::set_all_missing),
        Kind::SetEx(clock) => expiry::set_with_time(clock, command.name, words),
        Kind::GetEx => expiry::get_with_time(words),
        Kind::Expire(clock) => expiry::expire(clock, command.name, words),
        Kind::Persist => expiry::persist(words),
        Kind::Ttl(clock) => expiry::time_to_live(clock, words),
        Kind::SetNx => update::set_if(Condition::Missing, words),
        Kind::GetSet => update::set_if(Condition::Always, words),
        Kind::Append => update::change(words.owned(), Action::Append { value: words.owned() }),
        Kind::Step(by) => update::change(words.owned(), Action::Add { by }),
        Kind::Add { subtracts } => update::add(subtracts, words),
        Kind::AddDecimal => update::add_decimal(words),
        Kind::GetRange => range(words),
        Kind::Type => ask(Verb::Exists { key: words.owned() }, Reply::Either("+string\r\n", "+none\r\n")),
        Kind::Keys => pattern(words.word()).and_then(|pattern| ask(Verb::Keys { pattern }, Reply::Keys)),
        Kind::RandomKey => any_key(),
        Kind::Object => object(words),
        Kind::Memory => memory(words),
        Kind::Multi => Ok(Decoded::Multi),
        Kind::Exec => Ok(Decoded::Exec),
        Kind::Discard => Ok(Decoded::Discard),
        Kind::Watch => ask(Verb::Watch { keys: words.map(<[u8]>::to_vec).collect() }, Reply::Word("OK")),
        Kind::Unwatch => ask(Verb::Unwatch, Reply::Word("OK")),
        Kind::Eval => scripts::eval(words),
        Kind::EvalSha => scripts::eval_sha(words),
        Kind::Script => scripts::script(words),
        Kind::MGet => per_key(Each::Get, &words),
        Kind::Exists => per_key(Each::Exists, &words),
        Kind::Del => per_key(Each::Remove, &words),
        Kind::DbSize => ask(Verb::Count, Reply::Number),
        Kind::FlushDb => flush(words),
        Kind::Scan => scan(words),
        Kind::Info => info(words),
        Kind::Ping if count > 2 => Err(wrong_count(command)),
        Kind::Ping => local(words.next().map_or(Reply::Word("PONG"), bulk)),
        Kind::Echo => local(bulk(words.word())),
        Kind::Quit => Ok(Decoded::Plain(What::Last(Verb::Ping, Reply::Word("OK")))),
        Kind::Hello => hello::hello(connection, words),
        Kind::Auth => hello::auth(words),
        Kind::Client => hello::client(connection, words),
        Kind::Select => hello::select(words),
        Kind::Reset => ask(Verb::Unwatch, Reply::Reset),
        Kind::Config => hello::config(words),
        Kind::Command => hello::command(words),
    };
    read.unwrap_or_else(|error| match error.code {
        ErrorCode::InvalidRequest => Decoded::InvalidArgument(error),
        _ => Decoded::Plain(What::Refuse(error)),
    })
}

fn bulk(bytes: &[u8]) -> Reply {
    let mut raw = Vec::new();
    write_bulk(&mut raw, bytes);
    Reply::Raw(raw)
}

/// Parses the key-value pairs of `MSET` and `MSETNX`.
fn pairs(mut words: Words<'_>) -> Result<Vec<Change>, WireError> {
    let pairs = words.left() / 2;
    if pairs > MAX_BATCH_CHANGES {
        let message = format!("MSET of {pairs} pairs is larger than the limit of {MAX_BATCH_CHANGES}");
        return Err(WireError::new(ErrorCode::TooLarge, message));
    }
    Ok((0..pairs).map(|_| Change::Set { key: words.owned(), value: words.owned() }).collect())
}

/// `GETRANGE key first last`.
fn range(mut words: Words<'_>) -> DecodeResult {
    ask(Verb::Get { key: words.owned() }, Reply::Range(integer(words.word())?, integer(words.word())?))
}

/// `RANDOMKEY`: picks a random key from the first page of a scan.
fn any_key() -> DecodeResult {
    let (prefix, limit) = (Vec::new(), Some(DEFAULT_SCAN_COUNT));
    ask(Verb::Scan { prefix, cursor: None, limit, values: false, numbered: true }, Reply::AnyKey)
}

/// `OBJECT ENCODING key`.
fn object(mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.word();
    match (lower(subcommand).as_str(), words.left()) {
        ("encoding", 1) => ask(Verb::Exists { key: words.owned() }, Reply::Either("$3\r\nraw\r\n", "_\r\n")),
        _ => OBJECT.help_or_refuse(subcommand, &words),
    }
}

/// `MEMORY USAGE key [SAMPLES count]`: the length of the value.
fn memory(mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.word();
    match (lower(subcommand).as_str(), words.left()) {
        ("usage", 1 | 3) => ask(Verb::Length { key: words.owned() }, Reply::Size),
        _ => MEMORY.help_or_refuse(subcommand, &words),
    }
}

fn flush(mut words: Words<'_>) -> DecodeResult {
    match (words.next().map(lower).as_deref(), words.left()) {
        (None | Some("sync" | "async"), 0) => ask(Verb::Clear { prefix: Vec::new() }, Reply::Word("OK")),
        _ => Err(invalid("syntax error")),
    }
}

fn info(words: Words<'_>) -> DecodeResult {
    let sections: Vec<String> = words.map(lower).collect();
    if sections == ["keyspace"] {
        // If the client requests only `keyspace`, run `count` instead of `info`, because `info` omits the number of
        // keys if the engine is slow to count them.
        return ask(Verb::Count, Reply::Keyspace);
    }
    ask(Verb::Info { section: None }, Reply::Info { sections })
}

fn scan(mut words: Words<'_>) -> DecodeResult {
    let cursor: u64 = number(words.word()).ok_or_else(|| invalid("invalid cursor"))?;
    let (mut filter, mut limit, mut shows) = (None, DEFAULT_SCAN_COUNT, true);
    while let Some(option) = words.next() {
        let value = words.next().ok_or_else(|| invalid("syntax error"))?;
        match lower(option).as_str() {
            "match" => filter = Some(pattern(value)?),
            "count" => match signed(value)? {
                ..1 => return Err(invalid("syntax error; COUNT is at least 1")),
                count => limit = u32::try_from(count).unwrap_or(MAX_PAGE_ENTRIES).min(MAX_PAGE_ENTRIES),
            },
            // Every value has the Redis type `string`, so any other `TYPE` filter matches no key.
            "type" => shows = value.eq_ignore_ascii_case(b"string"),
            _ => return Err(invalid("syntax error")),
        }
    }
    let prefix = filter.as_ref().map(Pattern::prefix).unwrap_or_default();
    let cursor = (cursor != 0).then(|| cursor.to_string());
    let verb = Verb::Scan { prefix, cursor, limit: Some(limit), values: false, numbered: true };
    ask(verb, Reply::Page { pattern: filter, shows })
}

fn wrong_count(command: &CommandInfo) -> WireError {
    invalid(format!("wrong number of arguments for '{}' command", command.name))
}

/// The error for an unknown command, in the wording of Redis. It quotes the beginning of the command, and suggests an
/// alternative if there is one.
fn unknown(name: &[u8], words: Words<'_>) -> What {
    let mut message = format!("unknown command '{}', with args beginning with:", quoted(name));
    for word in words {
        if message.len() > 2 * QUOTED_BYTES {
            break;
        }
        message += &format!(" '{}'", quoted(word));
    }
    let error = |message| WireError::new(ErrorCode::UnknownVerb, message);
    match unsupported::find(name) {
        Some((name, advice)) => What::Unsupported(Missing::command(name), error(format!("{message}; {advice}"))),
        None => What::Refuse(error(message)),
    }
}
