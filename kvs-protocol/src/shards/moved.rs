//! Defines `Moved`, the error with which a shard refuses a key of another shard.

use std::fmt;

use super::map::Shard;
use crate::refusal::Refusal;

/// Follows `CLUSTERDOWN` if the map has no other shard for the slot of a key.
pub const NO_OWNER: &str = "Hash slot not served";

/// A redirection. Its text is that of Redis Cluster, such as `MOVED 12182 orders-s1:4000`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moved {
    /// The slot of the key.
    pub slot: u16,
    /// The `HOST:PORT` of the owner. Cluster clients expect an IPv6 address without its brackets.
    pub address: String,
}

impl Moved {
    /// Sends the clients of a slot to its owner.
    #[must_use]
    pub fn to(slot: u16, owner: &Shard) -> Self {
        Self { slot, address: owner.address.replace(['[', ']'], "") }
    }

    /// Reads the text of an error; `None` if it is another error.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (slot, address) = Refusal::Moved.detail(text)?.split_once(' ')?;
        Some(Self { slot: slot.parse().ok()?, address: address.to_owned() })
    }

    /// Whether the redirection leads to this shard.
    #[must_use]
    pub fn names(&self, shard: &Shard) -> bool {
        *self == Self::to(self.slot, shard)
    }
}

impl fmt::Display for Moved {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{} {}", Refusal::Moved.opening(), self.slot, self.address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirection_to_an_ipv6_address_has_no_brackets_and_still_names_its_shard() {
        let owner = Shard { address: "[::1]:4000".to_owned(), ..Shard::default() };
        let text = Moved::to(7, &owner).to_string();
        assert_eq!(text, "MOVED 7 ::1:4000");
        assert!(Moved::parse(&text).unwrap().names(&owner));
        assert_eq!(Moved::parse("MOVED by a script"), None);
    }
}
