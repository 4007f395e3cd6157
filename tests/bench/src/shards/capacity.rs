//! Measures how much data a store accepts until it refuses the first write, while each server has its own small volume.
//! All members of a shard hold the same data, so one member stands for them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_bench::Result;

use crate::cluster::{Cluster, Shape, System, fill};
use crate::flags::Flags;

const VALUE_BYTES: usize = 10_000;
/// The number of keys that are written before the next check for a refusal.
const STEP_KEYS: u64 = 200;

pub fn run(flags: &Flags) -> Result<()> {
    println!(
        "\nCapacity, emulated: each shard has one member with an ext4 volume of {} MiB. Values have {VALUE_BYTES} bytes.\n",
        flags.volume_mib
    );
    println!("| shards | MiB of values until the first refusal | ratio to one shard |\n|--:|--:|--:|");
    let mut of_one_shard = None;
    for shards in [1, 2, 4] {
        let directory = flags.directory.join(shards.to_string());
        let volumes = (0..shards).map(|shard| Volume::mount(&directory.join(format!("{shard}-0")), flags.volume_mib));
        let _volumes = volumes.collect::<Result<Vec<_>>>()?;
        let cluster = Cluster::start(flags, System::Ours, Shape { shards, owners: shards, members: 1 }, &directory)?;
        let mut keys = 0;
        let refusal = loop {
            match fill(&cluster.route(keys..keys + STEP_KEYS)?, VALUE_BYTES)? {
                Some(refusal) => break refusal,
                None => keys += STEP_KEYS,
            }
        };
        if !refusal.contains("no space left") {
            return Err(format!("a write failed, but not for a full volume: {refusal}").into());
        }
        let mebibytes = keys as f64 * VALUE_BYTES as f64 / f64::from(1 << 20);
        println!("| {shards} | {mebibytes:.0} | {:.2}× |", mebibytes / *of_one_shard.get_or_insert(mebibytes));
    }
    Ok(())
}

/// A file system in a file, which is unmounted when it is dropped.
struct Volume(PathBuf);

impl Volume {
    fn mount(directory: &Path, mebibytes: u64) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let image = directory.with_extension("ext4");
        File::create(&image)?.set_len(mebibytes << 20)?;
        succeed(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-b", "4096"]).arg(&image))?;
        succeed(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(directory))?;
        Ok(Self(directory.to_owned()))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // After a failure, the mount ends with the benchmark's namespace.
        let _ = succeed(Command::new("umount").arg(&self.0));
    }
}

fn succeed(command: &mut Command) -> Result<()> {
    if command.status()?.success() { Ok(()) } else { Err(format!("{command:?} failed").into()) }
}
