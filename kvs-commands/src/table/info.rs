//! Implements `INFO`, which formats the sections of the server as text.

use kvs_engine::database::DatabaseStats;

use crate::args::{Args, lower};
use crate::host::{Host, Section};
use crate::row::{INSPECT, Pace, Row, member_row};
use crate::scope::Scope;
use crate::value::{Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    member_row("info [section]...", -1, INSPECT, info, "Returns information about the server.")
        .pace(Pace::AllKeysWith("keyspace")),
];

/// The version that `INFO` and `HELLO` report: the Redis version whose commands are most similar. Clients use it to
/// decide which commands to send. From 7.4 on, huey takes a lock with `HSETNX` and `HEXPIRE`, so a refusal of the second
/// command would leave the lock for ever.
pub(super) fn redis_version(host: &dyn Host) -> &'static str {
    if host.accepts_field_times() { "7.4.0" } else { "7.2.0" }
}

/// `INFO [section ...]`.
fn info(host: &dyn Host, args: Args) -> Result<Value> {
    let names: Vec<String> = args.map(lower).collect();
    let wants_all = names.is_empty() || names.iter().any(|name| matches!(&name[..], "all" | "default" | "everything"));
    let wants = |section: &str| wants_all || names.iter().any(|name| name == section);
    let mut sections = host.info();
    sections.retain(|(name, _)| wants(name));
    if let Some((_, fields)) = sections.iter_mut().find(|(name, _)| *name == "server") {
        fields.insert(0, ("redis_version".to_owned(), redis_version(host).to_owned()));
    }
    if names.iter().any(|name| matches!(&name[..], "commandstats" | "all" | "everything")) {
        sections.push(("commandstats", host.client().all.statistics.fields()));
    }
    // Without statistics the section is omitted, because an empty section would mean "no keys".
    if wants("keyspace") {
        sections.extend(host.databases(names == ["keyspace"])?.map(|all| keyspace(&all, host.client().scope())));
    }
    Ok(Value::bytes(sections.iter().map(text_of).collect::<Vec<_>>().join("\r\n")))
}

fn keyspace(databases: &[DatabaseStats], scope: Scope) -> Section {
    let field =
        |&DatabaseStats { database, keys, expiring_keys, mean_ttl_ms, hashes_with_times, .. }: &DatabaseStats| {
            let figures =
                format!("keys={keys},expires={expiring_keys},avg_ttl={mean_ttl_ms},subexpiry={hashes_with_times}");
            (format!("db{database}"), figures)
        };
    let is_shown = |stats: &&DatabaseStats| stats.keys > 0 && scope.covers(Scope::database(stats.database));
    ("keyspace", databases.iter().filter(is_shown).map(field).collect())
}

fn text_of((name, fields): &Section) -> String {
    let title = if *name == "cpu" { name.to_uppercase() } else { name[..1].to_uppercase() + &name[1..] };
    fields.iter().fold(format!("# {title}\r\n"), |text, (field, value)| text + field + ":" + value + "\r\n")
}
