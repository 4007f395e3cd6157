//! Fuzzes a JSON line, both as a request and as a response. A decoded message must survive a round trip through the
//! encoder and decoder, and error messages must be short.
#![no_main]

use kvs_protocol::{Request, Response};
use libfuzzer_sys::fuzz_target;

/// Maximum length of an error response, in bytes. An error never echoes the input.
const MAX_REFUSAL_BYTES: usize = 1024;

fuzz_target!(|input: &[u8]| {
    let mut written = Vec::new();
    match Request::decode(input) {
        Ok(request) => {
            request.encode(&mut written);
            let line = written.strip_suffix(b"\n").expect("a request ends its line");
            assert!(!line.contains(&b'\n'));
            assert_eq!(Request::decode(line).expect("an encoded request can be decoded"), request);
        }
        Err(refusal) => {
            refusal.encode(&mut written);
            assert!(written.len() <= MAX_REFUSAL_BYTES, "{}", String::from_utf8_lossy(&written));
        }
    }
    if let Ok(response) = Response::decode(input) {
        let mut written = Vec::new();
        response.encode(&mut written);
        let line = written.strip_suffix(b"\n").expect("a response ends its line");
        assert_eq!(Response::decode(line).expect("an encoded response can be decoded"), response);
    }
});
