//! `RedisHelp`: the server's commands of Redis with their arguments, for help, hints and completion at the prompt. It
//! comes from `COMMAND DOCS`, so it describes the server that the prompt is connected to.

use std::collections::BTreeMap;

use crate::connection::idempotency::Idempotency;
use crate::connection::redis::{RedisConnection, Reply};
use crate::connection::session::Session;
use crate::error::Error;
use crate::escape;

/// The commands by their names in upper case, such as `HSET` and `CLIENT LIST`.
#[derive(Debug, Default)]
pub(super) struct RedisHelp(BTreeMap<String, Command>);

#[derive(Debug)]
struct Command {
    summary: String,
    group: String,
    arguments: Vec<Argument>,
}

/// An argument, or a group of them.
#[derive(Debug)]
struct Argument {
    /// The argument as redis-cli shows it, such as `[EX seconds]`.
    text: String,
    /// Whether it is exactly one word.
    is_single: bool,
    /// Whether it is a key, or any number of keys.
    is_key: bool,
    /// The fixed words in it, such as `EX`.
    keywords: Vec<String>,
}

/// What can follow the words of a line.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Next {
    /// The remaining arguments.
    pub(super) hint: String,
    pub(super) is_key: bool,
    /// Subcommands and options.
    pub(super) keywords: Vec<String>,
}

impl RedisHelp {
    /// Asks the server, on a separate connection, so that an open transaction does not queue the request.
    pub(super) async fn fetch(session: &mut Session) -> Result<Self, Error> {
        let mut connection = session.connect::<RedisConnection>(Idempotency::ReadOnly, session.timeout).await?;
        let mut help = Self::default();
        help.add(&connection.one(&[b"COMMAND", b"DOCS"]).await?);
        Ok(help)
    }

    fn add(&mut self, documents: &Reply) {
        for [name, document] in elements(Some(documents)).as_chunks().0 {
            let name = text(Some(name)).to_uppercase().replace('|', " ");
            let arguments = elements(document.field("arguments")).iter().map(Argument::of).collect();
            let (summary, group) = (text(document.field("summary")), text(document.field("group")));
            self.0.insert(name, Command { summary, group, arguments });
            document.field("subcommands").into_iter().for_each(|subcommands| self.add(subcommands));
        }
    }

    /// The names of the commands, without their subcommands.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys().filter(|name| !name.contains(' '))
    }

    /// The help of a command with its subcommands, or of a group such as `@hash`; `None` if there is no such topic.
    pub(super) fn describe(&self, topic: &str) -> Option<String> {
        let (group, wanted) = (topic.strip_prefix('@').map(str::to_lowercase), topic.to_uppercase());
        let is_wanted = |(name, command): &(&String, &Command)| match &group {
            Some(group) => command.group == group.replace('_', "-"),
            None => name.strip_prefix(&wanted).is_some_and(|rest| rest.is_empty() || rest.starts_with(' ')),
        };
        let entry = |(name, command): (&String, &Command)| {
            let usage = format!("{name} {}", joined(&command.arguments, " "));
            format!("{}\n    {}\n", usage.trim_end(), command.summary)
        };
        Some(self.0.iter().filter(is_wanted).map(entry).collect::<String>()).filter(|text| !text.is_empty())
    }

    /// What can follow these complete words. From the first optional or repeated argument on, all stay possible.
    pub(super) fn next(&self, words: &[String]) -> Next {
        let find = |count: usize| Some((self.0.get(&words.get(..count)?.join(" ").to_uppercase())?, count));
        let Some((command, count)) = find(2).or_else(|| find(1)) else { return Next::default() };
        let parent = format!("{} ", words.join(" ").to_uppercase());
        let subcommands = self.0.keys().filter_map(|name| name.strip_prefix(&parent)).map(str::to_owned);
        let typed =
            command.arguments.iter().take(words.len() - count).take_while(|argument| argument.is_single).count();
        let (left, is_past_first) = (&command.arguments[typed..], words.len() - count > typed);
        // A single argument that is due excludes the options after it.
        let possible = if left.first().is_some_and(|argument| argument.is_single) { &left[..1] } else { left };
        Next {
            hint: if is_past_first { String::new() } else { joined(left, " ") },
            is_key: left.first().is_some_and(|argument| argument.is_key),
            keywords: subcommands.chain(possible.iter().flat_map(|argument| argument.keywords.clone())).collect(),
        }
    }
}

impl Argument {
    fn of(document: &Reply) -> Self {
        let has_flag = |flag: &str| elements(document.field("flags")).iter().any(|it| text(Some(it)) == flag);
        let (is_optional, is_repeated) = (has_flag("optional"), has_flag("multiple"));
        let parts: Vec<Self> = elements(document.field("arguments")).iter().map(Self::of).collect();
        let (kind, keyword) = (text(document.field("type")), document.field("token").map(|token| text(Some(token))));
        let (once, is_word) = match &kind[..] {
            "block" => (joined(&parts, " "), false),
            "oneof" => (joined(&parts, "|"), parts.iter().all(|part| part.is_single)),
            _ => (keyword.clone().unwrap_or_else(|| text(document.field("name"))), true),
        };
        let all = if is_repeated { format!("{once} [{once} ...]") } else { once };
        Self {
            text: if is_optional { format!("[{all}]") } else { all },
            is_single: is_word && !is_optional && !is_repeated,
            is_key: kind == "key" || kind == "block" && parts.first().is_some_and(|part| part.is_key),
            keywords: keyword.into_iter().chain(parts.into_iter().flat_map(|part| part.keywords)).collect(),
        }
    }
}

fn joined(arguments: &[Argument], separator: &str) -> String {
    arguments.iter().map(|argument| &argument.text[..]).collect::<Vec<_>>().join(separator)
}

fn elements(reply: Option<&Reply>) -> &[Reply] {
    if let Some(Reply::Array(elements)) = reply { elements } else { &[] }
}

/// A text of the server, escaped for the terminal.
fn text(reply: Option<&Reply>) -> String {
    escape::bytes(reply.and_then(Reply::bytes).unwrap_or_default())
}
