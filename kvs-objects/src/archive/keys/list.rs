//! Writes a key list, and looks up keys in it. A list consists of gzip members: a header, and blocks of sorted lines.
//! A lookup reads the header, and then only the blocks that may have its keys.
//!
//! Invariant: a lookup returns all lines of the wanted keys, or nothing.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::ops::Range;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::forms::Key;
use super::names::{ListName, Subject};
use super::ranges::KeyRanges;
use crate::archive::layout::{Directory, PARALLEL, TimelineId, at_once, batches};
use crate::archive::write::put;
use crate::error::is_outage;

const VERSION: u32 = 1;
/// A block ends when its text has this size.
const BLOCK_BYTES: usize = 32 * 1024;
/// Lists are searched together only up to this size of their wanted blocks.
const SEARCH_BYTES: u64 = 1 << 20;
/// No header of ours is longer, compressed or not.
const MAX_MEMBER_BYTES: u64 = 64 << 20;
/// A list is complete when its keys take this much memory.
pub(super) const LIST_MEMORY_BYTES: usize = 16 << 20;

/// A list that is ready for its upload.
pub struct KeyList {
    timeline: TimelineId,
    name: ListName,
    bytes: Vec<u8>,
}

/// `F` describes a covered file.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<F> {
    key_list: u32,
    timeline: TimelineId,
    files: Vec<F>,
    blocks: Vec<Block>,
    last_key: Key,
}

/// The first key of a block, its compressed length, and the CRC-32C of these bytes.
#[derive(Serialize, Deserialize)]
struct Block(Key, u32, u32);

/// The files that a sound list covers, and its lines with the wanted keys.
pub(super) struct Found<F, V> {
    pub(super) files: Vec<F>,
    pub(super) lines: Vec<(Key, V)>,
}

/// A list whose header has been read.
struct Opened<F> {
    name: ListName,
    files: Vec<F>,
    /// The place and the checksum of each block that may have a wanted key.
    blocks: Vec<(Range<u64>, u32)>,
}

impl KeyList {
    /// Compresses lines that are sorted by their keys.
    pub(super) fn new<V: Serialize>(
        timeline: TimelineId,
        subject: Subject,
        files: Vec<impl Serialize>,
        lines: impl IntoIterator<Item = (Key, V)>,
    ) -> Self {
        let mut blocks = Vec::new();
        let mut body = Vec::new();
        let mut last_key = Key::default();
        let mut lines = lines.into_iter().peekable();
        while let Some(first_key) = lines.peek().map(|(key, _)| key.clone()) {
            let mut text = Vec::new();
            while let Some(line) = lines.next_if(|_| text.len() < BLOCK_BYTES) {
                debug_assert!(last_key <= line.0, "the lines are sorted");
                write_line(&mut text, &line);
                last_key = line.0;
            }
            let block = compress(&text);
            let length = u32::try_from(block.len()).expect("a key is short");
            blocks.push(Block(first_key, length, crc32c::crc32c(&block)));
            body.extend(block);
        }

        let mut header = Vec::new();
        write_line(&mut header, &Header { key_list: VERSION, timeline, files, blocks, last_key });
        let header = compress(&header);
        let name = ListName { subject, header_bytes: header.len() as u64 };
        Self { timeline, name, bytes: [header, body].concat() }
    }

    /// The timeline whose files it covers.
    #[must_use]
    pub const fn timeline(&self) -> TimelineId {
        self.timeline
    }
}

impl Directory {
    /// Uploads a list.
    pub fn put_key_list(&self, list: KeyList) -> io::Result<()> {
        put(&self.key_list(list.name), list.bytes)
    }

    /// Looks up keys in the lists whose subject `is_relevant`, and passes the result of each sound one to `take`. Only an
    /// outage is an error.
    pub(super) fn search_key_lists<F: DeserializeOwned + Send + Sync + Clone, V: DeserializeOwned + Send>(
        &self,
        is_relevant: impl Fn(Subject) -> bool,
        keys: &KeyRanges,
        mut take: impl FnMut(Found<F, V>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut names = unless_unusable(self.list_names())?.unwrap_or_default();
        names.retain(|name| is_relevant(name.subject));
        for names in names.chunks(PARALLEL) {
            let opened = at_once(names, |name| unless_unusable(self.open_key_list(*name, keys)))?;
            let opened: Vec<Opened<F>> = opened.into_iter().flatten().collect();
            for lists in batches(&opened, SEARCH_BYTES, Opened::wanted_bytes) {
                let found = at_once(lists, |list| unless_unusable(self.read_blocks(list, keys)))?;
                found.into_iter().flatten().try_for_each(&mut take)?;
            }
        }
        Ok(())
    }

    fn open_key_list<F: DeserializeOwned>(&self, name: ListName, keys: &KeyRanges) -> io::Result<Opened<F>> {
        let compressed = self.key_list(name).read_range(0..name.header_bytes.min(MAX_MEMBER_BYTES))?;
        let header: Header<F> = serde_json::from_slice(&decompress(&compressed)?)?;
        if (header.key_list, header.timeline) != (VERSION, self.id) {
            return Err(ErrorKind::InvalidData.into());
        }

        let next_keys = header.blocks.iter().skip(1).map(|Block(key, ..)| key).chain([&header.last_key]);
        let mut blocks = Vec::new();
        let mut offset = name.header_bytes;
        for (Block(first_key, length, checksum), next_key) in header.blocks.iter().zip(next_keys) {
            let place = offset..offset + u64::from(*length);
            offset = place.end;
            if keys.has_any_of(&first_key.0, &next_key.0) {
                blocks.push((place, *checksum));
            }
        }
        Ok(Opened { name, files: header.files, blocks })
    }

    fn read_blocks<F: Clone, V: DeserializeOwned>(
        &self,
        list: &Opened<F>,
        keys: &KeyRanges,
    ) -> io::Result<Found<F, V>> {
        let mut lines = Vec::new();
        for neighbors in list.blocks.chunk_by(|(one, _), (next, _)| one.end == next.start) {
            let (start, end) = (neighbors[0].0.start, neighbors[neighbors.len() - 1].0.end);
            let bytes = self.key_list(list.name).read_range(start..end)?;
            for (place, checksum) in neighbors {
                let block = part_of(&bytes, start, place);
                if crc32c::crc32c(block) != *checksum {
                    return Err(ErrorKind::InvalidData.into());
                }
                for line in serde_json::Deserializer::from_slice(&decompress(block)?).into_iter::<(Key, V)>() {
                    lines.extend(Some(line?).filter(|(key, _)| keys.contains(&key.0)));
                }
            }
        }
        Ok(Found { files: list.files.clone(), lines })
    }
}

impl<F> Opened<F> {
    fn wanted_bytes(&self) -> u64 {
        self.blocks.iter().map(|(place, _)| place.end - place.start).sum()
    }
}

/// The bytes at `place` of a file, of which `bytes` were read from the offset `start` on.
pub(super) fn part_of<'a>(bytes: &'a [u8], start: u64, place: &Range<u64>) -> &'a [u8] {
    let index = |offset: u64| usize::try_from(offset - start).expect("the bytes are in memory");
    &bytes[index(place.start)..index(place.end)]
}

fn unless_unusable<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error) if is_outage(&error) => Err(error),
        read => Ok(read.ok()),
    }
}

fn write_line(text: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(&mut *text, value).expect("numbers and texts can be written as JSON");
    text.push(b'\n');
}

fn compress(text: &[u8]) -> Vec<u8> {
    let mut member = GzEncoder::new(Vec::new(), Compression::default());
    member.write_all(text).and_then(|()| member.finish()).expect("writing into memory does not fail")
}

fn decompress(member: &[u8]) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    GzDecoder::new(member).take(MAX_MEMBER_BYTES).read_to_end(&mut text)?;
    Ok(text)
}
