//! Writes and reads the objects of the log. An object is gzip of lines of JSON: a header, and then its entries.
//!
//! Invariant: no entry of an object is passed on before its checksum, its header and its number of entries are checked.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read as _, Write as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;

use super::layout::{Directory, ObjectName, READ_AHEAD_BYTES, TimelineId, at_once, batches};
use super::time::Zone;
use crate::error::is_outage;

/// The address space of an object in the archiver, in bytes. glibc maps a block of this size by itself, and returns
/// it when it is freed. A smaller one would stay with the thread, and each shard has a thread.
const BUFFER_BYTES: usize = 33 << 20;

/// The first line of an object. It shows if an object has the name of another one.
fn header(TimelineId { shard, group, .. }: TimelineId, first: u64) -> String {
    format!("{{\"archive\":1,\"shard\":{shard},\"group\":{group},\"first\":{first}}}\n")
}

/// Compresses an object of the log in memory.
pub struct LogWriter(GzEncoder<Vec<u8>>);

impl LogWriter {
    /// Begins the object whose first entry has the index `first`.
    #[must_use]
    pub fn new(id: TimelineId, first: u64) -> Self {
        let mut writer = Self(GzEncoder::new(Vec::with_capacity(BUFFER_BYTES), Compression::fast()));
        writer.write(header(id, first).as_bytes());
        writer
    }

    /// Appends some bytes of the entries.
    pub fn write(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).expect("writing into memory does not fail");
    }

    /// The content of the object.
    pub(super) fn finish(self) -> Vec<u8> {
        self.0.finish().expect("writing into memory does not fail")
    }
}

/// The objects of the log that a restore of some keys does not need, each with its size. By default there are none.
#[derive(Debug, Default)]
pub struct Skippable(pub(super) BTreeSet<(ObjectName, u64)>);

impl Skippable {
    pub(super) fn contains(&self, object: &(ObjectName, u64)) -> bool {
        self.0.contains(object)
    }
}

/// Passes the entries after the index `base` to `apply`, those of one object at a time, until it returns `false`.
/// `since` is a time at or before these entries, and `lead_ms` its lead over the wall clock. `apply` also gets the index
/// of the entry before them. For a `skippable` object, it gets the index of its last entry, and no entries.
///
/// The outer error is that of the archive: `InvalidData` if an object is damaged, or if the log has a hole or ends.
pub fn read_log<E>(
    directory: &Directory,
    (base, since, lead_ms): (u64, u64, u64),
    skippable: &Skippable,
    apply: impl FnMut(u64, &[&[u8]]) -> Result<bool, E>,
) -> io::Result<Result<(), E>> {
    match read_available(directory, (base, since, lead_ms), skippable, apply)? {
        Ok(Some(last)) => Err(missing(last)),
        ended => Ok(ended.map(drop)),
    }
}

/// Like [`read_log`], but the log may end before `apply` returns `false`. It then returns the index of the last entry.
pub fn read_available<E>(
    directory: &Directory,
    (base, since, lead_ms): (u64, u64, u64),
    skippable: &Skippable,
    mut apply: impl FnMut(u64, &[&[u8]]) -> Result<bool, E>,
) -> io::Result<Result<Option<u64>, E>> {
    let mut reader = LogReader { directory, after: base, checksum: None, sound_until: None };
    let mut text = Vec::new();
    for hour in directory.hours(since)? {
        let mut listed = Directory::objects(&hour)?;
        listed.retain(|(name, _)| name.last > base);
        let needed: Vec<_> = listed.iter().copied().filter(|object| !skippable.contains(object)).collect();
        let mut downloads = download(directory, &needed);
        for object @ (name, _) in listed {
            if name.first > reader.after + 1 {
                return Err(missing(reader.after));
            }
            let new = if skippable.contains(&object) {
                reader.skip(name)
            } else {
                reader.decode(name, &downloads.next().expect("each needed object is downloaded")?, &mut text)?
            };
            let Some(new) = new else { continue };
            let goes_on = apply(name.last - new.len() as u64, &new);
            if !matches!(goes_on, Ok(true)) {
                return Ok(goes_on.map(|_| None));
            }
            reader.after = name.last;
            reader.sound_until = Some(name.at.saturating_sub(lead_ms + 1));
        }
    }
    Ok(Ok(Some(reader.after)))
}

/// How far a log has been read. Its methods return the entries of an object that are new; `None` if the object ends
/// before the last entry so far.
struct LogReader<'a> {
    directory: &'a Directory,
    /// The index of the last entry, and its checksum if it was read.
    after: u64,
    checksum: Option<u32>,
    /// The time that the objects so far reach.
    sound_until: Option<u64>,
}

impl LogReader<'_> {
    fn skip<'t>(&mut self, name: ObjectName) -> Option<Vec<&'t [u8]>> {
        if name.last <= self.after {
            return None;
        }
        self.checksum = None;
        Some(Vec::new())
    }

    fn decode<'t>(
        &mut self,
        name: ObjectName,
        compressed: &[u8],
        text: &'t mut Vec<u8>,
    ) -> io::Result<Option<Vec<&'t [u8]>>> {
        let entries = decode(compressed, text, self.directory.id, name);
        let entries = entries.ok_or_else(|| self.refusal(name, "is damaged"))?;
        let known = usize::try_from(self.after + 1 - name.first).unwrap_or(usize::MAX);
        let Some((known, new)) = entries.split_at_checked(known) else { return Ok(None) };
        if known.last().zip(self.checksum).is_some_and(|(entry, checksum)| crc32c::crc32c(entry) != checksum) {
            return Err(self.refusal(name, "is of another copy of the store than the one before it"));
        }
        self.checksum = entries.last().map(|entry| crc32c::crc32c(entry));
        Ok(Some(new.to_vec()))
    }

    fn refusal(&self, name: ObjectName, cause: &str) -> io::Error {
        let works = |at| format!(", so this log works only up to {}", Zone::local().exact(at));
        let advice = "if the store still runs, delete that object, and its archiver makes a new base";
        let earlier = self.sound_until.map(works).unwrap_or_default();
        invalid(format!("the object {} {cause}{earlier} ({advice})", self.directory.object(name).name()))
    }
}

fn invalid(cause: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause)
}

fn missing(after: u64) -> io::Error {
    invalid(format!("the object with entry {} is missing", after + 1))
}

/// The CRC-32C of an archived entry; `None` if its object is missing or damaged.
pub fn checksum_of_entry(directory: &Directory, index: u64) -> io::Result<Option<u32>> {
    let Some(name) = directory.last_object(index)? else { return Ok(None) };
    let [mut compressed, mut text] = [BUFFER_BYTES; 2].map(Vec::with_capacity);
    match directory.object(name).open().and_then(|mut object| object.content.read_to_end(&mut compressed)) {
        Err(error) if !is_outage(&error) => return Ok(None),
        read => read?,
    };
    let entries = decode(&compressed, &mut text, directory.id, name).unwrap_or_default();
    Ok((name.first..).zip(entries).find(|(found, _)| *found == index).map(|(_, entry)| crc32c::crc32c(entry)))
}

/// The content of each object. Those after the end of a replay may fail, so each has its own result.
fn download<'a>(
    directory: &'a Directory,
    objects: &'a [(ObjectName, u64)],
) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    batches(objects, READ_AHEAD_BYTES, |(_, bytes)| *bytes).flat_map(|objects| {
        let read = at_once(objects, |(name, _)| Ok(directory.object(*name).read(u64::MAX)));
        read.unwrap_or_else(|error| vec![Err(error)])
    })
}

/// Decompresses an object into `text`, and returns its entries; `None` if it is damaged, or does not fit its name.
fn decode<'a>(compressed: &[u8], text: &'a mut Vec<u8>, id: TimelineId, name: ObjectName) -> Option<Vec<&'a [u8]>> {
    text.clear();
    GzDecoder::new(compressed).read_to_end(text).ok()?;
    let lines = text.strip_prefix(header(id, name.first).as_bytes())?.strip_suffix(b"\n")?;
    let entries: Vec<&[u8]> = lines.split(|byte| *byte == b'\n').collect();
    (entries.len() as u64 == name.last - name.first + 1).then_some(entries)
}
