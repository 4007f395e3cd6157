//! Declares `CLIENT`, and implements the subcommands that name and describe the client's own connection.

use super::other_clients::{kill, list, unblock};
use super::tracking;
use crate::args::{Args, lower, quoted};
use crate::client_query::describe;
use crate::host::Host;
use crate::limits::MAX_NAME_BYTES;
use crate::row::{
    Control, INSPECT, MANAGE, OPEN, Pace, Permission, Row, connection_row, group_row, member_row, parent_row,
};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("client", &[
        connection_row("client|caching (YES | NO)", 3, INSPECT, tracking::caching,
            "Says whether the keys of the next command are tracked.").control(Control::Caching),
        connection_row("client|getredir", 2, INSPECT, tracking::redirection, "Returns who gets the invalidations."),
        connection_row("client|getname", 2, OPEN, get_name, "Returns the name of the connection."),
        connection_row("client|id", 2, OPEN, |host, _| Ok(Value::count(host.client().number)), "Returns its number."),
        connection_row("client|info", 2, OPEN, info, "Describes the connection."),
        group_row("client|kill (address | (filter value)...)", -3, MANAGE, kill,
            "Closes the connections that match filters.").audited().pace(Pace::AsksMembers)
            .needs(Permission::Fixed(Scope::STORE)),
        group_row("client|list [filter value]...", -2, INSPECT, list,
            "Describes the connections that match filters.").pace(Pace::AsksMembers),
        connection_row("client|no-evict (ON | OFF)", 3, OPEN, switch, "Has no effect, because no client is evicted."),
        connection_row("client|no-touch (ON | OFF)", 3, OPEN, switch, "Has no effect, because keys have no access time."),
        connection_row("client|reply (ON | OFF | SKIP)", 3, OPEN, |_, _| Ok(OK), "Turns replies on or off, or skips one.")
            .control(Control::Reply),
        connection_row("client|setinfo (LIB-NAME | LIB-VER) value", 4, OPEN, set_info,
            "Sets the name or the version of the client's library."),
        connection_row("client|setname name", 3, OPEN, set_name, "Sets the name of the connection."),
        member_row("client|tracking (ON | OFF) [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]", -3, INSPECT,
            tracking::tracking, "Reports the changes of keys that the client caches.").control(Control::Tracking),
        connection_row("client|trackinginfo", 2, INSPECT, tracking::info, "Returns the options of CLIENT TRACKING."),
        group_row("client|unblock id [TIMEOUT | ERROR]", -3, MANAGE, unblock,
            "Ends the wait of a blocked connection.").audited().pace(Pace::AsksMembers)
            .needs(Permission::Fixed(Scope::ALL_NAMES)),
    ], "Names, describes and closes connections."),
];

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
    Ok(Value::report(describe(host.client().fields(), Some(args.command))))
}

/// `CLIENT NO-EVICT ON | OFF` and `CLIENT NO-TOUCH ON | OFF`.
fn switch(_: &dyn Host, mut args: Args) -> Result<Value> {
    matches!(args.option().as_deref(), Some("on" | "off")).then_some(OK).ok_or_else(Failure::syntax)
}
