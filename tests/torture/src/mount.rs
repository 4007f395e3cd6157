//! `LoopMount`: a file system on a loop device. A test can fill it, or shut it down while a process is using it.
//! Requires root. Creates the image file in a temporary directory, and runs `mkfs` and `mount` in a child shell.
//!
//! Invariant: the mount and the device are always removed, whatever happens to the test. The mount lives in the mount
//! namespace of a shell, which exits when its standard input closes. The kernel then removes the namespace, the mount
//! and the loop device.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use tempfile::TempDir;

/// The marker that the shell prints after the output of each command.
const END_MARK: &str = "::ended ";

/// A type of file system, with its mount options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileSystem {
    /// ext4 with its default options: data is written before the metadata that refers to it.
    Ext4Ordered,
    /// ext4 that writes data and metadata in any order.
    Ext4Writeback,
    /// XFS.
    Xfs,
    /// btrfs, a copy-on-write file system. It does not support a simulated power loss.
    Btrfs,
}

impl FileSystem {
    /// All types that support a simulated power loss.
    pub const ALL: [Self; 3] = [Self::Ext4Ordered, Self::Ext4Writeback, Self::Xfs];

    /// The name of the file system type, for use in messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ext4Ordered => "ext4 ordered",
            Self::Ext4Writeback => "ext4 writeback",
            Self::Xfs => "xfs",
            Self::Btrfs => "btrfs",
        }
    }

    const fn mkfs_command(self) -> &'static str {
        match self {
            Self::Ext4Ordered | Self::Ext4Writeback => "mkfs.ext4 -q -F -m 0",
            Self::Xfs => "mkfs.xfs -q -f",
            Self::Btrfs => "mkfs.btrfs -q -f",
        }
    }

    const fn options(self) -> &'static str {
        match self {
            Self::Ext4Ordered => "loop,data=ordered",
            Self::Ext4Writeback => "loop,data=writeback",
            Self::Xfs | Self::Btrfs => "loop",
        }
    }

    /// The minimum image size for this file system, in MiB.
    const fn min_mib(self) -> u64 {
        match self {
            Self::Ext4Ordered | Self::Ext4Writeback => 1,
            Self::Xfs => 320,
            Self::Btrfs => 256,
        }
    }
}

/// A mounted file system.
#[derive(Debug)]
pub struct LoopMount {
    kind: FileSystem,
    shell: Child,
    commands: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    /// The directory with the image and the mount point. Dropped last.
    scratch: TempDir,
}

impl LoopMount {
    /// Creates a file system of at least `mib` MiB and mounts it.
    ///
    /// # Panics
    /// If the test does not run as root, or a required program is missing; the message says what to do.
    ///
    /// # Errors
    /// If a shell command fails; the error contains the command's output.
    pub fn new(kind: FileSystem, mib: u64) -> io::Result<Self> {
        check_requirements(kind);
        let scratch = TempDir::new()?;
        std::fs::create_dir(scratch.path().join("mount"))?;
        File::create(scratch.path().join("image"))?.set_len(mib.max(kind.min_mib()) << 20)?;
        let mut shell = Command::new("unshare")
            .args(["--mount", "--propagation", "private", "sh"])
            .current_dir(scratch.path())
            .env("PATH", path_with_sbin())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let commands = shell.stdin.take();
        let output = BufReader::new(shell.stdout.take().ok_or_else(|| io::Error::other("no standard output"))?);
        let mut mount = Self { kind, shell, commands, output, scratch };
        mount.run(&format!("{} image", kind.mkfs_command()))?;
        mount.mount()?;
        Ok(mount)
    }

    /// The path of the mount point. Any process can use this path, although the mount exists only in the shell's
    /// namespace.
    #[must_use]
    pub fn directory(&self) -> PathBuf {
        let inside = self.scratch.path().join("mount");
        let inside = inside.strip_prefix("/").unwrap_or(&inside);
        Path::new("/proc").join(self.shell.id().to_string()).join("root").join(inside)
    }

    /// Mounts the file system again after [`unmount`](Self::unmount).
    ///
    /// # Errors
    /// If `mount` fails; the error contains its output.
    pub fn mount(&mut self) -> io::Result<()> {
        self.run(&format!("mount -t {} -o {} image mount", self.mount_type(), self.kind.options()))
    }

    fn mount_type(&self) -> &'static str {
        match self.kind {
            FileSystem::Ext4Ordered | FileSystem::Ext4Writeback => "ext4",
            FileSystem::Xfs => "xfs",
            FileSystem::Btrfs => "btrfs",
        }
    }

    /// Unmounts the file system. No process may have one of its files open.
    ///
    /// # Errors
    /// If `umount` fails; the error contains its output.
    pub fn unmount(&mut self) -> io::Result<()> {
        self.run("umount mount")
    }

    /// Simulates a power loss: neither the journal nor cached data reaches the device after this call.
    ///
    /// # Errors
    /// If `xfs_io` fails; the error contains its output.
    pub fn cut_power(&mut self) -> io::Result<()> {
        // ext4 supports the same ioctl as XFS. Without `-f`, the unwritten part of the journal is lost as well.
        self.run("xfs_io -x -c shutdown mount")
    }

    /// Runs a command in the parent directory of the mount point.
    fn run(&mut self, command: &str) -> io::Result<()> {
        let commands = self.commands.as_mut().ok_or_else(|| io::Error::other("the shell has exited"))?;
        writeln!(commands, "{command} 2>&1 </dev/null; echo \"{END_MARK}$?\"")?;
        commands.flush()?;
        let mut printed = String::new();
        loop {
            let mut line = String::new();
            if self.output.read_line(&mut line)? == 0 {
                return Err(io::Error::other(format!("the shell exited during: {command}: {printed}")));
            }
            match line.trim_end().split_once(END_MARK) {
                Some((_, "0")) => return Ok(()),
                Some((before, status)) => {
                    return Err(io::Error::other(format!("{command}: status {status}: {printed}{before}")));
                }
                None => printed.push_str(&line),
            }
        }
    }
}

impl Drop for LoopMount {
    fn drop(&mut self) {
        let _ = self.run("umount mount");
        drop(self.commands.take());
        let _ = self.shell.wait();
    }
}

/// Panics unless the test runs as root and all required programs are installed. The test must not be skipped silently.
fn check_requirements(kind: FileSystem) {
    let packages: &[(&str, &str)] = match kind {
        FileSystem::Xfs => &[("mkfs.xfs", "xfsprogs"), ("xfs_io", "xfsprogs")],
        FileSystem::Btrfs => &[("mkfs.btrfs", "btrfs-progs")],
        FileSystem::Ext4Ordered | FileSystem::Ext4Writeback => &[("mkfs.ext4", "e2fsprogs"), ("xfs_io", "xfsprogs")],
    };
    assert!(
        rustix::process::geteuid().is_root(),
        "this test mounts file systems of its own, which needs root; run it with: sudo --preserve-env=PATH,HOME cargo test -p kvs-torture"
    );
    for (program, package) in [("unshare", "util-linux"), ("mount", "mount")].iter().chain(packages) {
        let found = path_with_sbin().split(':').any(|directory| Path::new(directory).join(program).exists());
        assert!(found, "this test needs the program {program}; install it with: apt-get install {package}");
    }
}

/// `PATH` plus the directories that contain the file system tools, which a user's `PATH` may lack.
fn path_with_sbin() -> String {
    format!("{}:/usr/sbin:/sbin:/usr/bin:/bin", std::env::var("PATH").unwrap_or_default())
}
