//! `Location`: a file or directory, either in the file system or in a bucket.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::bucket::{Bucket, Entry, FileInfo, Reader};
#[cfg(feature = "object-storage")]
use crate::cloud::connect;
use crate::error::InvalidLocation;

/// A path, or a URL such as `s3://BUCKET/KEY`.
#[derive(Clone)]
pub enum Location {
    /// A file or directory of this machine.
    Local(PathBuf),
    /// An object, or the prefix of objects.
    Remote(Object),
}

/// A key in a bucket.
#[derive(Clone)]
pub struct Object {
    /// The bucket.
    pub bucket: Arc<dyn Bucket>,
    /// The key, which is empty for the root of the bucket.
    pub key: String,
    /// The URL of the bucket.
    pub(crate) root: String,
}

impl Location {
    /// Interprets an argument. For a URL, this reads the environment variables of the service, but sends no request.
    pub fn parse(argument: &Path) -> Result<Self, InvalidLocation> {
        let is_scheme = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let text = argument.to_string_lossy();
        let Some((scheme, rest)) = text.split_once("://").filter(|(scheme, _)| is_scheme(scheme)) else {
            return Ok(Self::Local(argument.to_owned()));
        };
        let (name, key) = rest.split_once('/').unwrap_or((rest, ""));
        // This message omits the URL, because an invalid name may contain a password.
        if !name.starts_with(|first: char| first.is_ascii_alphanumeric()) || !is_word(name) {
            let advice = "write a directory, or s3://BUCKET/PATH, also with gs:// or az://";
            return Err(InvalidLocation(format!("the URL has no valid bucket name; {advice}")));
        }
        let key = key.trim_end_matches('/');
        let is_invalid = |part: &str| matches!(part, "" | "." | "..") || part.contains(char::is_control);
        if !key.is_empty() && key.split('/').any(is_invalid) {
            return Err(InvalidLocation(format!("{text:?} has an invalid path; remove '//', '.' and '..' from it")));
        }
        let bucket = connect(scheme, name)?;
        Ok(Self::Remote(Object { bucket, key: key.to_owned(), root: format!("{scheme}://{name}") }))
    }

    /// The entry `name` of this directory.
    #[must_use]
    pub fn join(&self, name: &str) -> Self {
        match self {
            Self::Local(path) => Self::Local(path.join(name)),
            Self::Remote(object) => object.at(object.key_of(name)),
        }
    }

    /// The directory that contains this location.
    #[must_use]
    pub fn parent(&self) -> Self {
        match self {
            Self::Local(path) => {
                let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
                Self::Local(parent.unwrap_or(Path::new(".")).to_owned())
            }
            Self::Remote(object) => object.at(object.key.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned()),
        }
    }

    /// This location with a suffix added to its name.
    #[must_use]
    pub fn with_suffix(&self, suffix: &str) -> Self {
        match self {
            Self::Local(path) => {
                // `components` drops a trailing slash, as in `monday/`.
                let mut name = path.components().as_path().as_os_str().to_owned();
                name.push(suffix);
                Self::Local(name.into())
            }
            Self::Remote(object) => object.at(format!("{}{suffix}", object.key)),
        }
    }

    /// The last part of the path; empty for a root.
    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Local(path) => path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            Self::Remote(object) => object.key.rsplit('/').next().unwrap_or_default().to_owned(),
        }
    }

    /// The path or URL, for messages only.
    #[must_use]
    pub fn shown(&self) -> PathBuf {
        self.to_string().into()
    }

    /// The entries of this directory. In a bucket, a missing directory is empty.
    pub fn list(&self) -> io::Result<Vec<Entry>> {
        match self {
            Self::Local(path) => fs::read_dir(path)?.filter_map(|entry| entry.map(local_entry).transpose()).collect(),
            Self::Remote(object) => object.bucket.list(&object.key),
        }
    }

    /// The metadata of this file; `None` if there is no such file.
    pub fn info(&self) -> io::Result<Option<FileInfo>> {
        match self {
            Self::Local(path) => Ok(fs::metadata(path).ok().as_ref().and_then(file_info)),
            // A response to HEAD has no body, so it can't tell a missing object from a missing bucket.
            Self::Remote(_) => {
                let name = self.name();
                Ok(self.parent().list()?.into_iter().filter(|entry| entry.name == name).find_map(|entry| entry.file))
            }
        }
    }

    /// Opens this file for reading.
    pub fn open(&self) -> io::Result<Reader> {
        match self {
            Self::Local(path) => {
                let (file, bytes) = open_regular(path)?;
                Ok(Reader { bytes, content: Box::new(file) })
            }
            Self::Remote(object) => object.bucket.open(&object.key),
        }
    }

    /// Reads this file, or only its first `max_bytes` bytes if it is longer.
    pub fn read(&self, max_bytes: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open()?.content.take(max_bytes).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads a part of this file. Fails if the file ends before its end.
    pub fn read_range(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let length = range.end - range.start;
        let bytes = match self {
            Self::Local(path) => {
                let (mut file, file_bytes) = open_regular(path)?;
                file.seek(SeekFrom::Start(range.start))?;
                let mut bytes = Vec::with_capacity(usize::try_from(length.min(file_bytes)).unwrap_or(0));
                file.take(length).read_to_end(&mut bytes).map(|_| bytes)?
            }
            Self::Remote(object) => object.bucket.read_range(&object.key, range)?,
        };
        if bytes.len() as u64 == length { Ok(bytes) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local(path) => path.display().fmt(formatter),
            Self::Remote(object) => object.fmt(formatter),
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { root, key, .. } = self;
        if key.is_empty() { formatter.write_str(root) } else { write!(formatter, "{root}/{key}") }
    }
}

impl Object {
    /// The key of the entry `name` of this directory.
    #[must_use]
    pub fn key_of(&self, name: &str) -> String {
        if self.key.is_empty() { name.to_owned() } else { format!("{}/{name}", self.key) }
    }

    fn at(&self, key: String) -> Location {
        Location::Remote(Self { bucket: Arc::clone(&self.bucket), key, root: self.root.clone() })
    }
}

/// Opens a file, and returns its size too.
fn open_regular(path: &Path) -> io::Result<(File, u64)> {
    // Check this first, because opening a pipe would block.
    let found = fs::metadata(path)?;
    if !found.is_file() {
        return Err(io::Error::other("it is not a regular file; move it away"));
    }
    Ok((File::open(path)?, found.len()))
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

/// Follows a symbolic link. Returns `None` for special files, and for entries that were deleted meanwhile.
fn local_entry(entry: fs::DirEntry) -> Option<Entry> {
    let found = fs::metadata(entry.path()).ok()?;
    let file = if found.is_dir() { None } else { Some(file_info(&found)?) };
    Some(Entry { name: entry.file_name().into_string().ok()?, file })
}

fn file_info(found: &fs::Metadata) -> Option<FileInfo> {
    found.is_file().then_some(FileInfo { bytes: found.len(), modified: found.modified().ok()? })
}

#[cfg(not(feature = "object-storage"))]
fn connect(scheme: &str, name: &str) -> Result<Arc<dyn Bucket>, InvalidLocation> {
    Err(InvalidLocation(format!(
        "cannot use {scheme}://{name}: this program was built without object storage, as by `make run`; use the program \
         of a package or an image, or build it with its default features"
    )))
}
