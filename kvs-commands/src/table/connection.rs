//! Implements the commands about the client's own connection. They do not access the store.

use kvs_protocol::resp::Version;
use kvs_protocol::{ErrorCode, Token};

use super::clients::checked_name;
use super::info::REDIS_VERSION;
use super::messages::reply_later;
use crate::args::{Args, integer, lower, quoted};
use crate::host::Host;
use crate::label::Label;
use crate::row::{Control, Coverage, OPEN, Pace, Permission, Row, Run, connection_row};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    Row::new("ping [message]", -1, OPEN, Run::Pure(ping), "Returns PONG, or the given message.")
        .covers(Coverage::Connection).heartbeat(),
    Row::new("echo message", 2, OPEN, Run::Pure(|mut args| Ok(Value::bytes(args.word()))),
        "Returns the given message.").covers(Coverage::Connection),
    connection_row("hello [version [AUTH user token] [SETNAME name]]", -1, OPEN, hello,
        "Selects version 2 or 3 of the protocol.").control(Control::Hello).secrets(),
    connection_row("auth [user] token", -2, OPEN, auth, "Authenticates the connection.")
        .control(Control::Auth).label(Label::Auth).secrets(),
    connection_row("select database", 2, OPEN, ok, "Selects a database from 0 to 15.").control(Control::Select)
        .needs(Permission::ByWords(|_, words| Scope::named(words[1]))),
    connection_row("reset", 1, OPEN, reset, "Resets the state of the connection.")
        .control(Control::Reset).pace(Pace::AsksMembers),
    connection_row("quit", -1, OPEN, ok, "Closes the connection.").control(Control::Quit),
    connection_row("readonly", 1, OPEN, ok, "Has no effect, because every member accepts every command."),
    connection_row("readwrite", 1, OPEN, ok, "Has no effect, because every member accepts every command."),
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
    let (mut login, mut name) = (None, None);
    while let Some(option) = args.next() {
        match (&lower(option)[..], args.rest().len()) {
            ("auth", 2..) => login = Some((args.word(), args.word())),
            ("setname", 1..) => name = Some(checked_name(args.word())?),
            // A longer word may be a token without `AUTH`, and a word behind a login may be a part of its token.
            (word, _) if word != "setname" && (word.len() > "auth".len() || login.is_some()) => {
                return Err(Failure::invalid(
                    "Syntax error in HELLO option; expected AUTH user token, or SETNAME name",
                ));
            }
            _ => return Err(Failure::invalid(format_args!("Syntax error in HELLO option '{}'", quoted(option)))),
        }
    }
    login.map_or(Ok(()), |(user, password)| authenticate(host, Some(user), password))?;
    client.set_version(version);
    if let Some(name) = name {
        client.names().connection = name;
    }
    Ok(Value::fields([
        // redis-py refuses its client-side cache for any other name. `INFO` has the real one.
        ("server", Value::bytes("redis")),
        ("version", Value::bytes(REDIS_VERSION)),
        ("proto", Value::count(version.number())),
        ("id", Value::count(client.number)),
        ("mode", Value::bytes(if client.shards().is_some() { "cluster" } else { "standalone" })),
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
        [password] => authenticate(host, None, password).map(|()| OK),
        [user, password] => authenticate(host, Some(user), password).map(|()| OK),
        _ => Err(Failure::syntax()),
    }
}

/// As in Redis, a server without authentication accepts the user `default` with any password. So clients can get their
/// token before the server requires it.
fn authenticate(host: &dyn Host, user: Option<&[u8]>, password: &[u8]) -> Result<()> {
    match host.authenticate(&Token::new(password)).map_err(|error| error.code) {
        Ok(()) => Ok(()),
        Err(code @ ErrorCode::Unauthenticated) => {
            Err(Failure { code, text: "WRONGPASS invalid username-password pair or user is disabled.".to_owned() })
        }
        Err(_) if user == Some(b"default") => Ok(()),
        Err(_) => Err(Failure::invalid(NO_PASSWORD)),
    }
}

/// `RESET`. It logs out last, because the server disconnects a subscriber without a role.
fn reset(host: &dyn Host, _: Args) -> Result<Value> {
    host.unwatch();
    host.client().end_tracking();
    host.client().set_monitoring(false);
    host.client().set_version(Version::Two);
    host.client().names().connection.clear();
    let reply = Value::status("RESET");
    if let Some(subscriber) = host.client().subscriber() {
        subscriber.reset(reply_later(host, reply.clone()));
    }
    host.log_out();
    Ok(reply)
}
