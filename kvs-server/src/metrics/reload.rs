//! Exports the metrics of configuration reloads: whether the last reload succeeded, and the time of the last success.

use std::time::{SystemTime, UNIX_EPOCH};

use prometheus::IntGauge;

use super::registry::Builder;
use super::{catalogue, int};

/// The metrics of reloads.
pub(crate) struct ReloadMetrics {
    successful: IntGauge,
    succeeded_at: IntGauge,
}

impl ReloadMetrics {
    /// The start of the server counts as the first reload.
    pub(super) fn new(builder: &Builder) -> Self {
        let metrics = Self {
            successful: builder.gauge(&catalogue::CONFIG_RELOAD_SUCCESSFUL),
            succeeded_at: builder.gauge(&catalogue::CONFIG_RELOAD_SUCCESS_TIME),
        };
        metrics.ended(true);
        metrics
    }

    /// Records the result of a reload.
    pub(crate) fn ended(&self, has_succeeded: bool) {
        self.successful.set(i64::from(has_succeeded));
        if has_succeeded {
            let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.succeeded_at.set(int(since_1970.as_secs()));
        }
    }
}
