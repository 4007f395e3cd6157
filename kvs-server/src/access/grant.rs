//! Defines `Grant`, the rights of a token or a certificate.

use kvs_commands::Scope;
use kvs_protocol::names::Role;

/// The position of the role in a [packed](Grant::pack) grant, above the bits of the scope.
const ROLE_SHIFT: u32 = 24;

/// A role, and its limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(super) role: Role,
    pub(super) scope: Scope,
}

impl Grant {
    pub(super) const ALL: Self = Self { role: Role::Write, scope: Scope::ALL };

    /// The rights as a number, for atomic variables and constant-time selection. A higher role has a higher number.
    pub(super) const fn pack(grant: Option<Self>) -> u32 {
        match grant {
            None => 0,
            Some(Self { role: Role::Read, scope }) => 1 << ROLE_SHIFT | scope.to_bits(),
            Some(Self { role: Role::Write, scope }) => 2 << ROLE_SHIFT | scope.to_bits(),
        }
    }

    /// The inverse of [`pack`](Self::pack).
    pub(super) fn unpack(bits: u32) -> Option<Self> {
        let role = [None, Some(Role::Read), Some(Role::Write)][(bits >> ROLE_SHIFT) as usize]?;
        Some(Self { role, scope: Scope::from_bits(bits) })
    }
}
