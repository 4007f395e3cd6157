//! `RedisFile`: recognizes the files in which Redis keeps its data, and arranges them for a reader.
//!
//! Invariant: an AOF is taken whole or not at all, because a part of it has outdated values.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, symlink};
use std::path::{Path, PathBuf};

use crate::error::{Error, cannot_read};
use crate::input::is_rdb;
use crate::transfer::files::read_at_most;

/// The directory in which Redis 7 keeps the parts of its AOF.
const AOF_DIRECTORY: &str = "appendonlydir";
/// The endings of these parts.
const PARTS: [&str; 3] = [".base.rdb", ".base.aof", ".incr.aof"];
/// A snapshot names the version of its server within this many bytes.
const VERSION_BYTES: u64 = 128;

/// The data of Redis, with absolute paths.
pub(super) enum RedisFile {
    Rdb(PathBuf),
    /// The parts, in their order.
    Aof(Vec<PathBuf>),
}

impl RedisFile {
    /// `None` if the path names something else, or an empty file.
    pub(super) fn of(path: &Path) -> Result<Option<Self>, Error> {
        let (name, unreadable) = (path.to_string_lossy(), |error| cannot_read(path, &error));
        if path.is_dir() {
            let manifest = manifest_in(path)?.map_or_else(|| manifest_in(&path.join(AOF_DIRECTORY)), |it| Ok(Some(it)));
            let missing = || {
                Error::Data(format!(
                    "{name} is a directory without the manifest of an AOF; for a backup, use `kvs-client restore`"
                ))
            };
            return Self::of_manifest(&manifest?.ok_or_else(missing)?).map(Some);
        }
        let Some(file) = path.is_file().then(|| File::open(path).ok()).flatten() else { return Ok(None) };
        if name.ends_with(".manifest") {
            return Self::of_manifest(path).map(Some);
        }
        if PARTS.iter().any(|ending| name.ends_with(ending)) {
            let advice = "import the directory that holds it, with its manifest";
            return Err(Error::Data(format!("{name} is only a part of an AOF, and lacks writes; {advice}")));
        }
        // An RDB file ends with a mark and a checksum. In an AOF, commands follow them.
        let (mut start, mut end, bytes) = ([0; 9], [0; 9], file.metadata().map_err(unreadable)?.len());
        let _ = file.read_exact_at(&mut start, 0).and_then(|()| file.read_exact_at(&mut end, bytes - 9));
        if bytes == 0 {
            return Ok(None);
        }
        let is_aof = name.ends_with(".aof") || start.starts_with(b"*2\r\n$6\r\nS") || start.starts_with(b"#TS:");
        let absolute = || path.canonicalize().map_err(unreadable);
        Ok(match is_rdb(&start) {
            true if !is_aof && end[0] == 0xff && !end.ends_with(b"\r\n") => Some(Self::Rdb(absolute()?)),
            false if !is_aof => None,
            _ => Some(Self::Aof(vec![absolute()?])),
        })
    }

    /// A line of a manifest is `file NAME seq NUMBER type b`: `b` for the base, `i` for later writes, `h` for garbage.
    fn of_manifest(manifest: &Path) -> Result<Self, Error> {
        let text = fs::read_to_string(manifest).map_err(|error| cannot_read(manifest, &error))?;
        let damaged = || Error::Data(format!("{} is not the manifest of an AOF", manifest.display()));
        let mut parts = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, rest) = line.strip_prefix("file ").and_then(|it| it.rsplit_once(" seq ")).ok_or_else(damaged)?;
            let (part, kind) = (manifest.with_file_name(name.trim_matches('"')), rest.split(' ').nth(2));
            let index = match kind {
                Some("b") => 0,
                Some("i") => parts.len(),
                Some("h") => continue,
                _ => return Err(damaged()),
            };
            let missing = |error| Error::Data(format!("the AOF lacks its part {}: {error}", part.display()));
            parts.insert(index, part.canonicalize().map_err(missing)?);
        }
        let directory = parts.first().and_then(|part| part.parent()).ok_or_else(damaged)?;
        let is_log = |path: &PathBuf| path.to_string_lossy().ends_with(PARTS[2]);
        let unlisted = files_in(directory).find(is_log).filter(|_| !parts.iter().any(is_log));
        match unlisted {
            Some(log) => Err(Error::Data(format!("{} is cut short: it lacks {}", manifest.display(), log.display()))),
            None => Ok(Self::Aof(parts)),
        }
    }

    /// The part that may be a snapshot, or begin with one.
    pub(super) fn base(&mut self) -> &mut PathBuf {
        match self {
            Self::Rdb(file) => file,
            Self::Aof(parts) => &mut parts[0],
        }
    }

    /// Links the files into the directory of a reader, and returns the settings with which it loads them.
    pub(super) fn arrange(&self, directory: &Path) -> io::Result<&'static [&'static str]> {
        let parts = match self {
            Self::Rdb(file) => return symlink(file, directory.join("dump.rdb")).map(|()| &["--appendonly", "no"][..]),
            Self::Aof(parts) => parts,
        };
        let (directory, mut manifest) = (directory.join(AOF_DIRECTORY), String::new());
        fs::create_dir(&directory)?;
        for (number, part) in (1..).zip(parts) {
            symlink(part, directory.join(format!("{number}.aof")))?;
            let _ = writeln!(manifest, "file {number}.aof seq {number} type {}", if number == 1 { 'b' } else { 'i' });
        }
        // The reader appends to the last part. So that part is ours.
        File::create(directory.join("own.aof"))?;
        let _ = writeln!(manifest, "file own.aof seq {} type i", parts.len() + 1);
        fs::write(directory.join("appendonly.aof.manifest"), manifest)?;
        Ok(&[
            "--appendonly",
            "yes",
            // Redis 6 would ignore the manifest and load nothing, but it refuses this setting.
            "--appenddirname",
            AOF_DIRECTORY,
            // Otherwise, the reader would shorten the user's file to its last whole command.
            "--aof-load-truncated",
            "no",
            "--auto-aof-rewrite-percentage",
            "0",
        ])
    }
}

/// The server that has written a snapshot, such as `redis 8.2.1`.
pub(super) fn writer_of(snapshot: &Path) -> Option<String> {
    let start = read_at_most(snapshot, VERSION_BYTES).ok().filter(|start| is_rdb(start))?;
    ["valkey", "redis"].into_iter().find_map(|server| {
        let field = format!("{server}-ver");
        let position = memchr::memmem::find(&start, field.as_bytes())?;
        let (length, rest) = start[position + field.len()..].split_first()?;
        Some(format!("{server} {}", rest.get(..usize::from(*length))?.escape_ascii()))
    })
}

fn files_in(directory: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn manifest_in(directory: &Path) -> Result<Option<PathBuf>, Error> {
    let mut manifests =
        files_in(directory).filter(|path| path.extension().is_some_and(|extension| extension == "manifest"));
    match (manifests.next(), manifests.next()) {
        (Some(_), Some(_)) => Err(Error::Usage(format!("{} has several manifests; name one", directory.display()))),
        (manifest, _) => Ok(manifest),
    }
}
