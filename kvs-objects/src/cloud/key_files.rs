//! Reads the keys of S3 from files for each request, so that a running program uses rotated keys.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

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
