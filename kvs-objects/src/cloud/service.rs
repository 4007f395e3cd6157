//! `Service`: the client of one bucket, and the bridge from blocking callers to its async requests.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use object_store::path::Path;
use object_store::{CredentialProvider, Error, ObjectStore};
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::failure::{describe, to_io};
use crate::error::{Cause, ServiceError};

/// The time limit for getting credentials from an identity. It is shorter than the limit of other requests, because
/// most machines have no metadata service.
const CREDENTIALS_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs connections and uploads, also while the caller does other work.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).thread_name("kvs-objects").enable_all().build());

type Authenticate = dyn Fn() -> BoxFuture<'static, Result<(), Error>> + Send + Sync;

/// The client of one bucket.
#[derive(Clone)]
pub(super) struct Service {
    store: Arc<dyn ObjectStore>,
    /// The same bucket with a checksum in each write, and whether the bucket has turned out to need that. Object Lock
    /// requires checksums, and some services refuse them.
    with_checksums: Option<(Arc<dyn ObjectStore>, Arc<AtomicBool>)>,
    /// Whether a failed request may be repeated.
    pub(super) may_retry: bool,
    /// Gets the credentials, which `object_store` caches until they expire.
    authenticate: Arc<Authenticate>,
}

impl Service {
    pub(super) fn new<C: 'static>(
        credentials: Arc<dyn CredentialProvider<Credential = C>>,
        store: impl ObjectStore,
    ) -> Self {
        let authenticate = move || {
            let credentials = Arc::clone(&credentials);
            async move { credentials.get_credential().await.map(drop) }.boxed()
        };
        Self { store: Arc::new(store), with_checksums: None, may_retry: true, authenticate: Arc::new(authenticate) }
    }

    /// Adds the client that sends checksums.
    pub(super) fn or_with_checksums(self, store: impl ObjectStore) -> Self {
        Self { with_checksums: Some((Arc::new(store), Arc::default())), ..self }
    }

    /// Runs a write. If the bucket refuses it for an unknown cause but accepts it with a checksum, all later writes
    /// have one. Each backup begins with such a write.
    pub(super) fn write(&self, write: impl Fn(&Arc<dyn ObjectStore>) -> io::Result<()>) -> io::Result<()> {
        write(self.store()).or_else(|error| match (&self.with_checksums, ServiceError::within(&error)) {
            (Some((store, is_needed)), Some(ServiceError { cause: None, .. })) if write(store).is_ok() => {
                is_needed.store(true, Ordering::Relaxed);
                Ok(())
            }
            _ => Err(error),
        })
    }

    pub(super) fn store(&self) -> &Arc<dyn ObjectStore> {
        self.with_checksums
            .as_ref()
            .filter(|(_, is_needed)| is_needed.load(Ordering::Relaxed))
            .map_or(&self.store, |it| &it.0)
    }

    /// Runs a request. Gets the credentials first, so that a failure of the identity is not reported as a failure of
    /// the bucket.
    pub(super) fn request<T: Send>(&self, request: impl Future<Output = Result<T, Error>> + Send) -> io::Result<T> {
        block_on(async {
            let detail = match timeout(CREDENTIALS_TIMEOUT, (self.authenticate)()).await {
                Ok(Ok(())) => return request.await.map_err(to_io),
                Ok(Err(error)) => format!("no keys are set, and the identity failed: {}", describe(&error).detail),
                Err(_) => format!("no keys are set, and no identity provided any within {CREDENTIALS_TIMEOUT:?}"),
            };
            Err(io::Error::other(ServiceError { cause: Some(Cause::NoCredentials), detail, status: None }))
        })
    }

    /// Deletes objects. A missing object is not an error.
    pub(super) async fn delete_all(&self, paths: Vec<Path>) -> Result<(), Error> {
        let mut results = self.store.delete_stream(stream::iter(paths.into_iter().map(Ok)).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Waits for `work`. It runs on a thread of its own, because tokio refuses to block a thread of another runtime.
pub(super) fn block_on<T: Send>(work: impl Future<Output = io::Result<T>> + Send) -> io::Result<T> {
    let runtime = RUNTIME.as_ref().map_err(|error| io::Error::other(format!("cannot start a thread: {error}")))?;
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, || runtime.block_on(work))?;
        thread.join().map_err(|_| io::Error::other("the client of the object storage panicked"))?
    })
}

/// Converts a key. Refuses parts such as `..`, which a server could resolve to another object.
pub(super) fn path_of(key: &str) -> io::Result<Path> {
    Path::parse(key).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}
