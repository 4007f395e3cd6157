//! Maps a key to its slot, as Redis Cluster does.

/// The number of slots.
pub const SLOTS: u16 = 16_384;

/// The slot of a key, by the name that its client gives it.
#[must_use]
pub fn slot_of(key: &[u8]) -> u16 {
    hash_tag(key).unwrap_or(key).iter().fold(0, add_to_crc) % SLOTS
}

/// The text between the first `{` and the next `}`, unless it is empty.
fn hash_tag(key: &[u8]) -> Option<&[u8]> {
    let rest = &key[key.iter().position(|byte| *byte == b'{')? + 1..];
    Some(&rest[..rest.iter().position(|byte| *byte == b'}')?]).filter(|tag| !tag.is_empty())
}

/// One step of CRC-16/XMODEM, whose polynomial is x^16 + x^12 + x^5 + 1.
fn add_to_crc(crc: u16, byte: &u8) -> u16 {
    let high = (crc >> 8) ^ u16::from(*byte);
    let quotient = high ^ (high >> 4);
    (crc << 8) ^ (quotient << 12) ^ (quotient << 5) ^ quotient
}
