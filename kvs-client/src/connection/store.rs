//! Connects to a KvsStore in a Kubernetes cluster through a forwarded port of one of its pods. Reads the KvsStore, its
//! Secrets and its pods from the API server.
//!
//! Invariants: no Kubernetes object is changed. No local port is opened, because the pod's forwarded port is used
//! directly as a stream. Each new connection looks up the store and its pod again, so the death of a pod breaks only
//! the current connection.

#[cfg(feature = "kubernetes")]
mod connect;
#[cfg(feature = "kubernetes")]
pub(crate) mod secrets;

use std::time::Duration;

use crate::cluster::{ClusterAccess, StoreName};
#[cfg(feature = "kubernetes")]
use crate::connection::api_server::Cluster;
use crate::connection::idempotency::Idempotency;
use crate::connection::security::Security;
use crate::connection::stream::Protocol;
use crate::error::Error;

/// A KvsStore, with the settings for reaching its cluster.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) name: StoreName,
    access: ClusterAccess,
    security: Security,
    /// The client for the API server; `None` until the first connection is opened.
    #[cfg(feature = "kubernetes")]
    cluster: Option<Cluster>,
}

impl Store {
    pub(crate) fn new(name: StoreName, access: ClusterAccess, security: Security) -> Self {
        Self {
            name,
            access,
            security,
            #[cfg(feature = "kubernetes")]
            cluster: None,
        }
    }

    /// A store in the namespace of `cluster`.
    #[cfg(feature = "kubernetes")]
    pub(crate) fn in_cluster(cluster: &Cluster, name: &str, security: Security) -> Self {
        let name = StoreName { namespace: cluster.namespace.clone(), name: name.to_owned() };
        Self { name, access: ClusterAccess::default(), security, cluster: Some(cluster.clone()) }
    }

    /// The KvsStore of shard `number`, if this one is shard `own`. Shard 2 of `orders` is `orders-s2`.
    pub(crate) fn sibling(&self, own: u32, number: u32) -> Self {
        let suffix = |number| if number == 0 { String::new() } else { format!("-s{number}") };
        let first = self.name.name.strip_suffix(&suffix(own)).unwrap_or(&self.name.name);
        Self { name: StoreName { name: format!("{first}{}", suffix(number)), ..self.name.clone() }, ..self.clone() }
    }

    /// Connects to a ready pod of the store. `idempotency` describes the request that the caller will send.
    #[cfg(feature = "kubernetes")]
    pub(crate) async fn connect<C: Protocol>(&mut self, limit: Duration, idempotency: Idempotency) -> Result<C, Error> {
        let cluster = match &self.cluster {
            Some(cluster) => cluster,
            None => {
                let namespace = Some(self.name.namespace.clone());
                self.cluster.insert(Cluster::connect(&self.access, namespace, limit).await?)
            }
        };
        connect::connect(cluster, &self.name, &self.security, idempotency).await
    }

    #[cfg(not(feature = "kubernetes"))]
    pub(crate) async fn connect<C: Protocol>(&mut self, _: Duration, _: Idempotency) -> Result<C, Error> {
        Err(crate::cluster::ClusterError::NotBuilt.into())
    }
}
