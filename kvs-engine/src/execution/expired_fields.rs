//! Defines the hidden messages that report the expiry of hash fields. They travel with the removal, so each member of a
//! group can count the fields and notify its clients.

/// The channel on which a request reports that it has removed expired fields of a hash.
const FIELDS_CHANNEL: &[u8] = b"\0kvs/shard/\0expired-fields";
/// The channel on which a request reports the stored key of a hash that has ended with its last field.
pub const ENDED_HASH_CHANNEL: &[u8] = b"\0kvs/shard/\0ended-hash";

/// The removal of expired fields. Its payload is `<count> <key>`.
#[derive(Debug, Clone, Copy)]
pub struct ExpiredFields<'a> {
    /// The stored key of the hash.
    pub key: &'a [u8],
    /// The number of fields.
    pub count: u64,
}

impl<'a> ExpiredFields<'a> {
    /// Reads a message; `None` for another channel.
    #[must_use]
    pub fn of_message(channel: &[u8], payload: &'a [u8]) -> Option<Self> {
        if channel != FIELDS_CHANNEL {
            return None;
        }
        let space = payload.iter().position(|byte| *byte == b' ')?;
        let count = str::from_utf8(&payload[..space]).ok()?.parse().ok()?;
        Some(Self { key: &payload[space + 1..], count })
    }

    /// The channel and the payload.
    pub(crate) fn to_message(self) -> (Vec<u8>, Vec<u8>) {
        (FIELDS_CHANNEL.to_vec(), [self.count.to_string().as_bytes(), b" ", self.key].concat())
    }
}

/// Whether the messages of a channel are true only if their removal is stored.
pub(crate) fn reports_expiry(channel: &[u8]) -> bool {
    channel == FIELDS_CHANNEL || channel == ENDED_HASH_CHANNEL
}
