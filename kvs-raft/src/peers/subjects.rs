//! Serializes the counts of subscribers as `[[{"channel":"news"},2]]`; use it with `#[serde(with = "subjects")]`.

use kvs_engine::text::Key;
use kvs_protocol::link::Subject;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Named {
    Channel(Key),
    Pattern(Key),
}

pub(super) fn serialize<S: Serializer>(counts: &[(Subject, usize)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(counts.iter().map(|(subject, count)| match subject {
        Subject::Channel(name) => (Named::Channel(Key(name.clone())), count),
        Subject::Pattern(text) => (Named::Pattern(Key(text.clone())), count),
    }))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(Subject, usize)>, D::Error> {
    let counts = Vec::deserialize(deserializer)?.into_iter().map(|(named, count)| match named {
        Named::Channel(Key(name)) => (Subject::Channel(name), count),
        Named::Pattern(Key(text)) => (Subject::Pattern(text), count),
    });
    Ok(counts.collect())
}
