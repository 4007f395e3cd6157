//! `export`: writes all entries of a store into a file or a pipe, in a format that `import` reads.
//!
//! Invariants: a file gets its name only when it is complete and durable; until then its name is FILE.partial. No
//! existing file is replaced. A key that exists during the whole export is written exactly once. A restart of the
//! server invalidates its cursors: then an export into a file starts again, and an export into a pipe fails, because
//! its output was already consumed.

use std::fs::TryLockError;
use std::io::{self, IsTerminal as _, SeekFrom};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kvs_protocol::{Entry, ErrorCode, WireError};
use tokio::fs::File;
use tokio::io::{AsyncSeekExt as _, AsyncWriteExt as _};

use crate::arguments::{ExportFlags, FileFormat};
use crate::error::{Error, cannot_write};
use crate::escape;
use crate::files::{rename_new, with_suffix};
use crate::output::{Output, print_info};
use crate::progress::Progress;
use crate::resume::Checkpoint;
use crate::scan::Scan;
use crate::session::Session;

/// The maximum number of attempts of an export into a file. Each restart of the server causes another attempt.
const MAX_ATTEMPTS: u32 = 5;
/// The first record of a CSV file.
const COLUMNS: [&str; 3] = ["key", "value", "encoding"];

/// Exports into a file, or to standard output if the name is `-`.
pub(crate) async fn run(session: &mut Session, flags: ExportFlags, output: Output) -> Result<(), Error> {
    let ExportFlags { file, prefix, format, resume } = flags;
    let prefix = prefix.into_vec();
    let format = FileFormat::of(format, Some(&file));
    let target = if file == Path::new("-") {
        if resume {
            return Err(Error::Usage("--resume needs a file, not standard output".into()));
        }
        Target::standard_output()?
    } else {
        let mut target = Target::partial(file)?;
        if resume {
            let what = format!("export {} of '{}'", format.name(), escape::bytes(&prefix));
            target.resume(what, session.target_name(), session.store_id().await?).await?;
        } else {
            target.restart().await?;
        }
        target
    };
    // Counting the keys with a prefix takes as long as exporting them, so the progress shows a total only if all keys
    // are exported.
    let total = if prefix.is_empty() { Some(Scan::new(Vec::new(), false).count(session).await?) } else { None };
    let mut progress = Progress::new("exported", target.keys, total);
    // A bar would overwrite the entries on the terminal.
    progress.has_bar &= !target.is_terminal;
    let mut export = Export { prefix, format, target, progress, expiring: 0 };
    let result = export.run(session).await;
    export.progress.finish();
    result?;
    if format == FileFormat::Csv && export.expiring > 0 {
        let expiring = export.expiring;
        print_info(&format!(
            "{expiring} of these keys expire, which CSV does not record; JSON lines do (--format jsonl)"
        ));
    }
    if export.target.file.is_some() { export.progress.report(output) } else { Ok(()) }
}

/// An export in progress.
struct Export {
    prefix: Vec<u8>,
    format: FileFormat,
    target: Target,
    progress: Progress,
    /// The number of written keys that expire.
    expiring: u64,
}

impl Export {
    async fn run(&mut self, session: &mut Session) -> Result<(), Error> {
        for _ in 0..MAX_ATTEMPTS {
            match self.scan(session).await {
                // After a restart, the server rejects the cursors that it issued before the restart.
                Err(error @ Error::Refused { error: WireError { code: ErrorCode::InvalidRequest, .. }, .. }) => {
                    if self.target.file.is_none() {
                        let advice = "export into a file, which can start again";
                        return Err(Error::Data(format!(
                            "the server was restarted during the export ({error}); {advice}"
                        )));
                    }
                    print_info("the server was restarted during the export; starting again");
                    self.progress.restart();
                    self.expiring = 0;
                    self.target.restart().await?;
                }
                Err(error) => return Err(error),
                Ok(()) => return self.target.finish().await,
            }
        }
        Err(Error::Data(format!("the server was restarted {MAX_ATTEMPTS} times during the export; try again later")))
    }

    async fn scan(&mut self, session: &mut Session) -> Result<(), Error> {
        let mut scan = Scan::new(self.prefix.clone(), true);
        scan.cursor = self.target.checkpoint.as_ref().and_then(|checkpoint| checkpoint.state.cursor.clone());
        let mut is_first = scan.cursor.is_none();
        while let Some(page) = scan.next_page(session, u64::MAX).await? {
            let written = encode(self.format, &page, std::mem::take(&mut is_first));
            self.target.write(&written, self.format).await?;
            for entry in page {
                self.expiring += u64::from(entry.expires_at_ms.is_some());
                self.target.keys += 1;
                self.progress.count(self.target.keys);
            }
            self.target.checkpoint(scan.cursor.as_deref()).await?;
        }
        Ok(())
    }
}

/// Encodes a page of entries in the format of `import`.
fn encode(format: FileFormat, entries: &[Entry], is_first: bool) -> Vec<u8> {
    let mut written = Vec::new();
    match format {
        FileFormat::Jsonl => entries.iter().for_each(|entry| {
            entry.encode(&mut written);
            written.push(b'\n');
        }),
        FileFormat::Csv => {
            let mut writer = csv::Writer::from_writer(&mut written);
            let mut write = |record: [&str; 3]| writer.write_record(record).expect("each record has three fields");
            if is_first {
                write(COLUMNS);
            }
            for Entry { key, value, .. } in entries {
                let value = value.as_deref().unwrap_or_default();
                match (std::str::from_utf8(key), std::str::from_utf8(value)) {
                    (Ok(key), Ok(value)) => write([key, value, ""]),
                    _ => write([&STANDARD.encode(key), &STANDARD.encode(value), "base64"]),
                }
            }
            writer.flush().expect("writing to memory can't fail");
        }
    }
    written
}

/// Escapes the control characters in encoded entries for a terminal. Escaped JSON lines still decode to the same
/// entries.
fn harmless(format: FileFormat, entries: &str) -> String {
    match format {
        FileFormat::Jsonl => entries.lines().map(|line| escape::json(line) + "\n").collect(),
        FileFormat::Csv => escape::lines(entries),
    }
}

/// The output of an export: a file or a pipe.
struct Target {
    output: File,
    is_terminal: bool,
    /// The final name of the file; `None` for standard output.
    file: Option<PathBuf>,
    /// The number of keys that were written.
    keys: u64,
    /// The checkpoint; `None` without `--resume`.
    checkpoint: Option<Checkpoint>,
}

impl Target {
    /// Standard output as a separate file handle. Writes happen on a blocking thread, so that an interruption is
    /// handled during a write.
    fn standard_output() -> Result<Self, Error> {
        let duplicate = io::stdout().as_fd().try_clone_to_owned().map_err(Error::Output)?;
        let output = File::from_std(std::fs::File::from(duplicate));
        Ok(Self { output, is_terminal: io::stdout().is_terminal(), file: None, keys: 0, checkpoint: None })
    }

    /// Creates FILE.partial. Fails if FILE exists.
    fn partial(file: PathBuf) -> Result<Self, Error> {
        if file.try_exists().map_err(|error| cannot_write(&file, &error))? {
            let name = file.display();
            return Err(Error::Data(format!("{name} exists; name a new file, or `-` for standard output")));
        }
        let output = File::from_std(lock(&with_suffix(&file, ".partial"))?);
        Ok(Self { output, is_terminal: false, file: Some(file), keys: 0, checkpoint: None })
    }

    /// Continues at the checkpoint of an earlier run. Everything that was written after the checkpoint is written
    /// again.
    async fn resume(&mut self, what: String, place: String, store_id: Option<String>) -> Result<(), Error> {
        let Some(file) = &self.file else { return Ok(()) };
        let checkpoint = self.checkpoint.insert(Checkpoint::open(file, what, place, store_id)?);
        let (bytes, lines) = (checkpoint.state.bytes, checkpoint.state.lines);
        let length = self.output.metadata().await.map_err(|error| self.failed(error))?.len();
        if bytes == 0 || length < bytes {
            return self.restart().await;
        }
        self.keys = lines;
        print_info(&format!("continuing after {lines} keys in {}", with_suffix(file, ".partial").display()));
        self.truncate(bytes).await
    }

    async fn restart(&mut self) -> Result<(), Error> {
        self.keys = 0;
        if let Some(checkpoint) = &mut self.checkpoint {
            (checkpoint.state.bytes, checkpoint.state.lines, checkpoint.state.cursor) = (0, 0, None);
        }
        if let Some(file) = &self.file {
            // Delete an old checkpoint even without --resume. Otherwise a later run with --resume would apply the old
            // position to the new file.
            let path = Checkpoint::path_beside(file);
            crate::files::remove(&path).map_err(|error| cannot_write(&path, &error))?;
        }
        self.truncate(0).await
    }

    async fn truncate(&mut self, bytes: u64) -> Result<(), Error> {
        self.output.set_len(bytes).await.map_err(|error| self.failed(error))?;
        self.output.seek(SeekFrom::Start(bytes)).await.map(|_| ()).map_err(|error| self.failed(error))
    }

    async fn write(&mut self, bytes: &[u8], format: FileFormat) -> Result<(), Error> {
        let shown = self.is_terminal.then(|| harmless(format, &String::from_utf8_lossy(bytes)));
        let shown = shown.as_ref().map_or(bytes, String::as_bytes);
        self.output.write_all(shown).await.map_err(|error| self.failed(error))?;
        self.output.flush().await.map_err(|error| self.failed(error))?;
        if let Some(checkpoint) = &mut self.checkpoint {
            checkpoint.state.bytes += u64::try_from(bytes.len()).expect("a length fits 64 bits");
        }
        Ok(())
    }

    /// Writes the checkpoint if it is due. `cursor` is the start of the next page.
    async fn checkpoint(&mut self, cursor: Option<&str>) -> Result<(), Error> {
        let (Some(checkpoint), Some(cursor)) = (&mut self.checkpoint, cursor) else { return Ok(()) };
        (checkpoint.state.lines, checkpoint.state.cursor) = (self.keys, Some(cursor.to_owned()));
        if !checkpoint.is_due() {
            return Ok(());
        }
        // The data must be durable before the checkpoint refers to it.
        match self.output.sync_data().await {
            Ok(()) => checkpoint.write(),
            Err(error) => Err(self.failed(error)),
        }
    }

    async fn finish(&mut self) -> Result<(), Error> {
        let Some(file) = &self.file else { return Ok(()) };
        self.output.sync_all().await.map_err(|error| self.failed(error))?;
        let partial = with_suffix(file, ".partial");
        rename_new(&partial, file).map_err(|error| {
            let (file, partial) = (file.display(), partial.display());
            Error::Data(format!("cannot write {file}: {error}; the exported data is in {partial}"))
        })?;
        self.checkpoint.as_ref().map_or(Ok(()), Checkpoint::remove)
    }

    /// Returns the error for a failed write. If there is no checkpoint, also deletes the partial file, because it can't
    /// be resumed and the disk may be full.
    fn failed(&self, error: io::Error) -> Error {
        let Some(file) = &self.file else { return Error::Output(error) };
        let partial = with_suffix(file, ".partial");
        if self.checkpoint.is_none() {
            let _ = std::fs::remove_file(&partial);
        }
        cannot_write(&partial, &error)
    }
}

/// Opens and locks the file of an incomplete export. Without the lock, two exports into the same file would mix their
/// entries.
fn lock(partial: &Path) -> Result<std::fs::File, Error> {
    let failed = |error| cannot_write(partial, &error);
    loop {
        let file =
            std::fs::OpenOptions::new().write(true).create(true).truncate(false).open(partial).map_err(failed)?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            let name = partial.display();
            return Err(Error::Data(format!("another export into {name} is in progress; wait until it ends")));
        }
        // Another export may have renamed the file since it was opened. If an older client was killed, the
        // partial file can be a hard link to a complete export, which must not be overwritten.
        let locked = file.metadata().map_err(failed)?;
        let is_there = std::fs::metadata(partial).is_ok_and(|there| there.ino() == locked.ino());
        match locked.nlink() {
            0 | 1 if is_there => return Ok(file),
            2.. if is_there => std::fs::remove_file(partial).map_err(failed)?,
            _ => {}
        }
    }
}
