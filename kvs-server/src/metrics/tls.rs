//! Exports the metrics of TLS: the numbers of handshakes and plain connections, and the validity of the certificate.

use kvs_protocol::certificate::Validity;
use prometheus::{IntCounter, IntGauge};

use super::catalogue;
use super::registry::Builder;

/// The metrics of TLS.
#[derive(Clone)]
pub(crate) struct TlsMetrics {
    pub(crate) succeeded: IntCounter,
    pub(crate) failed: IntCounter,
    expiry: IntGauge,
    start: IntGauge,
    plain: IntGauge,
}

/// Counts a connection without TLS until it is dropped.
pub(crate) struct PlainConnection(IntGauge);

impl Drop for PlainConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl TlsMetrics {
    pub(super) fn new(builder: &Builder) -> Self {
        let handshakes = builder.counters(&catalogue::TLS_HANDSHAKES);
        Self {
            succeeded: handshakes.with_label_values(&["ok"]),
            failed: handshakes.with_label_values(&["error"]),
            expiry: builder.gauge(&catalogue::TLS_CERTIFICATE_EXPIRY),
            start: builder.gauge(&catalogue::TLS_CERTIFICATE_START),
            plain: builder.gauge(&catalogue::TLS_PLAIN_CONNECTIONS),
        }
    }

    pub(crate) fn count_plain(&self) -> PlainConnection {
        self.plain.inc();
        PlainConnection(self.plain.clone())
    }

    /// Records the validity period of the current certificate. An unknown period is recorded as 0.
    pub(crate) fn serves(&self, validity: Option<Validity>) {
        self.expiry.set(validity.map_or(0, |validity| validity.not_after_s));
        self.start.set(validity.map_or(0, |validity| validity.not_before_s));
    }
}
