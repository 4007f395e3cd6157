//! `RdbReader`: loads an RDB file or an AOF into an installed Redis or Valkey, from which the import then copies the keys. So
//! every version and encoding that this program writes can be imported.
//!
//! Invariants: the program opens no TCP port, and does not change the file. It ends with its `RdbReader`.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};

use super::redis_file::RedisFile;
use crate::connection::redis::Redis;
use crate::error::Error;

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
    /// Loads a file with `program`, or else with the first of [`PROGRAMS`] that can. `limit` is the time limit of each
    /// later exchange.
    pub(super) async fn load(
        path: &Path,
        file: &RedisFile,
        program: Option<&Path>,
        limit: Duration,
    ) -> Result<(Self, Redis), Error> {
        let mut causes = Vec::new();
        for program in program.map_or_else(|| PROGRAMS.map(Path::new).into(), |program| vec![program]) {
            let cause = match Self::start(file, program) {
                Err(error) if error.kind() == ErrorKind::NotFound => "not installed".to_owned(),
                Err(error) => error.to_string(),
                Ok(mut reader) => match reader.connect(format!("the reader of {}", path.display()), limit).await {
                    Some(redis) => return Ok((reader, redis)),
                    None => reader.complaint(),
                },
            };
            causes.push(format!("{}: {cause}", program.display()));
        }
        let kind = if path.extension().is_some_and(|it| it == "rdb") || matches!(file, RedisFile::Rdb(_)) {
            "RDB file"
        } else {
            "AOF"
        };
        Err(Error::Data(format!(
            "cannot read the {kind} {} ({}); unless the file is damaged, install the server that wrote it or name \
             that with --rdb-reader, or import from the running server with --from-redis",
            path.display(),
            causes.join("; ")
        )))
    }

    fn start(file: &RedisFile, program: &Path) -> std::io::Result<Self> {
        // Only this user can enter the directory, and so reach the socket.
        let directory =
            tempfile::Builder::new().permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700)).tempdir()?;
        let settings = file.arrange(directory.path())?;
        let name = if program.ends_with(PROGRAMS[2]) { Path::new(PROGRAMS[1]) } else { program };
        let program = Command::new(program)
            .arg0(name)
            .args(["--port", "0", "--save", "", "--databases", DATABASES, "--loglevel", "warning"])
            .args(settings)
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

    /// The warnings of the program that has exited, except those about the machine's settings.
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
