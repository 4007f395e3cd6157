//! Decides whether a line has a command of the prompt or a command of Redis, and whether it may be saved.
//!
//! Invariant: a name that both have is the prompt's own command in lower case, and Redis' command in any other case.
//! In lower case, it is Redis' command only with arguments that the prompt's own command refuses.

use std::ffi::OsString;

use clap::ValueEnum as _;

use crate::arguments::PromptLine;
use crate::input::file_after_at_sign;
use crate::output::Output;

/// The prompt's commands that Redis has too, with other arguments or replies. `select` means the same in both.
const SHARED: [&str; 9] = ["set", "get", "del", "expire", "ttl", "exists", "scan", "keys", "watch"];
/// The options of Redis' `SET`.
const SET_OPTIONS: [&str; 8] = ["nx", "xx", "get", "ex", "px", "exat", "pxat", "keepttl"];
/// The words after which a line of Redis has a token or a password.
const BEFORE_SECRETS: [&str; 5] = ["auth", "auth2", "requirepass", "masterauth", "setuser"];

/// A word, and whether it is quoted.
pub(super) type Word = (OsString, bool);

/// The position of a line's command, and its name as typed. The only flag that can precede it is the output format.
pub(super) fn command(words: &[Word]) -> Option<(usize, &str)> {
    let texts = words.iter().map(|(word, _)| word.to_str().unwrap_or_default());
    texts.enumerate().find(|(_, word)| !word.starts_with('-') && Output::from_str(word, false).is_err())
}

/// Whether the prompt and Redis both have a command with this name in lower case.
pub(super) fn is_shared(name: &str) -> bool {
    SHARED.contains(&name)
}

/// Whether a command with this name, as typed, goes to the server as a command of Redis.
pub(super) fn is_of_redis(typed: &str, is_in_transaction: bool) -> bool {
    let name = typed.to_ascii_lowercase();
    if is_in_transaction {
        return !matches!(&name[..], "redis" | "help");
    }
    if is_shared(&name) { typed != name } else { !PromptLine::has_command(&name) }
}

/// Whether only Redis' command of this name takes such arguments, as in `set k v ex 60`.
pub(super) fn has_form_of_redis(name: &str, arguments: &[Word]) -> bool {
    let is_number = |text: &str| text.parse::<i128>().is_ok();
    let texts = Vec::from_iter(arguments.iter().map(|(word, _)| word.to_string_lossy().to_ascii_lowercase()));
    let is_flag = |(text, (_, is_quoted)): (&String, &Word)| !is_quoted && text.starts_with('-') && !is_number(text);
    let (values, flags) = texts.split_at(texts.iter().zip(arguments).position(is_flag).unwrap_or(texts.len()));
    if flags.iter().any(|flag| flag.starts_with('-') && !flag.starts_with("-o") && !flag.starts_with("--output")) {
        return false;
    }
    match (name, values) {
        // Redis would store the name of a file whose content may be meant.
        ("set", [_, _, option, ..]) => {
            file_after_at_sign(&arguments[1].0).is_none() && SET_OPTIONS.contains(&&option[..])
        }
        ("expire", [_, seconds, ..]) => is_number(seconds),
        ("exists" | "watch", [_, _, ..]) => true,
        ("scan", [cursor, _, ..]) => is_number(cursor),
        ("keys", [pattern]) => pattern.strip_suffix('*').unwrap_or(pattern).contains(['*', '?', '[']),
        _ => false,
    }
}

/// Inserts the word `redis` at `position`. As in redis-cli, a later word may begin with a hyphen; only the flag for the
/// output format and a `--` before such a word keep their meaning.
pub(super) fn for_redis(mut words: Vec<Word>, position: usize) -> Vec<Word> {
    let is_format = |text: &str| Output::from_str(text, false).is_ok();
    for index in position..words.len() {
        let text = |index: usize| words.get(index).and_then(|(word, _)| word.to_str()).unwrap_or_default();
        let is_flag = match text(index) {
            "-o" | "--output" => is_format(text(index + 1)),
            "--" if text(index + 1).starts_with('-') => true,
            word => word.strip_prefix("--output=").or(word.strip_prefix("-o")).is_some_and(is_format),
        };
        words[index].1 |= !is_flag;
    }
    words.insert(position, ("redis".into(), false));
    words
}

/// Whether a line may have a token or a password, even if it is mistyped.
pub(super) fn may_have_secret(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let is_url_with_login = |word: &str| word.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    let mut words = line.split(|character: char| character.is_whitespace() || "\"'{}".contains(character));
    words.any(|word| BEFORE_SECRETS.contains(&word) || word.starts_with("--token") || is_url_with_login(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_with_secrets_are_recognized() {
        let secret = ["AUTH t", "redis auth ann t", "HELLO 3 'Auth' a t", "AUTH \"t", r#"{"auth":{"token":"t"}}"#];
        let others = ["CONFIG SET requirepass t", "get k --token=t", "-u redis://:t@host", "-o json auth t"];
        assert_eq!(secret.iter().chain(&others).find(|line| !may_have_secret(line)), None);
        assert_eq!(["GET auth:17", "set author ann@example.org", "count"].map(may_have_secret), [false; 3]);
    }
}
