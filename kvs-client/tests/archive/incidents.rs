//! Asks the questions of an incident, and reads only the output.

use std::time::Duration;

use kvs_testing::Group;
use kvs_testing::resp::{Client, error, ok};
use serde_json::Value;

use super::{Scene, moment, ready};
use crate::support::{Server, until_slowly};

fn set_all(server: &Server, prefix: &str, numbers: std::ops::Range<u32>, value: &str) {
    let pairs: String = numbers.map(|number| format!(" {prefix}{number} {value}")).collect();
    server.succeed(&format!("redis MSET{pairs}"));
}

#[test]
fn the_command_of_the_history_undoes_a_deploy_and_keeps_the_later_writes() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    set_all(&server, "cart:", 0..200, "old");
    let _archiver = scene.archive(&server, "1d");
    let before = moment();
    set_all(&server, "cart:", 187..201, "damaged");
    std::thread::sleep(Duration::from_millis(1_500));
    set_all(&server, "cart:", 140..189, "good");
    let restore = format!("kvs-client --addr {} restore --from TARGET --prefix cart: --replace --until", server.addr);
    let plan = scene.run(&format!("{restore} {before}"));
    assert!(plan.text().contains("undoes 62 writes of 60 keys"), "{plan:?}");
    scene.run(&format!("{restore} latest --changed-until {before}")).assert_fails_naming(2, &["not after --until"]);

    let mistaken = |prefix| scene.run(&format!("{restore} {before} --changed-until {} --prefix {prefix}", moment()));
    for (prefix, advice) in [("cart:*", "`*` is not a wildcard"), ("carts:", "lacks keys with the prefix 'carts:'")] {
        let refused = mistaken(prefix);
        assert!(refused.code == Some(1) && refused.errors.contains(advice), "{refused:?}");
    }

    let history = scene.run(&format!("kvs-client history --from TARGET --prefix cart: --since {before}")).errors;
    let (_, command) = history.lines().find_map(|line| line.split_once("14 written: ")).expect(&history);
    let line = format!("{} --addr {} --yes", command.replace('\'', ""), server.addr);
    let count_values =
        || ["old", "good", "damaged"].map(|value| server.print("scan cart: --values").matches(value).count());
    let kept = scene.run(&line);
    for words in [
        "14 selected keys changed",
        "1 of them are new",
        "keeps 2 writes of 2 keys",
        "left alone: cart:187\n",
        "left alone: cart:188\n",
        "restored 11 keys",
    ] {
        assert!(kept.text().contains(words), "{kept:?}");
    }
    assert!(kept.code == Some(1) && kept.errors.contains("--undo-later-writes"), "{kept:?}");
    assert_eq!(count_values(), [151, 49, 1]);

    // The first restore has written 11 of these keys.
    let done = scene.succeed(&format!("{line} --undo-later-writes"));
    for words in ["undoes 13 writes of 13 keys", "  cart:187 (1 write)\n", "restored 13 keys"] {
        assert!(done.contains(words), "{done}");
    }
    assert_eq!(count_values(), [153, 47, 1]);
}

#[test]
fn many_small_keys_are_found_in_any_database_and_in_a_sample() {
    let scene = Scene::new(None);
    let server = Server::start(&scene.path("data"));
    server.succeed(&format!("redis SET report:1 {} EX 600", "x".repeat(20_000)));
    let mut client = Client::connect(server.addr);
    let pairs: String = (0..800).map(|number| format!(" celery-task-meta-{number:x}0 {}", "x".repeat(40))).collect();
    assert_eq!([client.run("SELECT 3"), client.run(&format!("MSET{pairs}"))], [ok(), ok()]);
    for (sample, is_estimate) in [("1000", false), ("100", true)] {
        let found = server.run(["largest", "--by-prefix", "--sample", sample]);
        let rows =
            Vec::from_iter(found.text().lines().map(|line| Vec::from_iter(line.split_whitespace().skip(2)).join(" ")));
        assert_eq!(rows, ["KEYS NO-TTL DB PREFIX", "800 100% 3 celery-task-meta-*", "1 0% 0 report:1"], "{found:?}");
        assert_eq!(found.errors.contains("a sample of 101 of 801 keys"), is_estimate, "{found:?}");
    }
}

#[test]
fn keys_with_tiny_values_count_with_their_names_and_records() {
    let scene = Scene::new(None);
    let server = Server::start(&scene.path("data"));
    server.succeed(&format!("set report {}", "x".repeat(10_000)));
    let mut client = Client::connect(server.addr);
    for number in 0..200 {
        assert_eq!(client.run(&format!("SET idempotency:7d4f0c52-93be-4a61-b0d7-{number} 1")), ok());
    }
    let largest: Value = serde_json::from_str(&server.print("-o json largest --by-prefix --limit 1")).unwrap();
    assert_eq!(largest["keys"], 200, "{largest}");
    let status: Value = serde_json::from_str(&server.print("-o json status")).unwrap();
    let live_bytes = status["info"]["store"]["liveBytes"].as_u64().expect("the status has the live bytes") - 10_000;
    assert!(largest["bytes"].as_u64().unwrap().abs_diff(live_bytes) < live_bytes / 10, "{largest} of {live_bytes}");
}

#[test]
fn a_flush_that_no_client_may_send_gets_no_advice_about_roles() {
    let scene = Scene::new(None);
    let server = Server::start_with(&scene.path("data"), &["--allow-flush", "false"]);
    let refused = server.run(["clear", "--prefix", "cart:", "--yes"]);
    let line = refused.assert_fails(4);
    assert!(line.contains("allowFlush") && !line.contains("role"), "{line}");
}

#[test]
fn each_member_names_a_slow_script_and_its_client_and_books_no_wait_as_index() {
    const SCRIPT: &str =
        "local sum = 0 for step = 1, 10000000 do sum = sum + step end return redis.call('INCR', 'runs')";
    let (scene, group) = (Scene::new(None), Group::of(3));
    let flags = ["--limits-slow-request-ms", "1", "--max-script-ms", "60000"];
    let members = [0, 1, 2].map(|number| scene.member_of(&group, number, &flags)).map(ready);
    let follower = members.iter().position(|member| member.print("status").contains("role follower")).unwrap();
    let mut client = Client::connect(members[follower].addr);
    assert_eq!(client.run("CLIENT SETNAME reports"), ok());
    assert_eq!(error(&client.ask(&["EVAL", SCRIPT, "0"])), None);
    client.disconnect();
    let loaded = members[0].run(["redis", "SCRIPT", "LOAD", SCRIPT]);
    let requests = |member: &Server| {
        let report: Value = serde_json::from_str(&member.print("-o json status --slow")).unwrap();
        report["requests"].as_array().unwrap().clone()
    };
    for member in &members {
        let cause = format!("cause: eval {} ran 1 time", loaded.text().trim());
        let text = until_slowly("the cause", || Some(member.print("status --slow")).filter(|it| it.contains(&cause)));
        assert!(text.contains(" ago), from 127.0.0.1:"), "{text}");
        assert!(text.contains(&format!("named reports, through {}", group.peer(follower))), "{text}");
    }
    let script = requests(&members[0]).into_iter().find(|request| request["command"] == "eval").unwrap();
    assert_eq!(script["indexUs"], script["ranUs"]);
    // In a file system in memory, an fsync can take less than a microsecond.
    until_slowly("a slow write has the time of an fsync", || {
        members[follower].succeed(&format!("set key {}", "x".repeat(100_000)));
        let sets = Vec::from_iter(requests(&members[0]).into_iter().filter(|request| request["op"] == "set"));
        assert!(sets.iter().all(|set| set["indexUs"] == 0), "{sets:?}");
        sets.into_iter().find(|set| set["syncUs"] != 0)
    });
}

#[test]
fn the_status_of_a_store_that_was_handed_over_says_that_it_does_not_serve() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    server.succeed("status");
    super::hand_over::seal(&server, "west");
    let status = server.run(["status"]);
    assert!(
        status.code == Some(6) && status.text().starts_with("not ready") && status.errors.contains("west"),
        "{status:?}"
    );
}

#[test]
fn the_status_notices_a_lost_majority_at_once_also_with_a_token_for_one_database() {
    let (scene, group) = (Scene::new(None), Group::of(3));
    let tokens = scene.path("tokens").display().to_string();
    std::fs::write(&tokens, "tokens: [{name: shop, role: write, token: token-of-the-web-shop, databases: [1]}]")
        .unwrap();
    std::fs::write(scene.path("token"), "token-of-the-web-shop").unwrap();
    let secret = scene.path("secret").display().to_string();
    std::fs::write(&secret, "s".repeat(32)).unwrap();
    let flags = ["--auth-tokens", &tokens, "--replication-secret-file", &secret];
    let [first, others @ ..] = [0, 1, 2].map(|number| scene.member_of(&group, number, &flags));
    let status = || scene.run(&format!("kvs-client --addr {} --token-file token --timeout 3 status", first.addr));
    until_slowly("all members vote", || status().text().starts_with("ok").then_some(()));
    drop(others);
    assert_eq!(status().code, Some(6));
}

#[test]
#[ignore = "needs much time; make test-all runs it"]
fn a_group_with_tokens_admits_no_member_without_a_secret_and_names_an_open_one() {
    let (scene, group) = (Scene::new(None), Group::of(3));
    let [tokens, secret] = ["tokens", "secret"].map(|name| scene.path(name).display().to_string());
    std::fs::write(&tokens, "token-of-the-web-shop").unwrap();
    std::fs::write(&secret, "s".repeat(32)).unwrap();
    let wait_for = |member: &Server, words: &str| {
        let status = || scene.run(&format!("kvs-client --addr {} --token-file tokens --timeout 3 status", member.addr));
        until_slowly(words, || status().text().contains(words).then_some(()));
    };
    let with_tokens = |flags: &[&str]| {
        [0, 1].map(|number| scene.member_of(&group, number, &[&["--auth-tokens", &tokens], flags].concat()))
    };

    let members = [0, 1, 2].map(|number| scene.member_of(&group, number, &[]));
    until_slowly("all members vote", || members[0].run(["status"]).text().starts_with("ok").then_some(()));
    members[0].succeed("set card 4111");
    drop(members);
    std::fs::remove_dir_all(scene.path(group.peer(2))).unwrap();

    let (members, open) = (with_tokens(&[]), scene.member_of(&group, 2, &[]));
    let is_refused = |member: &Server| {
        let status = scene.run(&format!("kvs-client --addr {} --token-file tokens --timeout 3 status", member.addr));
        status.text().contains("needs a secret for its members")
    };
    until_slowly("the leader refuses the new member", || members.iter().any(is_refused).then_some(()));
    assert_ne!(open.run(["--timeout", "1", "get", "card"]).code, Some(0));
    drop((members, open));

    let flags = ["--replication-secret-file", &secret];
    let (members, open) = (with_tokens(&flags), scene.member_of(&group, 2, &flags));
    wait_for(&members[0], &format!("clients need no token on {}", group.peer(2)));
    until_slowly("it has joined", || (open.run(["get", "card"]).text() == "4111\n").then_some(()));
}
