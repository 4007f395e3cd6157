//! Tests `kvs-client watch` against a real server, and its reconnections against a fake one.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::Stdio;

use crate::support::redis::run_commands;
use crate::support::{Server, client, fake, run, server};

#[test]
fn changes_are_printed_and_a_position_continues_them_until_a_restart() {
    let (server, directory) = server();
    let mut command = server.client(["watch", "user/", "--db", "2", "--count", "3"]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut notice, mut printed) = (String::new(), String::new());
    BufReader::new(child.stderr.take().unwrap()).read_line(&mut notice).unwrap();
    assert!(notice.contains("watching after position "), "{notice}");
    run_commands(server.addr, "SET user/0 v\nSELECT 2\nSET other v\nSET user/1 \"a\\tb\"\nSADD user/all 1\nDEL user/1");
    child.stdout.take().unwrap().read_to_string(&mut printed).unwrap();
    assert!(child.wait().unwrap().success());
    let (positions, changes): (Vec<&str>, Vec<&str>) =
        printed.lines().map(|line| line.split_once('\t').unwrap()).unzip();
    assert_eq!(changes, ["string\tuser/1\ta\\tb", "set\tuser/all", "removed\tuser/1"]);

    let again = ["watch", "user/", "--db", "2", "--count", "1", "--after", positions[1], "-o", "json"];
    let removal = format!("{{\"position\":\"{}\",\"key\":\"user/1\",\"removed\":true}}\n", positions[2]);
    assert_eq!(server.run(again).text(), removal);
    server.kill();
    assert_eq!(Server::start(&directory.path().join("data")).run(again).error_code(9), "compacted");
}

#[test]
fn each_new_connection_continues_after_the_last_position() {
    let mut responses = [
        r#"{"ok":{"position":"1","key":"a","type":"list"}}
{"ok":{"position":"2"}}
{"error":{"code":"shutting_down","message":"m"}}"#,
        "",
        r#"{"error":{"code":"no_leader","message":"m"}}"#,
        r#"{"ok":{"position":"3","key":"b","removed":true,"expired":true}}
{"ok":{"compacted":true}}"#,
    ]
    .into_iter();
    let (addr, requests) = fake::respond_to_lines(move |_| responses.next().filter(|text| !text.is_empty()));
    let outcome = run(&mut client(["watch", "--addr", &addr.to_string()]));
    assert_eq!((outcome.code, outcome.text()), (Some(9), "1\tlist\ta\n3\texpired\tb\n"), "{}", outcome.errors);
    let continued = requests.try_iter().skip(1).collect::<Vec<_>>();
    assert_eq!(continued, [r#"{"watch":{"prefix":"","after":"2"}}"#; 3]);
}

#[test]
fn a_wrong_address_and_an_old_server_fail_at_once() {
    run(&mut client(["watch", "--addr", &fake::unused_address().to_string()])).assert_fails(3);
    let (addr, _requests) = fake::respond_to_lines(|_| Some(r#"{"error":{"code":"unknown_verb","message":"m"}}"#));
    run(&mut client(["watch", "--addr", &addr.to_string()])).assert_fails_naming(6, &["upgrade"]);
}
