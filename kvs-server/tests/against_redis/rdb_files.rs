//! Loads the files of `dump --format rdb` into Redis and Valkey, which check each listpack, and compares their data with
//! that of the store.

use std::fs;
use std::path::Path;

use kvs_testing::{Random, Redis, until};
use tempfile::{TempDir, tempdir};

use super::comparison::{Comparison, compare_databases};
use super::connection::{Command, Connection};
use super::generator::{FIXED_SECONDS, Generator, Subject};
use crate::rdb_files::Dumped;
use crate::support::{Process, assert_names};

/// The number of random steps for each subject.
const STEPS: usize = 150;
/// The lengths of strings around which their encoding changes, in a file or in a listpack.
const LENGTHS: [usize; 13] = [0, 63, 64, 125, 126, 4095, 4096, 16_377, 16_378, 16_379, 16_383, 16_384, 2_097_146];
const LIBRARY: &str = "#!lua name=shop\nredis.register_function('answer', function() return 42 end)";
/// Lists the consumers of each group, and the times of their pending entries.
const CONSUMERS: &str = "local function get(fields, name)
         for i = 1, #fields, 2 do if fields[i] == name then return fields[i + 1] end end
     end
     local stream = redis.call('XINFO', 'STREAM', KEYS[1], 'FULL', 'COUNT', 0)
     local state = {get(stream, 'length'), get(stream, 'last-generated-id')}
     for _, group in ipairs(get(stream, 'groups')) do
         for _, it in ipairs(get(group, 'consumers')) do
             table.insert(state, {get(it, 'name'), get(it, 'seen-time'), get(it, 'pending')})
         end
     end
     return state";

/// Starts Redis or Valkey.
type Start = fn(&Path, &[&str]) -> Redis;
const SERVERS: [Start; 2] = [Redis::start, Redis::start_valkey];

/// A real server that has loaded a file.
struct Loaded {
    connection: Connection,
    _server: Redis,
    _directory: TempDir,
}

impl Loaded {
    fn start(start: Start, file: Option<&[u8]>) -> Self {
        let directory = tempdir().unwrap();
        if let Some(file) = file {
            fs::write(directory.path().join("dump.rdb"), file).unwrap();
        }
        let server = start(directory.path(), &["--sanitize-dump-payload", "yes"]);
        let mut connection = Connection::open(server.addr);
        until("the file is loaded", || connection.ask(&Command::of("PING")).error().is_none().then_some(()));
        Self { connection, _server: server, _directory: directory }
    }
}

/// The value of `--target` for a server, and whether its hash fields can expire.
fn describe(start: Start) -> (String, bool) {
    let mut empty = Loaded::start(start, None);
    let info = String::from_utf8(empty.connection.ask(&Command::of("INFO server")).payload).unwrap();
    let target = ["valkey", "redis"].into_iter().find_map(|family| {
        let release = info.lines().find_map(|line| line.strip_prefix(&format!("{family}_version:")))?;
        Some(format!("{family}-{release}"))
    });
    (target.unwrap(), empty.connection.ask(&Command::of("HTTL key FIELDS 1 field")).error().is_none())
}

fn start_store(here: &Path, engine: &str) -> (Process, Connection) {
    let server = Process::start(here, &["--data-dir", "data", "--engine", engine]);
    let connection = Connection::open(server.addr);
    (server, connection)
}

fn run_all(store: &mut Connection, commands: impl IntoIterator<Item = Command>) {
    for command in commands {
        let reply = store.ask(&command);
        assert!(reply.error().is_none(), "{}: {reply}", command.name());
    }
}

/// Dumps a stopped store for each server, and compares all keys and the replies to `reads`. Compares the replies to
/// `field_reads` too if the server has field TTLs.
fn assert_arrives(here: &Path, engine: &str, reads: &[Command], field_reads: &[Command]) {
    for start in SERVERS {
        let (target, has_field_expiry) = describe(start);
        let accepted = if has_field_expiry { "" } else { "--accept-loss field-expiry" };
        let dumped = Dumped::of(here, &format!("--target {target} {accepted}"));
        assert_eq!(dumped.code, Some(0), "{}", dumped.errors);

        let mut loaded = Loaded::start(start, Some(&dumped.file));
        let (server, mut store) = start_store(here, engine);
        let mut comparison = Comparison::default();
        let mut compare =
            |command: &Command| comparison.compare(command, || [loaded.connection.ask(command), store.ask(command)]);
        for read in reads.iter().chain(field_reads.iter().filter(|_| has_field_expiry)) {
            assert!(compare(read).error().is_none(), "{read}");
        }
        compare_databases(compare);
        assert!(comparison.differences.is_empty(), "{target}:\n{:.4000}", comparison.differences.join("\n"));
        server.kill();
    }
}

/// Writes random keys of all types, which outlast the random commands because those don't know their names.
fn random_writes(random: &mut Random) -> Vec<Command> {
    let mut commands = Vec::new();
    for number in 0..600 {
        let key = random.below(3);
        let name = format!("{number}{}", random.text(80));
        let time = FIXED_SECONDS.start.cast_unsigned() * 1000 + random.below(10_000);
        let score = (random.number().cast_signed() as f64) / 7.0;
        commands.push(match random.below(7) {
            0 => Command::of("SET").and(&name).and(random.text(200)).and_all(&format!("PXAT {time}")),
            1 => Command::of(&format!("RPUSH rdb-list{key}")).and(name),
            2 => Command::of(&format!("SADD rdb-set{key}")).and(name),
            3 => Command::of(&format!("ZADD rdb-zset{key} {score}")).and(name),
            4 => Command::of(&format!("XADD rdb-stream{key} * f{}", random.below(2))).and(name),
            5 => Command::of(&format!("HSET rdb-hash f{}", random.below(200))).and(name),
            _ => Command::of(&format!("HSETEX rdb-hash PXAT {time} FIELDS 1 f{}", random.below(200))).and(name),
        });
    }
    commands
}

#[test]
#[ignore = "needs Redis"]
fn random_data_of_all_types_arrives_in_redis_and_valkey() {
    for (engine, default_seed) in [("kvs", 0), ("sled", 1)] {
        let seed = std::env::var("KVS_SEED").map_or(default_seed, |seed| seed.parse().unwrap());
        eprintln!("KVS_SEED={seed} repeats this data");
        let here = tempdir().unwrap();
        let (server, mut store) = start_store(here.path(), engine);
        for subject in [Subject::Strings, Subject::LongStrings, Subject::Collections, Subject::Groups] {
            let mut generator = Generator::new(subject, seed);
            for command in (0..STEPS).flat_map(|_| generator.step()) {
                store.ask(&command);
            }
        }
        let mut random = Random::new(seed);
        for database in [15, 0] {
            run_all(&mut store, [Command::of(&format!("SELECT {database}"))]);
            run_all(&mut store, random_writes(&mut random));
        }
        server.kill();

        let times = Command::of("HPEXPIRETIME rdb-hash FIELDS 200");
        let times = (0..200).fold(times, |command, number| command.and(format!("f{number}")));
        assert_arrives(here.path(), engine, &[], &[times]);
    }
}

#[test]
#[ignore = "needs Redis"]
fn streams_functions_and_extreme_values_arrive_in_redis_and_valkey() {
    let here = tempdir().unwrap();
    let (server, mut store) = start_store(here.path(), "kvs");
    for word in LENGTHS.map(|length| "x".repeat(length)) {
        run_all(&mut store, [Command::of("XADD lengths * field").and(&word), Command::of("RPUSH list").and(&word)]);
    }
    let fill_stream = "for id = 1, 2500 do redis.call('XADD', KEYS[1], id, 'job', id) end";
    let many_fields = (0..70_000).fold(Command::of("XADD wide 1"), |command, _| command.and("f"));
    let scripts = [Command::of("EVAL").and(fill_stream).and_all("1 jobs"), Command::of("FUNCTION LOAD").and(LIBRARY)];
    run_all(&mut store, scripts.into_iter().chain([many_fields]));
    let lines = [
        "XGROUP CREATE jobs workers 0",
        "XGROUP CREATECONSUMER jobs workers idle",
        "XREADGROUP GROUP workers ann COUNT 2100 STREAMS jobs >",
        "XCLAIM jobs workers bob 0 7 9 2000 RETRYCOUNT 5000000000",
        "XDEL jobs 1 9 2500",
        "XGROUP CREATE empty waiting $ MKSTREAM",
        "XADD emptied MAXLEN 0 5-5 field value",
        "XADD ids 0-1 a 1",
        "XADD ids 0-70000 a 1 b 2",
        "XADD ids 200-0 a 1",
        "XADD ids 18446744073709551615-18446744073709551615 b 1",
        "ZADD scores -inf low inf high 5e-324 tiny 0.1 tenth",
        "PEXPIREAT scores 4102444800001",
        "SETRANGE paged 20000 end",
        "APPEND paged more",
    ];
    run_all(&mut store, lines.map(Command::of));
    server.kill();

    let mut reads = Vec::from(["FCALL answer 0", "XREVRANGE lengths + -", "XREVRANGE jobs + -"].map(Command::of));
    reads.extend(["jobs", "empty", "emptied"].map(|key| Command::of("EVAL").and(CONSUMERS).and("1").and(key)));
    assert_arrives(here.path(), "kvs", &reads, &[]);

    let for_any_release = Dumped::of(here.path(), "");
    assert_eq!(for_any_release.code, Some(1));
    assert_names(&for_any_release.errors, &["2 in all", "'lengths'", "--accept-loss stream-entries"]);
    for start in SERVERS {
        let entries =
            Loaded::start(start, Some(&for_any_release.file)).connection.ask(&Command::of("XRANGE lengths - +"));
        assert_eq!(entries.items.len(), LENGTHS.len() - 2);
    }
}
