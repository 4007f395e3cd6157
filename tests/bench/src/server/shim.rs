//! Compiles the shim with `cc`. The shim is an `LD_PRELOAD` library that simulates a network disk by delaying every
//! `fdatasync` of a server. Results that are measured with the shim have `slow-disk` in their names.

use std::path::{Path, PathBuf};

use kvs_bench::Result;
use kvs_load::{Group, Load};

use crate::emulator;
use crate::running::Running;

/// The added delay, in microseconds. It must match the value in shim.c.
pub const DELAY_US: f64 = 5_000.0;

/// Compiles the library into a directory.
pub fn build(directory: &Path) -> Result<PathBuf> {
    emulator::compile(directory, "shim", &["-shared", "-fPIC"])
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
