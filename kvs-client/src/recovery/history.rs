//! `history`: lists the changes of a key or a prefix. `kvs-server history` reads the archive, here as a child process,
//! and for `kubectl kvs history` in a Job.

use kvs_objects::archive::changes::Line;
use kvs_objects::archive::time::{self, Zone};
use kvs_protocol::backup_record::to_hex;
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
    let mut command = server_program::command();
    command.args(["history", "--json", "--from"]).arg(&flags.from).kill_on_drop(true);
    command.args(server_flags(&flags.query, database, has_db_flag)?).args(flags.values.then_some("--values"));
    let read = async { command.output().await.map_err(|error| cannot_run(&error)) };
    let result = DeferredSignals::begin().interruptible(read).await?;
    if result.status.success() {
        return print(&String::from_utf8_lossy(&result.stdout), &flags.query, output);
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

/// The flags of `kvs-server history`. For a key, a server of 0.6.0 has all of them.
pub(crate) fn server_flags(query: &HistoryQuery, database: u8, has_db_flag: bool) -> Result<Vec<String>, Error> {
    let times = time::range(query.since, query.until).map_err(Error::Usage)?;
    let zone = Zone::local();
    // Kubernetes would expand `$(NAME)` in a key, and takes only UTF-8.
    let keys = match (&query.key, &query.prefix) {
        (Some(key), _) => to_hex(key.as_encoded_bytes()),
        (None, Some(prefix)) => format!("--prefix={}", to_hex(prefix.as_encoded_bytes())),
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

/// Prints the lines of `kvs-server history --json`, with the times in the user's zone.
pub(crate) fn print(lines: &str, query: &HistoryQuery, output: Output) -> Result<(), Error> {
    let zone = Zone::local();
    let mut has_changes = false;
    for text in lines.lines() {
        match serde_json::from_str::<Line>(text) {
            Ok(line) => {
                has_changes |= line.event.is_change();
                output.report(&escape::line(&line.text(&zone)), &json!(line))?;
            }
            Err(_) => print_info(text),
        }
    }
    if has_changes && query.key.is_some() && output != Output::Json {
        print_info("these times are right only for this key; to restore several keys, take the time from --prefix");
    }
    Ok(())
}
