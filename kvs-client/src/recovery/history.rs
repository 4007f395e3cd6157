//! `history`: lists the changes of a key or a prefix. `kvs-server history` reads the archive, here as a child process,
//! and for `kubectl kvs history` in a Job.

mod undo;

use std::path::Path;

use kvs_objects::archive::changes::Line;
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::shell::quoted;
use serde_json::json;

use super::server_program::{self, SERVER, cannot_run};
use crate::arguments::{HistoryQuery, LocalHistoryFlags};
use crate::error::Error;
use crate::escape;
use crate::interrupt::DeferredSignals;
use crate::output::{Output, print_info};

/// The server's exit code for wrong arguments.
const USAGE_EXIT_CODE: i32 = 2;

/// Runs `kvs-client history`.
pub(crate) async fn run(
    flags: &LocalHistoryFlags,
    database: u8,
    has_db_flag: bool,
    output: Output,
) -> Result<(), Error> {
    let mut words = server_flags(&flags.query, database, has_db_flag)?;
    words.extend(flags.values.then(|| "--values".to_owned()));
    let restore = format!("kvs-client restore --from {}", quoted(flags.from.as_os_str().as_encoded_bytes()));
    print(&read(&flags.from, &words).await?, &flags.query, (&restore, database), output)
}

/// Runs `kvs-server history` with these flags, and returns its output.
pub(super) async fn read(archive: &Path, flags: &[String]) -> Result<String, Error> {
    let mut command = server_program::command();
    command.args(["history", "--json", "--from"]).arg(archive).args(flags).kill_on_drop(true);
    let read = async { command.output().await.map_err(|error| cannot_run(&error)) };
    let result = DeferredSignals::begin().interruptible(read).await?;
    if result.status.success() {
        return Ok(String::from_utf8_lossy(&result.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&result.stderr);
    let cause = match said.lines().last() {
        Some(line) if line.contains("unexpected argument") => {
            format!("{SERVER} is older than this program; upgrade it")
        }
        Some(line) => line.trim_start_matches("kvs-server: ").to_owned(),
        None => format!("{SERVER} ended with {}", result.status),
    };
    Err(if result.status.code() == Some(USAGE_EXIT_CODE) { Error::Usage(cause) } else { Error::Data(cause) })
}

/// The flags of `kvs-server history`.
pub(crate) fn server_flags(query: &HistoryQuery, database: u8, has_db_flag: bool) -> Result<Vec<String>, Error> {
    let times = time::range(query.since, query.until).map_err(Error::Usage)?;
    let zone = Zone::local();
    // Kubernetes would expand `$(NAME)` in a key, and takes only UTF-8.
    let keys = match (&query.key, &query.prefix) {
        (Some(key), _) => hex::encode(key.as_encoded_bytes()),
        (None, Some(prefix)) => format!("--prefix={}", hex::encode(prefix.as_encoded_bytes())),
        (None, None) if has_db_flag => "--prefix=".to_owned(),
        (None, None) => return Err(Error::Usage("name a key, or give --prefix PREFIX or --db NUMBER".into())),
    };
    let since = zone.exact(*times.start());
    let mut flags = vec!["--hex".to_owned(), keys, format!("--db={database}"), format!("--since={since}")];
    flags.extend(query.limit.map(|limit| format!("--limit={limit}")));
    flags.extend(query.until.map(|until| format!("--until={}", zone.exact(until))));
    flags.extend(query.from_store.as_ref().map(|store| format!("--from-store={store}")));
    Ok(flags)
}

/// Prints the lines of `kvs-server history --json`, with the times in the user's zone. `restore` has the start of
/// the command that undoes a line, and the database.
pub(crate) fn print(lines: &str, query: &HistoryQuery, restore: (&str, u8), output: Output) -> Result<(), Error> {
    let zone = Zone::local();
    let mut changes = Vec::new();
    for text in lines.lines() {
        match serde_json::from_str::<Line>(text) {
            Ok(line) => {
                output.report(&escape::line(&line.text(&zone)), &json!(line))?;
                changes.extend(line.event.is_change().then_some(line));
            }
            Err(_) => print_info(text),
        }
    }
    if changes.is_empty() || output == Output::Json {
        return Ok(());
    }
    undo::print(&changes, query, restore, &zone);
    if query.key.is_some() {
        print_info("these times are right only for this key; to restore several keys, take the time from --prefix");
    }
    Ok(())
}
