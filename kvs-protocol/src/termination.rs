//! Formats and parses the termination message: one line that reports why a server exited with an error.
//!
//! The server writes the line to its termination log before it exits. Kubernetes stores the line in the pod's status,
//! and the operator converts it to a condition.
//! Invariant: programs parse the cause, which is the word before the first colon, so these words must not change. The
//! text after the colon is for users. It may begin with a more specific cause for programs, in square brackets.
//!
//! ```text
//! corruption: /var/lib/kvs/data/00000001.log: corruption at byte 4096 (sequence 17): ...
//! ```

#![expect(missing_docs, reason = "strum generates `into_str` without documentation")]

use std::fmt;

use serde::{Deserialize, Serialize};
use strum::{Display, EnumString, IntoStaticStr, VariantArray};

/// Maximum length of a termination message, in bytes. Kubernetes truncates longer messages. It also divides 12 KiB
/// equally among a pod's containers, including init containers. The effective limit is therefore lower in a pod with
/// four or more containers.
pub const TERMINATION_MESSAGE_LIMIT_BYTES: usize = 4096;

/// Substrings of operating system error messages that indicate a full volume.
const NO_SPACE: [&str; 3] = ["no space left", "os error 28", "disk quota exceeded"];

/// Precedes the size in the message of a restore that found too little space.
pub const NEEDED_VOLUME: &str = "the restore needs a volume of about ";

/// The machine-readable reason why a server exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, Display, IntoStaticStr, VariantArray)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase", const_into_str)]
pub enum TerminationCause {
    /// Acknowledged data is damaged. The administrator must restore a backup.
    Corruption,
    /// An fsync failed, so no further write may be acknowledged. The administrator must check the disk; a restart
    /// may help.
    Poisoned,
    /// The data directory belongs to another store. The administrator must give each store its own volume.
    ForeignVolume,
    /// The data directory was written by another engine. The administrator must configure the engine that wrote the
    /// data.
    WrongEngine,
    /// The backup to restore is damaged. The administrator must choose another one.
    BackupDamaged,
    /// The configuration is invalid. The administrator must correct it.
    Configuration,
    /// Any other cause: another process has locked the directory, a port is in use, or the disk can't be read.
    Failure,
}

impl TerminationCause {
    /// All variants, in the order of their declaration.
    pub const ALL: &'static [Self] = Self::VARIANTS;

    /// The name of this variant.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.into_str()
    }
}

/// Why a restore has refused its source. The name is also the reason of the operator's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, EnumString, IntoStaticStr)]
pub enum Refusal {
    /// The directory has no complete backup.
    BackupMissing,
    /// The backup has shards, and no shard was named.
    BackupHasShards,
    /// Several backups or histories could be meant.
    BackupAmbiguous,
    /// The archive can't restore the time.
    TimeNotArchived,
}

/// Splits `[Detail] text`.
fn split_detail(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix('[')?.split_once("] ").filter(|(detail, _)| detail.bytes().all(|byte| byte.is_ascii_alphabetic()))
}

/// The line in a termination log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TerminationMessage {
    /// The machine-readable cause.
    pub cause: TerminationCause,
    /// The text for users: the cause, its location and the next step.
    pub text: String,
}

impl TerminationMessage {
    /// Parses a termination message. A line without a known cause, for example from a crash, becomes
    /// [`TerminationCause::Failure`] with the whole line as its text. Returns `None` if `line` is blank.
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let line = line.trim();
        if line.is_empty() {
            return None;
        }
        let known = line.split_once(": ").and_then(|(word, text)| {
            let cause = TerminationCause::ALL.iter().copied().find(|cause| cause.as_str() == word)?;
            Some(Self { cause, text: split_detail(text).map_or(text, |(_, text)| text).to_owned() })
        });
        Some(known.unwrap_or_else(|| Self { cause: TerminationCause::Failure, text: line.to_owned() }))
    }

    /// The line with a more specific cause: the name of a [`Refusal`], or of a failure of object storage.
    #[must_use]
    pub fn line_with(&self, detail: Option<&str>) -> String {
        let detail = detail.map(|detail| format!("[{detail}] ")).unwrap_or_default();
        Self { cause: self.cause, text: detail + &self.text }.to_string()
    }

    /// The more specific cause in a line of [`Self::line_with`].
    #[must_use]
    pub fn detail(line: &str) -> Option<&str> {
        Some(split_detail(line.split_once(": ")?.1)?.0)
    }

    /// The size of the volume that a failed restore asks for, in bytes.
    #[must_use]
    pub fn needed_bytes(&self) -> Option<u64> {
        let mebibytes: u64 = self.text.split_once(NEEDED_VOLUME)?.1.split_once("Mi")?.0.parse().ok()?;
        mebibytes.checked_mul(1 << 20)
    }

    /// Whether the text reports a full volume, regardless of the cause.
    #[must_use]
    pub fn is_about_space(&self) -> bool {
        let text = self.text.to_lowercase();
        NO_SPACE.iter().any(|words| text.contains(words))
    }
}

impl fmt::Display for TerminationMessage {
    /// One line of at most [`TERMINATION_MESSAGE_LIMIT_BYTES`]. Line breaks become spaces, and a longer text is
    /// truncated.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = format!("{}: {}", self.cause, self.text.replace(['\n', '\r'], " "));
        formatter.write_str(&line[..line.floor_char_boundary(TERMINATION_MESSAGE_LIMIT_BYTES)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip_for_every_cause() {
        for cause in TerminationCause::ALL {
            let message = TerminationMessage { cause: *cause, text: "data/1.log: byte 3: bad".into() };
            assert_eq!(TerminationMessage::parse(&message.to_string()).unwrap(), message);
        }
    }

    #[test]
    fn a_line_without_a_known_cause_is_parsed_as_failure() {
        let message = TerminationMessage::parse("thread 'main' panicked: index out of bounds\n").unwrap();
        assert_eq!(message.cause, TerminationCause::Failure);
        assert_eq!(message.text, "thread 'main' panicked: index out of bounds");
        assert_eq!(TerminationMessage::parse(" \n"), None);
    }

    #[test]
    fn a_full_volume_is_recognized_in_any_cause() {
        let about = |line: &str| TerminationMessage::parse(line).unwrap().is_about_space();
        assert!(about("failure: writing a file: No space left on device (os error 28)"));
        assert!(about("poisoned: syncing: Disk quota exceeded (os error 122)"));
        assert!(!about("corruption: 1.log: corruption at byte 28"));
    }

    #[test]
    fn a_long_message_becomes_one_line_truncated_at_a_character_boundary() {
        let message = TerminationMessage { cause: TerminationCause::Failure, text: "é\n".repeat(4096) };
        let line = message.to_string();
        assert!(line.len() <= TERMINATION_MESSAGE_LIMIT_BYTES && line.len() > TERMINATION_MESSAGE_LIMIT_BYTES - 4);
        assert!(!line.contains('\n'));
    }
}
