//! Tests that a transfer, a restore and a hand-over refuse a server of an older release before anything changes.

use std::fs;

use crate::support::shards::Shards;
use crate::support::{client, fake, run, with_input};

#[test]
fn an_old_server_gets_only_the_request_for_its_version() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("keys.csv"), "key,value\na,1\n").unwrap();
    fs::write(directory.path().join("all.jsonl.resume"), "of an earlier export").unwrap();
    let redis = fake::unused_address();
    for line in [
        "import keys.csv",
        &format!("import --from-redis {redis}"),
        &format!("import --from-redis {redis} --follow"),
        "export all.jsonl",
        &format!("export --to-redis {redis}"),
        "restore --from monday --key a --yes",
        "hand-over --to west --yes",
    ] {
        let (addr, requests) = fake::respond_to_lines(|_| Some(fake::server_info("0.9.0")));
        let outcome = run(client(line.split(' ')).args(["--addr", &addr.to_string()]).current_dir(&directory));
        outcome.assert_fails_naming(6, &["runs 0.9.0", "0.10.0 or newer", "versions.md#older-stores"]);
        assert_eq!(Vec::from_iter(requests.try_iter()), [fake::VERSION_REQUEST], "{line}");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2, "{line}");
    }
}

#[test]
fn versions_compare_as_numbers() {
    for (version, code) in [("0.2.0", 6), ("0.9.10", 6), ("0.10.0", 0), ("0.11.0", 0), ("1.0.0", 0), ("nine", 3)] {
        let (addr, _requests) = fake::respond_to_lines(move |line| {
            Some(if line == fake::VERSION_REQUEST { fake::server_info(version) } else { r#"{"ok":null}"# })
        });
        let outcome = run(&mut client(["import", "/dev/null", "--accept-loss=empty", "--addr", &addr.to_string()]));
        assert_eq!(outcome.code, Some(code), "{version}: {outcome:?}");
    }
}

#[test]
fn one_old_shard_refuses_the_whole_import() {
    let directory = tempfile::tempdir().unwrap();
    let shards = Shards::new(2);
    let mut servers = shards.start_all(directory.path(), "shard");
    servers.remove(1).kill();
    fake::respond_at(shards.clients[1], |_| Some(fake::server_info("0.9.0")));

    // The key `b` belongs to shard 0.
    let outcome = with_input(&servers[0], &["import", "-"], b"key,value\nb,1\n");
    outcome.assert_fails_naming(6, &[&format!("{} runs 0.9.0", shards.clients[1])]);
    servers[0].run(["exists", "b"]).assert_exits(1, "false\n");
}
