//! Implements `CLIENT`, which names, describes and ends the connections to this server.

use std::sync::Arc;

use super::tracking;
use crate::args::{Args, integer, lower, quoted};
use crate::clients::{Client, TOKEN_NAME};
use crate::host::Host;
use crate::limits::MAX_NAME_BYTES;
use crate::row::{Control, INSPECT, MANAGE, OPEN, Row, host_row, parent_row};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("client", &[
        host_row("client|caching (YES | NO)", 3, INSPECT, tracking::caching,
            "Says whether the keys of the next command are tracked.").control(Control::Caching),
        host_row("client|getredir", 2, INSPECT, tracking::redirection, "Returns who gets the invalidations."),
        host_row("client|getname", 2, OPEN, get_name, "Returns the name of the connection."),
        host_row("client|id", 2, OPEN, |host, _| Ok(Value::count(host.client().number)), "Returns its number."),
        host_row("client|info", 2, OPEN, info, "Describes the connection."),
        host_row("client|kill (address | (filter value)...)", -3, MANAGE, kill,
            "Closes the connections to this server that match filters."),
        host_row("client|list [filter value]...", -2, INSPECT, list,
            "Describes the connections to this server that match filters."),
        host_row("client|no-evict (ON | OFF)", 3, OPEN, switch, "Has no effect, because no client is evicted."),
        host_row("client|no-touch (ON | OFF)", 3, OPEN, switch, "Has no effect, because keys have no access time."),
        host_row("client|reply (ON | OFF | SKIP)", 3, OPEN, |_, _| Ok(OK), "Turns replies on or off, or skips one.")
            .control(Control::Reply),
        host_row("client|setinfo (LIB-NAME | LIB-VER) value", 4, OPEN, set_info,
            "Sets the name or the version of the client's library."),
        host_row("client|setname name", 3, OPEN, set_name, "Sets the name of the connection."),
        host_row("client|tracking (ON | OFF) [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]", -3, INSPECT,
            tracking::tracking, "Reports the changes of keys that the client caches.").control(Control::Tracking),
        host_row("client|trackinginfo", 2, INSPECT, tracking::info, "Returns the options of CLIENT TRACKING."),
        host_row("client|unblock id [TIMEOUT | ERROR]", -3, MANAGE, unblock,
            "Ends the wait of a blocked connection to this server."),
    ], "Names, describes and closes connections."),
];

/// A condition on one field of `CLIENT LIST`: the field's name, and a test of its text.
type Filter = (&'static str, Box<dyn Fn(&str) -> bool>);

/// `CLIENT GETNAME`.
fn get_name(host: &dyn Host, _: Args) -> Result<Value> {
    Ok(Value::bytes_or_nil(Some(host.client().names().connection.clone()).filter(|name| !name.is_empty())))
}

/// `CLIENT SETNAME name`.
fn set_name(host: &dyn Host, mut args: Args) -> Result<Value> {
    host.client().names().connection = checked_name(args.word())?;
    Ok(OK)
}

pub(super) fn checked_name(name: &[u8]) -> Result<Vec<u8>> {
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

/// `CLIENT SETINFO attribute value`, with the checks of Redis.
fn set_info(host: &dyn Host, mut args: Args) -> Result<Value> {
    let (attribute, value) = (args.word(), args.word());
    let kept = value[..value.len().min(MAX_NAME_BYTES)].to_vec();
    match &lower(attribute)[..] {
        "lib-name" | "lib-ver" if !value.iter().all(u8::is_ascii_graphic) => {
            let attribute = quoted(attribute);
            return Err(Failure::invalid(format_args!(
                "{attribute} cannot contain spaces, newlines or special characters."
            )));
        }
        "lib-name" => host.client().names().library = kept,
        "lib-ver" => host.client().names().library_version = kept,
        _ => return Err(Failure::invalid(format_args!("Unrecognized option '{}'", quoted(attribute)))),
    }
    Ok(OK)
}

/// `CLIENT INFO`.
fn info(host: &dyn Host, args: Args) -> Result<Value> {
    // Some client libraries refuse a reply with an unknown field.
    let fields = host.client().fields().into_iter().filter(|(name, _)| *name != TOKEN_NAME);
    Ok(Value::bytes(describe(fields.collect(), Some(args.command))))
}

/// `CLIENT LIST [filter ...]`.
fn list(host: &dyn Host, args: Args) -> Result<Value> {
    let own = |client: &Client| (client.number == host.client().number).then_some(args.command);
    let clients = matching(host.client(), &filters(host.client(), args.clone(), false)?);
    Ok(Value::bytes(clients.iter().map(|client| describe(client.fields(), own(client))).collect::<String>()))
}

/// The line of a client. `running` replaces the last command, which may be a later one of a pipeline.
fn describe(fields: Vec<(&str, String)>, running: Option<&str>) -> String {
    let field = |(name, text): (&str, String)| format!("{name}={}", running.filter(|_| name == "cmd").unwrap_or(&text));
    fields.into_iter().map(field).collect::<Vec<_>>().join(" ") + "\n"
}

/// `CLIENT KILL address` and `CLIENT KILL filter [filter ...]`.
fn kill(host: &dyn Host, args: Args) -> Result<Value> {
    let own = host.client();
    let (filters, has_address) = match args.rest() {
        [address] => (vec![equal("addr", address)], true),
        _ => (filters(own, args, true)?, false),
    };
    let clients = matching(own, &filters);
    clients.iter().for_each(|client| client.kill(own));
    match (has_address, clients.len()) {
        (true, 0) => Err(Failure::invalid("No such client")),
        (true, _) => Ok(OK),
        (false, count) => Ok(Value::count(count)),
    }
}

fn matching(own: &Client, filters: &[Filter]) -> Vec<Arc<Client>> {
    let mut clients = own.all.list();
    clients.retain(|client| {
        let fields = client.fields();
        filters.iter().all(|(name, test)| fields.iter().any(|(field, text)| field == name && test(text)))
    });
    clients
}

/// Parses the filters. `skips_own` is the default of `SKIPME`.
fn filters(own: &Client, mut args: Args, mut skips_own: bool) -> Result<Vec<Filter>> {
    let mut filters: Vec<Filter> = Vec::new();
    while let Some(option) = args.option() {
        let value = args.value()?;
        let at_least = |field, least: i64| -> Filter {
            (field, Box::new(move |text| text.parse().is_ok_and(|it: i64| it >= least)))
        };
        filters.push(match &option[..] {
            "id" => {
                let first = integer(value).ok().filter(|id| *id > 0 || args.command == "client|list");
                let mut ids = vec![first.ok_or_else(|| invalid_id(args.command))?];
                while let Some(id) = args.rest().first().and_then(|word| integer(word).ok()) {
                    ids.extend(args.next().map(|_| id));
                }
                ("id", Box::new(move |text| text.parse().is_ok_and(|id| ids.contains(&id))))
            }
            "type" => match &lower(value)[..] {
                "normal" => ("flags", Box::new(|flags| !flags.contains('P'))),
                "pubsub" => ("flags", Box::new(|flags| flags.contains('P'))),
                "master" | "primary" | "replica" | "slave" => ("flags", Box::new(|_| false)),
                _ => return Err(Failure::invalid(format_args!("Unknown client type '{}'", quoted(value)))),
            },
            "user" if value != b"default" => {
                return Err(Failure::invalid(format_args!("No such user '{}'", quoted(value))));
            }
            "maxage" => at_least("age", integer(value)?),
            "idle" => at_least("idle", integer(value)?),
            "skipme" if matches!(&lower(value)[..], "yes" | "no") => {
                skips_own = lower(value) == "yes";
                continue;
            }
            name => {
                let field = ["addr", "laddr", "user", "name", "db", "lib-name", "lib-ver", TOKEN_NAME]
                    .into_iter()
                    .find(|it| *it == name);
                equal(field.ok_or_else(Failure::syntax)?, value)
            }
        });
    }
    let own = own.number.to_string();
    filters.push(("id", Box::new(move |id| !skips_own || id != own)));
    Ok(filters)
}

fn equal(field: &'static str, value: &[u8]) -> Filter {
    let value = value.escape_ascii().to_string();
    (field, Box::new(move |text| text == value))
}

fn invalid_id(command: &str) -> Failure {
    Failure::invalid(if command == "client|list" { "Invalid client ID" } else { "client-id should be greater than 0" })
}

/// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`. A token with limits reaches only the clients of its databases.
fn unblock(host: &dyn Host, mut args: Args) -> Result<Value> {
    let number = args.integer()?;
    let with_error = match args.option().as_deref() {
        None | Some("timeout") => false,
        Some("error") => true,
        Some(_) => return Err(Failure::invalid("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
    };
    args.end()?;
    let (own, number) = (host.client(), number.cast_unsigned());
    let is_reached =
        |other: &Arc<Client>| other.number == number && own.scope().covers(Scope::database(other.database()));
    Ok(Value::flag(own.all.list().iter().any(is_reached) && host.unblock(number, with_error)))
}

/// `CLIENT NO-EVICT ON | OFF` and `CLIENT NO-TOUCH ON | OFF`.
fn switch(_: &dyn Host, mut args: Args) -> Result<Value> {
    matches!(args.option().as_deref(), Some("on" | "off")).then_some(OK).ok_or_else(Failure::syntax)
}
