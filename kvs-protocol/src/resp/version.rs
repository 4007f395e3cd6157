//! Defines `Version`, the protocol version of a connection.

/// A version of the protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Version {
    /// RESP2, the version that every connection starts with.
    #[default]
    Two,
    /// The version that a client selects with `HELLO 3`.
    Three,
}

impl Version {
    /// The protocol version number that the response to `HELLO` reports.
    #[must_use]
    pub const fn number(self) -> u64 {
        match self {
            Self::Two => 2,
            Self::Three => 3,
        }
    }

    /// Writes a null.
    pub fn write_null(self, out: &mut Vec<u8>) {
        out.extend_from_slice(match self {
            Self::Two => b"$-1\r\n",
            Self::Three => b"_\r\n",
        });
    }
}
