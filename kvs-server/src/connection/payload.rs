//! Computes the memory that the keys and values of a request use, for the limits of a connection.

use kvs_commands::Request;
use kvs_protocol::{Action, Change, Expected, Update, Verb};

/// The size of the keys and values in a request, in bytes.
pub(super) fn payload_bytes(request: &Request) -> usize {
    let Request::Verb(verb, _) = request else { return request.command_bytes() };
    match verb {
        Verb::Clear { prefix } => prefix.len(),
        Verb::Update(update) => update_bytes(update),
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } | Verb::Remove { key } => {
            key.len()
        }
        Verb::Set { key, value } | Verb::SetIf { key, value, .. } => key.len() + value.len(),
        Verb::Auth { token } => token.as_bytes().len(),
        Verb::Info { section } => section.as_ref().map_or(0, String::len),
        Verb::Scan { prefix, cursor, .. } => prefix.len() + cursor.as_ref().map_or(0, String::len),
        Verb::Batch(changes) => changes
            .iter()
            .map(|change| match change {
                Change::Set { key, value } => size_of::<Change>() + key.len() + value.len(),
                Change::Remove { key } => size_of::<Change>() + key.len(),
                Change::Update(update) => size_of::<Change>() + update_bytes(update),
            })
            .sum(),
        Verb::Watch(watch) => watch.prefix.len(),
        Verb::Ping | Verb::Count | Verb::Backup | Verb::Log(_) | Verb::Forfeit | Verb::Compact(_) => 0,
    }
}

fn update_bytes(update: &Update) -> usize {
    let value = match &update.action {
        Action::Set { value, .. } => value.len(),
        Action::Remove | Action::Add { .. } | Action::Expire { .. } | Action::ReadExpiry => 0,
    };
    size_of::<Update>() + update.key.len() + expected_bytes(&update.condition) + value
}

fn expected_bytes(condition: &Expected) -> usize {
    match condition {
        Expected::Value(value) => value.len(),
        Expected::Anything | Expected::Missing | Expected::Present => 0,
    }
}
