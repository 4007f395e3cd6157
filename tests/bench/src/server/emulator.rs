//! Compiles and starts the C programs in this directory, which emulate slow disks and a slow network.

use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_bench::{Result, machine};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/server");

/// Compiles `NAME.c` into a directory, and returns the path of the result.
pub fn compile(directory: &Path, name: &str, flags: &[&str]) -> Result<PathBuf> {
    let program = directory.join(name);
    let source = format!("{SOURCES}/{name}.c");
    let output = Command::new("cc").arg("-O2").arg("-o").arg(&program).arg(source).args(flags).output()?;
    if !output.status.success() {
        return Err(format!("cc can't compile {name}.c: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(program)
}

/// The words that start a program on any core, ahead of servers and clients, so that their load lengthens no delay.
pub fn with_priority() -> Vec<String> {
    let words = format!("taskset --cpu-list 0-{} chrt --fifo 1", machine::cores() - 1);
    words.split(' ').map(str::to_owned).collect()
}
