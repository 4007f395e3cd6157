//! Implements `INFO`, which formats the sections of the server as text.

use std::sync::Arc;

use kvs_engine::database::{DATABASES, DatabaseStats};
use kvs_protocol::ErrorCode;

use crate::args::{Args, lower};
use crate::draft::Draft;
use crate::host::{Host, Section};
use crate::report::Report;
use crate::row::{Pace, REPORT, Row, member_row};
use crate::scope::Scope;
use crate::value::{Failure, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    member_row("info [section]...", -1, REPORT, info, "Returns information about the server.")
        .pace(Pace::AllKeysWith("keyspace")),
];

/// The version that `INFO` and `HELLO` report: the Redis version whose commands are most similar. Clients use it to
/// decide which commands to send.
pub(super) const REDIS_VERSION: &str = "7.4.0";

/// The names of the sections that a client has asked for.
struct Wanted(Vec<String>);

impl Wanted {
    fn names_any(&self, sections: &[&str]) -> bool {
        self.0.iter().any(|name| sections.contains(&&name[..]))
    }

    fn has(&self, section: &str) -> bool {
        self.0.is_empty() || self.names_any(&[section, "all", "default", "everything"])
    }

    /// Only such a command may read all keys.
    fn is_only_keyspace(&self) -> bool {
        self.0 == ["keyspace"]
    }
}

/// `INFO [section ...]`.
fn info(host: &dyn Host, args: Args) -> Result<Value> {
    let wanted = Wanted(args.map(lower).collect());
    let clients = Arc::clone(&host.client().all);
    let report = Report { sections: host.info(), clients };
    let databases = if wanted.has("keyspace") { host.databases(wanted.is_only_keyspace())? } else { None };
    Ok(reply(&wanted, report, databases.map(|all| keyspace(&all, host.rights().scope))))
}

/// `INFO [section ...]` in a transaction or a script. It describes the server that runs the request.
pub(super) fn on_draft(draft: &mut Draft, args: Args) -> Result<Value> {
    // The report reads files, which must not delay the heartbeats of a leader.
    kvs_engine::deadline::check_unlimited()?;
    let has_index = draft.count_keys(args.database)?.is_some();
    let reporter = draft.scripts.reporter.get().ok_or_else(not_serving)?;
    let report = reporter.report(has_index).ok_or_else(not_serving)?;

    let wanted = Wanted(args.map(lower).collect());
    let databases = if has_index && wanted.has("keyspace") {
        Some(current_databases(draft, &reporter.databases())?)
    } else if wanted.is_only_keyspace() {
        Some(current_databases(draft, &[])?)
    } else {
        None
    };
    Ok(reply(&wanted, report, databases.map(|all| keyspace(&all, draft.rights.scope))))
}

/// A member can lead its group for a moment before and after it serves clients. The code undoes the whole request.
fn not_serving() -> Failure {
    let text = "TRYAGAIN the server that runs this request is starting or stopping".to_owned();
    Failure { code: ErrorCode::NotSupported, text }
}

/// The databases of the client. With an index, their keys are counted, and the other figures come from `estimates`.
fn current_databases(draft: &mut Draft, estimates: &[DatabaseStats]) -> Result<Vec<DatabaseStats>> {
    let scope = draft.rights.scope;
    let mut databases = Vec::new();
    for database in (0..DATABASES).filter(|database| scope.covers(Scope::database(*database))) {
        let Some(keys) = draft.count_keys(database)? else {
            databases.push(draft.measure_database(database)?);
            continue;
        };

        let estimate = estimates.iter().find(|stats| stats.database == database).copied().unwrap_or_default();
        let expiring_keys = estimate.expiring_keys.min(keys);
        let hashes_with_times = estimate.hashes_with_times.min(keys);
        databases.push(DatabaseStats { database, keys, expiring_keys, hashes_with_times, ..estimate });
    }
    Ok(databases)
}

/// Without statistics, `keyspace` is `None`, because an empty section would mean "no keys".
fn reply(wanted: &Wanted, report: Report, keyspace: Option<Section>) -> Value {
    let Report { mut sections, clients } = report;
    sections.retain(|(name, _)| wanted.has(name));
    if let Some((_, fields)) = sections.iter_mut().find(|(name, _)| *name == "server") {
        fields.insert(0, ("redis_version".to_owned(), REDIS_VERSION.to_owned()));
    }
    if wanted.names_any(&["commandstats", "all", "everything"]) {
        sections.push(("commandstats", clients.statistics.fields()));
    }
    sections.extend(keyspace);
    Value::report(sections.iter().map(text_of).collect::<Vec<_>>().join("\r\n"))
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
