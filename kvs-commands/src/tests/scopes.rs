//! Records what each command demands of a token, so that no row changes it unnoticed.

use crate::command::Command;
use crate::row::Row;
use crate::table::{self, listing};
use crate::{Scope, rows};

const SELECTED: u8 = 3;
const OWN: Scope = Scope::database(SELECTED);

/// The commands that concern no database. A parent stands for its subcommands.
const WITHOUT_DATABASE: &str = "auth client cluster command config discard echo exec function|kill hello info multi \
    ping psubscribe publish pubsub punsubscribe quit readonly readwrite reset role script select slowlog spublish \
    ssubscribe subscribe sunsubscribe time unsubscribe unwatch wait waitaof";

/// The scope of a command whose arguments name no database.
fn expected(row: &Row) -> Scope {
    let parent = row.name.split('|').next().unwrap();
    match row.name {
        "flushall" | "function|flush" | "script|flush" => Scope::ALL,
        "client|kill" | "function|delete" | "function|load" | "function|restore" | "monitor" => Scope::STORE,
        "client|unblock" | "config|resetstat" | "slowlog|reset" => Scope::ALL_NAMES,
        "flushdb" => OWN.and(Scope::FLUSH),
        "cluster|countkeysinslot" | "cluster|getkeysinslot" => OWN,
        // A parent only lists its subcommands.
        _ if !row.subcommands.is_empty() => Scope::NOTHING,
        _ if WITHOUT_DATABASE.split(' ').any(|name| name == row.name || name == parent) => Scope::NOTHING,
        _ => OWN,
    }
}

#[test]
fn each_command_needs_its_recorded_scope() {
    let all = rows().flat_map(|row| row.subcommands.iter().chain([row]));
    for row in all.flat_map(|row| listing::atomic_form(row).into_iter().chain([row])) {
        let mut words: Vec<&[u8]> = row.name.split('|').map(str::as_bytes).collect();
        words.resize(usize::try_from(row.arity.abs()).unwrap(), b"x");
        assert_eq!(Command::new(row, SELECTED, &words).scope(), expected(row), "{}", row.name);
    }
}

#[test]
fn some_arguments_widen_the_scope() {
    let other = Scope::database(5);
    for (line, expected) in [
        ("SELECT 5", other),
        ("SELECT 16", Scope::NOTHING),
        ("MOVE k 5", OWN.and(other)),
        ("COPY db 5", OWN),
        ("COPY k l REPLACE Db 5 DB 6", OWN.and(other).and(Scope::database(6))),
        ("FUNCTION RESTORE payload Flush", Scope::ALL),
        ("PUBLISH __keyspace@3__:k del", Scope::STORE),
        ("PUBLISH __keyevent@3__:del k", Scope::STORE),
    ] {
        let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        assert_eq!(Command::new(table::find(&words).unwrap(), SELECTED, &words).scope(), expected, "{line}");
    }
}
