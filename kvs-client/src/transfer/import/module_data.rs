//! Removes the auxiliary data of modules from the start of a snapshot. A module such as RediSearch writes it even if no
//! key uses the module, and a reader without that module refuses the whole file.
//!
//! | part of a snapshot | content | in the copy |
//! |---|---|---|
//! | 9 bytes | the name and the version of the format | yes |
//! | `0xfa`, repeated | a field: two strings | yes |
//! | `0xf7`, repeated | the id of a module, and its values, each after its type | a field of 8 bytes instead |
//! | the rest | functions, keys, and the checksum | yes |
//!
//! Invariant: the copy has the checksum of the original, so the reader still detects damage.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::path::Path;

use crc_fast::CrcAlgorithm::Crc64Redis;
use crc_fast::checksum;

use crate::input::is_rdb;

const HEADER_BYTES: u64 = 9;
const FIELD: u8 = 0xfa;
const MODULE: u8 = 0xf7;
/// The start of a field that a reader ignores. The 8 bytes of its value follow.
const FILLER: &[u8] = b"\xfa\x06filler\x08";

/// A snapshot that was read up to the end of the data of its modules.
pub(super) struct Snapshot {
    rest: BufReader<File>,
    /// The bytes that were read.
    head: Vec<u8>,
    /// The position in `head` at which the data of the modules begins.
    modules: usize,
}

impl Snapshot {
    /// `None` if the file does not begin with the data of a module, or is unreadable. The reader reports damage.
    pub(super) fn with_module_data(path: &Path) -> Option<Self> {
        let mut snapshot = Self { rest: BufReader::new(File::open(path).ok()?), head: Vec::new(), modules: 0 };
        snapshot.read_head().ok()?;
        (snapshot.head.len() >= snapshot.modules + size_of::<u64>()).then_some(snapshot)
    }

    /// Writes the snapshot without the data of its modules.
    pub(super) fn copy_into(mut self, copy: &mut File) -> io::Result<()> {
        let start = [&self.head[..self.modules], FILLER].concat();
        let (before, last) = self.head.split_last_chunk().expect("the data of a module has an id");
        // This CRC adds the next 8 bytes to its state by XOR. So these 8 bytes lead to the state after the original.
        let filler = checksum(Crc64Redis, &start) ^ checksum(Crc64Redis, before) ^ u64::from_le_bytes(*last);

        copy.write_all(&start)?;
        copy.write_all(&filler.to_le_bytes())?;
        io::copy(&mut self.rest, copy).map(drop)
    }

    fn read_head(&mut self) -> io::Result<()> {
        if !is_rdb(self.read(HEADER_BYTES)?) {
            return Err(ErrorKind::InvalidData.into());
        }
        while self.read_if(FIELD)? {
            self.read_string()?;
            self.read_string()?;
        }
        self.modules = self.head.len();
        while self.read_if(MODULE)? {
            self.read_module()?;
        }
        Ok(())
    }

    fn read_module(&mut self) -> io::Result<()> {
        let _id = self.read_number()?;
        loop {
            match self.read_number()? {
                0 => return Ok(()),
                1 | 2 => self.read_number().map(drop),
                3 => self.read(size_of::<f32>() as u64).map(drop),
                4 => self.read(size_of::<f64>() as u64).map(drop),
                5 => self.read_string(),
                _ => Err(ErrorKind::InvalidData.into()),
            }?;
        }
    }

    /// A string is an integer, compressed, or plain.
    fn read_string(&mut self) -> io::Result<()> {
        let bytes = match self.read(1)?[0] {
            integer @ 0xc0..=0xc2 => 1 << (integer - 0xc0),
            0xc3 => {
                let compressed_bytes = self.read_number()?;
                let _plain_bytes = self.read_number()?;
                compressed_bytes
            }
            first => self.read_number_after(first)?,
        };
        self.read(bytes).map(drop)
    }

    fn read_number(&mut self) -> io::Result<u64> {
        let first = self.read(1)?[0];
        self.read_number_after(first)
    }

    /// The first byte of a number says how many bytes follow, the most significant one first.
    fn read_number_after(&mut self, first: u8) -> io::Result<u64> {
        let (high, bytes) = match first {
            ..0x40 => (first, 0),
            0x40..0x80 => (first - 0x40, 1),
            0x80 => (0, 4),
            0x81 => (0, 8),
            _ => return Err(ErrorKind::InvalidData.into()),
        };
        Ok(self.read(bytes)?.iter().fold(high.into(), |number, byte| (number << 8) | u64::from(*byte)))
    }

    /// Reads the next byte if it is this one.
    fn read_if(&mut self, opcode: u8) -> io::Result<bool> {
        let is_next = self.rest.fill_buf()?.first() == Some(&opcode);
        self.read(is_next.into()).map(|_| is_next)
    }

    fn read(&mut self, bytes: u64) -> io::Result<&[u8]> {
        let start = self.head.len();
        let found = self.rest.by_ref().take(bytes).read_to_end(&mut self.head)?;
        if found as u64 == bytes { Ok(&self.head[start..]) } else { Err(ErrorKind::UnexpectedEof.into()) }
    }
}
