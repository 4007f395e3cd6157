//! Connects to a KvsStore in a Kubernetes cluster through a forwarded port of one of its pods.
//!
//! Invariants: the cluster is not changed, and no local port is opened: the forwarded port of the pod is used directly
//! as a stream. Each new connection looks up the store and its pod again, so the death of a pod breaks only the current
//! connection.

#[cfg(feature = "kubernetes")]
mod connect;
#[cfg(feature = "kubernetes")]
pub(crate) mod secrets;

use std::io::IsTerminal as _;
use std::time::Duration;

#[cfg(feature = "kubernetes")]
use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::error::Error;
use crate::kubernetes::{ClusterAccess, StoreName};
use crate::output::print_info;
use crate::security::Security;

/// A store and the access to its cluster.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) name: StoreName,
    access: ClusterAccess,
    security: Security,
    /// The client for the API server; `None` until the first connection is opened.
    #[cfg(feature = "kubernetes")]
    cluster: Option<Cluster>,
    /// The last printed reason for waiting, so that each reason is printed once.
    last_reason: Option<String>,
}

impl Store {
    pub(crate) fn new(name: StoreName, access: ClusterAccess, security: Security) -> Self {
        Self {
            name,
            access,
            security,
            #[cfg(feature = "kubernetes")]
            cluster: None,
            last_reason: None,
        }
    }

    /// Connects to the store's ready pod through a forwarded port. On a terminal, prints why the command has to wait.
    /// Without a terminal, the reason is part of the error after the time limit.
    pub(crate) async fn connect(&mut self, limit: Duration) -> Result<Connection, Error> {
        let result = self.try_connect(limit).await;
        if let Err(Error::Cluster(error)) = &result
            && error.is_interruption()
            && std::io::stderr().is_terminal()
            && self.last_reason != Some(error.to_string())
        {
            self.last_reason = Some(error.to_string());
            print_info(&format!("waiting: {error}"));
        }
        result
    }

    #[cfg(feature = "kubernetes")]
    async fn try_connect(&mut self, limit: Duration) -> Result<Connection, Error> {
        let cluster = match &self.cluster {
            Some(cluster) => cluster,
            None => {
                let namespace = Some(self.name.namespace.clone());
                self.cluster.insert(Cluster::connect(&self.access, namespace, limit).await?)
            }
        };
        connect::connect(cluster, &self.name, &self.security).await
    }

    #[cfg(not(feature = "kubernetes"))]
    async fn try_connect(&mut self, _: Duration) -> Result<Connection, Error> {
        Err(crate::kubernetes::ClusterError::NotBuilt.into())
    }
}
