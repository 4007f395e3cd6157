//! Defines `Value`, the reply of a command, and `Failure`, its error.

use std::borrow::Cow;

use kvs_protocol::ErrorCode;

/// The reply of a command, in the shapes of RESP3. RESP2 has a simpler shape for each.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A missing value.
    Nil,
    /// A missing array. Only RESP2 distinguishes it from [`Nil`](Self::Nil).
    NilArray,
    /// A short text, such as `OK`.
    Status(Cow<'static, str>),
    /// An error, as a whole reply or as an element.
    Error(Failure),
    /// A whole number.
    Integer(i64),
    /// A string of any bytes.
    Bytes(Vec<u8>),
    /// A list.
    Array(Vec<Value>),
    /// Pairs of a name and a value.
    Map(Vec<(Value, Value)>),
    /// A list without an order.
    Set(Vec<Value>),
    /// A floating-point number.
    Double(f64),
    /// True or false.
    Bool(bool),
    /// The digits of a whole number of any size.
    BigNumber(String),
    /// A text for a user, with its format, such as `txt`.
    Verbatim([u8; 3], Vec<u8>),
}

/// The error of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The kind of the error, for the metrics and the log.
    pub code: ErrorCode,
    /// The text that the client receives. Clients identify the error by its first word, such as `ERR`.
    pub text: String,
}

impl Failure {
    /// An error in the client's request. `text` includes the first word.
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { code: ErrorCode::InvalidRequest, text: text.into() }
    }

    /// The error for an exceeded limit. The text begins with `ERR`, followed by `message`.
    pub(crate) fn too_large(message: impl std::fmt::Display) -> Self {
        Self { code: ErrorCode::TooLarge, text: format!("ERR {message}") }
    }
}
