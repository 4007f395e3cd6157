//! Encodes a [`Value`] in RESP2 or RESP3.
//!
//! A reply is encoded where its command runs, and travels as the [`Outcome`] of the engine. So the engine, the members
//! of a group and the server's memory limits handle only bytes.

use kvs_engine::Outcome;
use kvs_protocol::resp::Version;
use kvs_protocol::resp::write::{write_array, write_bulk, write_map, write_set};

use crate::doubles::show_double;
use crate::result::CommandResult;
use crate::value::{Blocked, Failure, Result, Value};
use crate::wait::Wait;

/// Room for an integer, or for the length and the line ends of a string.
const FRAMING_BYTES: usize = 24;

/// The outcome that carries the result of a command.
#[must_use]
pub fn to_outcome(result: Result<Value>, version: Version) -> Outcome {
    encode_result(result, version).into()
}

#[inline]
pub(crate) fn encode_result(result: Result<Value>, version: Version) -> CommandResult {
    let encode = |value: &Value| {
        let mut reply =
            Vec::with_capacity(FRAMING_BYTES + if let Value::Bytes(bytes) = value { bytes.len() } else { 0 });
        write_value(&mut reply, value, version);
        reply
    };
    match result {
        Ok(Value::Error(failure)) | Err(failure) => CommandResult::Failed(failure),
        Ok(Value::Blocked(blocked)) => {
            let Blocked { keys, timeout, otherwise: _, retry_with, wakes_all } = *blocked;
            let (otherwise, retry_with) = (encode(&Value::NilArray), retry_with.unwrap_or_default());
            CommandResult::Blocked { wait: Wait { keys, timeout, otherwise, retry_with, wakes_all }, is_yield: false }
        }
        Ok(value) => CommandResult::Reply(encode(&value)),
    }
}

/// The lines of an encoded reply with their line ends, without the contents of its bulk strings.
pub(crate) fn lines(mut reply: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let end = reply.iter().position(|byte| *byte == b'\n')?;
        let (line, after) = reply.split_at(end + 1);
        let length = line.strip_prefix(b"$").and_then(|digits| str::from_utf8(digits).ok()?.trim_end().parse().ok());
        reply = after.get(length.map_or(0, |length: usize| length + 2)..).unwrap_or_default();
        Some(line)
    })
}

/// Writes an integer without `std::fmt`, which takes four times as long.
pub(crate) fn write_integer(out: &mut Vec<u8>, number: i64) {
    out.push(b':');
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
    out.extend_from_slice(b"\r\n");
}

pub(crate) fn write_value(out: &mut Vec<u8>, value: &Value, version: Version) {
    let is_resp3 = version == Version::Three;
    match value {
        Value::NilArray if !is_resp3 => out.extend_from_slice(b"*-1\r\n"),
        Value::Nil | Value::NilArray => version.write_null(out),
        Value::Status(text) => write_line(out, b'+', text),
        Value::Error(failure) => write_failure(out, failure),
        Value::Integer(number) => write_integer(out, *number),
        Value::Bytes(bytes) => write_bulk(out, bytes),
        Value::Array(items) | Value::Set(items) => {
            let write_header = if is_resp3 && matches!(value, Value::Set(_)) { write_set } else { write_array };
            write_header(out, items.len());
            items.iter().for_each(|item| write_value(out, item, version));
        }
        Value::Pairs(pairs) | Value::ByKey(pairs) if is_resp3 == matches!(value, Value::Pairs(_)) => {
            write_array(out, pairs.len());
            for (first, second) in pairs {
                write_array(out, 2);
                [first, second].into_iter().for_each(|item| write_value(out, item, version));
            }
        }
        Value::Map(pairs) | Value::Pairs(pairs) | Value::ByKey(pairs) => {
            match is_resp3 {
                true => write_map(out, pairs.len()),
                false => write_array(out, 2 * pairs.len()),
            }
            pairs.iter().flat_map(|(name, value)| [name, value]).for_each(|item| write_value(out, item, version));
        }
        Value::Blocked(blocked) => write_value(out, &blocked.otherwise, version),
        Value::Double(number) if is_resp3 => show_double(*number, |text| write_line(out, b',', text)),
        Value::Double(number) => show_double(*number, |text| write_bulk(out, text.as_bytes())),
        Value::Bool(truth) if is_resp3 => write_line(out, b'#', if *truth { "t" } else { "f" }),
        Value::Bool(truth) => write_integer(out, i64::from(*truth)),
        Value::BigNumber(digits) if is_resp3 => write_line(out, b'(', digits),
        Value::BigNumber(digits) => write_bulk(out, digits.as_bytes()),
        Value::Verbatim(format, text) if is_resp3 => {
            let start = out.len();
            write_bulk(out, &[&format[..], b":", text].concat());
            out[start] = b'=';
        }
        Value::Verbatim(_, text) => write_bulk(out, text),
    }
}

pub(crate) fn write_failure(out: &mut Vec<u8>, failure: &Failure) {
    write_line(out, b'-', &failure.text);
}

/// Writes a type byte and a text, in which blanks replace the control characters.
fn write_line(out: &mut Vec<u8>, kind: u8, text: &str) {
    out.push(kind);
    out.extend(text.bytes().map(|byte| if byte.is_ascii_control() { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}
