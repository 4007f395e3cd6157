//! Implements the subcommands of `CLIENT` that find, close and unblock the connections of all members that respond.

use kvs_engine::database::DATABASES;

use crate::args::{Args, integer, lower, quoted};
use crate::client_query::{Action, ClientQuery, Filter, Test};
use crate::clients::{Client, TOKEN_NAME};
use crate::encoding::to_outcome;
use crate::host::Host;
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

/// Makes the reply from the lines of the connections that a query has acted on.
type Reply = fn(Vec<&str>) -> Result<Value>;

/// `CLIENT LIST [filter ...]`.
pub(super) fn list(host: &dyn Host, args: Args) -> Result<Value> {
    run(host, Action::List, filters(host.client(), args, false)?, |mut lines| {
        // Each member gives the same order.
        lines.sort_by_cached_key(|line| line.split([' ', '=']).nth(1).and_then(|id| id.parse::<u64>().ok()));
        Ok(Value::report(lines.concat()))
    })
}

/// `CLIENT KILL address` and `CLIENT KILL filter [filter ...]`.
pub(super) fn kill(host: &dyn Host, args: Args) -> Result<Value> {
    match args.rest() {
        [address] => run(host, Action::Kill, vec![equal("addr", address)], |lines| {
            if lines.is_empty() { Err(Failure::invalid("No such client")) } else { Ok(OK) }
        }),
        _ => run(host, Action::Kill, filters(host.client(), args, true)?, |lines| Ok(Value::count(lines.len()))),
    }
}

/// `CLIENT UNBLOCK id [TIMEOUT | ERROR]`. A token with `databases` reaches only the clients of its databases.
pub(super) fn unblock(host: &dyn Host, mut args: Args) -> Result<Value> {
    let number = args.integer()?;
    let with_error = match args.option().as_deref() {
        None | Some("timeout") => false,
        Some("error") => true,
        Some(_) => return Err(Failure::invalid("CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
    };
    args.end()?;
    let databases = (0..DATABASES).filter(|database| host.rights().scope.covers(Scope::database(*database)));
    let filters = vec![one_of("id", [number]), one_of("db", databases)];
    run(host, Action::Unblock { with_error }, filters, |lines| Ok(Value::flag(!lines.is_empty())))
}

/// Runs a query on this server, and then on the other members.
fn run(host: &dyn Host, action: Action, filters: Vec<Filter>, reply: Reply) -> Result<Value> {
    let client = host.client();
    let query = ClientQuery { sender: client.number, action, filters };
    let own = query.run(&client.all, &|number, with_error| host.unblock(number, with_error));
    let reply =
        move |others: Vec<String>| reply(others.iter().chain([&own]).flat_map(|it| it.split_inclusive('\n')).collect());
    let Some(group) = host.channels().group() else { return reply(Vec::new()) };
    let Some(completion) = host.defer() else { return reply(Vec::new()) };
    let version = client.version();
    group.ask_members(
        query.to_json(),
        Box::new(move |others| completion.complete(Ok(to_outcome(reply(others), version)))),
    );
    Ok(OK)
}

/// Parses the filters. `skips_own` is the default of `SKIPME`.
fn filters(own: &Client, mut args: Args, mut skips_own: bool) -> Result<Vec<Filter>> {
    let mut filters: Vec<Filter> = Vec::new();
    while let Some(option) = args.option() {
        let value = args.value()?;
        filters.push(match &option[..] {
            "id" => {
                let first = integer(value).ok().filter(|id| *id > 0 || args.command == "client|list");
                let mut ids = vec![first.ok_or_else(|| invalid_id(args.command))?];
                while let Some(id) = args.rest().first().and_then(|word| integer(word).ok()) {
                    ids.extend(args.next().map(|_| id));
                }
                one_of("id", ids)
            }
            "type" => match &lower(value)[..] {
                "normal" => ("flags".into(), Test::Lacks('P')),
                "pubsub" => ("flags".into(), Test::Has('P')),
                "master" | "primary" | "replica" | "slave" => ("flags".into(), Test::OneOf(Vec::new())),
                _ => return Err(Failure::invalid(format_args!("Unknown client type '{}'", quoted(value)))),
            },
            "user" if value != b"default" => {
                return Err(Failure::invalid(format_args!("No such user '{}'", quoted(value))));
            }
            "maxage" => ("age".into(), Test::AtLeast(integer(value)?)),
            "idle" => ("idle".into(), Test::AtLeast(integer(value)?)),
            "skipme" if matches!(&lower(value)[..], "yes" | "no") => {
                skips_own = lower(value) == "yes";
                continue;
            }
            field @ ("addr" | "laddr" | "user" | "name" | "db" | "lib-name" | "lib-ver" | TOKEN_NAME) => {
                equal(field, value)
            }
            _ => return Err(Failure::syntax()),
        });
    }
    if skips_own {
        filters.push(("id".into(), Test::Not(own.number.to_string())));
    }
    Ok(filters)
}

fn equal(field: &str, value: &[u8]) -> Filter {
    one_of(field, [value.escape_ascii()])
}

fn one_of(field: &str, values: impl IntoIterator<Item = impl ToString>) -> Filter {
    (field.into(), Test::OneOf(values.into_iter().map(|value| value.to_string()).collect()))
}

fn invalid_id(command: &str) -> Failure {
    Failure::invalid(if command == "client|list" { "Invalid client ID" } else { "client-id should be greater than 0" })
}
