//! Tests what users type out of habit, on the command line and at the prompt.

use crate::support::{server, with_input};

#[test]
fn commands_of_redis_work_in_any_case() {
    let (server, _data_dir) = server();
    server.run(["SET", "user/A", "GET"]).assert_prints("");
    server.run(["Batch", "SET", "b", "1", "SET", "c", "2", "DEL", "c"]).assert_prints("");
    server.run(["-o", "raw", "GET", "user/A"]).assert_prints("GET");
    server.run(["KEYS", "user/*"]).assert_prints("user/A\n");
    server.run(["keys", "*/A"]).assert_fails_naming(2, &["'*/A'", "grep"]);
    server.run(["del", "user/A"]).assert_prints("");
    server.run(["ls"]).assert_prints("b\n");
    with_input(&server, &["repl"], b"SET c 3\nDEL b\nKEYS *\nQUIT\nls\n").assert_prints("c\n");
}

#[test]
fn the_prompt_stores_json_and_paths_as_typed() {
    let (server, _data_dir) = server();
    let script = "\u{feff}set j {\"n\": [1, \"\\t\"]}\r\nget j\r\nset p D:\\tools\\run\r\nget p\r\n";
    let utf16: Vec<u8> = script.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for input in [script.as_bytes(), &utf16] {
        with_input(&server, &["repl"], input).assert_prints("{\"n\": [1, \"\\t\"]}\nD:\\tools\\run\n");
    }
}
