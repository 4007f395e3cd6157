//! Converts the errors of the engine for clients.

use kvs_engine::{Error, Measure};
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, WireError};

/// Advice that is appended to the error for a value that is too long.
pub const VALUE_LIMIT_ADVICE: &str = "; the server's setting maxValueBytes sets this limit";

/// Converts an error of the engine for clients.
#[must_use]
pub fn wire_error(error: &Error) -> WireError {
    let mut message = error.to_string();
    message.push_str(match error {
        Error::TooLarge { what: Measure::Value, .. } => VALUE_LIMIT_ADVICE,
        Error::TooLarge { what: Measure::BatchMemory, .. } => "; send it in parts, or raise the server's memory limit",
        _ => "",
    });
    WireError { code: code_of(error), message, refusal: refusal_of(error) }
}

/// The kind of an error that shares its code with others.
const fn refusal_of(error: &Error) -> Option<Refusal> {
    Some(match error {
        Error::Moved { .. } => Refusal::Moved,
        Error::ClusterDown { .. } | Error::SlotArriving => Refusal::ClusterDown,
        Error::CrossSlot => Refusal::CrossSlot,
        Error::ReadOnly { .. } => Refusal::ReadOnly,
        Error::WrongType => Refusal::WrongType,
        Error::TooLarge { what: Measure::Batch, .. } => Refusal::TooManyChanges,
        Error::TooManyFiles => Refusal::TooManyFiles,
        Error::MissingFiles => Refusal::MissingFiles,
        _ => return None,
    })
}

/// Maps an error of the engine to the error code that clients receive.
fn code_of(error: &Error) -> ErrorCode {
    match error {
        Error::KeyNotFound => ErrorCode::KeyNotFound,
        Error::TooLarge { .. } => ErrorCode::TooLarge,
        Error::WrongCursor => ErrorCode::InvalidRequest,
        Error::WrongValue { .. }
        | Error::WrongType
        | Error::Moved { .. }
        | Error::ClusterDown { .. }
        | Error::SlotArriving
        | Error::CrossSlot
        | Error::ReadOnly { .. } => ErrorCode::WrongValue,
        Error::NotSupported { .. } => ErrorCode::NotSupported,
        Error::NoSpace | Error::MissingFiles => ErrorCode::NoSpace,
        Error::TooManyFiles | Error::FlushLater { .. } => ErrorCode::Busy,
        Error::NoLeader | Error::Overtaken => ErrorCode::NoLeader,
        Error::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        Error::Closed => ErrorCode::ShuttingDown,
        Error::Poisoned { .. } => ErrorCode::Poisoned,
        Error::Corruption { .. } => ErrorCode::Corruption,
        Error::Locked { .. }
        | Error::WrongFolder { .. }
        | Error::NotALine { .. }
        | Error::NotInLog { .. }
        | Error::Io { .. }
        | Error::Sled(_) => ErrorCode::Internal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The engine does not depend on the protocol, so it writes these messages itself.
    #[test]
    fn clients_recognize_each_refusal_of_the_engine_by_its_message() {
        let too_large = |what| Error::TooLarge { what, bytes: 3, limit_bytes: 2 };
        for (error, expected) in [
            (Error::Moved { slot: 7, address: "here:1".into() }, Some(Refusal::Moved)),
            (Error::ClusterDown { reason: "wait".into() }, Some(Refusal::ClusterDown)),
            (Error::SlotArriving, Some(Refusal::ClusterDown)),
            (Error::CrossSlot, Some(Refusal::CrossSlot)),
            (Error::ReadOnly { reason: "moved".into() }, Some(Refusal::ReadOnly)),
            (Error::WrongType, Some(Refusal::WrongType)),
            (Error::TooManyFiles, Some(Refusal::TooManyFiles)),
            (Error::MissingFiles, Some(Refusal::MissingFiles)),
            (too_large(Measure::Batch), Some(Refusal::TooManyChanges)),
            (too_large(Measure::Value), None),
        ] {
            let WireError { message, refusal, .. } = wire_error(&error);
            assert_eq!((refusal, Refusal::of(&message)), (expected, expected), "{message}");
        }
    }
}
