//! Tests the forms of files that the client writes: compression, escaped formulas and permissions.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;

use crate::support::{Server, run, server};

/// Runs a command that must succeed in `directory`, and returns its standard error.
fn succeed(server: &Server, directory: &Path, line: &str) -> String {
    let outcome = run(server.client(line.split(' ')).current_dir(directory));
    assert_eq!(outcome.code, Some(0), "{line}: {}", outcome.errors);
    outcome.errors
}

fn entries(server: &Server) -> Vec<String> {
    let mut lines: Vec<String> = server.export().lines().map(str::to_owned).collect();
    lines.sort_unstable();
    lines
}

#[test]
fn each_form_of_export_is_read_back() {
    let (server, directory) = server();
    let here = directory.path();
    let rows = "key,value,encoding\nsum,=1+1,\n'a,@b,\n-c,'d,\ncold,-5,\n,,text\n+/8=,+/8=,base64\n";
    fs::write(here.join("first.csv"), rows).unwrap();
    succeed(&server, here, "import first.csv");
    let expected = entries(&server);
    assert_eq!(expected.len(), 6);
    for (name, flag) in [("a.CSV.gz", ""), ("a.tsv", ""), ("a.jsonl.gz", ""), ("a.csv", " --escape-formulas")] {
        let errors = succeed(&server, here, &format!("export {name}{flag}"));
        assert_eq!(errors.contains("4 of these keys have text"), matches!(name, "a.CSV.gz" | "a.tsv"), "{errors}");
        succeed(&server, here, "clear --all --yes");
        succeed(&server, here, &format!("import {name}"));
        assert_eq!(entries(&server), expected, "{name}");
    }
    let unpacked = io::read_to_string(MultiGzDecoder::new(File::open(here.join("a.CSV.gz")).unwrap())).unwrap();
    assert!(unpacked.starts_with("key,value,encoding\n") && unpacked.contains("\nsum,=1+1,\n"), "{unpacked}");
    assert!(fs::read_to_string(here.join("a.tsv")).unwrap().starts_with("key\tvalue\t"));
    let escaped = fs::read_to_string(here.join("a.csv")).unwrap();
    for row in ["sum,'=1+1,escaped", "''a,'@b,escaped", "cold,-5,", "'+/8=,'+/8=,base64"] {
        assert!(escaped.lines().any(|line| line == row), "{row}: {escaped}");
    }
    run(server.client(["export", "a.zip"]).current_dir(here)).assert_fails_naming(2, &[".zip", ".jsonl"]);
    run(server.client(["export", "a.rdb"]).current_dir(here)).assert_fails_naming(2, &["backup", "dump --format rdb"]);
    run(server.client(["export", "a.xlsx"]).current_dir(here)).assert_fails_naming(2, &[".xlsx", ".csv"]);
}

#[test]
fn a_compressed_import_resumes() {
    let (server, directory) = server();
    let write = |last: &str| {
        let file = File::create(directory.path().join("keys.json.gz")).unwrap();
        let mut gzip = GzEncoder::new(file, Compression::fast());
        write!(gzip, "[\n{{\"key\":\"a\",\"value\":\"1\"}},\n{last}\n]").unwrap();
        gzip.finish().unwrap();
    };
    write("broken");
    let outcome = run(server.client(["import", "keys.json.gz", "--resume"]).current_dir(&directory));
    assert!(outcome.errors.contains("keys.json.gz:3: expected an object"), "{}", outcome.errors);
    write(r#"{"key":"b","value":"2"}"#);
    let errors = succeed(&server, directory.path(), "import keys.json.gz --resume");
    assert!(errors.contains("after line 2 ") && errors.contains("imported 1 keys"), "{errors}");
    server.run(["get", "b"]).assert_prints("2\n");
}

#[test]
fn only_the_owner_can_read_exports_and_backups() {
    let (server, directory) = server();
    let here = directory.path();
    fs::write(here.join("again.csv.partial"), "of an earlier run").unwrap();
    for line in ["set k v", "export new.csv", "export again.csv", "backup monday"] {
        succeed(&server, here, line);
    }
    let backup = fs::read_dir(here.join("monday")).unwrap().map(|entry| entry.unwrap().path());
    for path in backup.chain(["new.csv", "again.csv", "monday.sha256"].map(|name| here.join(name))) {
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600, "{}", path.display());
    }
}
