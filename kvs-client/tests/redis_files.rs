//! Tests imports of RDB files and AOFs that an installed reader can't load as they are.
#![expect(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::fs;
use std::path::Path;

use crc_fast::CrcAlgorithm;
use kvs_testing::resp::command;

use crate::support::{Outcome, Server, run, server};

/// The id of a module, the time "before the keys", and one value of each type and encoding.
const MODULE_DATA: &[u8] = b"\xf7\x81\x7b\x16\xa6\xa6\x57\xbe\xf4\x01\x02\x01\
    \x01\x41\x00\x02\x80\x00\x01\x00\x00\x03four\x04eight...\x05\x02ab\x05\xc1\x00\x01\x05\xc3\x03\x02\x01ab\x00";

/// A snapshot of Redis 8.2.1 with one key, and with further records before and after it.
fn snapshot(before: &[u8], after: &[u8]) -> Vec<u8> {
    let start = b"REDIS0009\xfa\x09redis-ver\x058.2.1\xfa\x0aredis-bits\xc0\x40";
    let content = [start, before, b"\xfe\x00\x00\x07order:1\x04paid", after, b"\xff"].concat();
    let checksum = crc_fast::checksum(CrcAlgorithm::Crc64Redis, &content);
    [content, checksum.to_le_bytes().into()].concat()
}

fn import(server: &Server, file: &Path, content: &[u8], flags: &[&str]) -> Outcome {
    fs::write(file, content).unwrap();
    run(server.client(["import", "--rdb-reader", "redis-check-rdb"]).arg(file).args(flags))
}

#[test]
#[ignore = "needs Redis"]
fn an_aof_with_a_command_that_the_reader_refuses_is_not_imported() {
    let (server, directory) = server();
    let refused = command(&["SET", "order:1", "sent", "OPTION-OF-A-NEWER-RELEASE"]);
    for commands in [refused.clone(), [command(&["MULTI"]), refused, command(&["EXEC"])].concat()] {
        let outcome = import(&server, &directory.path().join("old.aof"), &[snapshot(b"", b""), commands].concat(), &[]);
        outcome.assert_fails_naming(7, &["refuses 1 of the commands", "redis 8.2.1 or later", "--rdb-reader"]);
    }
    server.run(["count"]).assert_prints("0\n");
}

#[test]
#[ignore = "needs Redis"]
fn the_keys_of_a_snapshot_arrive_without_its_module_unless_it_is_damaged() {
    let (server, directory) = server();
    let whole = snapshot(&MODULE_DATA.repeat(2), b"");
    let aof = [whole.clone(), command(&["SET", "order:1", "sent"])].concat();
    for (name, content, value) in [("dump.rdb", &whole, "paid\n"), ("old.aof", &aof, "sent\n")] {
        let outcome = import(&server, &directory.path().join(name), content, &[]);
        assert!(outcome.code == Some(0) && outcome.errors.contains("data of modules"), "{outcome:?}");
        server.run(["get", "order:1"]).assert_prints(value);
    }

    let file = directory.path().join("dump.rdb");
    let mut damaged = whole.clone();
    damaged[whole.len() - 10] ^= 1;
    assert_eq!(import(&server, &file, &damaged, &[]).code, Some(7));

    let needs_module = snapshot(b"", MODULE_DATA);
    import(&server, &file, &needs_module, &[]).assert_fails_naming(7, &["--rdb-module"]);
    import(&server, &file, &needs_module, &["--rdb-module", "/dev/null"]).assert_fails_naming(7, &["/dev/null"]);
}
