//! Blocks writes to the API server unless this process is the leader. `WriteFence` wraps the HTTP client of the
//! reconcilers.
//!
//! Invariants: every write of a reconciler goes through the fence. A process that was suspended for a minute therefore
//! writes nothing when it resumes, even before it detects the new leader. When the `WriteDeadline` passes, a write in
//! progress is cancelled. Reads are never blocked.

use std::pin::{Pin, pin};
use std::sync::{Arc, PoisonError, RwLock};
use std::task::{Context, Poll};
use std::time::Instant;

use hyper::{Method, Request};
use kube::client::Body;
use tower::{BoxError, Layer, Service};

/// The time until which this process may write.
#[derive(Debug, Default)]
pub(crate) struct WriteDeadline {
    /// Locked only to read or set the value, never across an await.
    until: RwLock<Option<Instant>>,
}

/// The error for a write that the fence blocked or cancelled.
#[derive(Debug, thiserror::Error)]
#[error("the write was blocked or cancelled, because this process is not the leader")]
pub(crate) struct NotLeading;

impl WriteDeadline {
    /// Permits writes until `until`. `None` forbids all writes.
    pub(crate) fn set(&self, until: Option<Instant>) {
        // The lock guards a single value, so it is consistent after a panic in another thread.
        *self.until.write().unwrap_or_else(PoisonError::into_inner) = until;
    }

    /// Whether a write may be sent at present.
    #[must_use]
    pub(crate) fn is_valid(&self) -> bool {
        self.valid_until().is_some()
    }

    /// The deadline; `None` if no write may be sent at present.
    fn valid_until(&self) -> Option<Instant> {
        self.until.read().unwrap_or_else(PoisonError::into_inner).filter(|until| Instant::now() < *until)
    }

    /// Awaits `response`, and fails if the write deadline passes first. Each renewal of the Lease extends the deadline.
    async fn while_valid<T>(&self, response: impl Future<Output = Result<T, BoxError>>) -> Result<T, BoxError> {
        let mut response = pin!(response);
        while let Some(until) = self.valid_until() {
            if let Ok(response) = tokio::time::timeout_at(until.into(), &mut response).await {
                return response;
            }
        }
        Err(NotLeading.into())
    }
}

/// The layer that adds the write fence to a client.
#[derive(Debug, Clone)]
pub(crate) struct WriteFenceLayer(pub Arc<WriteDeadline>);

impl<S> Layer<S> for WriteFenceLayer {
    type Service = WriteFence<S>;

    fn layer(&self, inner: S) -> WriteFence<S> {
        WriteFence { inner, write_deadline: Arc::clone(&self.0) }
    }
}

/// An HTTP client that sends writes only before the [`WriteDeadline`].
#[derive(Debug, Clone)]
pub(crate) struct WriteFence<S> {
    inner: S,
    write_deadline: Arc<WriteDeadline>,
}

impl<S> Service<Request<Body>> for WriteFence<S>
where
    S: Service<Request<Body>, Error = BoxError>,
    S::Response: Send + 'static,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if matches!(*request.method(), Method::GET | Method::HEAD) {
            return Box::pin(self.inner.call(request));
        }
        if !self.write_deadline.is_valid() {
            return Box::pin(async { Err(NotLeading.into()) });
        }
        let (response, write_deadline) = (self.inner.call(request), Arc::clone(&self.write_deadline));
        Box::pin(async move { write_deadline.while_valid(response).await })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::api::{Patch, PatchParams};
    use kube::client::ClientBuilder;
    use kube::{Api, Client};

    use super::*;

    /// Returns a fenced client, and a task that counts the requests that reach the mock API server.
    fn fenced(write_deadline: &Arc<WriteDeadline>) -> (Client, tokio::task::JoinHandle<usize>) {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, http::Response<Body>>();
        let requests = tokio::spawn(async move {
            let mut count = 0;
            while let Some((_, reply)) = server.next_request().await {
                count += 1;
                let body = r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}"#;
                reply.send_response(http::Response::new(Body::from(body.as_bytes().to_vec())));
            }
            count
        });
        let client =
            ClientBuilder::new(service, "shop").with_layer(&WriteFenceLayer(Arc::clone(write_deadline))).build();
        (client, requests)
    }

    #[tokio::test]
    async fn a_pending_write_is_cancelled_unless_the_deadline_is_extended() {
        let write_deadline = Arc::new(WriteDeadline::default());
        let short = Duration::from_millis(50);
        write_deadline.set(Some(Instant::now() + short));
        let silence = std::future::pending::<Result<(), BoxError>>();
        assert!(write_deadline.while_valid(silence).await.is_err(), "the wait ends");
        write_deadline.set(Some(Instant::now() + short));
        let slow = async {
            write_deadline.set(Some(Instant::now() + 20 * short));
            tokio::time::sleep(2 * short).await;
            Ok(7)
        };
        assert_eq!(write_deadline.while_valid(slow).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn without_leadership_only_reads_are_sent() {
        let write_deadline = Arc::new(WriteDeadline::default());
        let (client, requests) = fenced(&write_deadline);
        let maps = Api::<ConfigMap>::namespaced(client, "shop");
        let patch = Patch::Merge(serde_json::json!({}));
        let write = async || maps.patch("a", &PatchParams::default(), &patch).await;

        maps.get("a").await.unwrap();
        let refused = write().await.unwrap_err();
        assert!(matches!(&refused, kube::Error::Service(error) if error.is::<NotLeading>()), "{refused:?}");
        write_deadline.set(Some(Instant::now() + Duration::from_secs(60)));
        write().await.unwrap();
        // This is the state after the process was suspended for a minute: the deadline is still set, but it has passed.
        write_deadline.set(Instant::now().checked_sub(Duration::from_millis(1)));
        assert!(write().await.is_err());
        maps.get("a").await.unwrap();
        drop(maps);
        assert_eq!(requests.await.unwrap(), 3, "two reads and the write that was permitted");
    }
}
