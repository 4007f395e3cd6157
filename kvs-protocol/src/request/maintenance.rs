//! Encodes and decodes the requests that only `kvs-client` sends: `{"log":{…},"shard":0}` and
//! `{"forfeit":{},"shard":1}`.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::archive::LogRequest;
use crate::error_code::ErrorCode;
use crate::id::RequestId;
use crate::response::{Response, WireError};

/// A request about a whole group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Maintenance {
    /// Reads the Raft log. The responses have the form of a backup.
    Log(Box<LogRequest>),
    /// Lets a shard that has lost its data serve its slots again, without keys.
    Forfeit {},
}

#[derive(Deserialize)]
struct Line {
    #[serde(flatten)]
    request: Maintenance,
    shard: Option<u32>,
    id: Option<RequestId>,
}

/// The fields of a line that may be invalid.
#[derive(Deserialize)]
struct Outline {
    log: Option<IgnoredAny>,
    forfeit: Option<IgnoredAny>,
    id: Option<RequestId>,
}

/// A request with its shard and its id.
type Decoded = (Maintenance, Option<u32>, Option<RequestId>);

impl Maintenance {
    /// Decodes a line with an unknown verb. Returns `None` for another verb, and the error response to send if the
    /// request is invalid.
    #[must_use]
    pub fn decode(line: &[u8]) -> Option<Result<Decoded, Response>> {
        let Outline { log, forfeit, id } = serde_json::from_slice(line).ok()?;
        log.or(forfeit)?;
        let decoded = serde_json::from_slice(line).map(|Line { request, shard, id }| (request, shard, id));
        Some(decoded.map_err(|_| invalid(id)))
    }

    /// The request as a JSON object.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("numbers and texts can be written as JSON")
    }
}

/// The error of the parser is left out, because it could quote a long part of the input.
pub(super) fn invalid(id: Option<RequestId>) -> Response {
    Response { body: Err(WireError::new(ErrorCode::InvalidRequest, "the request has an unknown or invalid field")), id }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_decoded_refused_or_left_to_others() {
        let decode = |line: &str| Maintenance::decode(line.as_bytes());
        assert_eq!(decode(r#"{"forfeit":{},"shard":1}"#), Some(Ok((Maintenance::Forfeit {}, Some(1), None))));
        assert_eq!(decode(r#"{"log":{}}"#), Some(Ok((Maintenance::Log(Box::default()), None, None))));
        assert!(decode(r#"{"log":{"after":7}}"#).unwrap().is_err());
        assert_eq!(decode(r#"{"fetch":{}}"#), None);
    }
}
