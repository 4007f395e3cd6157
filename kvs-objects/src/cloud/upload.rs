//! `Uploader`: streams objects of unknown size into a bucket. An object of up to [`PART_BYTES`] takes one request, and
//! a larger one a multipart upload.
//!
//! Invariant: the data in memory is at most one part for each of [`MAX_REQUESTS`], and the part that is being filled.

use std::io;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt as _, PutPayloadMut};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::failure::to_io;
use super::service::{Service, block_on, path_of};
use crate::bucket::Upload;

/// The size of a part, in bytes. A usual segment of 8 MiB fits into one part. The largest segment, 1 GiB, needs 103 of
/// the 10,000 parts that S3 allows for an object.
const PART_BYTES: usize = 10 * 1024 * 1024;
/// The unit in which a part's memory is allocated, in bytes.
const BLOCK_BYTES: usize = 256 * 1024;
/// The maximum number of concurrent requests. Several requests hide the latency of a distant service.
const MAX_REQUESTS: usize = 4;
/// The time limit for cleaning up. It is short, because the service has often just failed.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);

/// An upload of several objects.
pub(super) struct Uploader {
    service: Service,
    /// All objects that were begun.
    paths: Vec<Path>,
    /// The object that is being written.
    current: Option<Path>,
    /// The data of the current object that has not been sent yet.
    part: PutPayloadMut,
    /// Exists once the current object has exceeded one part.
    multipart: Option<Box<dyn MultipartUpload>>,
    requests: JoinSet<object_store::Result<()>>,
}

impl Uploader {
    pub(super) fn new(service: Service) -> Self {
        Self {
            service,
            paths: Vec::new(),
            current: None,
            part: empty_part(),
            multipart: None,
            requests: JoinSet::new(),
        }
    }

    /// Waits until at most `count` requests are running.
    async fn wait_for(&mut self, count: usize) -> io::Result<()> {
        while self.requests.len() > count
            && let Some(result) = self.requests.join_next().await
        {
            result?.map_err(to_io)?;
        }
        Ok(())
    }

    /// Sends the buffered data as the next part of a multipart upload.
    async fn send_part(&mut self, path: &Path) -> io::Result<()> {
        self.wait_for(MAX_REQUESTS - 1).await?;
        let multipart = match &mut self.multipart {
            Some(multipart) => multipart,
            none => none.insert(self.service.store().put_multipart(path).await.map_err(to_io)?),
        };
        self.requests.spawn(multipart.put_part(mem::replace(&mut self.part, empty_part()).freeze()));
        Ok(())
    }

    async fn end_object(&mut self) -> io::Result<()> {
        let Some(path) = self.current.take() else { return Ok(()) };
        if self.multipart.is_none() {
            self.wait_for(MAX_REQUESTS - 1).await?;
            let (store, data) = (Arc::clone(self.service.store()), mem::replace(&mut self.part, empty_part()));
            self.requests.spawn(async move { store.put(&path, data.freeze()).await.map(drop) });
            return Ok(());
        }
        self.send_part(&path).await?;
        self.wait_for(0).await?;
        if let Some(multipart) = &mut self.multipart {
            multipart.complete().await.map_err(to_io)?;
        }
        self.multipart = None;
        Ok(())
    }

    async fn clean_up(&mut self) -> io::Result<()> {
        // Let the requests end, because a cancelled request could store its object after the deletion.
        while self.requests.join_next().await.is_some() {}
        let aborted = match self.multipart.take() {
            Some(mut multipart) => multipart.abort().await,
            None => Ok(()),
        };
        self.service.delete_all(mem::take(&mut self.paths)).await.and(aborted).map_err(to_io)
    }
}

impl Upload for Uploader {
    fn begin(&mut self, key: &str) -> io::Result<()> {
        block_on(self.end_object())?;
        let path = path_of(key)?;
        self.paths.push(path.clone());
        self.current = Some(path);
        Ok(())
    }

    fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            if self.part.content_length() == PART_BYTES {
                let path = self.current.clone().ok_or(io::ErrorKind::InvalidInput)?;
                block_on(self.send_part(&path))?;
            }
            // Some services require that all parts except the last have the same size.
            let (now, later) = bytes.split_at(bytes.len().min(PART_BYTES - self.part.content_length()));
            self.part.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    fn finish(&mut self) -> io::Result<()> {
        block_on(async {
            self.end_object().await?;
            self.wait_for(0).await
        })
    }

    fn abort(&mut self) -> io::Result<()> {
        block_on(async { timeout(ABORT_TIMEOUT, self.clean_up()).await? })
    }
}

fn empty_part() -> PutPayloadMut {
    PutPayloadMut::new().with_block_size(BLOCK_BYTES)
}
