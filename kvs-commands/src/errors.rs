//! Converts the errors of the engine for clients.

use kvs_engine::lanes::OVERTAKEN;
use kvs_engine::{Error, MemoryBudget};
use kvs_protocol::{ErrorCode, WireError};

/// Advice that is appended to the error for a value that is too long.
pub const VALUE_LIMIT_ADVICE: &str = "; the server's setting maxValueBytes sets this limit";

/// Converts an error of the engine for clients.
#[must_use]
pub fn wire_error(error: &Error) -> WireError {
    let mut message = error.to_string();
    message.push_str(match error {
        Error::TooLarge { what: "value", .. } => VALUE_LIMIT_ADVICE,
        Error::TooLarge { what: MemoryBudget::NAME, .. } => "; send it in parts, or raise the server's memory limit",
        _ => "",
    });
    WireError::new(code_of(error), message)
}

/// Maps an error of the engine to the error code that clients receive.
fn code_of(error: &Error) -> ErrorCode {
    match error {
        Error::KeyNotFound => ErrorCode::KeyNotFound,
        Error::TooLarge { .. } => ErrorCode::TooLarge,
        Error::WrongCursor => ErrorCode::InvalidRequest,
        Error::WrongValue { .. } if *error == OVERTAKEN => ErrorCode::NoLeader,
        Error::WrongValue { .. } => ErrorCode::WrongValue,
        Error::NotSupported { .. } => ErrorCode::NotSupported,
        Error::NoSpace => ErrorCode::NoSpace,
        Error::TooManyFiles => ErrorCode::Busy,
        Error::NoLeader => ErrorCode::NoLeader,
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
    use kvs_engine::WRONG_TYPE;
    use kvs_protocol::refusal::Refusal;

    use super::*;

    /// The engine does not depend on the protocol, so it writes these messages itself.
    #[test]
    fn the_refusals_of_the_engine_are_recognized() {
        let too_large = |what| Error::TooLarge { what, bytes: 3, limit_bytes: 2 };
        let refusal_of = |error| Refusal::of(&wire_error(&error).message);
        assert_eq!(refusal_of(WRONG_TYPE), Some(Refusal::WrongType));
        assert_eq!(refusal_of(too_large("batch")), Some(Refusal::TooManyChanges));
        assert_eq!(refusal_of(too_large("value")), None);
        assert_eq!(Error::TooManyFiles.to_string(), Refusal::TooManyFiles.opening());
    }
}
