//! Lists the Redis commands that this server does not support, each with an alternative that the error suggests. The
//! server also logs the unsupported commands that it receives, so that an administrator can plan a migration.

/// A pair of command names and the alternative that the error message suggests for those commands.
type Advice = (&'static str, &'static str);

/// The unsupported commands. Each row lists lower-case command names, separated by spaces.
const GROUPS: &[Advice] = &[
    ("digest", "compare the value itself, with IFEQ or IFNE"),
    ("migrate", "use kvs-client export and kvs-client import"),
    (
        "save bgsave bgrewriteaof lastsave",
        "every write is on disk when it is acknowledged; for a copy, use kvs-client backup",
    ),
    ("latency", "slow requests are in SLOWLOG, and metrics are on the admin port"),
    ("acl", "tokens and roles are in the server's file of tokens"),
    ("swapdb", "move the keys with MOVE"),
    (
        "json.set json.get json.mget json.mset json.merge json.del json.type json.numincrby json.strappend json.arrappend \
         json.objkeys",
        "store the document as one value",
    ),
    ("ft.create ft.search ft.aggregate ft.info ft.dropindex", "there is no index of values: use another server"),
    ("bf.add bf.madd bf.exists bf.mexists bf.reserve cf.add cf.exists", "store each element as a key"),
    ("ts.create ts.add ts.madd ts.get ts.range ts.mrange", "store each sample as a key, or use another server"),
    ("module debug", "there are no modules, and the server's log has its errors"),
    ("replicaof slaveof failover sentinel psync", "clients can send each command to any member of a store"),
    ("shutdown", "send SIGTERM to the server"),
];

/// The unsupported subcommands of supported commands. Each row lists names, separated by commas.
const SUBCOMMANDS: &[Advice] = &[
    ("client pause,client unpause", "Stop the clients, or the server."),
    ("command getkeys,command getkeysandflags", "The arguments are those of Redis."),
    ("config set,config rewrite", "Change the server's configuration file; it reloads limits and the log level."),
    ("memory doctor,memory malloc-stats,memory purge,memory stats", "Admin port metrics report memory usage."),
    ("object freq,object idletime,object refcount", "The server does not record the use of keys."),
    ("script debug", "Return values from the script, or write them with redis.log."),
];

/// Looks up an unsupported command, ignoring case. Returns the command's name and the suggested alternative.
pub(super) fn find(name: &[u8]) -> Option<Advice> {
    find_in(GROUPS, ' ', name)
}

/// Like [`find`], for a command with its subcommand, such as `client pause`.
pub(super) fn find_subcommand(name: &str) -> Option<Advice> {
    find_in(SUBCOMMANDS, ',', name.as_bytes())
}

fn find_in(table: &[Advice], separator: char, name: &[u8]) -> Option<Advice> {
    let mut rows = table.iter().flat_map(|(names, advice)| names.split(separator).map(|known| (known, *advice)));
    rows.find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()))
}
