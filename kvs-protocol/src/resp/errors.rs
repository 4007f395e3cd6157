//! Encodes errors: `-ERR ..`. Redis clients evaluate the first word.

use super::scripts::NO_SCRIPT;
use crate::error_code::ErrorCode;
use crate::response::WireError;

/// The error for a write command of a read-only client, which is the only cause of `forbidden`. The JSON message would
/// name the verb, such as `take`, instead of the command GETDEL.
pub(super) const NO_PERMISSION: &str =
    "the role `read` does not permit this command; use a token with the role `write`";

/// The error of Redis 7 for a password if none is configured. Clients compare the exact text: redis-py treats it like a
/// wrong password, and ioredis continues.
pub(super) const NO_PASSWORD: &str = "AUTH <password> called without any password configured for the default user. Are \
                                      you sure your configuration is correct?";

/// Writes the error for a command that contains a token. Redis has separate errors for a wrong and a missing password.
pub(super) fn write_auth_error(out: &mut Vec<u8>, error: &WireError) {
    match error.code {
        ErrorCode::Unauthenticated => {
            write_error_line(out, "WRONGPASS", "invalid username-password pair or user is disabled.")
        }
        ErrorCode::InvalidRequest => write_error_line(out, "ERR", NO_PASSWORD),
        _ => write_error(out, error),
    }
}

/// Writes an error, beginning with the RESP word for its code.
pub(super) fn write_error(out: &mut Vec<u8>, WireError { code, message }: &WireError) {
    let word = match code {
        // The wording of Redis, because our own message contains advice for JSON clients.
        ErrorCode::Unauthenticated => return write_error_line(out, "NOAUTH", "Authentication required."),
        ErrorCode::Forbidden => return write_error_line(out, "NOPERM", NO_PERMISSION),
        ErrorCode::Busy => "BUSY",
        ErrorCode::NoSpace | ErrorCode::Poisoned => "MISCONF",
        // Redis clients retry after this error.
        ErrorCode::NoLeader => "LOADING",
        // Only HELLO can request something unsupported: a version of the protocol.
        ErrorCode::NotSupported => "NOPROTO",
        // After this error, clients send the text of the script.
        ErrorCode::UnknownVerb if message == NO_SCRIPT => "NOSCRIPT",
        _ => "ERR",
    };
    write_error_line(out, word, message);
}

/// Writes `-WORD message` in one line. Redis clients evaluate the word.
pub(super) fn write_error_line(out: &mut Vec<u8>, word: &str, message: &str) {
    out.push(b'-');
    out.extend_from_slice(word.as_bytes());
    out.push(b' ');
    out.extend(message.bytes().map(|byte| if byte.is_ascii_control() { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}
