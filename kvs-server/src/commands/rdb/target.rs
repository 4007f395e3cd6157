//! `Target` is the server that will load an RDB file, as far as the user has named it. It decides the encodings in which
//! servers differ.

use std::ops::RangeInclusive;
use std::str::FromStr;

use super::listpack::BackLength;

/// The major, minor and patch number.
type Release = [u32; 3];

/// The releases that can read only [`BackLength::Short`]. Later patches have corrected that.
const SHORT_BACK_LENGTHS: [(Family, RangeInclusive<Release>); 4] = [
    (Family::Redis, [8, 8, 0]..=[8, 8, 4]),
    (Family::Redis, [8, 10, 0]..=[8, 10, 3]),
    (Family::Valkey, [8, 0, 8]..=[8, 0, 8]),
    (Family::Valkey, [9, 1, 0]..=[9, 1, 2]),
];

/// A line of servers with its own encoding of field TTLs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Redis,
    Valkey,
}

/// The value of `--target`. The default stands for any server.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::commands) struct Target {
    family: Option<Family>,
    /// `None` stands for any release that has the features which the data needs.
    release: Option<Release>,
}

impl Target {
    /// Whether the server can load functions.
    pub(super) fn has_functions(self) -> bool {
        self.is_at_least([7, 0, 0])
    }

    /// The family whose encoding the TTLs of hash fields get; `None` if the file can't have them.
    pub(super) fn field_expiry(self) -> Option<Family> {
        self.family.filter(|family| match family {
            Family::Redis => self.is_at_least([7, 4, 0]),
            Family::Valkey => self.is_at_least([9, 0, 0]),
        })
    }

    /// The form that the server reads; `None` without a release.
    pub(super) fn back_length(self) -> Option<BackLength> {
        let (family, release) = self.family.zip(self.release)?;
        let is_short = SHORT_BACK_LENGTHS.iter().any(|(of, releases)| *of == family && releases.contains(&release));
        Some(if is_short { BackLength::Short } else { BackLength::Standard })
    }

    fn is_at_least(self, first: Release) -> bool {
        self.release.is_none_or(|release| release >= first)
    }
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "expected redis or valkey, optionally with a release of three numbers, as in redis-7.4.2";

        let (name, release) = text.split_once('-').map_or((text, None), |(name, release)| (name, Some(release)));
        let family = match name {
            "redis" => Family::Redis,
            "valkey" => Family::Valkey,
            _ => return Err(EXPECTED),
        };
        let release = release.map(|text| parse_release(text).ok_or(EXPECTED)).transpose()?;
        Ok(Self { family: Some(family), release })
    }
}

fn parse_release(text: &str) -> Option<Release> {
    let numbers: Option<Vec<u32>> = text.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}
