//! Tests the commands for keys on a store with two real shards, also while slots move.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, Stdio};

use kvs_protocol::refusal::Refusal;
use kvs_protocol::shards::{Map, MoveStep, Shard, Slots, Status};
use serde_json::{Value, json};
use tempfile::{TempDir, tempdir};

use crate::support::shards::Shards;
use crate::support::{Outcome, Server, client, fake, server, until, until_slowly, with_input};

/// Starts two shards. The key `b` belongs to the first, and `a` to the second.
fn two_shards() -> (Vec<Server>, TempDir) {
    let here = tempdir().unwrap();
    (Shards::new(2).start_all(here.path(), "shard-"), here)
}

fn run(server: &Server, line: &str) -> Outcome {
    server.run(line.split(' '))
}

fn spawn(server: &Server, line: &str) -> Child {
    let mut command = server.client(line.split(' '));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Starts a watch, and waits until it has begun.
fn watch(server: &Server, line: &str) -> Child {
    let (mut child, mut notice) = (spawn(server, line), String::new());
    BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut notice).unwrap();
    assert!(notice.contains("watching after position "), "{notice}");
    child
}

/// The lines of a file with a string and a list for each number.
fn entries(numbers: std::ops::Range<usize>) -> String {
    let lines = |number| {
        let list = json!({"key": format!("list}}{number}"), "type": "list", "elements": ["x", "y"]});
        format!("{}\n{list}\n", json!({"key": format!("key/{number}"), "value": "v"}))
    };
    numbers.map(lines).collect()
}

fn parsed(lines: &str) -> BTreeSet<String> {
    lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap().to_string()).collect()
}

#[test]
fn commands_for_keys_reach_each_shard_from_any_address() {
    let (servers, _here) = two_shards();
    for (server, other) in [(&servers[0], &servers[1]), (&servers[1], &servers[0])] {
        for key in ["a", "b"] {
            run(server, &format!("set {key} 1 --if-missing")).assert_prints("");
            run(server, &format!("add {key}")).assert_prints("2\n");
            run(other, &format!("redis INCR {key}")).assert_prints("3\n");
            run(server, &format!("batch set {{{key}}}1 x rm {{{key}}}2")).assert_prints("");
        }
        run(server, "batch set a 9 set b 9").assert_fails_naming(7, &["one shard", "'a'", "'b'"]);
        let lines = "get a\nget b\ncount\nMULTI\nINCR a\nINCR a\nEXEC\nredis WATCH b\nMULTI\nINCR b\nEXEC\nselect 1\nset a 1\ncount\nrm a\n";
        let printed = "3\n3\n4\nOK\nQUEUED\nQUEUED\n1) 4\n2) 5\nOK\nOK\nQUEUED\n1) 4\n1\n";
        with_input(server, &["repl"], lines.as_bytes()).assert_prints(printed);
        run(server, "redis DBSIZE").assert_notes("2\n", "covers one shard");
        run(server, "count {").assert_prints("2\n");
        assert_eq!(run(server, "scan").text().lines().collect::<BTreeSet<_>>(), ["a", "b", "{a}1", "{b}1"].into());
        assert_eq!(run(server, "largest -o json").text().lines().count(), 4);
        assert_eq!(run(server, "status --slow -o json").text().lines().count(), 2);
        server.succeed("clear --prefix { --yes");
        run(server, "rm a b").assert_prints("");
        run(other, "count").assert_prints("0\n");
    }
    let bench = run(&servers[1], "bench --duration 1 --warmup 0 --connections 1 --keys 50 --json");
    let report: Value = serde_json::from_str(bench.text()).unwrap();
    assert_eq!((&report["connections"], &report["errors"]), (&json!(2), &json!({})), "{report}");
    run(&servers[0], "count").assert_prints("0\n");
}

#[test]
fn a_store_without_shards_gets_no_additional_request() {
    let (addr, lines) =
        fake::respond_to_lines(|line| Some(if line.contains("count") { r#"{"ok":7}"# } else { r#"{"ok":"v"}"# }));
    let ask = |line: &str| crate::support::run(client(line.split(' ')).args(["--addr", &addr.to_string()]));
    ask("get k").assert_prints("v\n");
    ask("count").assert_prints("7\n");
    assert_eq!(lines.try_iter().collect::<Vec<_>>(), [r#"{"get":{"key":"k"}}"#, r#"{"count":{}}"#]);
}

#[test]
fn a_watch_covers_all_shards_and_continues_at_its_position() {
    let (servers, _here) = two_shards();
    let watching = watch(&servers[1], "watch --count 2");
    ["set a 1", "set b 2"].iter().for_each(|line| drop(servers[0].succeed(line)));
    let printed = String::from_utf8(watching.wait_with_output().unwrap().stdout).unwrap();
    let (positions, changes): (Vec<&str>, BTreeSet<&str>) =
        printed.lines().map(|line| line.split_once('\t').unwrap()).unzip();
    assert_eq!(changes, ["string\ta\t1", "string\tb\t2"].into());
    let rest = run(&servers[0], &format!("watch --count 1 --after {}", positions[0]));
    assert_eq!(
        rest.text().trim_end().split_once('\t').unwrap().1,
        printed.lines().last().unwrap().split_once('\t').unwrap().1
    );
    let of_one_shard = positions[0].split(',').next().unwrap();
    for position in [of_one_shard, &of_one_shard[2..]] {
        run(&servers[0], &format!("watch --after {position}")).assert_fails(9);
    }
}

#[test]
fn an_export_has_all_shards_or_fails() {
    let (mut servers, here) = two_shards();
    let input = entries(0..100) + "{\"key\":\"a\",\"value\":\"v\",\"db\":3}\n";
    let imported = with_input(&servers[1], &["import", "-", "--if-missing"], input.as_bytes());
    assert!(imported.code == Some(0) && !imported.errors.contains("existed"), "{}", imported.errors);
    assert_eq!(parsed(&servers[0].export()), parsed(&input));
    let (copy, _directory) = server();
    copy.lose(&format!("import --from-redis {}", servers[0].addr), "other-primaries");

    servers[0].succeed("check");
    servers.pop().unwrap().kill();
    // The first key of a check is in a random shard.
    (0..6).for_each(|_| assert_ne!(run(&servers[0], "check --timeout 1").code, Some(0)));
    let file = here.path().join("part.jsonl");
    for line in [&format!("export {}", file.display()), "count", "scan", "clear --prefix key --yes"] {
        run(&servers[0], line).assert_fails(3);
    }
    assert!(!file.exists());
    let status = run(&servers[0], "status");
    assert!(status.code == Some(6) && status.errors.contains("shard 1"), "{status:?}");
}

#[test]
fn a_missing_shard_and_swapped_addresses_are_named() {
    let (here, shards) = (tempdir().unwrap(), Shards::new(2));
    let first = shards.start_listing(0, &here.path().join("0"), &[shards.clients[1], shards.clients[0]]);
    let fails_with = |line, text| {
        let outcome = run(&first, line);
        (outcome.code == Some(6) && outcome.errors.contains(text)).then_some(())
    };
    until_slowly("the missing shard is named", || fails_with("status", "shard 1 does not respond"));

    let _second = shards.start(1, &here.path().join("1"));
    for line in ["status", "get a", "count"] {
        until_slowly("the wrong address is named", || fails_with(line, "it is in shard 0, not in shard 1"));
    }
}

#[test]
fn clear_waits_for_a_move_and_is_not_repeated_after_another_one() {
    // The first move ends after two looks at the shard. `later_moves` end during the removal.
    for (later_moves, code) in [(0, 0), (1, 6)] {
        let (mut looks, mut moves) = (0, 0);
        let (addr, requests) = fake::respond_to_lines(move |line| {
            let response = if line.contains("\"info\"") {
                looks += 1;
                let shard = Shard { slots: Slots::all(), ..Shard::default() };
                let map = Map { epoch: moves + u64::from(looks > 2), shards: vec![shard], ..Map::default() };
                let step = (looks <= 2).then_some(MoveStep::Copying);
                json!({"ok": {"shards": Status { slots: Slots::all(), step, map: Some(map), ..Status::default() }}})
            } else if line.contains("\"shard\"") {
                moves = later_moves;
                json!({"ok": null})
            } else {
                json!({"error": {"code": "invalid_request", "message": Refusal::NeedsShard.opening()}})
            };
            Some(response.to_string().leak())
        });
        let outcome = crate::support::run(&mut client(["clear", "--all", "--yes", "--addr", &addr.to_string()]));
        let removals = requests.try_iter().filter(|line| line.contains("\"clear\"") && line.contains("\"shard\""));
        assert_eq!((outcome.code, removals.count()), (Some(code), 1), "{outcome:?}");
    }
}

#[test]
fn an_import_follows_a_move_and_readers_notice_it() {
    let (here, shards) = (tempdir().unwrap(), Shards::new(2));
    let data = here.path().join("shard-0");
    // The value is larger than a pipe, so an export waits after its first page.
    let large = json!({"key": "large", "value": "x".repeat(300_000)}).to_string() + "\n";
    let alone = shards.first(1).start(0, &data);
    assert_eq!(with_input(&alone, &["import", "-"], large.as_bytes()).code, Some(0));
    alone.kill();
    let first = shards.start(0, &data);
    let mut export = spawn(&first, "export");
    export.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let watching = watch(&first, "watch nothing");

    let (mut import, mut count) = (spawn(&first, "import -"), 0);
    let mut feed = || {
        import.stdin.as_mut().unwrap().write_all(entries(count..count + 20).as_bytes()).unwrap();
        count += 20;
    };
    feed();
    until("the import runs", || (run(&first, "exists key/0").code == Some(0)).then_some(()));
    let second = shards.start(1, &here.path().join("shard-1"));
    until("the slots have moved", || {
        feed();
        shards.is_settled(&first).then_some(())
    });
    feed();
    let imported = import.wait_with_output().unwrap();
    assert!(imported.status.success(), "{imported:?}");
    assert_eq!(parsed(&second.export()), parsed(&(entries(0..count) + &large)));

    let exported = export.wait_with_output().unwrap();
    let errors = String::from_utf8(exported.stderr).unwrap();
    assert!(exported.status.code() == Some(6) && errors.contains("moved to another shard"), "{errors}");
    assert_eq!(watching.wait_with_output().unwrap().status.code(), Some(9));
}

#[cfg(feature = "kubernetes")]
#[test]
fn a_store_gets_one_forwarded_port_for_each_shard() {
    use crate::support::cluster::{Cluster, pod, store};

    let (servers, here) = two_shards();
    let (cluster, kubeconfig) = (Cluster::start(Some(servers[0].addr)), here.path().join("kubeconfig"));
    cluster.write_kubeconfig(&kubeconfig);
    let (mut second, mut pod) = (store("True", "AllReady", ""), pod(true));
    (second["status"]["selector"], pod["metadata"]["name"]) = ("second".into(), "orders-s1-0".into());
    let pods = json!({"apiVersion": "v1", "kind": "PodList", "metadata": {}, "items": [pod]});
    cluster.state().objects = vec![("kvsstores/orders-s1", 200, second), ("labelSelector=second", 200, pods)];
    cluster.state().other_servers = vec![("orders-s1-0", servers[1].addr)];
    let through = |store: &str, line: &str| {
        let mut command = client(line.split(' '));
        crate::support::run(command.args(["--store", store, "--kubeconfig"]).arg(&kubeconfig))
    };
    through("shop/orders", "set a 1").assert_prints("");
    through("shop/orders-s1", "set b 1").assert_prints("");
    through("shop/orders", "count").assert_prints("2\n");
    assert_eq!(cluster.state().forwards, 6);
}

#[test]
fn a_lost_shard_serves_its_slots_again_after_a_forfeit() {
    let (here, store) = (tempdir().unwrap(), Shards::new(2));
    let mut servers = store.start_all(here.path(), "shard-");
    // The slots of these keys are 3300 and 15495.
    ["set b kept", "set a lost"].iter().for_each(|line| drop(servers[0].succeed(line)));
    servers[0].run(["forfeit", "--shard", "1", "--yes"]).assert_fails_naming(2, &["has its data"]);
    servers.remove(1).kill();
    let (first, _second) = (&servers[0], store.start(1, &here.path().join("empty")));
    let export = || first.run(["--timeout", "1", "export"]);
    until_slowly("the export names the command", || export().errors.contains("forfeit --shard 1").then_some(()));
    first.run(["forfeit", "--shard", "1"]).assert_fails_naming(2, &["--yes"]);
    first.succeed("forfeit --shard 1 --yes");
    first.succeed("set a new");
    assert_eq!(first.export(), "{\"key\":\"b\",\"value\":\"kept\"}\n{\"key\":\"a\",\"value\":\"new\"}\n");
}

#[test]
fn a_shard_0_at_new_addresses_gets_the_other_shards_only_by_a_command() {
    let (here, mut store) = (tempdir().unwrap(), Shards::new(2));
    let mut servers = store.start_all(here.path(), "shard-");
    ["set b 0", "set a 1"].iter().for_each(|line| drop(servers[0].succeed(line)));
    servers.remove(0).kill();
    store.move_shard(0);
    let (moved, second) = (store.start(0, &here.path().join("shard-0")), &servers[0]);

    let status = || moved.run(["--timeout", "1", "status"]);
    until_slowly("the status names the command", || format!("{:?}", status()).contains("adopt-shards").then_some(()));
    second.run(["adopt-shards", "--yes"]).assert_fails_naming(2, &["not shard 0"]);
    moved.run(["adopt-shards"]).assert_fails_naming(2, &["--yes"]);

    moved.succeed("adopt-shards --yes");
    until_slowly("the second shard sends clients to the new address", || {
        (second.run(["--timeout", "1", "get", "b"]).text() == "0\n").then_some(())
    });
}
