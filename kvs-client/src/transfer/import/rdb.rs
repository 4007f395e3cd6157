//! `RdbReader`: loads an RDB file or an AOF into an installed Redis or Valkey, from which the import then copies the keys. So
//! every version and encoding that this program writes can be imported.
//!
//! Invariants: the program opens no TCP port, and does not change the file. It ends with its `RdbReader`. A
//! program that has refused a command of an AOF is not used.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tempfile::{NamedTempFile, TempDir, TempPath};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::task::spawn_blocking;

use super::module_data::Snapshot;
use super::redis_file::{RedisFile, writer_of};
use crate::arguments::ImportFlags;
use crate::connection::redis::Redis;
use crate::error::{Error, cannot_read, cannot_write};
use crate::output::print_info;

/// The programs that are tried, in this order. Under the name `redis-server`, the last one is the server, which
/// Debian's `redis-tools` installs without a service.
const PROGRAMS: [&str; 3] = ["valkey-server", "redis-server", "redis-check-rdb"];
/// The time between two checks whether the file is loaded.
const POLL: Duration = Duration::from_millis(20);
/// More databases than a store has, so that the import can name one that does not fit.
const DATABASES: &str = "1024";

/// A running program that holds the keys of the file in memory.
pub(super) struct RdbReader {
    /// Dropped first, which kills it.
    program: Child,
    directory: TempDir,
}

impl RdbReader {
    /// Loads a file with the reader that the flags name, or else with the first of [`PROGRAMS`] that can. `limit` is the
    /// time limit of each later exchange.
    pub(super) async fn load(
        path: &Path,
        mut file: RedisFile,
        flags: &ImportFlags,
        limit: Duration,
    ) -> Result<(Self, Redis), Error> {
        let absolute = |module: &PathBuf| module.canonicalize().map_err(|error| cannot_read(module, &error));
        let modules = flags.rdb_module.iter().map(absolute).collect::<Result<Vec<_>, _>>()?;
        let _copy = if modules.is_empty() { drop_module_data(&mut file).await? } else { None };

        let mut causes = Vec::new();
        for program in flags.rdb_reader.as_deref().map_or_else(|| PROGRAMS.map(Path::new).into(), |it| vec![it]) {
            let cause = match Self::start(&file, program, &modules) {
                Err(error) if error.kind() == ErrorKind::NotFound => "not installed".to_owned(),
                Err(error) => error.to_string(),
                Ok(mut reader) => match reader.connect(format!("the reader of {}", path.display()), limit).await {
                    // A reader skips each command of an AOF that it refuses, such as one with a newer option.
                    Some(mut redis) => match redis.info().await?.number("unexpected_error_replies") {
                        0 => return Ok((reader, redis)),
                        count => format!("it refuses {count} of the commands: {}", reader.complaint()),
                    },
                    None => reader.complaint(),
                },
            };
            causes.push(format!("{}: {cause}", program.display()));
        }
        Err(unreadable(path, file, &causes.join("; ")))
    }

    fn start(file: &RedisFile, program: &Path, modules: &[PathBuf]) -> std::io::Result<Self> {
        // Only this user can enter the directory, and so reach the socket.
        let directory =
            tempfile::Builder::new().permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700)).tempdir()?;
        let settings = file.arrange(directory.path())?;
        let name = if program.ends_with(PROGRAMS[2]) { Path::new(PROGRAMS[1]) } else { program };
        let program = Command::new(program)
            .arg0(name)
            .args(["--port", "0", "--save", "", "--databases", DATABASES, "--loglevel", "warning"])
            .args(settings)
            .args(modules.iter().flat_map(|module| ["--loadmodule".as_ref(), module.as_os_str()]))
            .args(["--dir".as_ref(), directory.path().as_os_str(), "--unixsocket".as_ref(), "socket".as_ref()])
            .stdin(Stdio::null())
            .stdout(std::fs::File::create(directory.path().join("log"))?)
            .stderr(Stdio::null())
            // Ctrl-C must reach only the client, which cleans up.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self { program, directory })
    }

    /// Waits until the file is loaded; `None` if the program exits instead.
    async fn connect(&mut self, place: String, limit: Duration) -> Option<Redis> {
        while self.program.try_wait().ok()?.is_none() {
            if let Ok(stream) = UnixStream::connect(self.directory.path().join("socket")).await {
                let mut redis = Redis::over_stream(Box::new(stream), place.clone(), limit);
                if redis.connection.one(&[b"DBSIZE"]).await.is_ok() {
                    return Some(redis);
                }
            }
            tokio::time::sleep(POLL).await;
        }
        None
    }

    /// The last warnings of the program, except those about the machine's settings.
    fn complaint(&self) -> String {
        let log = std::fs::read(self.directory.path().join("log")).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let warnings = log.lines().filter_map(|line| Some(line.split_once(" # ")?.1));
        let warnings: Vec<_> = warnings.filter(|text| !text.to_ascii_uppercase().starts_with("WARNING")).collect();
        if warnings.is_empty() {
            "it has exited".to_owned()
        } else {
            warnings[warnings.len().saturating_sub(2)..].join(" ")
        }
    }
}

/// If the file begins with the auxiliary data of modules, replaces it by a temporary copy without that data.
async fn drop_module_data(file: &mut RedisFile) -> Result<Option<TempPath>, Error> {
    let Some(snapshot) = Snapshot::with_module_data(file.base()) else { return Ok(None) };
    print_info("the auxiliary data of modules, such as the definitions of search indexes, is not imported");

    let failed = |error| cannot_write(std::env::temp_dir(), &error);
    let (mut copy, path) = NamedTempFile::new().map_err(failed)?.into_parts();
    let copied = spawn_blocking(move || snapshot.copy_into(&mut copy)).await;
    copied.map_err(|error| Error::Runtime(error.into()))?.map_err(failed)?;
    *file.base() = path.to_path_buf();
    Ok(Some(path))
}

/// The error for a file that no reader can load. It names the reader that is needed.
fn unreadable(path: &Path, mut file: RedisFile, causes: &str) -> Error {
    let is_rdb = path.extension().is_some_and(|it| it == "rdb") || matches!(file, RedisFile::Rdb(_));
    let kind = if is_rdb { "RDB file" } else { "AOF" };
    let version = writer_of(file.base()).map(|writer| format!(" ({writer} or later)")).unwrap_or_default();
    Error::Data(format!(
        "cannot read the {kind} {} ({causes}); unless the file is damaged, install the server that wrote it{version} or \
         name that with --rdb-reader, name each of its modules with --rdb-module, or import from the running server \
         with --from-redis",
        path.display()
    ))
}
