//! Writes and reads the objects of the log. An object is gzip of lines of JSON: a header, and then its entries.
//!
//! Invariant: no entry of an object is passed on before its checksum, its header and its number of entries are checked.

use std::io::{self, ErrorKind, Read as _, Write as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use super::layout::{Directory, ObjectName, PARALLEL, TimelineId, at_once};
use super::time::Zone;

/// The first line of an object. It shows if an object has the name of another one.
fn header(TimelineId { shard, group }: TimelineId, first: u64) -> String {
    format!("{{\"archive\":1,\"shard\":{shard},\"group\":{group},\"first\":{first}}}\n")
}

/// Compresses an object of the log in memory.
pub struct LogWriter(GzEncoder<Vec<u8>>);

impl LogWriter {
    /// Begins the object whose first entry has the index `first`.
    #[must_use]
    pub fn new(id: TimelineId, first: u64) -> Self {
        let mut writer = Self(GzEncoder::new(Vec::new(), Compression::fast()));
        writer.write(header(id, first).as_bytes());
        writer
    }

    /// Appends some bytes of the entries.
    pub fn write(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).expect("writing into memory does not fail");
    }

    /// The content of the object.
    #[must_use]
    pub fn finish(self) -> Vec<u8> {
        self.0.finish().expect("writing into memory does not fail")
    }
}

/// Passes the entries after the index `after` to `apply`, those of one object at a time, until it returns `false`.
/// `since` is a time at or before these entries.
///
/// The outer error is that of the archive: `InvalidData` if an object is damaged, or if the log has a hole or ends.
pub fn read_log<E>(
    directory: &Directory,
    (mut after, since): (u64, u64),
    mut apply: impl FnMut(&[&[u8]]) -> Result<bool, E>,
) -> io::Result<Result<(), E>> {
    let invalid = |cause: String| io::Error::new(ErrorKind::InvalidData, cause);
    let missing = |after: u64| invalid(format!("the object with entry {} is missing", after + 1));
    let mut sound_until = None;
    for hour in directory.hours(since)? {
        let names = Directory::objects(&hour)?.into_iter().map(|(name, _)| name);
        for names in names.filter(|name| name.last > after).collect::<Vec<_>>().chunks(PARALLEL) {
            // An object after the end of the replay may fail.
            let objects = at_once(names, |name| Ok(directory.object(*name).read(u64::MAX)))?;
            for (&name, compressed) in names.iter().zip(objects) {
                let skipped = (after + 1).checked_sub(name.first).ok_or_else(|| missing(after))?;
                let damaged = || {
                    let earlier =
                        sound_until.map(|at| format!(", so this log works only up to {}", Zone::local().exact(at)));
                    invalid(format!(
                        "the object {} is damaged{}",
                        directory.object(name).name(),
                        earlier.unwrap_or_default()
                    ))
                };
                let mut text = Vec::new();
                GzDecoder::new(&compressed?[..]).read_to_end(&mut text).map_err(|_| damaged())?;
                let entries = entries_of(&text, directory.id, name).ok_or_else(damaged)?;
                match apply(entries.get(usize::try_from(skipped).unwrap_or(usize::MAX)..).unwrap_or_default()) {
                    Ok(true) => (after, sound_until) = (after.max(name.last), Some(name.at.saturating_sub(1))),
                    ended => return Ok(ended.map(drop)),
                }
            }
        }
    }
    Err(missing(after))
}

/// The entries in the text of an object; `None` if the text does not fit the name.
fn entries_of(text: &[u8], id: TimelineId, name: ObjectName) -> Option<Vec<&[u8]>> {
    let lines = text.strip_prefix(header(id, name.first).as_bytes())?.strip_suffix(b"\n")?;
    let entries: Vec<&[u8]> = lines.split(|byte| *byte == b'\n').collect();
    (entries.len() as u64 == name.last - name.first + 1).then_some(entries)
}
