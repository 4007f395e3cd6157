//! Tests `backup`, `backups` and `kvs-server restore` with a real S3 server, and with faults between them.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use crate::support;

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use support::certificates::Certificates;
use support::proxy::{self, Action};
use support::s3::{KEY, S3, SECRET};
use support::{Outcome, Server, programs, run, with_input};

type Variables<'a> = &'a [(&'a str, &'a str)];

/// A store with one key, an S3 server, and a working directory.
struct Scene {
    server: Server,
    s3: S3,
    here: tempfile::TempDir,
}

impl Scene {
    fn new() -> Self {
        Self::with(S3::start(&[]))
    }

    fn with(s3: S3) -> Self {
        let here = tempfile::tempdir().unwrap();
        let server = Server::start_with(&here.path().join("data"), &["--max-value-bytes", "16777216"]);
        server.run(["set", "day", "monday"]).assert_prints("");
        Self { server, s3, here }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.here.path().join(name)
    }

    /// Runs a command line of `kvs-client` or `kvs-server`, and asserts that it prints no secret.
    fn run(&self, line: &str, variables: Variables<'_>) -> Outcome {
        let mut words = line.split(' ');
        let mut command = Command::new(programs().join(words.next().unwrap()));
        self.s3.configure(command.args(words).current_dir(self.here.path()));
        let outcome = run(command.env("KVS_ADDR", self.server.addr.to_string()).envs(variables.iter().copied()));
        assert!(!format!("{}{}", outcome.text(), outcome.errors).contains("canary"), "{}", outcome.errors);
        outcome
    }

    /// Runs a command line that must succeed, and returns its JSON lines.
    #[track_caller]
    fn json(&self, line: &str, variables: Variables<'_>) -> Vec<Value> {
        let outcome = self.run(line, variables);
        assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
        outcome.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[track_caller]
    fn backup(&self, arguments: &str, variables: Variables<'_>) -> Value {
        self.json(&format!("kvs-client -o json backup {arguments}"), variables).remove(0)
    }

    #[track_caller]
    fn restore(&self, arguments: &str, variables: Variables<'_>) -> Value {
        self.json(&format!("kvs-server restore --json --from {arguments}"), variables).remove(0)
    }

    fn listed(&self, location: &str) -> Vec<Value> {
        let backups = self.json(&format!("kvs-client -o json backups {location}"), &[]);
        backups.iter().map(|backup| backup["path"].clone()).collect()
    }

    fn day_in(&self, directory: &str) -> Value {
        self.json(&format!("kvs-server dump --prefix day --data-dir {directory}"), &[])[0]["value"].clone()
    }

    /// Starts a proxy. Returns its URL and the request lines that it receives.
    fn proxy(&self, mut rule: impl FnMut(&str) -> Action + Send + 'static) -> (String, Receiver<String>) {
        let (sender, requests) = channel();
        let url = proxy::start(self.s3.addr, move |head| {
            let _ = sender.send(head.split(" HTTP/").next().unwrap().to_owned());
            rule(head)
        });
        (url, requests)
    }

    /// Asserts that all three commands fail, and name the cause.
    #[track_caller]
    fn assert_cause(&self, bucket: &str, variables: Variables<'_>, (cause, exit, words): (&str, i32, &str)) {
        for command in ["backup", "backups"] {
            let line = format!("kvs-client {command} s3://{bucket}/monday --termination-log ended");
            self.run(&line, variables).assert_fails_naming(exit, &[words, bucket]);
            let ended: Value = serde_json::from_slice(&fs::read(self.path("ended")).unwrap()).unwrap();
            assert_eq!(ended["error"]["storage"], cause, "{ended}");
            fs::remove_file(self.path("ended")).unwrap();
        }
        let line = format!("kvs-server restore --from s3://{bucket}/monday --data-dir new --termination-log ended");
        self.run(&line, variables).assert_fails_naming(74, &[words, bucket]);
        let ended = fs::read_to_string(self.path("ended")).unwrap();
        assert!(ended.starts_with(&format!("failure: [{cause}] ")) && ended.contains(words), "{ended}");
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn backups_are_listed_reused_retained_and_restored_alike_in_directories_and_buckets() {
    let scene = Scene::new();
    let other = Server::start(&scene.path("other"));
    other.run(["set", "day", "never"]).assert_prints("");
    for (root, copy) in [("volume", "from-volume"), ("s3://backups", "from-bucket")] {
        let backup = |arguments: &str, variables: Variables<'_>| {
            scene.backup(&format!("{root}/orders/{arguments} --parents"), variables)
        };
        scene.server.run(["set", "day", "monday"]).assert_prints("");
        backup("a-foreign", &[("KVS_ADDR", &other.addr.to_string())]);
        let first = backup("b-00000001", &[]);
        assert_eq!(first["folder"], format!("{root}/orders/b-00000001"));
        scene.run(&format!("kvs-client backup {root}/orders/b-00000001"), &[]).assert_fails_naming(7, &["exists"]);
        scene.server.run(["set", "day", "tuesday"]).assert_prints("");
        let reused_name = ("KVS_BACKUP_REPORT_EXISTING", "true");
        let earlier = backup("b-00000002", &[reused_name, ("KVS_ADDR", &other.addr.to_string())]);
        for mut found in [backup("b-00000001 --reuse", &[]), earlier] {
            assert!(found.as_object_mut().unwrap().remove("made_at").is_some());
            // Only a new backup counts the keys.
            found["keys"] = 1.into();
            assert_eq!(found, first);
        }

        let again = backup("b-00000003", &[reused_name]);
        assert_eq!(again["folder"], format!("{root}/orders/b-00000003"), "the same store gets a new backup");

        let last =
            backup("c --remove a-foreign,b-00000001,b-00000003,missing", &[("KVS_BACKUP_REMOVE_SAME_STORE", "true")]);
        assert_eq!(last["kept"], json!(["a-foreign"]));
        assert_eq!(scene.listed(root), ["orders/a-foreign", "orders/c"]);
        let listed = scene.json(&format!("kvs-client -o json backups {root}/orders/"), &[]).remove(1);
        assert_eq!((&listed["bytes"], &listed["storeId"]), (&last["bytes"], &last["store_id"]));
        listed["completed"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap();

        let newest = format!("{root}/orders --newest --data-dir {copy}");
        assert_eq!(scene.restore(&newest, &[])["last_sequence"], last["last_sequence"]);
        scene.server.run(["set", "day", "wednesday"]).assert_prints("");
        backup("d", &[]);
        assert_eq!(scene.restore(&newest, &[]), json!({"restoredBefore": true}));
        assert_eq!(scene.day_in(copy), "tuesday");
        let line = format!("kvs-server restore --from {root} --newest --data-dir new");
        scene.run(&line, &[]).assert_fails_naming(2, &["no complete backup"]);
    }
    assert_eq!(scene.s3.names("orders"), ["a-foreign", "a-foreign.sha256", "c", "c.sha256", "d", "d.sha256"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn the_newest_backup_is_the_one_that_was_completed_last() {
    let scene = Scene::new();
    for name in ["a", "b", "c"] {
        scene.backup(&format!("s3://backups/{name}"), &[]);
    }
    fs::File::open(scene.s3.file("b.sha256")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    fs::remove_file(scene.s3.file("c.sha256")).unwrap();
    assert_eq!(scene.listed("s3://backups"), ["b", "a"]);

    // Within one second, the backup with the later write is the newer one.
    scene.server.run(["set", "day", "tuesday"]).assert_prints("");
    scene.backup("s3://backups/0", &[]);
    fs::File::open(scene.s3.file("0.sha256")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(scene.listed("s3://backups"), ["b", "0", "a"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_misplaced_url_is_refused_before_anything_is_written() {
    let scene = Scene::new();
    for line in ["kvs-server backup --to s3://backups/a", "kvs-server repair --to s3://backups/a"] {
        scene.run(line, &[]).assert_fails_naming(2, &["kvs-client backup URL"]);
    }
    scene.run("kvs-client backup s3://backups/b --remove s3://backups/a", &[]).assert_fails(2);
    assert!(scene.listed("s3://backups").is_empty());
}

#[test]
#[ignore = "needs an S3 server"]
fn a_repeated_restore_needs_no_service() {
    let scene = Scene::new();
    let report = scene.backup("s3://backups/monday", &[]);
    let (dead, requests) = scene.proxy(|_| Action::Close);
    let checked = format!("/monday --sha256 {}", report["sha256"].as_str().unwrap());
    for (number, source) in ["/monday", " --newest", &checked].into_iter().enumerate() {
        // In a pod, the data directory may be the root of a volume.
        fs::create_dir(scene.path(&number.to_string())).unwrap();
        let arguments = format!("s3://backups{source} --store shop/copy --data-dir {number} --termination-log ended");
        assert_eq!(scene.restore(&arguments, &[])["records"], 1);
        assert_eq!(scene.restore(&arguments, &[("AWS_ENDPOINT_URL", &dead)]), json!({"restoredBefore": true}));
    }
    assert_eq!(requests.try_iter().count(), 0);
    let line = "kvs-server restore --from s3://backups/tuesday --store shop/copy --data-dir 0";
    scene.run(line, &[]).assert_fails_naming(1, &["not empty"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_large_file_survives_brief_faults_and_a_failed_upload_is_aborted() {
    let scene = Scene::new();
    assert_eq!(with_input(&scene.server, &["set", "large", "-"], &b"0123456".repeat(1_600_000)).code, Some(0));
    let (failing, requests) = scene
        .proxy(|head| if head.contains("partNumber=2") { Action::error(403, "AccessDenied") } else { Action::Pass });
    scene.run("kvs-client backup s3://backups/orders/monday", &[("AWS_ENDPOINT_URL", &failing)]).assert_fails(4);
    assert!(requests.try_iter().any(|line| line.starts_with("DELETE") && line.contains("uploadId")));
    assert_eq!(scene.s3.names("orders"), [""; 0]);

    let mut faults = vec![
        ("partNumber=1", Action::error(503, "SlowDown")),
        ("partNumber=2", Action::Close),
        ("PUT /backups/orders/monday/MANIFEST", Action::error(500, "InternalError")),
        ("PUT /backups/orders/monday/BACKUP", Action::error(520, "Unknown")),
        ("GET /backups/orders/monday/0", Action::Cut(700)),
    ];
    let (unsteady, requests) = scene.proxy(move |head| {
        faults.iter().position(|(part, _)| head.contains(part)).map_or(Action::Pass, |index| faults.remove(index).1)
    });
    scene.backup("s3://backups/orders/monday", &[("AWS_ENDPOINT_URL", &unsteady)]);
    assert_eq!(requests.try_iter().filter(|line| line.contains("partNumber")).count(), 4);
    let restored = scene.restore("s3://backups/orders/monday --data-dir copy", &[("AWS_ENDPOINT_URL", &unsteady)]);
    assert_eq!(restored["records"], 2);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_vanishing_service_costs_no_older_backup_and_a_retry_leaves_no_stale_objects() {
    let scene = Scene::new();
    scene.backup("s3://backups/orders/monday", &[]);
    let mut is_gone = false;
    let (vanishing, _) = scene.proxy(move |head| {
        is_gone |= head.starts_with("PUT /backups/orders/tuesday.sha256");
        if is_gone { Action::Close } else { Action::Pass }
    });
    let arguments = "s3://backups/orders/tuesday --reuse --remove monday";
    let failed = scene.run(&format!("kvs-client backup {arguments}"), &[("AWS_ENDPOINT_URL", &vanishing)]);
    failed.assert_fails_naming(3, &["unreachable"]);
    assert_eq!(scene.listed("s3://backups/orders"), ["monday"]);
    let line = "kvs-server restore --from s3://backups/orders/tuesday --data-dir copy";
    scene.run(line, &[]).assert_fails_naming(65, &["tuesday.sha256", "missing"]);

    // The second run completes the backup, but is interrupted while it removes the older one.
    scene.s3.write("orders/tuesday/00000099.log", "a segment that was compacted since");
    let (refusing, _) = scene.proxy(|head| {
        if head.starts_with("DELETE /backups/orders/monday/0") {
            Action::error(403, "AccessDenied")
        } else {
            Action::Pass
        }
    });
    scene.run(&format!("kvs-client backup {arguments}"), &[("AWS_ENDPOINT_URL", &refusing)]).assert_fails(4);
    assert_eq!(scene.s3.names("orders"), ["monday", "monday.partial", "tuesday", "tuesday.sha256"]);

    let report = scene.backup(arguments, &[("KVS_BACKUP_REMOVE_SAME_STORE", "true")]);
    assert_eq!(scene.s3.names("orders"), ["tuesday", "tuesday.sha256"]);
    assert_eq!(report["files"], scene.s3.names("orders/tuesday").len());
}

#[test]
#[ignore = "needs an S3 server"]
fn a_backup_whose_objects_were_changed_meanwhile_is_not_completed() {
    let scene = Scene::new();
    let (list, mut is_written) = (scene.s3.file("orders/monday/BACKUP"), false);
    let (url, _) = scene.proxy(move |head| {
        is_written |= head.starts_with("PUT /backups/orders/monday/BACKUP");
        if is_written && head.contains("list-type") {
            let _ = fs::remove_file(&list);
        }
        Action::Pass
    });
    let outcome = scene.run("kvs-client backup s3://backups/orders/monday", &[("AWS_ENDPOINT_URL", &url)]);
    outcome.assert_fails_naming(7, &["another program"]);
    assert_eq!(scene.s3.names("orders"), [""; 0]);
}

#[test]
#[ignore = "needs an S3 server"]
fn other_objects_are_neither_overwritten_nor_removed() {
    let scene = Scene::new();
    let keys = ["photos/cat", "x.tar", "x.tar.sha256"];
    keys.iter().for_each(|key| scene.s3.write(key, "a user's"));
    for name in ["photos", "x.tar"] {
        scene.run(&format!("kvs-client backup s3://backups/{name}"), &[]).assert_fails_naming(7, &["exists"]);
        let line = format!("kvs-client backup s3://backups/monday --reuse --remove {name}");
        scene.run(&line, &[]).assert_fails_naming(7, &["not a backup"]);
    }
    assert!(keys.iter().all(|key| scene.s3.file(key).exists()));
    assert_eq!(scene.listed("s3://backups"), ["monday"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_damaged_backup_is_not_restored() {
    let scene = Scene::new();
    scene.backup("s3://backups/monday", &[]);
    let refuse = |words: &str| {
        let line = "kvs-server restore --from s3://backups/monday --data-dir new/copy --termination-log ended";
        scene.run(line, &[]).assert_fails_naming(65, &[words]);
        assert!(fs::read_to_string(scene.path("ended")).unwrap().starts_with("backupDamaged: "));
        assert_eq!(fs::read_dir(scene.path("new")).into_iter().flatten().count(), 0);
    };
    let checksums = fs::read_to_string(scene.s3.file("monday.sha256")).unwrap();
    let checksum = |bytes: &[u8]| hex::encode(digest(&SHA256, bytes));
    for name in scene.s3.names("monday") {
        let file = scene.s3.file(&format!("monday/{name}"));
        let intact = fs::read(&file).unwrap();
        let mut damaged = intact.clone();
        damaged[intact.len() / 2] ^= 1;
        fs::write(&file, &damaged).unwrap();
        refuse(&name);
        fs::remove_file(&file).unwrap();
        refuse(&name);
        fs::write(&file, &intact).unwrap();
        // Only the SHA-256 differs, so the engine's own checks pass.
        scene.s3.write("monday.sha256", &checksums.replace(&checksum(&intact), &checksum(&damaged)));
        refuse(&name);
        scene.s3.write("monday.sha256", &checksums);
    }
    scene.s3.write("monday.sha256", checksums.split_once('\n').unwrap().1);
    refuse("does not list");

    // The list names a file outside of the backup, and all checksums match.
    let list = fs::read_to_string(scene.s3.file("monday/BACKUP")).unwrap();
    let checked = list.trim_end()[8..].replace("identity.json", "../escape.txt");
    let escaping = format!("{:08x}{checked}\n", crc32c::crc32c(checked.as_bytes()));
    fs::copy(scene.s3.file("monday/identity.json"), scene.s3.file("escape.txt")).unwrap();
    scene.s3.write("monday/BACKUP", &escaping);
    scene.s3.write("monday.sha256", &checksums.replace(&checksum(list.as_bytes()), &checksum(escaping.as_bytes())));
    refuse("the list of the backup is invalid");
}

#[test]
#[ignore = "needs an S3 server"]
fn each_failure_of_the_service_names_its_cause() {
    let scene = Scene::new();
    let denied = ("AccessDenied", 4, "denied access");
    scene.assert_cause("backups", &[("AWS_SECRET_ACCESS_KEY", "canary-wrong")], denied);
    scene.assert_cause("backups", &[("AWS_ACCESS_KEY_ID", "canary-wrong")], denied);
    scene.assert_cause("missing", &[], ("BucketNotFound", 7, "bucket does not exist"));
    let behind = |rule: fn(&str) -> Action, expected| {
        let variables = [("AWS_ENDPOINT_URL", &*scene.proxy(rule).0), ("AWS_SESSION_TOKEN", "canary-token")];
        scene.assert_cause("backups", &variables, expected);
    };
    behind(|_| Action::error(503, "SlowDown"), ("Throttled", 6, "throttles"));
    behind(|_| Action::Close, ("Unreachable", 3, "unreachable"));
    // S3 repeats the request in some of its errors.
    behind(|head| Action::Respond(403, format!("<Error><Message>{head}</Message></Error>")), denied);
    let outcome = scene.run("kvs-client backups s3://backups", &[("AWS_REGION", "eu-west-1")]);
    outcome.assert_fails_naming(6, &["region us-east-1"]);
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn a_silent_service_is_reported_as_unreachable() {
    let scene = Scene::new();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let outcome = scene.run("kvs-client backups s3://backups", &[("AWS_ENDPOINT_URL", &url), ("AWS_MAX_ATTEMPTS", "")]);
    outcome.assert_fails_naming(3, &["unreachable", "timed out"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn an_own_ca_is_trusted_only_if_it_is_named() {
    let certificates = Certificates::new();
    let (certificate, key) = (certificates.file("server.crt"), certificates.file("server.key"));
    let scene = Scene::with(S3::start(&["--cert", &certificate, "--key", &key]));
    let (url, ca) = (format!("https://{}", scene.s3.addr), certificates.file("ca.crt"));
    let variables = [("AWS_ENDPOINT_URL", url.as_str()), ("AWS_CA_BUNDLE", &ca)];
    scene.assert_cause("backups", &variables[..1], ("CertificateUntrusted", 4, "not trusted"));
    scene.backup("s3://backups/monday", &variables);
    scene.restore("s3://backups/monday --data-dir copy", &variables);
    assert_eq!(scene.day_in("copy"), "monday");
}

#[test]
#[ignore = "needs an S3 server"]
fn without_keys_the_identity_of_the_pod_is_used() {
    let scene = Scene::new();
    let (identity, _) = scene.proxy(|head| {
        let keys =
            json!({"AccessKeyId": KEY, "SecretAccessKey": SECRET, "Token": "", "Expiration": "2999-01-01T00:00:00Z"});
        let is_known = head.contains("authorization: canary-of-the-pod");
        if is_known { Action::Respond(200, keys.to_string()) } else { Action::Respond(404, String::new()) }
    });
    fs::write(scene.path("token"), "canary-of-the-pod").unwrap();
    let variables = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_METADATA_ENDPOINT", &identity),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &identity),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "token"),
    ];
    scene.assert_cause("backups", &variables[..3], ("NoCredentials", 4, "no credentials"));
    scene.backup("s3://backups/monday", &variables);
    assert_eq!(scene.listed("s3://backups"), ["monday"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn invalid_urls_and_variables_are_refused_and_line_breaks_are_trimmed() {
    let scene = Scene::new();
    for (url, words) in [
        ("s3://backups", "add a name"),
        ("s3:///monday", "bucket name"),
        ("s3://user:canary@backups/monday", "bucket name"),
        ("s3://backups/a/../monday", "invalid path"),
        ("ftp://backups/monday", "not supported"),
    ] {
        scene.run(&format!("kvs-client backup {url}"), &[]).assert_fails_naming(2, &[words]);
    }
    for (name, value) in [
        ("AWS_ENDPOINT_URL", "127.0.0.1:1"),
        ("AWS_ENDPOINT_URL", "http://user:canary@127.0.0.1:1"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:99999"),
        ("AWS_REGION", "us east"),
        ("AWS_SESSION_TOKEN", "canary\ncanary"),
        ("AWS_CA_BUNDLE", "missing.pem"),
        ("AWS_CA_BUNDLE", "data/identity.json"),
        ("AWS_MAX_ATTEMPTS", "0"),
    ] {
        scene.run("kvs-client backups s3://backups", &[(name, value)]).assert_fails_naming(2, &[name]);
    }
    scene.backup("s3://backups/a+b/ü%20?#", &[("AWS_ACCESS_KEY_ID", &format!("{KEY}\n"))]);
    assert_eq!(scene.listed("s3://backups"), ["a+b/ü%20?#"]);
}

#[test]
#[ignore = "needs an S3 server"]
fn a_bucket_with_object_lock_gets_checksums() {
    let scene = Scene::new();
    let (locked, _requests) = scene.proxy(|head| match head.starts_with("PUT") && !head.contains("x-amz-checksum-") {
        true => Action::error(400, "InvalidRequest"),
        false => Action::Pass,
    });
    scene.backup("s3://backups/orders/monday", &[("AWS_ENDPOINT_URL", &locked)]);
    scene.restore("s3://backups/orders/monday --data-dir copy", &[]);
    assert_eq!(scene.day_in("copy"), "monday");
}

#[test]
#[ignore = "needs an S3 server"]
fn the_newest_backup_is_never_that_of_another_store_unless_it_is_named() {
    let scene = Scene::new();
    for (store, day) in [("prod/orders", "monday"), ("staging/orders", "friday")] {
        let server = Server::start_with(&scene.path(day), &["--store", store]);
        server.run(["set", "day", day]).assert_prints("");
        server.run(["set", "other", day]).assert_prints("");
        scene.backup(&format!("s3://backups/orders/{day}"), &[("KVS_ADDR", &server.addr.to_string())]);
    }
    let newest = |flags: &str| format!("s3://backups/orders --newest {flags}");
    assert_eq!(scene.restore(&newest("--data-dir own --store prod/orders"), &[])["backup"], "monday");
    assert_eq!(scene.day_in("own"), "monday");
    let line = format!("kvs-server restore --from {}", newest("--data-dir copy --store test/orders"));
    scene.run(&line, &[]).assert_fails_naming(2, &["prod/orders and staging/orders", "--from-store"]);
    scene.restore(&newest("--data-dir copy --store test/orders --from-store staging/orders"), &[]);
    assert_eq!(scene.day_in("copy"), "friday");

    // The store comes back empty, and its schedule makes a backup.
    let empty = Server::start_with(&scene.path("empty"), &["--store", "prod/orders"]);
    scene.backup("s3://backups/orders/sunday", &[("KVS_ADDR", &empty.addr.to_string())]);
    fs::File::open(scene.s3.file("orders/monday.sha256")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let line = format!("kvs-server restore --from {}", newest("--data-dir again --store prod/orders"));
    scene.run(&line, &[]).assert_fails_naming(2, &["started empty", "monday", "sunday"]);
}
