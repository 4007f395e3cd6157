//! Finds the project's programs and the installed tools.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The path of one of the project's programs: in the directory `KVS_PROGRAMS`, or else in the build of the running test.
pub fn program(name: &str) -> PathBuf {
    let program = std::env::var_os("KVS_PROGRAMS").map_or_else(build_directory, PathBuf::from).join(name);
    assert!(program.exists(), "{} is missing; build it first: cargo build -p {name}", program.display());
    program
}

/// The directory `target/PROFILE` of the running test, whose program is in `build/PACKAGE/HASH/out` there.
pub(crate) fn build_directory() -> PathBuf {
    std::env::current_exe().unwrap().ancestors().nth(5).unwrap().to_owned()
}

/// The path of a tool that `scripts/tools` installs.
pub fn tool(name: &str) -> PathBuf {
    let named = std::env::var_os("TOOLS").or_else(|| std::env::var_os("KVS_TOOLS")).map(PathBuf::from);
    named.unwrap_or_else(|| std::env::home_dir().unwrap_or_default().join(".cache/aryavarth-kvs/tools")).join(name)
}

/// A command without standard input, and without the user's `KVS_*` environment variables, kubeconfig and home.
pub fn clean_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("KVS_")) {
        command.env_remove(name);
    }
    command.env_remove("KUBECONFIG").env("HOME", "/nonexistent").stdin(Stdio::null());
    command
}

/// A program in the background. Dropping this value kills it.
pub struct Running(pub std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
