//! Reads the keys of a bucket from files for each request, so that a running program uses rotated keys.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::{BoxFuture, ready};
use object_store::aws::AwsCredential;
use object_store::{CredentialProvider, Error};

/// The environment variable that names the directory.
pub(super) const VARIABLE: &str = "KVS_BUCKET_KEYS_DIR";

/// A directory with a file for each key, as Kubernetes mounts a Secret. The files have the names of the variables.
#[derive(Debug)]
pub(super) struct KeyFiles(pub(super) PathBuf);

impl KeyFiles {
    fn read_all(&self) -> io::Result<AwsCredential> {
        let token = match self.read("AWS_SESSION_TOKEN") {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            token => Some(token?).filter(|token| !token.is_empty()),
        };
        Ok(AwsCredential {
            key_id: self.read("AWS_ACCESS_KEY_ID")?,
            secret_key: self.read("AWS_SECRET_ACCESS_KEY")?,
            token,
        })
    }

    fn read(&self, name: &str) -> io::Result<String> {
        let path = self.0.join(name);
        // `object_store` panics on a value that is invalid in a header.
        let key = std::fs::read_to_string(&path).and_then(|text| match text.trim() {
            key if key.contains(char::is_control) => Err(io::Error::other("it must have one line of text")),
            key => Ok(key.to_owned()),
        });
        key.map_err(|error| io::Error::new(error.kind(), format!("cannot read {}: {error}", path.display())))
    }
}

impl CredentialProvider for KeyFiles {
    type Credential = AwsCredential;

    fn get_credential<'a, 'future>(&'a self) -> BoxFuture<'future, Result<Arc<AwsCredential>, Error>>
    where
        'a: 'future,
    {
        Box::pin(ready(
            self.read_all().map(Arc::new).map_err(|error| Error::Generic { store: "S3", source: error.into() }),
        ))
    }
}

type Credentials<C> = Arc<dyn CredentialProvider<Credential = C>>;
type Parse<C> = dyn Fn(&str) -> Result<Credentials<C>, Error> + Send + Sync;

/// The only key of Azure or Google, in a file of such a directory.
pub(super) struct KeyFile<C> {
    path: PathBuf,
    parse: Box<Parse<C>>,
    /// The last key with its credentials, which cache their token. No I/O happens under this lock.
    last: Mutex<Option<(String, Credentials<C>)>>,
}

impl<C> KeyFile<C> {
    pub(super) fn new(
        path: PathBuf,
        parse: impl Fn(&str) -> Result<Credentials<C>, Error> + Send + Sync + 'static,
    ) -> Self {
        Self { path, parse: Box::new(parse), last: Mutex::default() }
    }

    fn read(&self) -> Result<Credentials<C>, String> {
        let path = self.path.display();
        let key = std::fs::read_to_string(&self.path).map_err(|error| format!("cannot read {path}: {error}"))?;
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let credentials = match last.take() {
            Some((known, credentials)) if known == key => credentials,
            // The error of the parser can quote the key.
            _ => (self.parse)(key.trim()).map_err(|_| format!("{path} is invalid"))?,
        };
        *last = Some((key, Arc::clone(&credentials)));
        Ok(credentials)
    }
}

impl<C> fmt::Debug for KeyFile<C> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(formatter)
    }
}

impl<C> CredentialProvider for KeyFile<C> {
    type Credential = C;

    fn get_credential<'a, 'future>(&'a self) -> BoxFuture<'future, Result<Arc<C>, Error>>
    where
        'a: 'future,
        Self: 'future,
    {
        let credentials = self.read().map_err(|cause| Error::Generic { store: "bucket", source: cause.into() });
        Box::pin(async move { credentials?.get_credential().await })
    }
}
