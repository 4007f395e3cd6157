//! Completes commands, flags and the keys of the store when the user presses the tab key at the prompt, and shows the
//! remaining arguments of a Redis command. To complete a key, it sends scan requests to the server.
//!
//! Invariants: if the store is slow or unreachable, completion times out quickly and leaves the line unchanged.
//! Suggested keys are quoted, so that the prompt parses them back to the original bytes. Only the common prefix of all
//! matching keys is inserted.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::os::unix::ffi::OsStringExt as _;
use std::sync::Arc;
use std::time::Duration;

use clap::CommandFactory as _;
use rustyline::completion::{Completer, Pair};
use rustyline::highlight::Highlighter;
use rustyline::hint::{Hint, Hinter};
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use tokio::time::{Instant, timeout_at};

use super::redis_help::{Next, RedisHelp};
use super::{line, words};
use crate::arguments::PromptLine;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;

/// The maximum number of suggested keys. Together with [`MORE`], this makes 100 suggestions. The editor asks for
/// confirmation before it lists more than 100.
const MAX_KEYS: usize = 99;
/// A marker at the end of the suggestions, shown if more keys may match. Selecting it leaves the typed word unchanged.
const MORE: &str = "...";
/// A placeholder that is shown before [`MORE`] if no key was found in time. The editor shows a list only if it has at
/// least two suggestions.
const NONE_YET: &str = "no key found yet";
/// The page size of the scan for keys: small enough for a fast response over a slow connection.
const PAGE_KEYS: u64 = 1_000;
/// The time limit for a completion, so that the user does not notice a delay.
const TIMEOUT: Duration = Duration::from_millis(700);
/// After this time, the search for keys stops requesting pages. The rest of `TIMEOUT` lets the last page arrive. A
/// timeout in the middle of a request would drop the connection.
const PAGING_TIME: Duration = Duration::from_millis(500);

/// The result of the search for keys.
pub(super) struct Found {
    keys: Vec<Vec<u8>>,
    /// Whether the scan completed. If so, the common prefix of `keys` is also the common prefix of all matching keys in
    /// the store.
    is_certain: bool,
    /// Whether some keys were omitted.
    is_truncated: bool,
}

/// Searches for the keys with a prefix, within the time limit.
pub(super) async fn find_keys(session: &mut Router, prefix: Vec<u8>) -> Found {
    let (mut keys, mut is_certain, mut is_truncated) = (Vec::<Vec<u8>>::new(), false, false);
    let (typed, mut scan, began) = (prefix.len(), Scan::new(session.database, prefix, false), Instant::now());
    // If `TIMEOUT` cancels a call, the session also drops its connection.
    while began.elapsed() < PAGING_TIME
        && let Ok(Ok(page)) = timeout_at(began + TIMEOUT, scan.next_page(session, PAGE_KEYS)).await
    {
        is_certain = page.is_none();
        let Some(page) = page else { break };
        keys.extend(page.into_iter().map(|entry| entry.key));
        keys.sort_unstable();
        if keys.len() > MAX_KEYS {
            is_truncated = true;
            // Keep the first `MAX_KEYS - 1` keys and the last key. In a sorted list, the first and the last key
            // determine the common prefix.
            keys.drain(MAX_KEYS - 1..keys.len() - 1);
            if keys[0].get(typed) != keys[MAX_KEYS - 1].get(typed) {
                // The keys already differ directly after the typed text, so more pages can't change their common
                // prefix.
                break;
            }
        }
    }
    Found { keys, is_certain, is_truncated }
}

/// Finds suggestions.
#[derive(Clone)]
pub(super) struct Suggester {
    /// Finds the keys with a prefix.
    search: Arc<dyn Fn(Vec<u8>) -> Found + Send + Sync>,
    /// The names of the commands, with their flags.
    commands: Vec<(String, Vec<String>)>,
    redis: Arc<RedisHelp>,
}

impl Suggester {
    pub(super) fn new(search: impl Fn(Vec<u8>) -> Found + Send + Sync + 'static, redis: RedisHelp) -> Self {
        let flags = |command: &clap::Command| -> Vec<String> {
            command.get_arguments().filter_map(|argument| Some(format!("--{}", argument.get_long()?))).collect()
        };
        let line = PromptLine::command();
        // Global flags, such as `--output`, apply to every command.
        let with_flags =
            |command: &clap::Command| (command.get_name().to_owned(), [flags(command), flags(&line)].concat());
        let mut commands: Vec<_> = line.get_subcommands().map(with_flags).collect();
        commands.extend(["help", "quit"].map(|word| (word.to_owned(), Vec::new())));
        commands.sort_unstable();
        Self { search: Arc::new(search), commands, redis: Arc::new(redis) }
    }

    /// Returns the offset of the last word in the line, and the completions of that word.
    fn of(&self, line: &str) -> (usize, Vec<Pair>) {
        let word = line.rsplit(char::is_whitespace).next().unwrap_or_default();
        let start = line.len() - word.len();
        if let Some(Next { is_key, keywords, .. }) = self.next_of_redis(&line[..start]) {
            let keywords = keywords.iter().filter_map(|keyword| in_case_of(word, keyword)).map(suggestion);
            let keys = if is_key && !word.starts_with(['"', '\'']) { self.keys(word) } else { Vec::new() };
            return (start, keys.into_iter().chain(keywords).collect());
        }
        let typed = line[..start].to_ascii_lowercase();
        let Some(before) = without_flags(&typed) else { return (start, Vec::new()) };
        let begins = |name: &String| name.starts_with(word);
        let suggestions: Vec<String> = match before.as_slice() {
            [] | ["help"] => {
                let own = self.commands.iter().map(|(name, _)| name.clone()).filter(begins);
                // All commands of Redis would hide the prompt's own.
                let redis = self.redis.names().filter(|_| !word.is_empty()).filter_map(|name| in_case_of(word, name));
                BTreeSet::from_iter(own.chain(redis)).into_iter().collect()
            }
            // Quoted words are not completed.
            _ if line.contains(['"', '\'']) => Vec::new(),
            [command, ..] if word.starts_with('-') => {
                let flags = self.commands.iter().find(|(name, _)| name == command).map(|(_, flags)| flags.as_slice());
                flags.unwrap_or_default().iter().filter(|flag| flag.starts_with(word)).cloned().collect()
            }
            ["set" | "get" | "expire" | "ttl" | "add" | "exists" | "scan" | "keys" | "ls" | "count"]
            | ["rm" | "del", ..] => {
                return (start, self.keys(word));
            }
            ["batch", changes @ ..] if is_key_next(changes) => return (start, self.keys(word)),
            _ => Vec::new(),
        };
        (start, suggestions.into_iter().map(suggestion).collect())
    }

    /// What can follow a text that ends between two words; `None` unless it is a command of Redis.
    fn next_of_redis(&self, text: &str) -> Option<Next> {
        let words = words::split(text).ok()?;
        let (position, name) = line::command(&words)?;
        let first = if name == "redis" { position + 1 } else { line::is_of_redis(name, false).then_some(position)? };
        let words: Vec<String> = words[first..].iter().map(|(word, _)| word.to_string_lossy().into_owned()).collect();
        Some(self.redis.next(&words))
    }

    fn keys(&self, word: &str) -> Vec<Pair> {
        let Ok(mut prefix) = words::split(word) else { return Vec::new() };
        let prefix = prefix.pop().map(|(prefix, _)| prefix.into_vec()).unwrap_or_default();
        let Found { keys, is_certain, is_truncated } = (self.search)(prefix);
        // The editor inserts the common prefix of all suggestions. If the scan is incomplete, the typed word is added
        // as a suggestion, so that the editor inserts nothing.
        let last = keys.last().filter(|_| is_certain).map_or_else(|| word.to_owned(), |key| words::quoted(key));
        let note = |text: &str| Pair { display: text.to_owned(), replacement: last.clone() };
        let none = (!is_certain && keys.is_empty()).then(|| note(NONE_YET));
        let more = (!is_certain || is_truncated).then(|| note(MORE));
        keys.iter().map(|key| suggestion(words::quoted(key))).chain(none).chain(more).collect()
    }
}

impl Helper for Suggester {}
impl Validator for Suggester {}

impl Highlighter for Suggester {
    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        format!("\x1b[2m{hint}\x1b[0m").into()
    }
}

/// The remaining arguments of a command. Unlike a `String` as a hint, the right arrow key does not insert them.
pub(super) struct Arguments(String);

impl Hint for Arguments {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Hinter for Suggester {
    type Hint = Arguments;

    fn hint(&self, line: &str, position: usize, _: &Context<'_>) -> Option<Arguments> {
        let line = Some(line).filter(|line| position == line.len() && line.ends_with(' '))?;
        Some(Arguments(self.next_of_redis(line)?.hint))
    }
}

impl Completer for Suggester {
    type Candidate = Pair;

    fn complete(&self, line: &str, position: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        Ok(self.of(&line[..position]))
    }
}

/// A name of Redis in the letter case of the typed word; `None` unless it begins with that word.
fn in_case_of(word: &str, name: &str) -> Option<String> {
    let is_lower = word.contains(char::is_lowercase) && !word.contains(char::is_uppercase);
    name.starts_with(&word.to_uppercase()).then(|| if is_lower { name.to_lowercase() } else { name.to_owned() })
}

/// A suggestion that displays and inserts the same text.
fn suggestion(text: String) -> Pair {
    Pair { display: text.clone(), replacement: text }
}

/// The words of a line that are neither flags nor values of flags; `None` if the next word is the value of a flag.
fn without_flags(line: &str) -> Option<Vec<&str>> {
    let (mut left, mut words) = (Vec::new(), line.split_whitespace());
    while let Some(word) = words.next() {
        if matches!(word, "-o" | "--output" | "--limit" | "--ttl" | "--if-value" | "--prefix" | "--every" | "--count") {
            words.next()?;
        } else if word == "--file" {
            // The file stands in place of a value.
            left.push(words.next()?);
        } else if !word.starts_with("--") && !word.starts_with("-o") {
            // `-1` is a key, not a flag.
            left.push(word);
        }
    }
    Some(left)
}

/// Whether the next word of a batch is a key.
fn is_key_next(changes: &[&str]) -> bool {
    match changes {
        [_command] => true,
        ["set", _key, _value, rest @ ..] => is_key_next(rest),
        ["rm" | "del", _key, rest @ ..] => is_key_next(rest),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suggestions(line: &str, keys: &[&str]) -> Vec<String> {
        let keys: Vec<Vec<u8>> = keys.iter().map(|key| key.as_bytes().to_vec()).collect();
        let search = move |prefix: Vec<u8>| {
            let keys = keys.iter().filter(|key| key.starts_with(&prefix)).cloned().collect();
            Found { keys, is_certain: true, is_truncated: false }
        };
        let found = Suggester::new(search, RedisHelp::default()).of(line).1;
        found.into_iter().map(|suggestion| suggestion.replacement).collect()
    }

    #[test]
    fn commands_flags_and_keys_are_offered() {
        assert_eq!(suggestions("s", &[]), ["scan", "select", "set", "status"]);
        assert_eq!(suggestions("help g", &[]), ["get"]);
        assert!(suggestions("scan --l", &[]).contains(&"--limit".to_owned()));
        assert_eq!(suggestions("get --o", &[]), ["--output"]);
        assert_eq!(suggestions("get us", &["user/1", "user/2", "other"]), ["user/1", "user/2"]);
        assert_eq!(suggestions("get ", &["two words"]), ["\"two words\""]);
        for flags in ["-o json", "--output=json", "--values --limit 5"] {
            assert_eq!(suggestions(&format!("scan {flags} us"), &["user/1"]), ["user/1"], "{flags}");
        }
        assert!(suggestions("get -o ", &["k"]).is_empty() && suggestions("set -1 ", &["k"]).is_empty());
        // A no-break space and a full-width space, which take several bytes each.
        assert_eq!(suggestions("get\u{a0}us", &["user/1"]), ["user/1"]);
        assert_eq!(suggestions("get\u{3000}", &["user/1"]), ["user/1"]);
        assert_eq!(suggestions("batch set a 1 rm ", &["k"]), ["k"]);
        assert_eq!(suggestions("rm a ", &["k"]), ["k"]);
        assert_eq!(suggestions("expire --output json ", &["k"]), ["k"]);
        assert!(suggestions("expire k ", &["k"]).is_empty() && suggestions("set --ttl ", &["k"]).is_empty());
        assert!(suggestions("set a ", &["k"]).is_empty(), "values have no completion");
        assert!(suggestions("get \"a", &["a"]).is_empty());
    }
}
