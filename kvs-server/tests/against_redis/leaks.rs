//! Checks that the pages of collections have owners, and that their space returns. Only `verify` of the engine kvs
//! finds leaked pages; with sled, it reads all elements.

use std::path::Path;
use std::time::Duration;

use kvs_engine::{Backend as _, KvStore};
use serde_json::Value;

use crate::support::{Process, command, output, until};
use kvs_testing::resp::{Client, ok};

/// How long a server runs before the test looks at its trash. Longer than the interval of the sweep.
const SWEEP_TIME: Duration = Duration::from_millis(1_200);

/// Verifies the store of a stopped server, before and after FLUSHALL.
pub(super) fn assert_none(directory: &Path, engine: &str) {
    verify(directory);
    until("the trash is empty", || {
        let server = Process::start(directory, &["--data-dir", "data"]);
        assert_eq!(Client::connect(server.addr).ask(&["FLUSHALL"]), ok());
        std::thread::sleep(SWEEP_TIME);
        server.stop();
        (!has_trash(&directory.join("data"), engine)).then_some(())
    });
    verify(directory);
}

fn has_trash(data: &Path, engine: &str) -> bool {
    let trash = match engine {
        #[cfg(feature = "sled")]
        "sled" => kvs_engine::SledEngine::open(data).unwrap().trash(1),
        _ => KvStore::open(data).unwrap().trash(1),
    };
    !trash.unwrap().is_empty()
}

fn verify(directory: &Path) {
    let (code, report, log) = output(command().current_dir(directory).args(["verify", "--data-dir", "data", "--json"]));
    assert_eq!(code, Some(0), "{report}{log}");
    let findings = &serde_json::from_str::<Value>(&report).unwrap()["findings"];
    assert!(findings.as_array().is_none_or(Vec::is_empty), "{report}");
}
