//! Exports the metrics of TLS: the number of handshakes, and the validity period of the certificate.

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
}

impl TlsMetrics {
    pub(super) fn new(builder: &Builder) -> Self {
        let handshakes = builder.counters(&catalogue::TLS_HANDSHAKES);
        Self {
            succeeded: handshakes.with_label_values(&["ok"]),
            failed: handshakes.with_label_values(&["error"]),
            expiry: builder.gauge(&catalogue::TLS_CERTIFICATE_EXPIRY),
            start: builder.gauge(&catalogue::TLS_CERTIFICATE_START),
        }
    }

    /// Records the validity period of the current certificate. An unknown period is recorded as 0.
    pub(crate) fn serves(&self, validity: Option<Validity>) {
        self.expiry.set(validity.map_or(0, |validity| validity.not_after_s));
        self.start.set(validity.map_or(0, |validity| validity.not_before_s));
    }
}
