//! The names that the tests use in the cluster.

/// The namespace of the operator.
pub const OPERATOR_NAMESPACE: &str = "e2e-operator";
/// The Helm release of the operator, which is also the name of its Deployment and service account.
pub const OPERATOR_RELEASE: &str = "kvs-operator";
/// The name of the CRD of KvsStore.
pub const CRD_NAME: &str = "kvsstores.kvs.aryavarth.io";
/// The label of the tests' namespaces.
pub const TEST_NAMESPACE_LABEL: &str = "kvs.aryavarth.io/e2e";
