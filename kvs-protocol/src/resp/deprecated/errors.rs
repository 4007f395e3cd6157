//! Encodes errors as RESP lines such as `-ERR message`. Redis clients identify an error by its first word.

use super::scripts::NO_SCRIPT;
use crate::error_code::ErrorCode;
use crate::response::WireError;

/// The message for `forbidden`, which occurs only if a read-only client sends a write command. The JSON message is not
/// used, because it would name the verb (such as `take`) instead of the command (GETDEL).
pub(super) const NO_PERMISSION: &str =
    "the role `read` does not permit this command; use a token with the role `write`";

/// The error that Redis 7 returns if a client sends a password but none is configured. The text must match exactly,
/// because redis-py and ioredis recognize the error by its text.
pub(super) const NO_PASSWORD: &str = "AUTH <password> called without any password configured for the default user. Are \
                                      you sure your configuration is correct?";

/// Writes the error for a failed command that carried a token, such as AUTH. A refused token gets `WRONGPASS` instead
/// of `NOAUTH`, as in Redis.
pub(super) fn write_auth_error(out: &mut Vec<u8>, error: &WireError) {
    match error.code {
        ErrorCode::Unauthenticated => {
            write_error_line(out, "WRONGPASS", "invalid username-password pair or user is disabled.")
        }
        ErrorCode::InvalidRequest => write_error_line(out, "ERR", NO_PASSWORD),
        _ => write_error(out, error),
    }
}

/// Writes an error, starting with the Redis error prefix for its code, such as `ERR` or `NOAUTH`.
pub(super) fn write_error(out: &mut Vec<u8>, WireError { code, message }: &WireError) {
    let word = match code {
        // Use Redis's wording, because the original message contains advice for JSON clients.
        ErrorCode::Unauthenticated => return write_error_line(out, "NOAUTH", "Authentication required."),
        ErrorCode::Forbidden => return write_error_line(out, "NOPERM", NO_PERMISSION),
        ErrorCode::Busy => "BUSY",
        ErrorCode::NoSpace | ErrorCode::Poisoned => "MISCONF",
        // Use `LOADING`, because Redis clients retry after that error.
        ErrorCode::NoLeader => "LOADING",
        // This code occurs only if HELLO requests an unsupported protocol version.
        ErrorCode::NotSupported => "NOPROTO",
        // `NOSCRIPT` makes clients send the script's full text.
        ErrorCode::UnknownVerb if message == NO_SCRIPT => "NOSCRIPT",
        _ => "ERR",
    };
    write_error_line(out, word, message);
}

/// Writes `-WORD message` in one line. Redis clients identify the error by `WORD`.
pub(super) fn write_error_line(out: &mut Vec<u8>, word: &str, message: &str) {
    out.push(b'-');
    out.extend_from_slice(word.as_bytes());
    out.push(b' ');
    out.extend(message.bytes().map(|byte| if byte.is_ascii_control() { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}
