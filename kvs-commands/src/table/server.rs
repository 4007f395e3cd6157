//! Implements the commands about the server's settings, clock, traffic, slow log and replicas.

use std::time::UNIX_EPOCH;

use kvs_protocol::refusal::Refusal;
use kvs_protocol::resp::Pattern;
use kvs_protocol::{ErrorCode, WireError};

use crate::args::Args;
use crate::channels::notifications::Classes;
use crate::host::{Host, SlowEntry};
use crate::limits::SLOW_LOG_ENTRIES;
use crate::row::{
    Control, Coverage, INSPECT, MANAGE, OPEN, Pace, Permission, Row, Run, group_row, member_row, parent_row,
};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    Row::new("time", 1, OPEN, Run::Pure(time), "Returns the server's time in seconds and microseconds.")
        .covers(Coverage::Member),
    group_row("wait replicas timeout", 3, INSPECT, wait, "Returns how many replicas have every acknowledged write.")
        .in_scripts_of_redis(),
    group_row("waitaof local replicas timeout", 4, INSPECT, wait_for_disks,
        "Returns whether this server, and how many replicas, have every acknowledged write on their disks."),
    Row::new("role", 1, INSPECT, Run::Pure(role), "Returns the role master, because every member accepts writes.")
        .covers(Coverage::Group),
    group_row("monitor", 1, MANAGE, monitor, "Streams the requests that all members receive.").audited()
        .control(Control::Monitor).pace(Pace::AsksMembers).needs(Permission::Fixed(Scope::STORE)),
    parent_row("config", &[
        group_row("config|get pattern...", -3, OPEN, config, "Returns the settings that match a pattern."),
        member_row("config|resetstat", 2, MANAGE, reset_statistics, "Resets INFO commandstats.").audited()
            .needs(Permission::Fixed(Scope::ALL_NAMES)),
        group_row("config|set [setting value]", -2, INSPECT, set_notifications, "Sets notify-keyspace-events.")
            .audited().secrets().pace(Pace::NeedsGroup),
    ], "Returns settings, with CONFIG GET."),
    parent_row("slowlog", &[
        member_row("slowlog|get [count]", -2, INSPECT, slow_requests, "Returns the latest slow requests.")
            .in_scripts_of_redis(),
        member_row("slowlog|len", 2, INSPECT, |host, _| Ok(Value::count(host.slow_requests().len())), "Counts them.")
            .in_scripts_of_redis(),
        member_row("slowlog|reset", 2, MANAGE, clear_slow_requests, "Empties the slow log.").audited()
            .in_scripts_of_redis().needs(Permission::Fixed(Scope::ALL_NAMES)),
    ], "Reads the slow log.").in_scripts_of_redis(),
];

/// Returns the value of a setting; `None` if the host does not have it.
type ReadSetting = fn(&dyn Host) -> Option<String>;

/// The settings that `CONFIG GET` returns, because client libraries and monitors request them. The values reflect that
/// this server evicts no keys by default.
const SETTINGS: &[(&str, ReadSetting)] = &[
    ("appendonly", |_| Some("yes".to_owned())),
    ("databases", |_| Some("16".to_owned())),
    ("maxclients", connection_limit),
    ("maxmemory", |_| Some("0".to_owned())),
    ("maxmemory-policy", |_| Some("noeviction".to_owned())),
    (NOTIFICATIONS, |host| Some(host.channels().notifications.text())),
    ("save", |_| Some(String::new())),
    ("slowlog-max-len", |_| Some(SLOW_LOG_ENTRIES.to_string())),
];
const NOTIFICATIONS: &str = "notify-keyspace-events";

/// `TIME`.
fn time(_: Args) -> Result<Value> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Ok(Value::strings([now.as_secs().to_string(), now.subsec_micros().to_string()]))
}

/// `WAIT replicas timeout`. It never waits, because a write is acknowledged only after it is replicated.
fn wait(host: &dyn Host, mut args: Args) -> Result<Value> {
    args.integer()?;
    match args.integer().map_err(|_| Failure::invalid("timeout is not an integer or out of range"))? {
        ..0 => Err(Failure::invalid("timeout is negative")),
        _ => Ok(Value::count(host.replicas())),
    }
}

/// `WAITAOF local replicas timeout`. It never waits either, so it reports no disk of a server that does not fsync each write.
fn wait_for_disks(host: &dyn Host, mut args: Args) -> Result<Value> {
    args.integer()?;
    Ok(Value::Array(vec![Value::flag(host.is_durable()), wait(host, args)?]))
}

/// `ROLE`.
fn role(_: Args) -> Result<Value> {
    Ok(Value::Array(vec![Value::bytes("master"), Value::Integer(0), Value::Array(Vec::new())]))
}

/// `MONITOR`.
fn monitor(host: &dyn Host, _: Args) -> Result<Value> {
    if !host.client().is_monitoring() {
        host.client().set_monitoring(true);
        host.monitor();
    }
    Ok(OK)
}

/// `CONFIG RESETSTAT`. The other counters of `INFO` are metrics, which must not fall.
fn reset_statistics(host: &dyn Host, _: Args) -> Result<Value> {
    host.client().all.statistics.reset();
    Ok(OK)
}

/// `CONFIG GET pattern [pattern ...]`. A word that is too long for a pattern matches nothing.
fn config(host: &dyn Host, args: Args) -> Result<Value> {
    let patterns: Vec<Pattern> = args.filter_map(|word| Pattern::new(&word.to_ascii_lowercase())).collect();
    let found = SETTINGS.iter().filter(|(name, _)| patterns.iter().any(|pattern| pattern.matches(name.as_bytes())));
    Ok(Value::fields(found.filter_map(|&(name, read)| Some((name, Value::bytes(read(host)?))))))
}

/// The maximum number of connections, as `INFO` reports it.
fn connection_limit(host: &dyn Host) -> Option<String> {
    let mut fields = host.info().into_iter().flat_map(|(_, fields)| fields);
    fields.find(|(name, _)| name == "maxclients").map(|(_, value)| value)
}

/// Whether a command is `CONFIG SET` for any setting but the notifications. The server does not support those.
pub(super) fn sets_other_setting(row: &Row, words: &[&[u8]]) -> bool {
    row.name == "config|set" && !matches!(words, [_, _, name, _] if name.eq_ignore_ascii_case(NOTIFICATIONS.as_bytes()))
}

/// `CONFIG SET notify-keyspace-events classes`. The setting concerns all clients, so one with limited rights can only add
/// classes. One with the role `read` can only ask for classes that are on, as libraries do at their start.
fn set_notifications(host: &dyn Host, mut args: Args) -> Result<Value> {
    let classes = Classes::parse(args.nth(1).unwrap_or_default());
    let classes = classes.ok_or_else(|| Failure::invalid("Invalid event class character. Use 'Ag$lshzxeKEtdn'."))?;
    let channels = host.channels();
    let current = channels.notifications.classes();
    if !host.only_reads() {
        let has_all_keys = host.rights().scope.covers(Scope::STORE);
        channels.choose_notifications(if has_all_keys { classes } else { classes.and(current) });
    } else if classes.and(current) != current {
        let detail = "`read` does not permit further keyspace notifications; use a token with the role `write`";
        return Err(WireError::refused(ErrorCode::Forbidden, Refusal::Role, detail).into());
    }
    Ok(OK)
}

/// `SLOWLOG GET [count]`. An entry has the name of its command, without the arguments.
fn slow_requests(host: &dyn Host, mut args: Args) -> Result<Value> {
    let count = if args.rest().is_empty() { Ok(10) } else { args.integer() };
    let count = count.ok().filter(|count| *count >= -1);
    let count = count.ok_or_else(|| Failure::invalid("count should be greater than or equal to -1"))?;
    args.end()?;
    let entry = |(SlowEntry { number, at_s, took_us, operation }, [address, name]): (_, [String; 2])| {
        // Client libraries expect six fields, so the name of the token takes the place of the arguments.
        let token = host.token_name_of_slow_request(number).map(|name| format!("token-name={name}"));
        let texts =
            [Value::strings(operation.split('|').chain(token.as_deref())), Value::bytes(address), Value::bytes(name)];
        Value::Array([number, at_s, took_us].map(Value::count).into_iter().chain(texts).collect())
    };
    Ok(Value::Array(
        host.slow_requests_with_clients().into_iter().take(count.try_into().unwrap_or(usize::MAX)).map(entry).collect(),
    ))
}

/// `SLOWLOG RESET`.
fn clear_slow_requests(host: &dyn Host, _: Args) -> Result<Value> {
    host.clear_slow_requests();
    Ok(OK)
}
