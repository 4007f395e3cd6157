//! Undoes a deploy with `--changed-until`, and keeps the good writes.

use std::time::Duration;

use kvs_testing::resp::{Client, Reply, bulk, error};
use serde_json::{Value, json};

use super::{Scene, moment};
use crate::support::shards::Shards;
use crate::support::terminal::Terminal;
use crate::support::{Server, until};

/// A consumer that finds nothing is recorded again after a second.
const IDLE_PAUSE: Duration = Duration::from_millis(1_100);

fn run_all(client: &mut Client, lines: &[&str]) {
    for line in lines {
        assert_eq!(error(&client.run(line)), None, "{line}");
    }
}

fn poll(stream: &str) -> String {
    format!("XREADGROUP GROUP mailers one STREAMS {stream} >")
}

fn restore_line(server: &Server, before: &str, after: &str) -> String {
    format!(
        "kvs-client --addr {} restore --from TARGET --prefix cart: --until {before} --changed-until {after} --replace",
        server.addr
    )
}

#[test]
fn expired_fields_and_idle_consumers_select_no_key_unless_a_write_shares_their_entry() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    let pages: String = (0..400).map(|number| format!(" field-{number} value")).collect();
    for key in ["cart:small", "cart:large", "cart:read", "cart:first", "cart:last", "cart:ttl"] {
        let more = if key == "cart:large" { &pages[..] } else { "" };
        run_all(&mut client, &[&format!("HSET {key} book 1{more}"), &format!("HSETEX {key} PX 2000 FIELDS 1 offer 1")]);
    }
    for key in ["cart:idle", "cart:added", "cart:joined"] {
        run_all(&mut client, &[&format!("XGROUP CREATE {key} mailers $ MKSTREAM"), &poll(key)]);
    }

    let before = moment();
    std::thread::sleep(Duration::from_secs(2));
    run_all(&mut client, &["MULTI", "HGET cart:read offer", "HSET cart:first book 2", "HGET cart:first offer"]);
    run_all(
        &mut client,
        &["HGET cart:last offer", "HSET cart:last book 2", "HGET cart:ttl offer", "EXPIRE cart:ttl 900"],
    );
    run_all(&mut client, &[&poll("cart:idle"), &poll("cart:added"), "XADD cart:added * paid 1"]);
    run_all(&mut client, &["XREADGROUP GROUP mailers two STREAMS cart:joined >", &poll("cart:joined"), "EXEC"]);
    run_all(&mut client, &["HGET cart:small offer", "HGET cart:large offer"]);
    let after = moment();
    run_all(
        &mut client,
        &["HSET cart:small pen 1", "HSET cart:large pen 1", "HSET cart:read pen 1", "XADD cart:idle * paid 1"],
    );

    let done = scene.succeed(&format!("{} --yes", restore_line(&server, &before, &after)));
    assert!(done.contains("only: 5 selected keys changed") && done.contains("restored 5 keys"), "{done}");
    for line in ["HEXISTS cart:small pen", "HEXISTS cart:large pen", "HEXISTS cart:read pen", "XLEN cart:idle"] {
        assert_eq!(client.run(line), Reply::Number(1), "{line}");
    }
    assert_eq!([client.run("HGET cart:first book"), client.run("HGET cart:last book")], [bulk("1"), bulk("1")]);
    assert_eq!([client.run("TTL cart:ttl"), client.run("XLEN cart:added")], [Reply::Number(-1), Reply::Number(0)]);
}

#[test]
fn keys_that_were_written_later_or_during_the_restore_are_left_alone_and_listed() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    // Such a hash takes several transactions.
    let fill = "for n = 1, 200 do redis.call('HSET', KEYS[1], n, string.rep('x', 8000)) end";
    for time in ["never", "later", "during"] {
        assert_eq!(error(&client.ask(&["EVAL", fill, "1", &format!("cart:{time}:large")])), None);
        let [text, hash, stream] = ["text", "hash", "stream"].map(|kind| format!("cart:{time}:{kind}"));
        run_all(&mut client, &[&format!("SET {text} old EX 900"), &format!("HSET {hash} book old")]);
        run_all(
            &mut client,
            &[&format!("XADD {stream} 1-1 paid 1"), &format!("XGROUP CREATE {stream} mailers $"), &poll(&stream)],
        );
        run_all(&mut client, &[&format!("SET cart:{time}:removed old"), &format!("SET cart:{time}:ttl old")]);
    }
    let before = moment();
    for time in ["never", "later", "during"] {
        run_all(&mut client, &[&format!("MSET cart:{time}:text bad cart:{time}:removed bad cart:{time}:ttl bad")]);
        run_all(&mut client, &[&format!("DEL cart:{time}:hash"), &format!("HSET cart:{time}:large book bad")]);
        run_all(&mut client, &[&format!("XDEL cart:{time}:stream 1-1")]);
    }
    let after = moment();
    let write = |client: &mut Client, time: &str| {
        run_all(client, &[&format!("SET cart:{time}:text good"), &format!("DEL cart:{time}:removed")]);
        run_all(client, &[&format!("HSET cart:{time}:hash book good"), &format!("HSET cart:{time}:large book good")]);
        run_all(client, &[&format!("XADD cart:{time}:stream 2-1 paid 2"), &format!("EXPIRE cart:{time}:ttl 900")]);
    };
    write(&mut client, "later");

    let mut terminal = Terminal::start(&mut scene.command(&restore_line(&server, &before, &after)));
    terminal.wait_for("Restore these keys?", 1);
    write(&mut client, "during");
    std::thread::sleep(IDLE_PAUSE);
    run_all(&mut client, &[&poll("cart:never:stream")]);
    terminal.press("y\n");
    terminal.wait_for("restored 6 keys; left alone 12 keys with later writes", 1);
    assert_eq!(terminal.wait().code(), Some(1));

    let seen = terminal.seen();
    assert!(
        seen.contains("later writes: keeps 6 writes of 6 keys") && !seen.contains("left alone: cart:never"),
        "{seen}"
    );
    for time in ["later", "during"] {
        for kind in ["text", "hash", "large", "stream", "removed", "ttl"] {
            assert!(seen.contains(&format!("left alone: cart:{time}:{kind}")), "{seen}");
        }
    }
    let reads = ["GET KEY:text", "HGET KEY:hash book", "HGET KEY:large book", "GET KEY:removed", "GET KEY:ttl"];
    let mut values = |time: &str| reads.map(|read| client.run(&read.replace("KEY", &format!("cart:{time}"))));
    let good = [bulk("good"), bulk("good"), bulk("good"), Reply::Nil, bulk("bad")];
    assert_eq!([values("later"), values("during")], [good.clone(), good]);
    assert_eq!(values("never"), [bulk("old"), bulk("old"), Reply::Nil, bulk("old"), bulk("old")]);
    assert!(matches!(client.run("TTL cart:never:text"), Reply::Number(1..)));
    assert_eq!([client.run("XLEN cart:never:stream"), client.run("DBSIZE")], [Reply::Number(1), Reply::Number(16)]);
}

#[test]
fn shards_keep_later_writes_and_json_lists_their_keys() {
    let scene = Scene::new(None);
    let live = Shards::new(2).start_all(scene.here.path(), "live-");
    let _archiver = scene.archive(&live[0], "1d");
    let keys = ["cart:{a}1", "cart:{b}1", "cart:2", "cart:3"];
    let set =
        |keys: &[&str], value: &str| keys.iter().for_each(|key| drop(live[0].succeed(&format!("set {key} {value}"))));
    set(&keys, "old");
    let before = moment();
    set(&keys, "bad");
    let after = moment();
    set(&keys[..1], "good");

    let line = format!("{} --keep-later-writes --yes -o json", restore_line(&live[1], &before, &after));
    let done: Value = serde_json::from_str(&scene.succeed(&line)).unwrap();
    assert_eq!(
        [&done["restored"], &done["leftAlone"], &done["undoneWrites"]],
        [&json!(3), &json!([keys[0]]), &json!(0)]
    );
    assert_eq!(keys.map(|key| live[0].print(&format!("get {key}"))), ["good\n", "old\n", "old\n", "old\n"]);

    // The writes of the first restore are later writes too.
    let again = scene.run(&line);
    let listed: Value = serde_json::from_str(again.text()).unwrap();
    assert!(again.code == Some(0) && listed["leftAlone"].as_array().unwrap().len() == 4, "{again:?}");
    assert_eq!([&listed["restored"], &listed["done"]], [&json!(0), &json!(true)]);
}

#[test]
fn later_writes_are_kept_only_with_the_current_archive_of_the_store() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    server.succeed("set cart:1 old");
    let before = moment();
    server.succeed("set cart:1 bad");
    let after = moment();
    scene.wait_until_archived();
    // The archiver renames files meanwhile.
    until("the archive is copied", || {
        let _ = std::fs::remove_dir_all(scene.path("outdated"));
        let mut copy = std::process::Command::new("cp");
        copy.arg("-a").args([scene.path("target"), scene.path("outdated")]).status().unwrap().success().then_some(())
    });
    server.succeed("set cart:1 good");
    scene.wait_until_archived();

    let line = format!("{} --yes", restore_line(&server, &before, &after));
    let refusal = |line: &str| scene.run(line).errors;
    assert!(refusal(&line.replace("TARGET", "outdated")).contains("the archive lacks the last writes"));
    for flag in ["--keep-later-writes", "--undo-later-writes"] {
        assert!(refusal(&format!("{line} {flag} --as old:")).contains("doesn't go with --as"));
    }
    assert!(refusal(&format!("{line} --keep-later-writes --undo-later-writes")).contains("not both"));
    assert!(refusal(&line.replace(&after, "2100-01-01T00:00:00Z")).contains("is in the future"));
    let other = scene.member("other");
    let of_other = line.replace(&server.addr.to_string(), &other.addr.to_string());
    assert!(refusal(&of_other).contains("needs the archive that this store writes"));
    let refused = refusal(&line);
    assert!(refused.contains("nothing was restored; left alone 1 key with later writes"), "{refused}");
    assert!(refused.contains("add --as PREFIX"), "{refused}");
    assert_eq!(server.print("get cart:1"), "good\n");

    scene.succeed(&format!("{of_other} --undo-later-writes"));
    assert_eq!(other.print("get cart:1"), "old\n");
}

#[test]
fn without_replace_a_key_that_was_removed_later_stays_removed() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let _archiver = scene.archive(&server, "1d");
    let mut client = Client::connect(server.addr);
    run_all(&mut client, &["MSET cart:lost old cart:logout old cart:text old cart:during old", "HSET cart:hash f old"]);
    let before = moment();
    run_all(
        &mut client,
        &["DEL cart:lost", "MSET cart:logout bad cart:text bad cart:during bad", "HSET cart:hash f bad"],
    );
    let after = moment();
    run_all(&mut client, &["DEL cart:logout"]);

    let line = restore_line(&server, &before, &after).replace(" --replace", "");
    let mut terminal = Terminal::start(&mut scene.command(&line));
    terminal.wait_for("Restore these keys?", 1);
    run_all(&mut client, &["DEL cart:during"]);
    terminal.press("y\n");
    for text in ["left alone: cart:logout", "restored 1 key;", "left alone 1 key with", "needs no second run"] {
        terminal.wait_for(text, 1);
    }
    assert_eq!(terminal.wait().code(), Some(1));

    let reads = ["GET cart:lost", "GET cart:text", "HGET cart:hash f", "GET cart:logout", "GET cart:during"];
    let mut values = || reads.map(|read| client.run(read));
    assert_eq!(values(), [bulk("old"), bulk("bad"), bulk("bad"), Reply::Nil, Reply::Nil]);
    assert!(scene.succeed(&format!("{line} --yes --keep-later-writes")).contains("restored 0 keys"));
    assert_eq!(values(), [bulk("old"), bulk("bad"), bulk("bad"), Reply::Nil, Reply::Nil]);
    let undone = scene.run(&format!("{line} --yes --undo-later-writes"));
    assert!(undone.code == Some(1) && undone.errors.contains("2 existing keys kept another value"), "{undone:?}");
    assert_eq!(values(), ["old", "bad", "bad", "old", "old"].map(bulk));
}
