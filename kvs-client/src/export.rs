//! `export`: writes all entries of a store into a file or a pipe, in a format that `import` reads. An export
//! into FILE also writes FILE.partial and, with `--resume`, the checkpoint FILE.resume (see `partial`).
//!
//! Invariants: a key that exists during the whole export is written exactly once. A restart of the server invalidates
//! the scan cursor. An export into a file then starts again. An export into a pipe fails, because the reader has
//! already consumed the output.

mod encode;
mod partial;

use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

use kvs_protocol::ErrorCode;
use tokio::io::AsyncWriteExt as _;

use crate::arguments::ExportFlags;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_info};
use crate::progress::Progress;
use crate::resume::Checkpoint;
use crate::scan::Scan;
use crate::session::Session;

use encode::Encoder;
use partial::PartialFile;

/// The maximum number of attempts of an export into a file. Each restart of the server causes another attempt.
const MAX_ATTEMPTS: u32 = 5;

/// Exports into a file, or to standard output if the name is `-`.
pub(crate) async fn run(session: &mut Session, flags: ExportFlags, output: Output) -> Result<(), Error> {
    let (encoder, prefix) = (Encoder::new(&flags)?, flags.prefix.into_vec());
    let mut file = (flags.file != Path::new("-")).then(|| PartialFile::open(&flags.file)).transpose()?;
    let (keys, cursor) = match (&mut file, flags.resume) {
        (Some(file), true) => {
            let what = format!("export {} of '{}'", encoder.description(), escape::bytes(&prefix));
            file.resume(Checkpoint::open(&flags.file, what, session.target_name(), session.store_id().await?)?)?
        }
        (Some(file), false) => file.restart().map(|()| (0, None))?,
        (None, true) => return Err(Error::Usage("--resume needs a file, not standard output".into())),
        (None, false) => (0, None),
    };
    // Show a total only when all keys are exported. Counting the keys that match a prefix would take as long as
    // exporting them.
    let total = if prefix.is_empty() { Some(Scan::new(Vec::new(), false).count(session).await?) } else { None };
    let (mut scan, progress) = (Scan::new(prefix, true), Progress::new("exported", keys, total));
    scan.cursor = cursor;
    let mut export = Export { scan, encoder, progress };
    let result = match &mut file {
        Some(file) => export.write_file(session, file).await,
        None => export.write_output(session).await,
    };
    export.progress.finish();
    result?;
    export.encoder.warnings().for_each(|warning| print_info(&warning));
    if file.is_some() { export.progress.report(output) } else { Ok(()) }
}

/// An export in progress.
struct Export {
    scan: Scan,
    encoder: Encoder,
    progress: Progress,
}

impl Export {
    async fn write_file(&mut self, session: &mut Session, file: &mut PartialFile) -> Result<(), Error> {
        for _ in 0..MAX_ATTEMPTS {
            let error = loop {
                match self.next_page(session).await {
                    Ok(Some(page)) => file.append(&page, self.progress.done, self.scan.cursor.as_deref())?,
                    Ok(None) => return file.finish(),
                    Err(error) => break error,
                }
            };
            if !is_stale_cursor(&error) {
                return Err(error);
            }
            print_info("the server was restarted during the export; starting again");
            self.scan.cursor = None;
            self.progress.restart();
            file.restart()?;
        }
        Err(Error::Data(format!("the server was restarted {MAX_ATTEMPTS} times during the export; try again later")))
    }

    async fn write_output(&mut self, session: &mut Session) -> Result<(), Error> {
        // Write through a tokio `File`, which uses a blocking thread, so that a blocked write does not stop a forwarded port.
        let duplicate = io::stdout().as_fd().try_clone_to_owned().map_err(Error::Output)?;
        let (mut output, is_terminal) = (tokio::fs::File::from_std(duplicate.into()), io::stdout().is_terminal());
        // A progress bar would overwrite the entries on the terminal.
        self.progress.has_bar &= !is_terminal;
        let explain = |error| match is_stale_cursor(&error) {
            true => Error::Data(format!(
                "the server was restarted during the export ({error}); export into a file, which can start again"
            )),
            false => error,
        };
        while let Some(page) = self.next_page(session).await.map_err(explain)? {
            let page = if is_terminal { self.encoder.harmless(&String::from_utf8_lossy(&page)).into() } else { page };
            output.write_all(&page).await.map_err(Error::Output)?;
            output.flush().await.map_err(Error::Output)?;
        }
        Ok(())
    }

    /// Reads, counts and encodes the next page; `None` after the last one.
    async fn next_page(&mut self, session: &mut Session) -> Result<Option<Vec<u8>>, Error> {
        let is_first = self.scan.cursor.is_none();
        let Some(page) = self.scan.next_page(session, u64::MAX).await? else { return Ok(None) };
        self.progress.count(page.len() as u64, self.progress.done + page.len() as u64);
        Ok(Some(self.encoder.page(&page, is_first)))
    }
}

/// Whether the server rejected the scan cursor because the server has restarted.
fn is_stale_cursor(error: &Error) -> bool {
    matches!(error, Error::Refused { error, .. } if error.code == ErrorCode::InvalidRequest)
}
