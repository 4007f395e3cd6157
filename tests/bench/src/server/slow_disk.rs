//! `SlowDisk` is an ext4 file system on a simulated disk that takes 1 ms for each read. It needs root and libfuse3.
//! Dropping it unmounts it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use kvs_bench::Result;

const SOURCE: &str = include_str!("slow_disk.c");

pub struct SlowDisk {
    /// The root of the file system.
    pub directory: PathBuf,
    /// The directory with the files of the simulation.
    parent: PathBuf,
    simulator: Child,
}

impl SlowDisk {
    /// Compiles the simulator in a new directory, starts it on the core of this process, and mounts its disk.
    pub fn mount(parent: &Path) -> Result<Self> {
        let directory = parent.join("files");
        fs::create_dir_all(&directory)?;
        fs::create_dir_all(parent.join("fuse"))?;
        fs::write(parent.join("slow_disk.c"), SOURCE)?;
        shell(parent, "cc -O2 -o simulator slow_disk.c -I/usr/include/fuse3 -lfuse3")?;
        let simulator = Command::new("setpriv")
            .args(["--pdeathsig", "TERM", "./simulator", "-f", "-o", "max_threads=256", "fuse"])
            .current_dir(parent)
            .spawn()?;
        let disk = Self { directory, parent: parent.to_owned(), simulator };
        for _ in 0..100 {
            if parent.join("fuse/disk").exists() {
                break;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        // The loop device ends with the mount. With direct I/O, it passes on many reads at once, and caches none.
        shell(
            parent,
            "mkfs.ext4 -q -E nodiscard,assume_storage_prezeroed=1 fuse/disk && mount -o loop fuse/disk files \
             && losetup --direct-io=on \"$(findmnt --noheadings --output SOURCE files)\"",
        )?;
        Ok(disk)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        if let Err(error) = shell(&self.parent, "umount files; umount --lazy fuse") {
            eprintln!("{error}");
        }
        // Ignore errors: the simulator exits when it is unmounted.
        let _ = self.simulator.kill();
        let _ = self.simulator.wait();
    }
}

fn shell(directory: &Path, script: &str) -> Result<()> {
    let output = Command::new("sh").args(["-c", script]).current_dir(directory).output()?;
    if output.status.success() {
        Ok(())
    } else {
        Err(format!("{script}: {}", String::from_utf8_lossy(&output.stderr)).into())
    }
}
