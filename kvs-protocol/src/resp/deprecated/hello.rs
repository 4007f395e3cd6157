//! Decodes the commands about the connection and the server: HELLO, AUTH, CLIENT, SELECT, RESET, CONFIG GET and
//! COMMAND. These commands do not access the store.

use super::command::{COMMANDS, CommandInfo};
use super::decoded::{DecodeResult, Decoded, ask, invalid, local, lower, number, quoted, signed, unsupported};
use super::info::REDIS_VERSION;
use super::reply::Reply;
use super::subcommands::{CLIENT, COMMAND, CONFIG};
use super::unsupported::Missing;
use crate::error_code::ErrorCode;
use crate::pattern::Pattern;
use crate::request::{Token, Verb};
use crate::resp::frame::Words;
use crate::resp::version::Version;
use crate::resp::write::{write_array, write_bulk, write_integer, write_list, write_map, write_set, write_word};
use crate::response::WireError;

/// The longest name of a connection, in bytes.
pub const MAX_NAME_BYTES: usize = 256;
/// The settings that `CONFIG GET` returns, because client libraries request them when they connect. The values reflect
/// that this server never evicts keys.
const CONFIGURED: &[(&str, &str)] =
    &[("appendonly", "yes"), ("databases", "1"), ("maxmemory", "0"), ("maxmemory-policy", "noeviction"), ("save", "")];

/// `HELLO [2|3 [AUTH user password] [SETNAME name]]`.
pub(super) fn hello(connection: u64, mut words: Words<'_>) -> DecodeResult {
    let version = words.next().map(checked_version).transpose()?;
    let (mut token, mut name) = (None, None);
    while let Some(option) = words.next() {
        if option.eq_ignore_ascii_case(b"AUTH") && words.left() >= 2 {
            token = words.by_ref().nth(1).map(Token::new);
        } else if option.eq_ignore_ascii_case(b"SETNAME") && words.left() >= 1 {
            name = words.next().map(checked_name).transpose()?;
        } else {
            return Err(invalid(format!("Syntax error in HELLO option '{}'", quoted(option))));
        }
    }
    let reply = Reply::Greeting { version, connection, name, has_token: token.is_some() };
    ask(token.map_or(Verb::Ping, |token| Verb::Auth { token }), reply)
}

/// `AUTH [user] password`. The password is used as the token, and the user name is ignored.
pub(super) fn auth(words: Words<'_>) -> DecodeResult {
    match words.left() {
        1 | 2 => ask(Verb::Auth { token: Token::new(words.last().unwrap_or_default()) }, Reply::Authenticated),
        _ => Err(invalid("syntax error")),
    }
}

/// `CLIENT ID | INFO | LIST | GETNAME | SETNAME name | SETINFO attribute value | NO-EVICT ON|OFF | NO-TOUCH ON|OFF`.
pub(super) fn client(connection: u64, mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.word();
    match (lower(subcommand).as_str(), words.left()) {
        ("id", 0) => local(Reply::Raw(format!(":{connection}\r\n").into())),
        ("info", 0) => local(Reply::Client),
        // Runs as the verb `info`, so that `CLIENT LIST` needs the same permission as `INFO`.
        ("list", 0) => ask(Verb::Info { section: Some("clients".into()) }, Reply::Clients),
        ("getname", 0) => local(Reply::Name),
        ("setname", 1) => local(Reply::Named(checked_name(words.word())?)),
        ("setinfo", 2) => set_info(words.word(), words.word()),
        // Accepted without an effect: clients are never evicted to free memory, and keys have no access time.
        ("no-evict" | "no-touch", 1) => match lower(words.word()).as_str() {
            "on" | "off" => local(Reply::Word("OK")),
            _ => Err(invalid("syntax error")),
        },
        _ => CLIENT.help_or_refuse(subcommand, &words),
    }
}

/// `CLIENT SETINFO attribute value`, with the checks of Redis. Only the name of the library is stored.
fn set_info(attribute: &[u8], value: &[u8]) -> DecodeResult {
    match lower(attribute).as_str() {
        "lib-name" | "lib-ver" if !value.iter().all(u8::is_ascii_graphic) => {
            Err(invalid(format!("{} cannot contain spaces, newlines or special characters.", quoted(attribute))))
        }
        "lib-name" => Ok(Decoded::Library(value[..value.len().min(MAX_NAME_BYTES)].to_vec())),
        "lib-ver" => local(Reply::Word("OK")),
        _ => Err(invalid(format!("Unrecognized option '{}'", quoted(attribute)))),
    }
}

/// `SELECT index`.
pub(super) fn select(mut words: Words<'_>) -> DecodeResult {
    if signed(words.word())? == 0 {
        return local(Reply::Word("OK"));
    }
    let message = "DB index is out of range; there is one database: select 0, as in redis://HOST/0, and begin the \
                   keys with a prefix, or use another store";
    unsupported(Missing::command("select"), invalid(message))
}

/// `CONFIG GET pattern [pattern ...]`.
pub(super) fn config(mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.word();
    if lower(subcommand) != "get" || words.left() == 0 {
        return CONFIG.help_or_refuse(subcommand, &words);
    }
    // A command can have a million words, so only one parsed pattern is kept at a time. A word that is too long for a
    // pattern matches nothing.
    let mut wanted = [false; CONFIGURED.len()];
    for pattern in words.filter_map(|word| Pattern::new(&word.to_ascii_lowercase())) {
        for (wanted, (name, _)) in wanted.iter_mut().zip(CONFIGURED) {
            *wanted |= pattern.matches(name.as_bytes());
        }
    }
    let found: Vec<_> = CONFIGURED.iter().zip(wanted).filter_map(|(pair, wanted)| wanted.then_some(pair)).collect();
    let mut raw = Vec::new();
    write_map(&mut raw, found.len());
    found.iter().for_each(|(name, value)| write_pair(&mut raw, name, value));
    local(Reply::Raw(raw))
}

/// `COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...]]`.
pub(super) fn command(mut words: Words<'_>) -> DecodeResult {
    let subcommand = words.next();
    let mut raw = Vec::new();
    match (subcommand.map(lower).as_deref(), words.left()) {
        (None, _) | (Some("info"), 0) => write_list(&mut raw, COMMANDS, write_info),
        (Some("count"), 0) => write_integer(&mut raw, COMMANDS.len()),
        (Some("list"), 0) => write_list(&mut raw, COMMANDS, |raw, command| write_bulk(raw, command.name.as_bytes())),
        // The limit on the number of names bounds the size of the reply.
        (Some("info"), count) if count <= COMMANDS.len() => {
            write_array(&mut raw, count);
            words.for_each(|name| match CommandInfo::find(name) {
                Some(command) => write_info(&mut raw, command),
                None => Version::Three.write_null(&mut raw),
            });
        }
        (Some("docs"), count) if count <= COMMANDS.len() => {
            let is_named = |name: &str| words.clone().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
            let found: Vec<_> = COMMANDS.iter().filter(|command| count == 0 || is_named(command.name)).collect();
            write_map(&mut raw, found.len());
            for command in found {
                write_bulk(&mut raw, command.name.as_bytes());
                write_map(&mut raw, 2);
                write_pair(&mut raw, "summary", command.summary);
                write_pair(&mut raw, "group", command.group());
            }
        }
        _ => return COMMAND.help_or_refuse(subcommand.unwrap_or_default(), &words),
    }
    local(Reply::Raw(raw))
}

fn checked_version(word: &[u8]) -> Result<Version, WireError> {
    match number::<u64>(word) {
        Some(2) => Ok(Version::Two),
        Some(3) => Ok(Version::Three),
        Some(_) => {
            Err(WireError::new(ErrorCode::NotSupported, "unsupported protocol version; this server speaks 2 and 3"))
        }
        None => Err(invalid("Protocol version is not an integer or out of range")),
    }
}

/// Checks the name of a connection.
fn checked_name(name: &[u8]) -> Result<Vec<u8>, WireError> {
    if name.len() > MAX_NAME_BYTES {
        let message = format!("name of {} bytes is larger than the limit of {MAX_NAME_BYTES} bytes", name.len());
        return Err(WireError::new(ErrorCode::TooLarge, message));
    }
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(invalid("Client names cannot contain spaces, newlines or special characters."));
    }
    Ok(name.to_vec())
}

/// Writes the response to `HELLO`, encoded in the RESP version `version`.
pub(super) fn write_greeting(out: &mut Vec<u8>, version: Version, connection: u64) {
    let mut raw = Vec::new();
    write_map(&mut raw, 7);
    write_pair(&mut raw, "server", "aryavarth-kvs");
    write_pair(&mut raw, "version", REDIS_VERSION);
    for (field, value) in [("proto", version.number()), ("id", connection)] {
        write_bulk(&mut raw, field.as_bytes());
        write_integer(&mut raw, value);
    }
    write_pair(&mut raw, "mode", "standalone");
    write_pair(&mut raw, "role", "master");
    write_bulk(&mut raw, b"modules");
    write_array(&mut raw, 0);
    version.write_resp3(out, &raw);
}

/// Writes one entry of a map.
fn write_pair(raw: &mut Vec<u8>, name: &str, value: &str) {
    write_bulk(raw, name.as_bytes());
    write_bulk(raw, value.as_bytes());
}

/// Writes the `COMMAND INFO` entry for `command`, with the six fields that every version of Redis has.
fn write_info(raw: &mut Vec<u8>, command: &CommandInfo) {
    write_array(raw, 6);
    write_bulk(raw, command.name.as_bytes());
    write_integer(raw, command.arity);
    write_set(raw, command.flags.len());
    command.flags.iter().for_each(|flag| write_word(raw, flag));
    write_integer(raw, command.keys.0);
    write_integer(raw, command.keys.1);
    write_integer(raw, command.step);
}
