//! Connects to a pod in one of two ways: with a stream through the Kubernetes API, or with a `kubectl port-forward`
//! process that listens on a local port.

use std::net::SocketAddr;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::failure::Failure;
use crate::namespace::Namespace;
use crate::process::Background;

/// The time limit for opening a stream to a pod.
const OPEN_LIMIT: Duration = Duration::from_secs(20);

/// A stream for reading and writing.
pub trait Duplex: AsyncRead + AsyncWrite + Unpin {}
impl<S: AsyncRead + AsyncWrite + Unpin> Duplex for S {}

/// A stream to a pod.
pub type Stream = Box<dyn Duplex>;
/// A KVS client that uses a stream to a pod.
pub type KvsClient = kvs_protocol::Client<Stream>;

/// Opens a stream to a port of a pod.
///
/// # Errors
/// If the API server refuses or does not respond in time. A pod that has just died causes no error here: its stream
/// ends or stays silent. Callers must therefore set a time limit for reads.
pub async fn open(pods: &Api<Pod>, pod: &str, port: u16) -> Result<Stream, Failure> {
    let operation = || format!("forwarding port {port} of pod {pod}");
    let Ok(forwarder) = timeout(OPEN_LIMIT, pods.portforward(pod, &[port])).await else {
        return Err(Failure::Unexpected(format!("{}: no response within {} s", operation(), OPEN_LIMIT.as_secs())));
    };
    let mut forwarder = forwarder.map_err(Failure::kubernetes(operation()))?;
    let stream = forwarder.take_stream(port);
    let stream = stream.ok_or_else(|| Failure::Unexpected(format!("{}: the forwarder has no stream", operation())))?;
    Ok(Box::new(stream))
}

/// A running `kubectl port-forward`. Dropping this value stops it.
pub struct PortForward {
    /// The local address.
    pub address: SocketAddr,
    /// Held so that kubectl is killed on drop.
    _kubectl: Background,
}

impl PortForward {
    /// Forwards a free local port to a port of a Service or pod, such as `service/orders`.
    ///
    /// # Errors
    /// If kubectl does not start.
    pub async fn start(namespace: &Namespace, target: &str, port: u16) -> Result<Self, Failure> {
        let ports = format!(":{port}");
        let kubectl = namespace.kubectl(["port-forward", "--address", "127.0.0.1", target, &ports]);
        let mut kubectl = kubectl.limit(OPEN_LIMIT).start()?;
        let line = kubectl.next_line().await?;
        let address = line.split_whitespace().find_map(|word| word.parse().ok());
        let address =
            address.ok_or_else(|| Failure::Unexpected(format!("kubectl port-forward printed no address: {line}")))?;
        Ok(Self { address, _kubectl: kubectl })
    }
}
