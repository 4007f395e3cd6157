//! Compiles the shim with `cc`. The shim is an `LD_PRELOAD` library that simulates a network disk by delaying every
//! `fdatasync` of a server. Results that are measured with the shim have `slow-disk` in their names.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_bench::Result;
use kvs_load::{Group, Load};

use crate::running::Running;

/// The C source, compiled on demand.
const SOURCE: &str = include_str!("shim.c");
/// The added delay, in microseconds. It must match the value in shim.c.
pub const DELAY_US: f64 = 5_000.0;

/// Compiles the library into a directory.
pub fn build(directory: &Path) -> Result<PathBuf> {
    let (source, library) = (directory.join("shim.c"), directory.join("slow-fdatasync.so"));
    fs::write(&source, SOURCE)?;
    let output = Command::new("cc").args(["-O2", "-shared", "-fPIC", "-o"]).arg(&library).arg(&source).output()?;
    if !output.status.success() {
        return Err(format!("cc can't compile the shim: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(library)
}

/// Fails if the server's fsyncs are not delayed. This happens with a statically linked server, which ignores
/// `LD_PRELOAD`.
pub fn check(server: &Running) -> Result<()> {
    let time = std::time::Duration::from_millis(500);
    let outcome = Load::new(server.addr, server.wire(), time, vec![Group::sets(1, 1, 1_000)]).run()?.remove(0);
    let median_us = outcome.latency_us(0.5);
    if median_us < DELAY_US {
        return Err(format!("a durable set takes {median_us:.0} us despite the shim, so the shim is not loaded").into());
    }
    Ok(())
}
