//! Encodes and decodes a block of a checkpoint. A block has the index entries of one shard. Each field of a location is
//! bit-packed, with the width of its largest value in the block.
//!
//! ```text
//! offset  bytes  meaning (little-endian)
//!      0      4  CRC-32C of the rest of the block
//!      4      4  number of entries n; if n is 0, the block ends here
//!      8      4  bytes h of the hashes
//!     12      3  bits of a slot s, of an offset o, of a charge c
//!     15      h  the hashes, ascending: the difference to the previous hash (or to 0), in LEB128
//! 15 + h      p  n locations of s + o + 1 + c bits each, packed from the lowest bit of the first byte and padded
//!                with zero bits. From its lowest bit, a location has: charge, batch flag, offset, slot
//! ```
//!
//! A hash whose last entry was removed has a tombstone, which is a location with the charge 0. The charge is the
//! rounded size of a record; see `location.rs`.
//!
//! An entry takes about 8 bytes on disk, compared to 12 bytes in memory. The difference matters because two checkpoints
//! can be on disk at the same time.

use crate::kvs::location::{CHARGE_BITS, Location, OFFSET_BITS, SLOT_BITS};

/// The size in bytes of a block without entries.
pub(super) const EMPTY_BYTES: usize = 8;
/// The size in bytes of the header fields between the entry count and the hashes.
pub(super) const WIDTHS_BYTES: usize = 7;
/// The longest LEB128 encoding of a hash, in bytes.
const MAX_HASH_BYTES: usize = 5;

/// The width of each field of a location, in bits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Widths {
    slot: u32,
    offset: u32,
    charge: u32,
}

impl Widths {
    /// Computes the smallest widths that can hold the values of all these entries.
    fn of(entries: &[(u32, Location)]) -> Self {
        let Some(all) = Location::from_bits(entries.iter().fold(0, |all, (_, place)| all | place.to_bits())) else {
            return Self::default();
        };
        let bits = |number: u64| u64::BITS - number.leading_zeros();
        Self { slot: bits(all.slot().into()), offset: bits(all.offset()), charge: bits(all.charge()) }
    }

    /// The size of one packed location, in bits.
    fn sum(self) -> u32 {
        self.slot + self.offset + 1 + self.charge
    }

    /// The size of `count` packed locations, in bytes.
    fn bytes_of(self, count: usize) -> usize {
        (count * self.sum() as usize).div_ceil(8)
    }

    fn pack(self, place: Location) -> u64 {
        let front = u64::from(place.slot()) << self.offset | place.offset();
        (front << 1 | u64::from(place.is_batch())) << self.charge | place.charge()
    }

    /// Decodes a packed location. Returns `None` if the bits are not a valid location.
    fn unpack(self, bits: u64) -> Option<Location> {
        let low = |bits: u64, width: u32| bits & ((1 << width) - 1);
        let (front, rest) = (bits >> (self.charge + 1), bits >> self.charge);
        let slot = u32::try_from(front >> self.offset).ok()?;
        Location::from_parts(slot, low(front, self.offset), rest & 1 == 1, low(bits, self.charge))
    }
}

/// Encodes entries, which must be sorted by hash, as a block.
pub(super) fn encode(entries: &[(u32, Location)]) -> Vec<u8> {
    let count = u32::try_from(entries.len()).expect("a shard has fewer entries than there are hashes");
    let widths = Widths::of(entries);
    let mut block = Vec::with_capacity(EMPTY_BYTES + WIDTHS_BYTES + entries.len() * 4 + widths.bytes_of(entries.len()));
    block.extend_from_slice(&[0; 4]);
    block.extend_from_slice(&count.to_le_bytes());
    if !entries.is_empty() {
        block.extend_from_slice(&[0; 4]);
        block.extend([widths.slot, widths.offset, widths.charge].map(|bits| u8::try_from(bits).expect("at most 30")));
        append_hashes(&mut block, entries);
        let hash_bytes =
            u32::try_from(block.len() - EMPTY_BYTES - WIDTHS_BYTES).expect("a hash has at most five bytes");
        block[EMPTY_BYTES..EMPTY_BYTES + 4].copy_from_slice(&hash_bytes.to_le_bytes());
        append_places(&mut block, entries, widths);
    }
    let checksum = crc32c::crc32c(&block[4..]);
    block[..4].copy_from_slice(&checksum.to_le_bytes());
    block
}

fn append_hashes(block: &mut Vec<u8>, entries: &[(u32, Location)]) {
    let mut last = 0;
    for (hash, _) in entries {
        let mut distance = hash - last;
        last = *hash;
        while distance >= 0x80 {
            block.push(u8::try_from(distance & 0x7f).expect("seven bits") | 0x80);
            distance >>= 7;
        }
        block.push(u8::try_from(distance).expect("seven bits"));
    }
}

fn append_places(block: &mut Vec<u8>, entries: &[(u32, Location)], widths: Widths) {
    // `pending` holds the bits that are not in the block yet: fewer than 64 after each iteration.
    let (mut pending, mut bits) = (0_u128, 0);
    for (_, place) in entries {
        pending |= u128::from(widths.pack(*place)) << bits;
        bits += widths.sum();
        if bits >= u64::BITS {
            block.extend_from_slice(&pending.to_le_bytes()[..8]);
            pending >>= u64::BITS;
            bits -= u64::BITS;
        }
    }
    block.extend_from_slice(&pending.to_le_bytes()[..bits.div_ceil(8) as usize]);
}

/// The header fields of a block, which describe its body.
#[derive(Debug, Default)]
pub(super) struct BodyLayout {
    pub(super) count: usize,
    hash_bytes: usize,
    widths: Widths,
}

impl BodyLayout {
    /// Parses header fields whose checksum is not verified yet; `None` if they are out of range.
    pub(super) fn read(count: usize, bytes: &[u8; WIDTHS_BYTES]) -> Option<Self> {
        let [a, b, c, d, slot, offset, charge] = *bytes;
        let widths = Widths { slot: slot.into(), offset: offset.into(), charge: charge.into() };
        let fit = widths.slot <= SLOT_BITS && widths.offset <= OFFSET_BITS && widths.charge <= CHARGE_BITS;
        let hash_bytes = usize::try_from(u32::from_le_bytes([a, b, c, d])).ok()?;
        // Each hash takes at least one byte, so `count` can't exceed `hash_bytes`. This check also bounds the memory
        // that is allocated for the entries.
        let is_valid = fit && count <= hash_bytes && hash_bytes <= count.checked_mul(MAX_HASH_BYTES)?;
        is_valid.then_some(Self { count, hash_bytes, widths })
    }

    /// The size of the block's body, which has the hashes and the locations, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.hash_bytes + self.widths.bytes_of(self.count)
    }

    /// Decodes the entries from a body whose checksum is verified.
    ///
    /// # Errors
    /// A description of the invalid field.
    pub(super) fn entries(&self, body: &[u8]) -> Result<Vec<(u32, Location)>, &'static str> {
        let (mut hashes, places) = body.split_at(self.hash_bytes);
        // The decoder loads 16 bytes for each location, so add padding after the last location.
        let padded = [places, &[0; 16]].concat();
        let mask = u128::from(u64::MAX >> (u64::BITS - self.widths.sum()));
        let mut entries = Vec::with_capacity(self.count);
        let mut last = 0_u32;
        for number in 0..self.count {
            let distance = take_number(&mut hashes).ok_or("a block has an invalid hash")?;
            last = last.checked_add(distance).filter(|hash| *hash > 0).ok_or("the hashes are not in order")?;
            let bit = number * self.widths.sum() as usize;
            let bytes = padded[bit / 8..].first_chunk().expect("padded");
            let bits = u64::try_from(u128::from_le_bytes(*bytes) >> (bit % 8) & mask).expect("the mask has 64 bits");
            entries.push((last, self.widths.unpack(bits).ok_or("a block has an invalid location")?));
        }
        if hashes.is_empty() { Ok(entries) } else { Err("a block has extra bytes after its hashes") }
    }
}

/// Reads a LEB128 number from the start of `bytes` and advances past it. Returns `None` if the number is incomplete or
/// has more than 32 bits.
fn take_number(bytes: &mut &[u8]) -> Option<u32> {
    let mut number = 0_u64;
    for place in 0..MAX_HASH_BYTES {
        let byte = bytes.split_off_first()?;
        number |= u64::from(byte & 0x7f) << (7 * place);
        if byte & 0x80 == 0 {
            return u32::try_from(number).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn decode(block: &[u8]) -> Vec<(u32, Location)> {
        let number = |offset: usize| u32::from_le_bytes(*block[offset..].first_chunk().unwrap());
        assert_eq!(number(0), crc32c::crc32c(&block[4..]));
        let count = number(4) as usize;
        if count == 0 {
            assert_eq!(block.len(), EMPTY_BYTES);
            return Vec::new();
        }
        let rest = BodyLayout::read(count, block[EMPTY_BYTES..].first_chunk().unwrap()).unwrap();
        assert_eq!(block.len(), EMPTY_BYTES + WIDTHS_BYTES + rest.bytes());
        rest.entries(&block[EMPTY_BYTES + WIDTHS_BYTES..]).unwrap()
    }

    proptest! {
        #[test]
        fn blocks_round_trip(
            entries in proptest::collection::vec(
                (1_u32.., 0_u32..1 << SLOT_BITS, 1_u64..1 << OFFSET_BITS, any::<bool>(), 1_u64..1 << 30),
                0..60,
            ),
            shift in 0_u32..30,
        ) {
            let mut entries: Vec<(u32, Location)> = entries
                .into_iter()
                .map(|(hash, slot, offset, batch, bytes)| {
                    ((hash >> shift).max(1), Location::new(slot >> (shift / 2), (offset >> shift).max(1), batch, bytes >> shift))
                })
                .collect();
            entries.sort_by_key(|(hash, _)| *hash);
            prop_assert_eq!(decode(&encode(&entries)), entries);
        }
    }

    #[test]
    fn a_typical_entry_takes_at_most_9_bytes() {
        // Two million keys in 256 shards, in files of 8 MiB.
        let count = 2_000_000 / 256;
        let entries: Vec<(u32, Location)> = (0..count)
            .map(|number| {
                let offset = 100 + u64::from(number) * 7919 % (8 << 20);
                (1 + number * (u32::MAX / count), Location::new(number % 1024, offset, number % 2 == 0, 244))
            })
            .collect();
        let bytes = encode(&entries).len();
        assert!(bytes <= entries.len() * 9, "{bytes} bytes for {count} entries");
        assert_eq!(decode(&encode(&entries)), entries);
    }

    #[test]
    fn invalid_lengths_are_refused_before_allocation() {
        let read = |count, hash_bytes: u32, widths: [u8; 3]| {
            let mut bytes = [0; WIDTHS_BYTES];
            bytes[..4].copy_from_slice(&hash_bytes.to_le_bytes());
            bytes[4..].copy_from_slice(&widths);
            BodyLayout::read(count, &bytes)
        };
        assert!(read(1, 1, [20, 30, 13]).is_some());
        for (count, hash_bytes, widths) in
            [(1, 0, [20, 30, 13]), (1, 6, [20, 30, 13]), (1, 1, [21, 1, 1]), (1, 1, [1, 31, 1]), (1, 1, [1, 1, 14])]
        {
            assert!(read(count, hash_bytes, widths).is_none(), "{count} entries, {hash_bytes} bytes, {widths:?}");
        }
    }

    #[test]
    fn invalid_entries_are_refused() {
        let entries = |count, hashes: &[u8], places: &[u8]| {
            let mut head = [0; WIDTHS_BYTES];
            head[0] = u8::try_from(hashes.len()).unwrap();
            head[4..].copy_from_slice(&[1, 3, 3]);
            BodyLayout::read(count, &head).unwrap().entries(&[hashes, places].concat())
        };
        // The fields of this location, from its highest bit: the slot, three bits of offset, the batch flag (0) and
        // three bits of charge.
        let place = 0b1001_0001;
        assert_eq!(entries(1, &[1], &[place]).unwrap(), [(1, Location::new(1, 1, false, 1))]);
        assert!(entries(1, &[0], &[place]).is_err(), "a hash of zero is invalid");
        assert!(entries(1, &[1], &[0b1000_0001]).is_err(), "a file begins with its header, not with a record");
        assert!(entries(1, &[1], &[0b1001_0000]).unwrap()[0].1.is_tombstone(), "a charge of zero is a removal");
        assert!(entries(1, &[1, 1], &[place]).is_err(), "more hashes than entries");
        assert!(entries(1, &[0xff, 0xff, 0xff, 0xff, 0x1f], &[place]).is_err(), "a hash of 33 bits");
        assert!(entries(2, &[0xff, 0xff, 0xff, 0xff, 0x0f, 1], &[place, place]).is_err(), "hashes beyond 32 bits");
    }
}
