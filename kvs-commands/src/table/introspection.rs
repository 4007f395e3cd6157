//! Implements `COMMAND`, which describes the rows of the table.

use crate::args::Args;
use crate::row::{Family, OPEN, Row, Run};
use crate::value::{Failure, Result, Value};

/// The families of the table, each with its group in Redis.
type Table<'a> = &'a [Family];

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[Row {
    subcommands: &[
        Row::new("command|count", 2, OPEN, Run::Table(count), "Returns the number of commands."),
        Row::new("command|docs", -2, OPEN, Run::Table(docs), "Returns the summary and the group of commands."),
        Row::new("command|info", -2, OPEN, Run::Table(info), "Returns the arity, flags and keys of commands."),
        Row::new("command|list", 2, OPEN, Run::Table(list), "Returns the names of the commands."),
    ],
    ..Row::new("command", -1, OPEN, Run::Table(info), "Returns information about the commands.")
}];

fn rows(table: Table) -> impl Iterator<Item = &'static Row> {
    table.iter().flat_map(|(_, rows)| *rows)
}

/// `COMMAND COUNT`.
fn count(table: Table, _: Args) -> Result<Value> {
    Ok(Value::count(rows(table).count()))
}

/// `COMMAND LIST`.
fn list(table: Table, _: Args) -> Result<Value> {
    Ok(Value::strings(rows(table).map(|row| row.name)))
}

/// `COMMAND` and `COMMAND INFO [name ...]`.
fn info(table: Table, args: Args) -> Result<Value> {
    let named = |name: &[u8]| rows(table).find(|row| name.eq_ignore_ascii_case(row.name.as_bytes()));
    match args.rest().len() {
        0 => Ok(Value::Array(rows(table).map(describe).collect())),
        // The limit bounds the size of the reply.
        names if names > rows(table).count() => Err(Failure::wrong_count(args.command)),
        _ => Ok(Value::Array(args.map(|name| named(name).map_or(Value::Nil, describe)).collect())),
    }
}

/// The six fields that every version of Redis has.
fn describe(row: &Row) -> Value {
    Value::Array(vec![
        Value::bytes(row.name),
        Value::Integer(row.arity),
        Value::Set(row.access.flags.iter().copied().map(Value::status).collect()),
        Value::count(row.keys.first),
        Value::count(row.keys.last),
        Value::count(row.keys.step),
    ])
}

/// `COMMAND DOCS [name ...]`. The `help` of redis-cli assumes that every command has a group.
fn docs(table: Table, args: Args) -> Result<Value> {
    let names = args.rest();
    let is_wanted =
        |row: &&Row| names.is_empty() || names.iter().any(|name| name.eq_ignore_ascii_case(row.name.as_bytes()));
    Ok(Value::fields(table.iter().flat_map(|(group, rows)| {
        let docs = |row: &Row| Value::fields([("summary", Value::bytes(row.summary)), ("group", Value::bytes(*group))]);
        rows.iter().filter(is_wanted).map(move |row| (row.name, docs(row)))
    })))
}
