//! Puts flushes into the history. The client that flushes first stores *witnesses*: keys with a prefix of their own.
//! Its flush of that prefix counts as the only append to an imagined list. A read of a witness counts as a read of that
//! list, which is empty while the witness exists.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

use kvs_engine::limits::CLEAR_BATCH_KEYS;
use kvs_testing::TIMEOUT;
use kvs_testing::list_append::Key;
use kvs_testing::resp::{Client, ok};

/// The number of the first imagined list. Each list's element is its own number.
pub(super) const FIRST_FLUSH: Key = 1 << 32;
/// A sweep needs several steps for this many keys.
pub(super) const WITNESSES: u64 = CLEAR_BATCH_KEYS as u64 + 1;

pub(super) fn witness(flush: Key, number: u64) -> String {
    format!("w{flush}:{number}")
}

/// Returns whether the witnesses are stored.
pub(super) fn store_witnesses(member: SocketAddr, flush: Key) -> bool {
    let pairs = (0..WITNESSES).flat_map(|number| [witness(flush, number), String::new()]);
    let words: Vec<String> = ["MSET".to_owned()].into_iter().chain(pairs).collect();
    Client::try_connect(member).and_then(|mut client| client.try_ask(&words)) == Some(ok())
}

/// Returns whether the flush was acknowledged.
pub(super) fn flush_witnesses(member: SocketAddr, flush: Key) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect_timeout(&member, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{{\"clear\":{{\"prefix\":\"w{flush}:\"}}}}\n").as_bytes())?;

    let mut response = String::new();
    BufReader::new(stream).read_line(&mut response)?;
    Ok(response == "{\"ok\":null}\n")
}
