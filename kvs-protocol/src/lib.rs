//! Defines the protocol and the formats that the server, the client and the operator share. This crate does not depend
//! on the engine or on Kubernetes.
//!
//! * [`names`]: the names of options in flags, YAML files, the custom resource and log lines.
//! * [`config`]: the server's configuration file, which the operator writes and the server reads.
//! * [`Request`] and [`Response`]: one line of JSON each. [`ErrorCode`] lists the machine-readable error codes.
//! * [`watch`]: the request that streams changes, and its responses.
//! * [`BatchInput`]: a batch of changes that a command reads from standard input.
//! * [`resp`]: the same requests and responses in the protocol of Redis.
//! * [`monitor`]: the lines of the command `MONITOR`.
//! * [`certificate`]: the validity of a certificate.
//! * [`text_file`]: the encodings of certificates, tokens and the configuration file.
//! * [`metric`]: the description of an exported metric; the server and the operator each have a catalogue.
//! * [`termination`]: the line that a server writes before it exits with an error.
//! * [`backup_record`]: the checksums and the report of a completed backup.
//! * [`version`]: the version of a program and its commit.
//! * [`release`]: the oldest release of the server that the client and the operator work with.
//! * [`limits`] and [`FrameBuffer`]: lines of limited length.
//! * [`Client`]: requests and responses over any stream. With the feature `tls`, `ConnectOptions` performs the TLS
//!   handshake and authenticates first.
//!
//! PROTOCOL.md at the top of the repository has examples of the whole protocol. Tests run these examples against the
//! server.

pub mod archive;
pub mod backup_record;
pub mod certificate;
pub mod channels;
mod client;
pub mod compact;
pub mod config;
#[cfg(feature = "tls")]
mod connect;
#[cfg(feature = "tls")]
pub mod crypto;
#[cfg(feature = "tls")]
pub mod digest;
mod error_code;
pub mod events;
pub mod forwarded;
mod frame;
pub mod group_view;
pub mod hand_over;
mod id;
pub mod kubernetes;
pub mod limits;
pub mod link;
pub mod metric;
pub mod monitor;
pub mod name_service;
pub mod names;
mod pattern;
pub mod queues;
pub mod refusal;
pub mod release;
mod request;
pub mod resp;
mod response;
pub mod rules;
pub mod secrets;
pub mod send_queue;
pub mod shards;
pub mod slow;
pub mod status;
pub mod termination;
mod text;
pub mod text_file;
#[cfg(feature = "tls")]
pub mod token_file;
pub mod version;
pub mod watch;
pub mod yaml;

pub use client::{Client, ClientError, RequestSender, ResponseReceiver};
#[cfg(feature = "tls")]
pub use connect::{ClientTls, ConnectOptions, Stream, TlsError};
pub use error_code::ErrorCode;
pub use frame::{FrameBuffer, FrameTooLarge};
pub use id::RequestId;
pub use request::{Action, BatchInput, Change, Condition, Expected, Expiry, Request, Token, Update, Verb, VerbName};
pub use response::{Answer, BackupEnd, BackupPart, Entry, Info, LOADS_SECTION, Page, Response, TimeLeft, WireError};
pub use text::{without_byte_order_mark, write_field as write_bytes_field};
