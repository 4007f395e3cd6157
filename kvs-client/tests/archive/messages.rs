//! Reads what the archiver tells its user, the members and Kubernetes.

use std::fs;

use serde_json::Value;

use super::{Scene, progress, spawn};
use crate::support::{Server, run, until_slowly};

#[test]
fn a_keep_with_the_unit_m_is_refused_unless_the_operator_passes_it() {
    let scene = Scene::new(None);
    // An archiver that starts exits at once, because this server has no Raft log.
    let server = Server::start(&scene.path("data"));
    let command = |flags: &str| scene.command(&format!("kvs-client archive TARGET {flags} --addr={}", server.addr));
    run(&mut command("--keep 3m")).assert_fails_naming(2, &["3min for minutes", "90d for months"]);
    run(&mut command("--keep=12m")).assert_fails_naming(2, &["12min for minutes", "360d for months"]);
    run(&mut command("--keep 1w2m")).assert_fails_naming(2, &["ambiguous"]);
    for (keep, hint) in [("3M", "or 90d"), ("3mo", "as 90d"), ("2months", "as 60d"), ("1h30m", "as in 1h30min")] {
        run(&mut command(&format!("--keep {keep}"))).assert_fails_naming(2, &[hint]);
    }
    run(command("--interval 1m").env("KVS_ARCHIVE_KEEP", "3m")).assert_fails_naming(2, &["KVS_ARCHIVE_KEEP", "90d"]);

    let mut of_operator = command("--keep=3m");
    of_operator.args(["--timeout=60", "--output=json"]);
    for mut accepted in [of_operator, command("--keep 3min"), command("--keep 500ms"), command("--keep 2w")] {
        let errors = run(&mut accepted).errors;
        assert!(errors.contains("archiving") && !errors.contains("warning"), "{accepted:?}: {errors}");
    }
}

#[test]
fn an_error_reaches_an_existing_termination_log_without_the_token() {
    let scene = Scene::new(None);
    fs::write(scene.path("tokens"), "tokens: [{name: shop, role: write, token: token-of-the-web-shop}]").unwrap();
    let server = Server::start_with(&scene.path("data"), &["--auth-tokens", scene.path("tokens").to_str().unwrap()]);
    let line = format!("kvs-client --addr {} --token-file token archive TARGET --termination-log ended", server.addr);
    assert!(scene.run(&line).code != Some(0) && !scene.path("ended").exists());

    for (token, code) in [("hidden-wrong-token", "unauthenticated"), ("tokens: [hidden words", "security")] {
        fs::write(scene.path("token"), token).unwrap();
        fs::write(scene.path("ended"), "").unwrap();
        scene.run(&line);
        let message = fs::read_to_string(scene.path("ended")).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&message).unwrap()["error"]["code"], code);
        assert!(!message.contains("hidden"), "{message}");
    }
}

#[test]
fn the_report_names_the_pod_of_the_archiver() {
    let scene = Scene::new(None);
    let server = scene.member("data");
    let mut command = scene.command(&format!("kvs-client --addr {} archive TARGET --interval 50ms", server.addr));
    let _archiver = spawn(command.env("HOSTNAME", "orders-archiver-1"));
    assert_eq!(until_slowly("the archiver reports", || progress(server.addr)?.host), "orders-archiver-1");
}

#[test]
fn a_time_is_refused_while_the_zone_is_mistyped() {
    let scene = Scene::new(None);
    let mut history = scene.command("kvs-client history --from TARGET order --until 14:02");
    run(history.env("TZ", "Asia/Kolkatta")).assert_fails_naming(2, &["TZ=Asia/Kolkatta"]);
}
