//! Tests that an import fails for an export or a dump that lacks lines, and only for those.

use std::fs;
use std::io::Read as _;

use flate2::bufread::GzDecoder;
use kvs_testing::clean_command;
use tempfile::TempDir;

use crate::support::redis::run_commands;
use crate::support::{Server, programs, run, server, with_input};

const OWN_LINE: &str = "{\"key\":\"own\",\"value\":\"1\"}\n";

/// A server with five keys in three pages.
fn filled() -> (Server, TempDir) {
    let (server, directory) = server();
    run_commands(server.addr, "MSET a 1 b 2 c 3\nZADD scores 0.1 m\nSELECT 3\nSET d 4");
    (server, directory)
}

#[track_caller]
fn assert_imports(server: &Server, input: &[u8], loss: Option<&str>) {
    let outcome = with_input(server, &["import", "-"], input);
    let said = format!("{}: {outcome:?}", input.escape_ascii());
    let Some(loss) = loss else { return assert_eq!(outcome.code, Some(0), "{said}") };
    assert!(outcome.code == Some(1) && outcome.errors.ends_with(&format!("--accept-loss {loss}\n")), "{said}");
    assert_eq!(with_input(server, &["import", "-", "--accept-loss", loss], input).code, Some(0), "{said}");
}

#[test]
fn an_export_or_a_dump_imports_only_with_all_its_lines() {
    let (source, directory) = filled();
    let export = source.print("export");
    source.kill();
    let dump = |flags: &[&str]| {
        let mut command = clean_command(programs().join("kvs-server"));
        run(command.args(["dump", "--data-dir", "data"]).args(flags).current_dir(&directory)).text().to_owned()
    };
    let (target, _directory) = server();

    for whole in [export, dump(&[]), dump(&["--salvage"])] {
        let lines = Vec::from_iter(whole.split_inclusive('\n'));
        let without = |index: usize| [&lines[..index], &lines[index + 1..]].concat().concat();
        let reversed: String = lines.iter().rev().copied().collect();
        for input in [&whole, &[&whole, OWN_LINE, &whole].concat(), &reversed] {
            assert_imports(&target, input.as_bytes(), None);
        }
        let torn = whole[..whole.len() - 9].to_owned();
        for input in [without(0), without(2), without(4), torn, without(4) + &whole, without(2) + OWN_LINE + OWN_LINE] {
            assert_imports(&target, input.as_bytes(), Some("lines"));
        }
    }
}

#[test]
fn a_compressed_export_that_ends_after_any_page_is_not_whole() {
    let (server, directory) = filled();
    let file = directory.path().join("all.jsonl.gz");
    server.succeed(&format!("export {}", file.display()));
    let packed = fs::read(&file).unwrap();

    let mut rest = &packed[..];
    while !rest.is_empty() {
        GzDecoder::new(&mut rest).read_to_end(&mut Vec::new()).unwrap();
        assert_imports(&server, &packed[..packed.len() - rest.len()], (!rest.is_empty()).then_some("lines"));
    }
}

#[test]
fn empty_input_fails_but_the_export_of_an_empty_store_does_not() {
    let (server, directory) = server();
    assert_imports(&server, server.print("export").as_bytes(), None);
    assert_imports(&server, b"", Some("empty"));
    for name in ["all.csv", "appendonly.aof"] {
        let file = directory.path().join(name);
        fs::write(&file, "").unwrap();
        server.lose(&format!("import {}", file.display()), "empty");
    }
}

#[test]
fn marks_are_read_as_a_data_frame_writes_them() {
    let (server, _directory) = server();
    let lines = |total: &str| {
        format!(
            r#"[{{"firstLine":1.0,"totalLines":null,"key":"a","value":"1"}},
                {{"firstLine":null,"totalLines":{total},"key":"b","value":"2"}}]"#
        )
    };
    assert_imports(&server, lines("2.0").as_bytes(), None);
    assert_imports(&server, lines("3.0").as_bytes(), Some("lines"));
}

#[test]
fn a_resumed_import_counts_the_lines_of_its_earlier_run() {
    let (server, directory) = filled();
    let whole = server.print("export");
    let start: String = whole.split_inclusive('\n').take(3).collect();
    let file = directory.path().join("all.jsonl");
    let import = |text: &str| {
        fs::write(&file, text).unwrap();
        server.run(["import".as_ref(), file.as_os_str(), "--resume".as_ref()])
    };
    for (text, code) in [(&start, 1), (&whole, 0)] {
        assert_eq!(import(&format!("{start}broken\n")).code, Some(7));
        let resumed = import(text);
        assert!(resumed.code == Some(code) && resumed.errors.contains("after line 3 "), "{resumed:?}");
    }
}
