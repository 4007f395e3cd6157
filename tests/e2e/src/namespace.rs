//! `Namespace`: creates and deletes the namespace of a test, and runs kubectl in it. The namespace admits only pods
//! that satisfy the Pod Security Standard `restricted`.

use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};

use k8s_openapi::api::core::v1::Namespace as NamespaceObject;
use kube::Api;
use kube::api::{DeleteParams, ObjectMeta, PostParams};

use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::process::Program;

pub use crate::names::TEST_NAMESPACE_LABEL;

/// The maximum length of a namespace's name, in bytes.
const MAX_NAME_BYTES: usize = 63;

/// A namespace and its cluster.
#[derive(Clone)]
pub struct Namespace {
    /// The cluster.
    pub cluster: Rc<Cluster>,
    /// The name of the namespace.
    pub name: String,
}

impl Namespace {
    /// Creates a namespace `<run>-<number>-<purpose>`. The number makes the name unique, because the namespaces of a
    /// test's first attempt may still exist during the second.
    ///
    /// # Errors
    /// If the API server refuses.
    pub async fn unique(cluster: Rc<Cluster>, purpose: &str) -> Result<Self, Failure> {
        let name = unique_name(&cluster.run, purpose);
        Self::create(cluster, name).await
    }

    /// Creates a namespace.
    ///
    /// # Errors
    /// If the API server refuses.
    pub async fn create(cluster: Rc<Cluster>, name: String) -> Result<Self, Failure> {
        let labels = [(TEST_NAMESPACE_LABEL, "true"), ("pod-security.kubernetes.io/enforce", "restricted")];
        let object = NamespaceObject {
            metadata: ObjectMeta {
                name: Some(name.clone()),
                labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
                ..ObjectMeta::default()
            },
            ..NamespaceObject::default()
        };
        let namespaces = Api::<NamespaceObject>::all(cluster.client.clone());
        let created = namespaces.create(&PostParams::default(), &object).await;
        created.map_err(Failure::kubernetes(format!("creating namespace {name}")))?;
        Ok(Self { cluster, name })
    }

    /// Starts to delete the namespace with its contents. [`Cluster::purge`] waits until the deletion is complete.
    ///
    /// # Errors
    /// If the API server refuses.
    pub async fn delete(&self) -> Result<(), Failure> {
        let namespaces = Api::<NamespaceObject>::all(self.cluster.client.clone());
        let deleted = namespaces.delete(&self.name, &DeleteParams::default()).await;
        deleted.map(drop).map_err(Failure::kubernetes(format!("deleting namespace {}", self.name)))
    }

    /// kubectl for this namespace.
    #[must_use]
    pub fn kubectl<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Program {
        self.cluster.kubectl(&self.name).args(arguments)
    }

    /// Applies the text of a manifest, as `kubectl apply -f -` does.
    ///
    /// # Errors
    /// If kubectl fails. The error contains its output.
    pub async fn apply(&self, manifest: impl Into<String>) -> Result<(), Failure> {
        self.kubectl(["apply", "--filename", "-"]).input(manifest.into()).succeed().await.map(drop)
    }
}

fn unique_name(run: &str, purpose: &str) -> String {
    static NEXT: AtomicU32 = AtomicU32::new(1);
    let mut name = format!("{run}-{}-{}", NEXT.fetch_add(1, Ordering::Relaxed), purpose.replace('_', "-"));
    name.truncate(MAX_NAME_BYTES);
    name.trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_attempt_gets_another_namespace() {
        let purpose = "a_long_name_".repeat(10);
        let [first, second] = [(); 2].map(|()| unique_name("e2e-1", &purpose));
        assert_ne!(first, second);
        assert!(second.len() <= MAX_NAME_BYTES && !second.ends_with('-'), "{second}");
    }
}
