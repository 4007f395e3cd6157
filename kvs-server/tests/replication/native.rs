//! Compiles the C helpers of these tests with `cc`, once in each run. They need calls that safe Rust does not have.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The library that each member preloads. It simulates slow disks, wrong clocks and slow DNS.
pub(crate) fn fault_library() -> &'static Path {
    static BUILT: LazyLock<PathBuf> =
        LazyLock::new(|| compile("../kvs-monitoring/tests/support/disk.c", "disk.so", &["-shared", "-fPIC", "-ldl"]));
    &BUILT
}

/// The program that delays the packets of a `Network`.
pub(crate) fn delayer() -> &'static Path {
    static BUILT: LazyLock<PathBuf> = LazyLock::new(|| compile("tests/replication/delay.c", "delay", &[]));
    &BUILT
}

fn compile(source: &str, name: &str, flags: &[&str]) -> PathBuf {
    let built = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    // Replaces the file atomically, because another run of the tests may be using it.
    let new = built.with_extension(std::process::id().to_string());
    let mut cc = Command::new("cc");
    cc.current_dir(env!("CARGO_MANIFEST_DIR")).args(["-O1", source, "-o"]).arg(&new).args(flags);
    let output = cc.output().expect("cc is installed; if not, run: apt-get install gcc libc6-dev");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::rename(new, &built).unwrap();
    built
}
