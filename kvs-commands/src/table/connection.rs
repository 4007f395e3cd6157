//! Implements the commands about the client's own connection. They do not access the store.

use kvs_protocol::resp::Version;
use kvs_protocol::{ErrorCode, Token};

use super::info::REDIS_VERSION;
use crate::args::{Args, integer, lower, quoted};
use crate::host::Host;
use crate::label::Label;
use crate::limits::MAX_NAME_BYTES;
use crate::row::{Control, INSPECT, MANAGE, OPEN, Row, Run, host_row, parent_row};
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    Row::new("ping", -1, OPEN, Run::Pure(ping), "Returns PONG, or the given message."),
    Row::new("echo", 2, OPEN, Run::Pure(|mut args| Ok(Value::bytes(args.word()))), "Returns the given message."),
    host_row("hello", -1, OPEN, hello, "Selects version 2 or 3 of the protocol.").control(Control::Hello),
    host_row("auth", -2, OPEN, auth, "Authenticates the connection.").control(Control::Auth).label(Label::Auth),
    host_row("select", 2, OPEN, ok, "Selects a database from 0 to 15.").control(Control::Select),
    host_row("reset", 1, OPEN, reset, "Resets the state of the connection.").control(Control::Reset),
    host_row("quit", -1, OPEN, ok, "Closes the connection.").control(Control::Quit),
    host_row("readonly", 1, OPEN, ok, "Has no effect, because every member accepts every command."),
    host_row("readwrite", 1, OPEN, ok, "Has no effect, because every member accepts every command."),
    parent_row("client", &[
        host_row("client|getname", 2, OPEN, get_name, "Returns the name of the connection."),
        host_row("client|id", 2, OPEN, |host, _| Ok(Value::count(host.client().number)), "Returns its number."),
        host_row("client|info", 2, OPEN, describe, "Describes the connection."),
        host_row("client|list", 2, INSPECT, describe_all, "Describes all connections."),
        host_row("client|no-evict", 3, OPEN, switch, "Has no effect, because no client is evicted."),
        host_row("client|no-touch", 3, OPEN, switch, "Has no effect, because keys have no access time."),
        host_row("client|setinfo", 4, OPEN, set_info, "Sets the name of the client's library."),
        host_row("client|setname", 3, OPEN, set_name, "Sets the name of the connection."),
        host_row("client|unblock", -3, MANAGE, unblock, "Ends the wait of a blocked connection to this server."),
    ], "Names and describes connections."),
];

/// The error that Redis 7 returns if a client sends a password but none is configured. The text must match exactly,
/// because redis-py and ioredis recognize the error by its text.
const NO_PASSWORD: &str = "AUTH <password> called without any password configured for the default user. Are you sure \
                           your configuration is correct?";

fn ok(_: &dyn Host, _: Args) -> Result<Value> {
    Ok(OK)
}

/// `PING [message]`.
fn ping(args: Args) -> Result<Value> {
    match args.rest() {
        [] => Ok(Value::status("PONG")),
        [message] => Ok(Value::bytes(*message)),
        _ => Err(Failure::wrong_count("ping")),
    }
}

/// `HELLO [2 | 3 [AUTH user password] [SETNAME name]]`. A refused command changes nothing.
fn hello(host: &dyn Host, mut args: Args) -> Result<Value> {
    let client = host.client();
    let version = args.next().map_or(Ok(client.version()), version_of)?;
    let (mut password, mut name) = (None, None);
    while let Some(option) = args.next() {
        match (&lower(option)[..], args.rest().len()) {
            ("auth", 2..) => password = args.nth(1),
            ("setname", 1..) => name = Some(checked_name(args.word())?),
            _ => return Err(Failure::invalid(format_args!("Syntax error in HELLO option '{}'", quoted(option)))),
        }
    }
    password.map_or(Ok(()), |password| authenticate(host, password))?;
    client.set_version(version);
    if let Some(name) = name {
        client.names().connection = name;
    }
    Ok(Value::fields([
        ("server", Value::bytes("aryavarth-kvs")),
        ("version", Value::bytes(REDIS_VERSION)),
        ("proto", Value::count(version.number())),
        ("id", Value::count(client.number)),
        ("mode", Value::bytes("standalone")),
        ("role", Value::bytes("master")),
        ("modules", Value::Array(Vec::new())),
    ]))
}

fn version_of(word: &[u8]) -> Result<Version> {
    match integer(word) {
        Ok(2) => Ok(Version::Two),
        Ok(3) => Ok(Version::Three),
        Ok(_) => {
            let text = "NOPROTO unsupported protocol version; this server speaks 2 and 3".to_owned();
            Err(Failure { code: ErrorCode::NotSupported, text })
        }
        Err(_) => Err(Failure::invalid("Protocol version is not an integer or out of range")),
    }
}

/// `AUTH [user] password`. The password is a token of the server, and the user name is ignored.
fn auth(host: &dyn Host, args: Args) -> Result<Value> {
    match args.rest() {
        [password] | [_, password] => authenticate(host, password).map(|()| OK),
        _ => Err(Failure::syntax()),
    }
}

fn authenticate(host: &dyn Host, password: &[u8]) -> Result<()> {
    host.authenticate(&Token::new(password)).map_err(|error| match error.code {
        code @ ErrorCode::Unauthenticated => {
            Failure { code, text: "WRONGPASS invalid username-password pair or user is disabled.".to_owned() }
        }
        _ => Failure::invalid(NO_PASSWORD),
    })
}

/// `RESET`. The client stays authenticated.
fn reset(host: &dyn Host, _: Args) -> Result<Value> {
    host.unwatch();
    host.client().subscriber().inspect(|subscriber| subscriber.clear());
    host.client().set_version(Version::Two);
    host.client().names().connection.clear();
    Ok(Value::status("RESET"))
}

/// `CLIENT GETNAME`.
fn get_name(host: &dyn Host, _: Args) -> Result<Value> {
    Ok(Value::bytes_or_nil(Some(host.client().names().connection.clone()).filter(|name| !name.is_empty())))
}

/// `CLIENT SETNAME name`.
fn set_name(host: &dyn Host, mut args: Args) -> Result<Value> {
    host.client().names().connection = checked_name(args.word())?;
    Ok(OK)
}

fn checked_name(name: &[u8]) -> Result<Vec<u8>> {
    if name.len() > MAX_NAME_BYTES {
        let bytes = name.len();
        return Err(Failure::too_large(format_args!(
            "name of {bytes} bytes is larger than the limit of {MAX_NAME_BYTES} bytes"
        )));
    }
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(Failure::invalid("Client names cannot contain spaces, newlines or special characters."));
    }
    Ok(name.to_vec())
}

/// `CLIENT SETINFO attribute value`, with the checks of Redis. Only the name of the library is stored.
fn set_info(host: &dyn Host, mut args: Args) -> Result<Value> {
    let (attribute, value) = (args.word(), args.word());
    match &lower(attribute)[..] {
        "lib-name" | "lib-ver" if !value.iter().all(u8::is_ascii_graphic) => {
            let attribute = quoted(attribute);
            return Err(Failure::invalid(format_args!(
                "{attribute} cannot contain spaces, newlines or special characters."
            )));
        }
        "lib-name" => host.client().names().library = value[..value.len().min(MAX_NAME_BYTES)].to_vec(),
        "lib-ver" => {}
        _ => return Err(Failure::invalid(format_args!("Unrecognized option '{}'", quoted(attribute)))),
    }
    Ok(OK)
}

/// `CLIENT INFO`.
fn describe(host: &dyn Host, args: Args) -> Result<Value> {
    Ok(Value::bytes(host.client().describe(args.command)))
}

/// `CLIENT LIST`.
fn describe_all(host: &dyn Host, args: Args) -> Result<Value> {
    Ok(Value::bytes(host.client().describe_all(args.command)))
}

/// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`.
fn unblock(host: &dyn Host, mut args: Args) -> Result<Value> {
    let number = args.integer()?;
    let with_error = match args.option().as_deref() {
        None | Some("timeout") => false,
        Some("error") => true,
        Some(_) => return Err(Failure::invalid("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
    };
    args.end()?;
    Ok(Value::flag(host.unblock(number.cast_unsigned(), with_error)))
}

/// `CLIENT NO-EVICT ON | OFF` and `CLIENT NO-TOUCH ON | OFF`.
fn switch(_: &dyn Host, mut args: Args) -> Result<Value> {
    matches!(args.option().as_deref(), Some("on" | "off")).then_some(OK).ok_or_else(Failure::syntax)
}
