//! Fuzzes RESP2 input. The result must not depend on how the bytes are split, and every response must be encodable.
//!
//! The first byte determines how many bytes arrive at a time.
#![no_main]

use kvs_protocol::resp::{Decoder, ProtocolError, Replies, Reply, Step, What};
use kvs_protocol::{Answer, BackupPart, Entry, ErrorCode, Info, Page, TimeLeft, WireError};
use libfuzzer_sys::fuzz_target;

/// The longest command, in bytes.
const LIMIT_BYTES: usize = 2048;

/// Feeds `bytes` to the decoder in pieces of `piece_bytes`. Returns the decoded items and the first error, if any.
fn read(bytes: &[u8], piece_bytes: usize) -> (Vec<What>, Option<ProtocolError>) {
    let (mut decoder, mut arrived, mut found) = (Decoder::new(1), Vec::new(), Vec::new());
    for piece in bytes.chunks(piece_bytes.max(1)) {
        arrived.extend_from_slice(piece);
        loop {
            match decoder.next(&arrived, LIMIT_BYTES) {
                Ok(None) => break,
                Ok(Some(Step { taken_bytes, what })) => {
                    arrived.drain(..taken_bytes);
                    found.push(what);
                }
                Err(error) => return (found, Some(error)),
            }
        }
        assert!(arrived.len() <= LIMIT_BYTES + piece_bytes, "the parser keeps more than the longest command");
    }
    (found, None)
}

/// Encodes every variant of `Answer`, each as the response to one request.
fn encode_responses(reply: &Reply, replies: &mut Replies, out: &mut Vec<u8>) {
    let entry = Entry { key: b"key".to_vec(), value: None, expires_at_ms: None };
    let mut info = Info::default();
    info.sections.entry("server".to_owned()).or_default().insert("uptimeSeconds".to_owned(), 7_u64.into());
    let answers = [
        Answer::Null,
        Answer::Bytes(b"v".to_vec()),
        Answer::Bool(true),
        Answer::Number(7),
        Answer::Expiry(Some(TimeLeft { at_ms: 9_000, left_ms: 1_500 })),
        Answer::All(vec![Err(WireError::new(ErrorCode::KeyNotFound, "Key not found")), Ok(Answer::Number(7))]),
        Answer::Page(Page { entries: vec![entry], cursor: Some("17".to_owned()) }),
        Answer::Info(info),
        Answer::Part(BackupPart::Data(b"v".to_vec())),
    ];
    for answer in answers {
        replies.encode(reply.clone(), Ok(answer), out);
    }
}

fuzz_target!(|input: &[u8]| {
    let Some((&piece, bytes)) = input.split_first() else { return };
    let (found, error) = read(bytes, bytes.len());
    let (split_found, split_error) = read(bytes, usize::from(piece));
    assert_eq!((&found, error), (&split_found, split_error));
    let (mut replies, mut out) = (Replies::default(), Vec::new());
    for what in &found {
        match what {
            What::Nothing => {}
            What::Ask(_, reply) | What::Last(_, reply) => encode_responses(reply, &mut replies, &mut out),
            What::Refuse(WireError { code, message }) | What::Unsupported(_, WireError { code, message }) => {
                assert!(message.len() < 1024, "{message}");
                replies.encode(Reply::Value, Err(WireError::new(*code, message.clone())), &mut out);
            }
        }
    }
});
