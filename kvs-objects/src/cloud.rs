//! Implements [`Bucket`] with the crate `object_store`.

mod download;
mod failure;
mod key_files;
mod listing;
mod providers;
mod proxy;
mod service;
#[cfg(test)]
mod tests;
mod transport;
mod upload;

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use futures::TryFutureExt as _;
use object_store::{ObjectMeta, ObjectStoreExt as _, PutMode, PutPayload};

use crate::bucket::{Bucket, Entry, FileInfo, Reader, Upload};
use crate::error::{InvalidLocation, ServiceError};

use download::Download;
use service::{Service, path_of};
use upload::Uploader;

/// Creates the client of a bucket from the environment variables of its service.
pub(crate) fn connect(scheme: &str, name: &str) -> Result<Arc<dyn Bucket>, InvalidLocation> {
    Ok(Arc::new(providers::service(scheme, name)?))
}

impl Bucket for Service {
    fn list(&self, key: &str) -> io::Result<Vec<Entry>> {
        let path = path_of(key)?;
        let listed = self.request(self.store().list_with_delimiter(Some(&path)))?;
        let info = |object: &ObjectMeta| FileInfo { bytes: object.size, modified: object.last_modified.into() };
        let files = listed.objects.iter().map(|object| (&object.location, Some(info(object))));
        let entries = files.chain(listed.common_prefixes.iter().map(|prefix| (prefix, None)));
        // Some tools represent a directory by an empty object with the directory's own key.
        let entries = entries.filter(|(found, _)| **found != path);
        Ok(entries.filter_map(|(found, file)| Some(Entry { name: found.filename()?.to_owned(), file })).collect())
    }

    fn open(&self, key: &str) -> io::Result<Reader> {
        let object = self.request(self.store().get(&path_of(key)?))?;
        Ok(Reader { bytes: object.meta.size, content: Box::new(Download::new(self.clone(), object)) })
    }

    fn read_range(&self, key: &str, range: Range<u64>) -> io::Result<Vec<u8>> {
        Ok(self.request(self.store().get_range(&path_of(key)?, range))?.into())
    }

    fn put(&self, key: &str, bytes: Vec<u8>) -> io::Result<()> {
        let (path, payload) = (path_of(key)?, PutPayload::from(bytes));
        self.write(|store| self.request(store.put(&path, payload.clone())).map(drop))
    }

    fn create(&self, key: &str, bytes: Vec<u8>) -> io::Result<()> {
        let path = path_of(key)?;
        let payload = PutPayload::from(bytes);
        // A bucket may refuse the first attempt only for its missing checksum, so both attempts count.
        let refusals = Mutex::new(Vec::new());
        let record = |error: &object_store::Error| {
            refusals.lock().unwrap_or_else(PoisonError::into_inner).push(failure::kind_of_refusal(error));
        };
        let written = self.write(|store| {
            self.request(store.put_opts(&path, payload.clone(), PutMode::Create.into()).inspect_err(record)).map(drop)
        });
        let Err(error) = written else { return Ok(()) };
        let Some(cause) = ServiceError::within(&error).cloned() else { return Err(error) };
        let refusals = refusals.into_inner().unwrap_or_else(PoisonError::into_inner);
        let kind =
            refusals.into_iter().reduce(|first, next| if first == io::ErrorKind::Unsupported { next } else { first });
        Err(io::Error::new(kind.unwrap_or(io::ErrorKind::Other), cause))
    }

    fn delete(&self, keys: &[String]) -> io::Result<()> {
        let paths = keys.iter().map(|key| path_of(key)).collect::<io::Result<_>>()?;
        self.request(self.delete_all(paths))
    }

    fn upload(&self) -> Box<dyn Upload> {
        Box::new(Uploader::new(self.clone()))
    }
}
