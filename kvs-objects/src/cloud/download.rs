//! `Download`: reads an object as a stream. If the connection breaks, it requests the rest. `object_store` does that
//! only in the first seconds of a request.

use std::collections::VecDeque;
use std::io::{self, Read};

use futures::stream::{BoxStream, Fuse};
use futures::{StreamExt as _, TryStreamExt as _};
use hyper::body::Bytes;
use object_store::{GetOptions, GetRange, GetResult, ObjectMeta};

use super::failure::to_io;
use super::service::{Service, block_on};

/// How much is received at once, in bytes. Each wait starts a thread, so it should cover many packets.
const BUFFER_BYTES: usize = 1024 * 1024;

/// The content of an object.
pub(super) struct Download {
    service: Service,
    object: ObjectMeta,
    chunks: Fuse<BoxStream<'static, object_store::Result<Bytes>>>,
    buffer: VecDeque<u8>,
    /// The number of received bytes, and that number when the current request began.
    received: u64,
    requested_at: u64,
}

impl Download {
    pub(super) fn new(service: Service, response: GetResult) -> Self {
        let (object, chunks) = (response.meta.clone(), response.into_stream().fuse());
        Self { service, object, chunks, buffer: VecDeque::new(), received: 0, requested_at: 0 }
    }

    async fn fill(&mut self) -> io::Result<()> {
        while self.buffer.len() < BUFFER_BYTES && self.received < self.object.size {
            match self.chunks.try_next().await {
                Ok(None) => break,
                Ok(Some(chunk)) => {
                    self.received += chunk.len() as u64;
                    self.buffer.extend(&chunk[..]);
                }
                // Each request must make progress, so the attempts end.
                Err(_) if self.service.may_retry && self.received > self.requested_at => self.request_rest().await?,
                Err(error) => return Err(to_io(error)),
            }
        }
        Ok(())
    }

    async fn request_rest(&mut self) -> io::Result<()> {
        let range = Some(GetRange::Offset(self.received));
        let options = GetOptions { range, if_match: self.object.e_tag.clone(), ..GetOptions::default() };
        let response = self.service.store().get_opts(&self.object.location, options).await.map_err(to_io)?;
        (self.chunks, self.requested_at) = (response.into_stream().fuse(), self.received);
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
