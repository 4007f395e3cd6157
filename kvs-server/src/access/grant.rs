//! Defines `Grant`, the rights of a token or a certificate in a form that fits into an atomic variable.

use kvs_commands::{Rules, Scope};
use kvs_protocol::names::Role;

/// The positions of the role and of the checks in a [packed](Grant::pack) grant, above the bits of the scope.
const ROLE_SHIFT: u32 = 24;
const CHECKS_SHIFT: u32 = 22;

/// A role, and its limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(super) role: Role,
    pub(super) scope: Scope,
    pub(super) checks: Checks,
}

/// Which requests must be checked against the [`Rules`] of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Checks {
    /// All requests, so they take no shortcut.
    All,
    /// Only those without a shortcut, because the rules permit the others.
    ExceptShortcuts,
    /// The token has no rules.
    Nothing,
}

impl Checks {
    pub(super) const fn of(rules: Option<&Rules>) -> Self {
        match rules {
            None => Self::Nothing,
            Some(rules) if rules.permit_shortcuts => Self::ExceptShortcuts,
            Some(_) => Self::All,
        }
    }
}

impl Grant {
    pub(super) const ALL: Self = Self { role: Role::Write, scope: Scope::ALL, checks: Checks::Nothing };

    /// The rights as a number, for atomic variables and constant-time selection. A higher role has a higher number, and
    /// within a role, a token without rules has.
    pub(super) const fn pack(grant: Option<Self>) -> u32 {
        let Some(Self { role, scope, checks }) = grant else { return 0 };
        let role = match role {
            Role::Read => 1,
            Role::Write => 2,
        };
        role << ROLE_SHIFT | (checks as u32) << CHECKS_SHIFT | scope.to_bits()
    }

    /// The inverse of [`pack`](Self::pack).
    #[inline]
    pub(super) fn unpack(bits: u32) -> Option<Self> {
        let role = [None, Some(Role::Read), Some(Role::Write)][(bits >> ROLE_SHIFT) as usize]?;
        let checks = match bits >> CHECKS_SHIFT & 0b11 {
            0 => Checks::All,
            1 => Checks::ExceptShortcuts,
            _ => Checks::Nothing,
        };
        Some(Self { role, scope: Scope::from_bits(bits), checks })
    }
}
