//! Reads configuration, certificate and token files, and polls them for changes (`WatchedFiles`).
//!
//! Invariants:
//! * polling reports a change only after two consecutive polls see the same content, because related files may be
//!   replaced one by one. SIGHUP skips this wait;
//! * if a reload fails, the same content is reloaded again only on SIGHUP, or at the time that its `Refusal` names;
//! * files have a size limit;
//! * a reload never blocks on a pipe.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kvs_engine::storage::check_file;
use kvs_protocol::secrets::file_name;
use kvs_protocol::text_file;
use zeroize::Zeroizing;

use crate::error::ServerError;
use crate::limits::MAX_FILE_BYTES;
use kvs_protocol::digest::{Digest, digest};

/// Extra capacity for the read buffer, in bytes. Without it, the read would reallocate the buffer just to detect the
/// end of the file.
const SPARE_BYTES: usize = 64;

/// Why a reload has not taken its files.
pub(crate) struct Refusal {
    pub(crate) error: ServerError,
    /// When the same files will be accepted; `None` if they must change.
    pub(crate) retry_at: Option<SystemTime>,
}

impl From<ServerError> for Refusal {
    fn from(error: ServerError) -> Self {
        Self { error, retry_at: None }
    }
}

/// Reads the file that a setting names, such as `tls-key`.
///
/// # Errors
/// [`ServerError::Configuration`] names the setting and the file.
pub(crate) fn read_file(setting: &str, path: &Path) -> Result<Zeroizing<Vec<u8>>, ServerError> {
    read_bounded(path).map_err(|error| file_error(setting, path, error))
}

/// Builds an error that names a setting, the file that it refers to, and the problem with that file.
pub(crate) fn file_error(setting: &str, path: &Path, cause: impl Display) -> ServerError {
    ServerError::Configuration(format!("{setting} {}: {cause}", file_name(path)))
}

/// Reads a configuration file, certificate, key or token file. The buffer is zeroed when it is dropped, because it may
/// contain a secret.
///
/// # Errors
/// Fails if the file can't be read or is too long.
pub(super) fn read_bounded(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    let file = File::open(path)?;
    // The buffer is allocated at its full size, because a reallocation could leave a copy of a secret in memory.
    let length = usize::try_from(file.metadata()?.len().min(MAX_FILE_BYTES)).unwrap_or(0);
    let mut bytes = Zeroizing::new(Vec::<u8>::with_capacity(length + SPARE_BYTES));
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(io::Error::other(format!("is longer than the limit of {MAX_FILE_BYTES} bytes")));
    }
    Ok(bytes)
}

/// Like [`read_bounded`], but does not block if a pipe has replaced the file.
pub(super) fn read_again(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    check_file(path)?;
    read_bounded(path)
}

/// Decodes a file that must be text: UTF-8, or UTF-16 with a byte order mark.
pub(crate) fn text_of(bytes: &[u8]) -> Result<Zeroizing<String>, &'static str> {
    let text = std::str::from_utf8(&text_file::decode(bytes)).ok().map(str::to_owned);
    text.map(Zeroizing::new).ok_or("is not UTF-8; save it as UTF-8 text")
}

/// Whether a file can be read only once, such as the pipe of `--config <(envsubst < kvs.yaml)`. A second read would
/// find it empty. Returns `false` for a missing file, which may be created later.
pub(super) fn is_pipe(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| !found.is_file())
}

/// For each file, the digest of its content, or the reason why it can't be read.
type Fingerprint = Vec<Result<Digest, io::ErrorKind>>;

/// Files that are polled for changes.
#[derive(Debug)]
pub(crate) struct WatchedFiles {
    paths: Vec<PathBuf>,
    /// Whether one of the files can be read only once.
    has_pipe: bool,
    /// The fingerprint of the files at the last reload attempt, whether or not it succeeded.
    handled: Fingerprint,
    /// The fingerprint of the files at the last poll.
    seen: Option<Fingerprint>,
}

impl WatchedFiles {
    /// Starts watching `paths`. Their current content does not count as a change, so the caller must load it. If any
    /// path is a pipe, no change is ever reported, because a reload would have to read the pipe again.
    pub(crate) fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let paths: Vec<PathBuf> = paths.into_iter().collect();
        Self { has_pipe: paths.iter().any(|path| is_pipe(path)), handled: Self::fingerprint(&paths), paths, seen: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Whether the files have changed and should be reloaded. If `is_forced` is set, as after SIGHUP, the files are
    /// reloaded even without a change.
    pub(crate) fn have_changed(&mut self, is_forced: bool) -> bool {
        if self.has_pipe {
            return false;
        }
        let now = Self::fingerprint(&self.paths);
        let is_due = is_forced || self.seen.as_ref() == Some(&now) && now != self.handled;
        if is_due {
            self.handled.clone_from(&now);
        }
        self.seen = Some(now);
        is_due
    }

    /// Refuses a reload if one of the paths is not a regular file, because reading a pipe would block.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] names the path.
    pub(crate) fn check(&self) -> Result<(), ServerError> {
        self.paths.iter().try_for_each(|path| {
            check_file(path).map_err(|error| ServerError::Configuration(format!("{}: {error}", path.display())))
        })
    }

    fn fingerprint(paths: &[PathBuf]) -> Fingerprint {
        paths.iter().map(|path| read_again(path).map(|bytes| digest(&bytes)).map_err(|error| error.kind())).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{PipeReader, Write as _};
    use std::os::fd::AsRawFd as _;

    use super::*;
    use crate::settings::config::ConfigFile;

    #[test]
    fn change_is_reported_once_after_two_equal_polls() {
        let here = tempfile::tempdir().unwrap();
        let (one, other) = (here.path().join("one"), here.path().join("other"));
        std::fs::write(&one, "1").unwrap();
        std::fs::write(&other, "1").unwrap();
        let mut files = WatchedFiles::new(vec![one.clone(), other.clone()]);
        assert!(!files.have_changed(false) && !files.have_changed(false), "nothing happened");
        std::fs::write(&one, "2").unwrap();
        assert!(!files.have_changed(false), "the other file may change next");
        std::fs::write(&other, "2").unwrap();
        assert!(!files.have_changed(false));
        assert!(files.have_changed(false), "two polls have seen the same change");
        assert!(!files.have_changed(false) && !files.have_changed(false));
        std::fs::remove_file(&one).unwrap();
        assert!(!files.have_changed(false));
        assert!(files.have_changed(false), "a missing file is a change, too");
        assert!(files.have_changed(true), "SIGHUP reloads even without a change");
    }

    /// The files of a ConfigMap or a Secret are links into a directory that Kubernetes replaces atomically.
    #[test]
    fn symlink_swap_by_kubernetes_is_detected() {
        let here = tempfile::tempdir().unwrap();
        let (data, new) = (here.path().join("..data"), here.path().join("..data_tmp"));
        let put = |version: &str| {
            std::fs::create_dir(here.path().join(version)).unwrap();
            std::fs::write(here.path().join(version).join("kvs.yaml"), version).unwrap();
            std::os::unix::fs::symlink(version, &new).unwrap();
            std::fs::rename(&new, &data).unwrap();
        };
        let file = here.path().join("kvs.yaml");
        std::os::unix::fs::symlink("..data/kvs.yaml", &file).unwrap();
        put("..1");
        let mut files = WatchedFiles::new(vec![file.clone()]);
        put("..2");
        std::fs::remove_dir_all(here.path().join("..1")).unwrap();
        assert!(!files.have_changed(false) && files.have_changed(false));
        assert_eq!(read_bounded(&file).unwrap().as_slice(), b"..2");
    }

    /// Creates a pipe that contains `text`. Returns the pipe and its path, like the shell's process substitution
    /// `<(..)`.
    fn pipe(text: Vec<u8>) -> (PipeReader, PathBuf) {
        let (reader, mut writer) = io::pipe().unwrap();
        // The text is written on another thread, because the text can be longer than the pipe's buffer.
        std::thread::spawn(move || writer.write_all(&text));
        let path = PathBuf::from(format!("/dev/fd/{}", reader.as_raw_fd()));
        (reader, path)
    }

    #[test]
    fn watcher_does_not_read_pipes() {
        let (_open, path) = pipe(b"a token".to_vec());
        let mut files = WatchedFiles::new(vec![path.clone()]);
        assert_eq!(read_bounded(&path).unwrap().as_slice(), b"a token");
        assert!(!files.have_changed(false) && !files.have_changed(true), "a pipe can't be read again");
    }

    #[test]
    fn oversized_pipe_fails_on_every_read() {
        let (_open, path) = pipe(vec![b'#'; usize::try_from(MAX_FILE_BYTES).unwrap() + 100]);
        let file = ConfigFile::new(path);
        for _ in 0..2 {
            assert!(file.read(|_| false).unwrap_err().to_string().contains(&MAX_FILE_BYTES.to_string()));
        }
    }

    #[test]
    fn a_file_beyond_the_limit_is_refused() {
        let here = tempfile::tempdir().unwrap();
        let path = here.path().join("long");
        std::fs::write(&path, vec![b'x'; usize::try_from(MAX_FILE_BYTES).unwrap() + 1]).unwrap();
        assert!(read_bounded(&path).unwrap_err().to_string().contains(&MAX_FILE_BYTES.to_string()));
    }
}
