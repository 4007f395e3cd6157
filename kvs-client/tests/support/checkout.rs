//! `Checkout` lets a test use `make run` with the programs of the test build.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use super::programs;

/// A directory that imitates a checkout with all programs built. Dropping this value stops the programs that `make run`
/// started in the directory.
pub struct Checkout(tempfile::TempDir);

impl Checkout {
    /// Links the built programs into a temporary directory, and adds a fake `cargo` whose `build` does nothing.
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        for name in ["Makefile", "Cargo.toml", "scripts"] {
            symlink(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name), directory.path().join(name)).unwrap();
        }
        let (built, tools) = (directory.path().join("target/quick"), directory.path().join("tools"));
        fs::create_dir_all(&built).unwrap();
        for program in ["kvs-client", "kvs-server"] {
            symlink(programs().join(program), built.join(program)).unwrap();
        }
        fs::create_dir(&tools).unwrap();
        fs::write(tools.join("cargo"), "#!/bin/sh\n[ \"$1\" = build ]\n").unwrap();
        fs::set_permissions(tools.join("cargo"), fs::Permissions::from_mode(0o755)).unwrap();
        Self(directory)
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// A shell in this directory, with a clean environment.
    pub fn bash(&self) -> Command {
        let path = format!("{}:{}", self.path().join("tools").display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("env");
        // Tests that run in the background would pass on an ignored SIGINT.
        shell.args(["--default-signal=INT", "bash", "--norc"]);
        shell.current_dir(self.path()).env_clear().env("PATH", path).env("LC_ALL", "C");
        shell
    }
}

impl Drop for Checkout {
    fn drop(&mut self) {
        let _ = self.bash().args(["-c", "make stop"]).output();
    }
}
