//! Encodes and decodes the responses to `watch`, such as
//! `{"ok":{"position":"P","key":"k","type":"string","value":"v"}}`. Unknown fields are ignored.

use serde::Deserialize;
use serde::de::Error as _;

use super::WireError;
use crate::id::{RequestId, write_id};
use crate::text::{self, Base64};

/// One response to a watch.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub enum WatchLine {
    /// All changes up to this position have been sent. This is the first line of a watch, and its heartbeat.
    Position(String),
    /// A key has changed, and the change is durable.
    Change {
        /// The position from which a client resumes after this change.
        position: String,
        /// The changed key, without its database.
        key: Vec<u8>,
        /// The key's type, as Redis' `TYPE` names it; `None` if the key was removed.
        kind: Option<String>,
        /// The new value, if the key is a string.
        value: Option<Vec<u8>>,
        /// When the key expires, in milliseconds since 1970; `None` if it never does.
        expires_at_ms: Option<u64>,
        /// Whether the key was removed because it has expired.
        has_expired: bool,
    },
    /// The server does not have the changes after the client's position, so the client must scan again. This line ends
    /// the watch.
    Compacted,
}

impl WatchLine {
    /// Decodes one line, without its line end. The inner error is the server's, and ends the watch.
    ///
    /// # Errors
    /// The line is not a response to a watch.
    pub fn decode(line: &[u8]) -> Result<Result<Self, WireError>, serde_json::Error> {
        #[derive(Deserialize)]
        struct Envelope {
            ok: Option<WatchLine>,
            error: Option<WireError>,
        }
        match serde_json::from_slice(line)? {
            Envelope { ok: Some(line), error: None } => Ok(Ok(line)),
            Envelope { ok: None, error: Some(error) } => Ok(Err(error)),
            _ => Err(serde_json::Error::custom("a response has exactly one of `ok` and `error`")),
        }
    }

    /// Appends the response as one line, including the line end.
    pub fn encode(&self, id: Option<&RequestId>, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"ok\":");
        self.encode_object(out);
        write_id(out, id);
        out.extend_from_slice(b"}\n");
    }

    /// Appends only the object in `ok`.
    pub fn encode_object(&self, out: &mut Vec<u8>) {
        match self {
            Self::Compacted => out.extend_from_slice(b"{\"compacted\":true"),
            Self::Position(position) => text::write_serialized(out, "position", position),
            Self::Change { position, key, kind, value, expires_at_ms, has_expired } => {
                text::write_serialized(out, "position", position);
                let fields = [
                    ("key", Some(&key[..])),
                    ("type", kind.as_deref().map(str::as_bytes)),
                    ("value", value.as_deref()),
                ];
                for (name, bytes) in fields {
                    if let Some(bytes) = bytes {
                        out.push(b',');
                        text::write_field(out, name, bytes);
                    }
                }
                if let Some(time) = expires_at_ms {
                    out.extend_from_slice(format!(",\"expiresAtMs\":{time}").as_bytes());
                }
                if kind.is_none() {
                    out.extend_from_slice(b",\"removed\":true");
                }
                if *has_expired {
                    out.extend_from_slice(b",\"expired\":true");
                }
            }
        }
        out.push(b'}');
    }
}

/// The JSON fields of the object in `ok`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fields {
    position: Option<String>,
    key: Option<String>,
    key64: Option<Base64>,
    #[serde(rename = "type")]
    kind: Option<String>,
    value: Option<String>,
    value64: Option<Base64>,
    expires_at_ms: Option<u64>,
    #[serde(default)]
    expired: bool,
    #[serde(default)]
    compacted: bool,
}

impl TryFrom<Fields> for WatchLine {
    type Error = &'static str;

    fn try_from(fields: Fields) -> Result<Self, &'static str> {
        let Fields { position, key, key64, kind, value, value64, expires_at_ms, expired, compacted } = fields;
        if compacted {
            return Ok(Self::Compacted);
        }
        let position = position.ok_or("a response to `watch` has `position` or `compacted`")?;
        let Some(key) = text::either(key, key64) else { return Ok(Self::Position(position)) };
        let value = text::either(value, value64);
        Ok(Self::Change { position, key, kind, value, expires_at_ms, has_expired: expired })
    }
}
