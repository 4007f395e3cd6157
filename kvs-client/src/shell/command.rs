//! Runs `check` and the commands that read or change keys. Each command sends its requests and prints the results.

mod busiest;
mod change;
mod grouping;
mod largest;
mod prefixes;
mod redis;

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kvs_protocol::limits::MAX_BATCH_CHANGES;
use kvs_protocol::secrets::shown;
use kvs_protocol::shards::slot_of;
use kvs_protocol::{Answer, BatchInput, Change, ErrorCode, Verb, WireError};
use serde_json::json;

use crate::arguments::{DataCommand, ScanFlags};
use crate::connection::databases;
use crate::connection::scan::{Scan, SeenStrings};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::input::{self, Argument, Input};
use crate::output::{self, Output, about, print_info};
use crate::shell::status;
use crate::shell::watch;
use crate::transfer::collection::StoreEndpoint;

/// Runs one of the commands that are also available at the prompt.
pub(crate) async fn run(
    command: DataCommand,
    session: &mut Router,
    mut input: Input,
    output: Output,
) -> Result<(), Error> {
    session.set_request_id(matches!(command, DataCommand::Status { .. }).then_some(status::REQUEST_ID));

    match command {
        DataCommand::Set { key, value, file, literal, options } => {
            let argument = file.map_or_else(|| Argument::Text(value.unwrap_or_default()), Argument::File);
            let value = input::value(argument, literal, &mut input).await?;
            change::set(session, key.into_vec(), value, &options, output).await
        }
        DataCommand::Get { key } => output.value(key.as_bytes(), get(session, key.as_bytes()).await?.as_deref()),
        DataCommand::Rm { keys, if_value } => change::remove_all(session, keys, if_value, &input, output).await,
        DataCommand::Expire { key, expiry } => change::expire(session, key.into_vec(), expiry, output).await,
        DataCommand::Ttl { key } => change::ttl(session, key.into_vec(), output).await,
        DataCommand::Add { key, by } => change::add(session, key.into_vec(), by, output).await,
        DataCommand::Clear { prefix, all, yes } => {
            change::clear(session, change::prefix_to_clear(prefix, all)?, yes, output).await
        }
        DataCommand::Exists { key } => exists(session, key.into_vec(), output).await,
        DataCommand::Scan(flags) => scan(session, flags, output).await,
        DataCommand::Keys(flags) => {
            scan(session, ScanFlags { prefix: prefix_of(flags.prefix)?, ..flags }, output).await
        }
        DataCommand::Count { prefix } => {
            let count = Scan::new(session.database, prefix.into_vec(), false).count(session).await?;
            output.report(&count.to_string(), &json!({ "count": count }))
        }
        DataCommand::Largest { prefix, limit, by_prefix: true, sample } => {
            prefixes::run(session, &prefix.into_vec(), limit, sample, output).await
        }
        DataCommand::Largest { prefix, limit, .. } => largest::run(session, prefix.into_vec(), limit, output).await,
        DataCommand::Busiest { seconds, limit } => busiest::run(session, seconds, limit, output).await,
        DataCommand::Redis { words } => {
            redis::run(session, &words.into_iter().map(OsString::into_vec).collect::<Vec<_>>(), output).await
        }
        DataCommand::Watch(flags) => watch::run(session, flags, output).await,
        DataCommand::Batch { changes, literal } => {
            let changes = match changes.0.is_empty() {
                true => changes_of_input(input).await?,
                false => changes_of_words(changes.0, literal, input).await?,
            };
            let count = changes.len();
            if session.call(Verb::Batch(changes)).await? == Answer::Bool(false) {
                return Err(Error::Condition("nothing was changed: a condition of the batch does not hold".to_owned()));
            }
            output.done(&json!({ "changes": count }))
        }
        DataCommand::Status { slow: true, .. } => status::slow(session, output).await,
        DataCommand::Status { watch: false, .. } => status::run(session, output).await,
        DataCommand::Status { watch: true, every, count, .. } => {
            status::watch(session, output, Duration::from_secs(every.into()), count).await
        }
    }
}

/// Fails if the last command has left a transaction open, which ends with the connection.
pub(crate) fn check_no_transaction(session: &Router) -> Result<(), Error> {
    if !session.is_in_transaction() {
        return Ok(());
    }
    let advice = "pass all lines from MULTI to EXEC to one `kvs-client repl`";
    Err(Error::Condition(format!("the transaction did not run, because MULTI has no EXEC; {advice}")))
}

async fn get(session: &mut Router, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    match session.call(Verb::Get { key: key.to_vec() }).await {
        Ok(Answer::Null) => Ok(None),
        Ok(Answer::Bytes(value)) => Ok(Some(value)),
        Ok(_) => Err(session.unexpected("get")),
        Err(Error::Refused { place, error }) if error.code == ErrorCode::WrongValue => {
            let message = describe_collection(session, key).await.unwrap_or(error.message);
            Err(Error::Refused { place, error: WireError { message, ..error } })
        }
        Err(error) => Err(error),
    }
}

/// Says which type a collection has, and how to read it. The server's own message does not name the type.
async fn describe_collection(session: &mut Router, key: &[u8]) -> Option<String> {
    let database = session.database;
    let kind = StoreEndpoint::new(session).kinds(session, database, &[key.to_vec()]).await.ok()?.pop()??;
    Some(format!(
        "'{}' is a {}, not a string; read it with `kvs-client export --prefix KEY`, or with `kvs-client redis {}`",
        escape::excerpt(key),
        kind.name(),
        kind.reading_command()
    ))
}

async fn exists(session: &mut Router, key: Vec<u8>, output: Output) -> Result<(), Error> {
    let Answer::Bool(exists) = session.call(Verb::Exists { key: key.clone() }).await? else {
        return Err(session.unexpected("exists"));
    };
    output.report(&exists.to_string(), &about(&key, "exists", exists))?;
    if exists { Ok(()) } else { Err(Error::Reported(1)) }
}

/// The prefix that a pattern of `keys` stands for.
fn prefix_of(pattern: OsString) -> Result<OsString, Error> {
    let prefix = pattern.as_bytes().strip_suffix(b"*").unwrap_or(pattern.as_bytes());
    if prefix.iter().any(|byte| matches!(byte, b'*' | b'?' | b'[')) {
        let advice = "use `redis KEYS` for a pattern, grep on the output, or `scan` for a prefix with these characters";
        return Err(Error::Usage(format!("'{}' has a wildcard other than a final `*`; {advice}", pattern.display())));
    }
    Ok(OsString::from_vec(prefix.to_vec()))
}

async fn scan(session: &mut Router, flags: ScanFlags, output: Output) -> Result<(), Error> {
    let (prefix, mut strings) = (flags.prefix.into_vec(), SeenStrings::default());
    let mut scan = Scan::new(session.database, prefix.clone(), flags.values);
    let (mut left, mut escaped) = (flags.limit.unwrap_or(u64::MAX), None);
    while left > 0
        && let Some(page) = scan.next_page(session, left).await?
    {
        if flags.values {
            strings.add(&page);
        }
        let mut text = Vec::new();
        for entry in page.iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
            output.entry(&mut text, entry);
            left -= 1;
            if output == Output::Text && escaped.is_none() {
                let is_escaped = |bytes: &&Vec<u8>| escape::bytes(bytes).as_bytes() != *bytes;
                escaped =
                    std::iter::once(&entry.key).chain(&entry.value).find(is_escaped).map(|bytes| escape::bytes(bytes));
            }
        }
        output::write(&[&text])?;
    }
    if prefix == b"0" && left == flags.limit.unwrap_or(u64::MAX) {
        print_info("no key begins with 0; `scan` takes a prefix, and `redis SCAN 0` takes a cursor");
    }
    if let Some(first) = escaped.map(|text| escape::excerpt(text.as_bytes())) {
        print_info(&format!(
            "backslashes and unprintable bytes are shown escaped, as in {first}; `-o json` prints exact keys and values"
        ));
    }
    if flags.values && left > 0 { mention_collections(session, prefix, strings).await } else { Ok(()) }
}

/// Prints a notice if a scan with values has left out a collection.
async fn mention_collections(session: &mut Router, prefix: Vec<u8>, mut strings: SeenStrings) -> Result<(), Error> {
    let database = session.database;
    let mut scan = Scan::new(database, prefix, false);
    while let Some(page) = scan.next_page(session, u64::MAX).await? {
        if let Some(key) = databases::find_collection(session, database, &strings.others(page)).await? {
            let key = escape::excerpt(key);
            print_info(&format!("--values leaves out collections, such as '{key}'; `kvs-client export` prints them"));
            break;
        }
    }
    Ok(())
}

/// Parses the changes of `set KEY VALUE rm KEY ...`, and reads each value as the command `set` does.
async fn changes_of_words(words: Vec<Argument>, literal: bool, mut input: Input) -> Result<Vec<Change>, Error> {
    let text = |word| match word {
        Argument::Text(text) => Ok(text),
        Argument::File(_) => Err(Error::Usage("batch: --file FILE can stand only in place of a VALUE".into())),
    };
    let mut words = words.into_iter();
    let mut changes = Vec::new();
    while let Some(verb) = words.next() {
        let verb = text(verb)?.to_string_lossy().into_owned();
        let mut next = |what: &str| words.next().ok_or_else(|| Error::Usage(format!("batch: `{verb}` has no {what}")));
        changes.push(match verb.to_ascii_lowercase().as_str() {
            "set" => {
                let key = text(next("KEY")?)?.into_vec();
                Change::Set { key, value: input::value(next("VALUE")?, literal, &mut input).await? }
            }
            "rm" | "del" => Change::Remove { key: text(next("KEY")?)?.into_vec() },
            _ => {
                return Err(Error::Usage(format!(
                    "batch: expected `set KEY VALUE` or `rm KEY`, found '{}'",
                    shown(&verb)
                )));
            }
        });
    }
    Ok(changes)
}

/// Parses the changes on standard input: one JSON object per line, in the wire protocol's format.
async fn changes_of_input(input: Input) -> Result<Vec<Change>, Error> {
    let (mut lines, mut batch) = (input.lines().await?, BatchInput::default());
    while let Some((_, line)) = lines.next().await? {
        if lines.position().bytes >= BatchInput::MAX_BYTES {
            return Err(Error::Data(BatchInput::too_long()));
        }
        batch.read_line(&line).map_err(Error::Data)?;
        if batch.changes().len() > MAX_BATCH_CHANGES {
            let cause = format!("a batch has at most {MAX_BATCH_CHANGES} changes; use `import` for more");
            return Err(Error::Data(batch.error(&cause)));
        }
    }
    Ok(batch.into_changes())
}

/// Checks that each shard stores, returns and removes a value. The keys are unique to this run and are removed afterwards.
pub(crate) async fn check(session: &mut Router, output: Output) -> Result<(), Error> {
    let begin = Instant::now();
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let name = format!("kvs-client/check/{}/{}", std::process::id(), since_epoch.as_nanos());
    check_key(session, &name).await?;
    session.layout().await?;
    let map = session.map().cloned().unwrap_or_default();
    for shard in map.owners().filter(|shard| !shard.slots.contains(slot_of(name.as_bytes()))) {
        let mut names = (0_u64..).map(|number| format!("{name}/{number}"));
        let name = names.find(|name| shard.slots.contains(slot_of(name.as_bytes()))).expect("each slot has keys");
        check_key(session, &name).await?;
    }
    let (place, took) = (session.place(), begin.elapsed());
    for warning in status::survey(session).await?.warnings {
        print_info(&format!("warning: {warning}"));
    }
    let text = format!("ok: {place} set, read, compared and removed a key in {} ms", took.as_millis());
    output.report(&text, &json!({"ok": true, "place": place, "milliseconds": took.as_secs_f64() * 1e3}))
}

async fn check_key(session: &mut Router, name: &str) -> Result<(), Error> {
    let key = name.as_bytes().to_vec();
    // The value contains every possible byte, because a text protocol could corrupt control characters, quotes or
    // invalid UTF-8.
    let value: Vec<u8> = (0..=255).chain(name.bytes()).collect();

    session.call(Verb::Set { key: key.clone(), value: value.clone() }).await?;
    let found = get(session, &key).await;
    // Remove the key before comparing the values, so that a failed comparison does not leave the key behind.
    let removed = change::remove(session, key.clone()).await;
    if found? != Some(value) {
        return Err(wrong_data(session, &format!("returned another value than the one set under '{name}'")));
    }
    removed?;
    if get(session, &key).await?.is_some() {
        return Err(wrong_data(session, &format!("still has '{name}' after it was removed")));
    }
    Ok(())
}

/// An error for a server that returns wrong data.
fn wrong_data(session: &Router, cause: &str) -> Error {
    let place = session.place();
    Error::Data(format!("{place} {cause}; stop writing to this server, and check its data with `kvs-server verify`"))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn changes(line: &str) -> Result<Vec<Change>, Error> {
        let words = line.split_whitespace().map(|word| Argument::Text(word.into())).collect();
        changes_of_words(words, true, Input::Prompt).now_or_never().expect("literal values are there already")
    }

    #[test]
    fn batch_arguments_parse_into_changes() {
        let set = |key: &str, value: &str| Change::Set { key: key.into(), value: value.into() };
        let all = changes("set a 1 rm set set rm rm").unwrap();
        assert_eq!(all, [set("a", "1"), Change::Remove { key: b"set".to_vec() }, set("rm", "rm")]);
        for wrong in ["set", "set a", "rm", "get a", "set a 1 2"] {
            assert!(matches!(changes(wrong), Err(Error::Usage(_))), "{wrong}");
        }
    }
}
