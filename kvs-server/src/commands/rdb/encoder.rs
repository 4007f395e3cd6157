//! `Encoder` writes the frame of an RDB file, and the numbers and strings of which its values consist.
//!
//! | bytes | meaning |
//! |---|---|
//! | 9 bytes of text | the [`Version`] |
//! | `F5`, a string | the source of a library of functions |
//! | `FE`, a number | the database of the following keys. A file may return to a database |
//! | `FC`, a time | the expiry of the next key |
//! | a [`Type`], a string, a value | a key |
//! | `FF`, 8 bytes | the end, and the little-endian CRC-64 of all earlier bytes |
//!
//! A number has 1, 2, 5 or 9 bytes, big-endian. A string is its length as a number, and its bytes. A time is a signed
//! little-endian count of milliseconds since 1970, in 8 bytes.

use std::io::{self, BufWriter, Write};

use crc_fast::{CrcAlgorithm, Digest};
use kvs_engine::Entry;
use kvs_engine::database::split;

use crate::error::ServerError;

/// The size of the output buffer, in bytes. The checksum is faster for long inputs.
const BUFFER_BYTES: usize = 256 * 1024;

const LIBRARY: u8 = 0xf5;
const EXPIRY: u8 = 0xfc;
const DATABASE: u8 = 0xfe;
const END: u8 = 0xff;

/// A version of the format, by what it adds. A server refuses a version that is newer than its own.
#[derive(Clone, Copy)]
pub(super) enum Version {
    Plain,
    Functions,
    RedisFieldExpiry,
    ValkeyFieldExpiry,
}

/// The encoding of a value.
#[derive(Clone, Copy)]
pub(super) enum Type {
    String = 0,
    List = 1,
    Set = 2,
    Hash = 4,
    SortedSet = 5,
    Stream = 15,
    ValkeyHashWithExpiry = 22,
    RedisHashWithExpiry = 24,
}

/// An RDB file that is being written.
pub(super) struct Encoder<'a> {
    out: BufWriter<Checksummed<'a>>,
    /// The database of the last key.
    database: Option<u8>,
}

impl<'a> Encoder<'a> {
    /// Writes the start of a file.
    pub(super) fn begin(out: &'a mut dyn Write, version: Version) -> Result<Self, ServerError> {
        let checksummed = Checksummed { out, digest: Digest::new(CrcAlgorithm::Crc64Redis) };
        let mut encoder = Self { out: BufWriter::with_capacity(BUFFER_BYTES, checksummed), database: None };
        encoder.bytes(match version {
            Version::Plain => b"REDIS0009",
            Version::Functions => b"REDIS0010",
            Version::RedisFieldExpiry => b"REDIS0012",
            Version::ValkeyFieldExpiry => b"VALKEY080",
        })?;
        Ok(encoder)
    }

    /// Writes a library of functions.
    pub(super) fn library(&mut self, source: &[u8]) -> Result<(), ServerError> {
        self.bytes(&[LIBRARY])?;
        self.string(source)
    }

    /// Writes all that precedes the value of a stored key.
    pub(super) fn key(&mut self, entry: &Entry, value_type: Type) -> Result<(), ServerError> {
        let (database, key) = split(&entry.key);
        if self.database.replace(database) != Some(database) {
            self.bytes(&[DATABASE])?;
            self.number(database.into())?;
        }
        if let Some(expires_at) = entry.expires_at {
            self.bytes(&[EXPIRY])?;
            self.time(expires_at)?;
        }
        self.bytes(&[value_type as u8])?;
        self.string(key)
    }

    pub(super) fn number(&mut self, number: u64) -> Result<(), ServerError> {
        let bytes = number.to_be_bytes();
        match number {
            ..0x40 => self.bytes(&[bytes[7]]),
            0x40..0x4000 => self.bytes(&[0x40 | bytes[6], bytes[7]]),
            0x4000..0x1_0000_0000 => self.bytes(&[0x80, bytes[4], bytes[5], bytes[6], bytes[7]]),
            _ => self.bytes(&[0x81]).and_then(|()| self.bytes(&bytes)),
        }
    }

    pub(super) fn string(&mut self, string: &[u8]) -> Result<(), ServerError> {
        self.number(string.len() as u64)?;
        self.bytes(string)
    }

    /// Writes a time. A time beyond the range of the format becomes the latest one, and not a time before 1970.
    pub(super) fn time(&mut self, milliseconds: u64) -> Result<(), ServerError> {
        self.bytes(&i64::try_from(milliseconds).unwrap_or(i64::MAX).to_le_bytes())
    }

    /// Writes bytes without their length.
    pub(super) fn bytes(&mut self, bytes: &[u8]) -> Result<(), ServerError> {
        self.out.write_all(bytes).map_err(cannot_write)
    }

    /// Writes the end and the checksum, which make the file loadable.
    pub(super) fn finish(mut self) -> Result<(), ServerError> {
        self.bytes(&[END])?;
        self.out.flush().map_err(cannot_write)?;
        let checksum = self.out.get_ref().digest.finalize();
        self.bytes(&checksum.to_le_bytes())?;
        self.out.flush().map_err(cannot_write)
    }
}

/// Hides the kind of the error. Other commands succeed if their reader exits early, but a part of this file is useless.
fn cannot_write(error: io::Error) -> ServerError {
    ServerError::io("cannot write the RDB file", io::Error::other(error))
}

/// An output, and the checksum of the bytes that it has accepted.
struct Checksummed<'a> {
    out: &'a mut dyn Write,
    digest: Digest,
}

impl Write for Checksummed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.digest.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
