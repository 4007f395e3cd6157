//! `Location` encodes the position and the size of a key's record in eight bytes. It identifies the segment by its
//! slot: a small, reusable index into the segment table.
//!
//! ```text
//! bits   meaning
//! 20     slot of the segment
//! 30     offset of the line in the segment's file
//!  1     the line is a batch, of which the key is one element
//! 13     charge: bytes of the record (of the element, in a batch), rounded up: 3 bits of exponent e and 10 bits of
//!        mantissa m mean m * 8^e bytes; 0: a tombstone, which only exists while a log is replayed, and in checkpoints
//! ```
//!
//! The charge is the number of bytes that a record adds to the totals of live and reclaimable bytes. It is exact up to
//! 1,023 bytes, which covers most records. Sizes up to 8 KiB are rounded up by less than 8 bytes, and larger sizes by
//! less than 1/128 of the size.

use crate::log::format::MAX_FILE_BYTES;

pub(crate) const SLOT_BITS: u32 = u64::BITS - OFFSET_BITS - 1 - CHARGE_BITS;
pub(crate) const OFFSET_BITS: u32 = 30;
pub(crate) const CHARGE_BITS: u32 = 13;
const MANTISSA_BITS: u32 = 10;
/// Each increment of a charge's exponent multiplies its unit by 2^`STEP_BITS`. With exponent 0, the unit is one byte.
const STEP_BITS: u32 = 3;
const MAX_MANTISSA: u64 = (1 << MANTISSA_BITS) - 1;
const CHARGE_MASK: u64 = (1 << CHARGE_BITS) - 1;
/// Every record begins before this offset, so no segment is larger.
pub(crate) const MAX_SEGMENT_BYTES: u64 = 1 << OFFSET_BITS;
const _: () = assert!(MAX_SEGMENT_BYTES >= MAX_FILE_BYTES, "an offset must fit for every file that is accepted");
/// Every segment has a slot below this number.
pub(crate) const MAX_SLOTS: u32 = 1 << SLOT_BITS;

/// The location of a key's record. Never zero, so that zero can mean "no entry".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location(u64);

impl Location {
    /// Builds the location of a record, or of an element in a batch, that is `bytes` bytes long.
    pub(crate) fn new(slot: u32, offset: u64, batch: bool, bytes: u64) -> Self {
        Self::with_charge(slot, offset, batch, charge_of(bytes.max(1)))
    }

    /// The location of a record that removes the key.
    pub(crate) fn tombstone(slot: u32, offset: u64, batch: bool) -> Self {
        Self::with_charge(slot, offset, batch, 0)
    }

    fn with_charge(slot: u32, offset: u64, batch: bool, charge: u64) -> Self {
        debug_assert!(offset > 0 && offset < MAX_SEGMENT_BYTES, "a record comes after the header of a segment");
        let position = u64::from(slot) << OFFSET_BITS | offset;
        Self((position << 1 | u64::from(batch)) << CHARGE_BITS | charge)
    }

    /// Restores a location from the result of [`to_bits`](Self::to_bits); `None` for zero.
    pub(crate) fn from_bits(bits: u64) -> Option<Self> {
        (bits != 0).then_some(Self(bits))
    }

    pub(crate) fn to_bits(self) -> u64 {
        self.0
    }

    /// Builds a location from its fields; `None` if the offset or the charge is invalid. Each field must fit into its
    /// bit width.
    pub(crate) fn from_parts(slot: u32, offset: u64, batch: bool, charge: u64) -> Option<Self> {
        let is_place = offset > 0 && (charge == 0 || charge & MAX_MANTISSA > 0);
        is_place.then(|| Self::with_charge(slot, offset, batch, charge))
    }

    /// The slot of the segment.
    pub(crate) fn slot(self) -> u32 {
        u32::try_from(self.0 >> (OFFSET_BITS + 1 + CHARGE_BITS)).expect("20 bits")
    }

    /// Where the line begins in the segment's file.
    pub(crate) fn offset(self) -> u64 {
        self.0 >> (1 + CHARGE_BITS) & (MAX_SEGMENT_BYTES - 1)
    }

    /// Whether the line is a batch.
    pub(crate) fn is_batch(self) -> bool {
        self.0 >> CHARGE_BITS & 1 == 1
    }

    /// The charge in its encoded form: exponent and mantissa.
    pub(crate) fn charge(self) -> u64 {
        self.0 & CHARGE_MASK
    }

    pub(crate) fn is_tombstone(self) -> bool {
        self.charge() == 0
    }

    /// The record's size, rounded up, as used in the totals of live and reclaimable bytes.
    pub(crate) fn charge_bytes(self) -> u64 {
        let charge = self.charge();
        (charge & MAX_MANTISSA) << (STEP_BITS * u32::try_from(charge >> MANTISSA_BITS).expect("3 bits"))
    }

    /// An upper bound for the length of the record's line; `None` for a batch or a tombstone, whose line length is not
    /// stored.
    pub(crate) fn line_bytes_at_most(self) -> Option<usize> {
        (!self.is_batch() && !self.is_tombstone())
            .then(|| usize::try_from(self.charge_bytes()).expect("a record fits into memory"))
    }
}

/// Encodes a size as a charge, rounding up.
fn charge_of(bytes: u64) -> u64 {
    for exponent in 0..1 << (CHARGE_BITS - MANTISSA_BITS) {
        let mantissa = bytes.div_ceil(1 << (STEP_BITS * exponent));
        if mantissa <= MAX_MANTISSA {
            return u64::from(exponent) << MANTISSA_BITS | mantissa;
        }
    }
    unreachable!("a segment is smaller than the largest charge, 2^31 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_round_trip_and_sizes_round_up() {
        let location = Location::new(1_048_575, MAX_SEGMENT_BYTES - 1, true, 245);
        assert_eq!((location.slot(), location.offset(), location.is_batch()), (1_048_575, MAX_SEGMENT_BYTES - 1, true));
        assert_eq!(location.charge_bytes(), 245);
        assert_eq!(
            location.line_bytes_at_most(),
            None,
            "the charge of a batch's element does not give the length of the line"
        );
        assert_eq!(Location::new(0, 100, false, 245).line_bytes_at_most(), Some(245));
        for bytes in [1, 8, 9, 1_023, 1_024, 8_184, 8_185, 65_536, 1_000_000, 10_000_000, MAX_SEGMENT_BYTES] {
            let charged = Location::new(0, 100, false, bytes).charge_bytes();
            assert!(charged >= bytes && charged <= bytes + 8 + bytes / 100, "{charged} for {bytes}");
            assert!(bytes > 1_023 || charged == bytes, "{charged} for {bytes}");
        }
        assert_eq!(Location::from_bits(location.to_bits()), Some(location));
        assert!(Location::tombstone(3, 100, false).is_tombstone() && !location.is_tombstone());
    }
}
