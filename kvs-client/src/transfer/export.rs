//! `export`: writes all entries of a store into a file or a pipe, in a format that `import` reads, or into
//! Redis (see `redis`, `follow`). An export into FILE also writes FILE.partial and, with `--resume`, the checkpoint FILE.resume
//! (see `partial`).
//!
//! Invariants: a key that exists during the whole export is written exactly once. A restart of the server invalidates
//! the scan cursor, and so do slots that move to another shard. An export into a file then starts again. An export into
//! a pipe fails, because the reader has already consumed the output. An export that is not whole keeps its output, and
//! then fails unless the user has accepted each loss.

mod encode;
mod follow;
mod functions;
mod pages;
mod partial;
mod redis;
mod source;

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::Path;

use kvs_objects::selection::Selection;
use tokio::io::AsyncWriteExt as _;

use crate::arguments::ExportFlags;
use crate::connection::release;
use crate::connection::scan::has_prefix;
use crate::connection::shards::Router;
use crate::error::{Error, cannot_write};
use crate::escape;
use crate::output::{Output, clear_redrawn, print_info};
use crate::transfer::collection::ExpiryForm;
use crate::transfer::losses;
use crate::transfer::progress::Progress;
use crate::transfer::resume::{Checkpoint, database_flag};

use encode::Encoder;
use pages::Pages;
use partial::{PartialFile, Written};
use source::Source;

/// The maximum number of attempts of an export into a file. Each restart of the server causes another attempt.
const MAX_ATTEMPTS: u32 = 5;

/// Exports the database `chosen`, or else all databases: into Redis, into a file, or to standard output if the name is
/// `-`.
pub(crate) async fn run(
    session: &mut Router,
    chosen: Option<u8>,
    flags: ExportFlags,
    output: Output,
) -> Result<(), Error> {
    release::check_store(session).await?;

    let prefix = flags.prefix.as_encoded_bytes();
    if !prefix.is_empty() {
        let pages = Pages::open(session, chosen, prefix.to_vec(), None).await?;
        if !has_prefix(session, pages.databases(), prefix).await? {
            losses::accept_unmatched(&flags.accept_loss, prefix)?;
        }
    }

    match &flags.to_redis {
        Some(url) if flags.follow => follow::run(session, chosen, url, &flags, output).await,
        Some(url) => redis::run(session, chosen, url, &flags, output).await,
        None => write(session, chosen, &flags, output).await,
    }
}

/// Appends some keys to a temporary file, as JSON lines.
pub(crate) async fn selected(session: &mut Router, selection: &Selection, mut file: File) -> Result<(), Error> {
    for prefix in selection.prefixes() {
        let mut pages = Pages::open(session, Some(selection.database), prefix.to_vec(), Some(ExpiryForm::Time)).await?;
        pages.only = Some(selection.clone());
        let mut encoder = Encoder::JSON_LINES;
        let mut progress = Progress::new("exported", 0, pages.total);
        while let Some((database, page)) = pages.next(session).await? {
            progress.count(page.keys(), progress.done + page.keys());
            let lines = encoder.page(database, &page, false);
            file.write_all(&lines).map_err(|error| cannot_write(std::env::temp_dir(), &error))?;
        }
    }
    clear_redrawn();
    Ok(())
}

/// Exports into a file, or to standard output.
async fn write(session: &mut Router, chosen: Option<u8>, flags: &ExportFlags, output: Output) -> Result<(), Error> {
    let encoder = Encoder::new(flags)?;
    let mut file = (flags.file != Path::new("-")).then(|| PartialFile::open(&flags.file)).transpose()?;
    match (&mut file, flags.resume) {
        (Some(file), false) => file.restart()?,
        (None, true) => return Err(Error::Usage("--resume needs a file, not standard output".into())),
        _ => {}
    }

    let mut export = Export::begin(session, chosen, flags, encoder).await?;
    if let Some(file) = file.as_mut().filter(|_| flags.resume) {
        export.resume(session, file).await?;
    }
    let result = match &mut file {
        Some(file) => export.write_file(session, file).await,
        None => export.write_output(session).await,
    };
    export.progress.finish();
    result?;

    export.conclude(session).await?;
    if file.is_some() { export.progress.report(output) } else { Ok(()) }
}

/// An attempt of an export.
struct Export<'a> {
    /// The database of `--db`.
    chosen: Option<u8>,
    flags: &'a ExportFlags,
    source: Source,
    /// Whether the next page begins the output.
    is_first: bool,
    encoder: Encoder,
    progress: Progress,
}

impl<'a> Export<'a> {
    async fn begin(
        session: &mut Router,
        chosen: Option<u8>,
        flags: &'a ExportFlags,
        mut encoder: Encoder,
    ) -> Result<Self, Error> {
        let form = encoder.has_collections().then_some(ExpiryForm::Time);
        let source = Source::open(session, chosen, flags, form).await?;
        encoder.has_databases = source.pages.databases() != [0];
        let progress = Progress::new("exported", 0, source.pages.total);
        Ok(Self { chosen, flags, source, is_first: true, encoder, progress })
    }

    /// Continues at the checkpoint of an earlier run, if there is one.
    async fn resume(&mut self, session: &mut Router, file: &mut PartialFile) -> Result<(), Error> {
        let prefix = escape::bytes(self.flags.prefix.as_encoded_bytes());
        let what = format!("export {} of '{prefix}'{}", self.encoder.description(), database_flag(self.chosen));
        let checkpoint = Checkpoint::open(&self.flags.file, what, session.target_name(), session.store_id().await?)?;
        let Some(Written { keys, lines, cursor, mark, expiring }) = file.resume(checkpoint)? else { return Ok(()) };

        self.source.pages.seek(cursor);
        self.source.mark = mark;
        self.is_first = false;
        self.encoder.lines = self.encoder.lines.and(Some(lines));
        self.encoder.expiring = expiring;
        self.progress = Progress::new("exported", keys, self.source.pages.total);
        Ok(())
    }

    async fn write_file(&mut self, session: &mut Router, file: &mut PartialFile) -> Result<(), Error> {
        let mut cause = "";
        for _ in 0..MAX_ATTEMPTS {
            let error = loop {
                match self.next_page(session).await {
                    Ok(Some(page)) => file.append(&page, self.written())?,
                    Ok(None) => return file.finish(),
                    Err(error) => break error,
                }
            };
            cause = self.source.pages.interruption(&error).ok_or(error)?;
            print_info(&format!("{cause} during the export; starting again"));
            file.restart()?;
            *self = Self::begin(session, self.chosen, self.flags, Encoder::new(self.flags)?).await?;
        }
        Err(Error::Data(format!("{cause} {MAX_ATTEMPTS} times during the export; try again later")))
    }

    async fn write_output(&mut self, session: &mut Router) -> Result<(), Error> {
        // Write through a tokio `File`, which uses a blocking thread, so that a blocked write does not stop a forwarded port.
        let duplicate = io::stdout().as_fd().try_clone_to_owned().map_err(Error::Output)?;
        let (mut output, is_terminal) = (tokio::fs::File::from_std(duplicate.into()), io::stdout().is_terminal());
        // A progress bar would overwrite the entries on the terminal.
        self.progress.has_bar &= !is_terminal;
        while let Some(page) = self.next_page(session).await.map_err(|error| self.explain(error))? {
            let page = if is_terminal { self.encoder.harmless(&String::from_utf8_lossy(&page)).into() } else { page };
            output.write_all(&page).await.map_err(Error::Output)?;
            output.flush().await.map_err(Error::Output)?;
        }
        Ok(())
    }

    /// The content of a checkpoint. There is none after a collection was left out, so that a resumed export finds that
    /// loss again.
    fn written(&self) -> Option<Written> {
        let cursor = self.source.pages.cursor().filter(|_| !self.encoder.has_left_out())?;
        let mark = self.source.mark.clone();
        let lines = self.encoder.lines.unwrap_or_default();
        Some(Written { keys: self.progress.done, lines, cursor, mark, expiring: self.encoder.expiring })
    }

    /// Fails if the complete output lacks something that the user has not accepted.
    async fn conclude(&self, session: &Router) -> Result<(), Error> {
        if let Some(warning) = self.encoder.formula_warning() {
            print_info(&warning);
        }

        let mut found = self.encoder.losses();
        found.extend(self.source.libraries.missing_in_file());
        found.extend(self.source.losses(session).await);
        let file = &self.flags.file;
        let name =
            if file == Path::new("-") { "the output".to_owned() } else { format!("the file {}", file.display()) };
        losses::conclude(&format!("{name} is usable, but not a whole copy"), &self.flags.accept_loss, found)
    }

    /// Explains why an export into a pipe can't continue after a restart of the server.
    fn explain(&self, error: Error) -> Error {
        match self.source.pages.interruption(&error) {
            Some(cause) if !matches!(error, Error::SlotsMoved { .. }) => {
                Error::Data(format!("{cause} during the export ({error}); export into a file, which can start again"))
            }
            _ => error,
        }
    }

    /// Reads, counts and encodes the next page; `None` after the end of the output.
    async fn next_page(&mut self, session: &mut Router) -> Result<Option<Vec<u8>>, Error> {
        let Some((database, page)) = self.source.pages.next(session).await? else { return Ok(self.encoder.finish()) };
        self.progress.count(page.keys(), self.progress.done + page.keys());
        Ok(Some(self.encoder.page(database, &page, std::mem::take(&mut self.is_first))))
    }
}
