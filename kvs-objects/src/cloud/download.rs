//! `Download`: reads an object as a stream. If the connection breaks, `object_store` requests the rest.

use std::collections::VecDeque;
use std::io::{self, Read};

use futures::stream::{BoxStream, Fuse};
use futures::{StreamExt as _, TryStreamExt as _};
use hyper::body::Bytes;
use object_store::GetResult;

use super::failure::to_io;
use super::service::block_on;

/// How much is received at once, in bytes. Each wait starts a thread, so it should cover many packets.
const BUFFER_BYTES: usize = 1024 * 1024;

/// The content of an object.
pub(super) struct Download {
    chunks: Fuse<BoxStream<'static, object_store::Result<Bytes>>>,
    buffer: VecDeque<u8>,
}

impl Download {
    pub(super) fn new(object: GetResult) -> Self {
        Self { chunks: object.into_stream().fuse(), buffer: VecDeque::new() }
    }

    async fn fill(&mut self) -> io::Result<()> {
        while self.buffer.len() < BUFFER_BYTES
            && let Some(chunk) = self.chunks.try_next().await.map_err(to_io)?
        {
            self.buffer.extend(&chunk[..]);
        }
        Ok(())
    }
}

impl Read for Download {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.buffer.is_empty() {
            block_on(self.fill())?;
        }
        self.buffer.read(into)
    }
}
