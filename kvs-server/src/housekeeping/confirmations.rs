//! Deletes the holds of the jobs that have reached the workers of this server.
//!
//! Invariant: a confirmation is repeated until it is committed, because a lost one makes a job run twice.

use std::sync::Arc;
use std::time::Duration;

use kvs_commands::Batch;

use crate::shared::Shared;
use crate::shared::redelivery::CONFIRMATIONS_OF_BATCH;

const RETRY_AFTER: Duration = Duration::from_millis(100);
/// The pause between two commits, so that a busy queue does not need a second commit for each job. If the server dies,
/// the jobs of this time run twice.
const GATHER_TIME: Duration = Duration::from_millis(25);

/// Runs until the runtime ends, so also while the connections drain.
pub(crate) async fn run(shared: Arc<Shared>) {
    let Some(redelivery) = shared.redelivery.get() else { return };
    loop {
        let receipts = redelivery.next_confirmations().await;
        match shared.run_own(|scripts| Batch::confirm_holds(&receipts, scripts)).await {
            Ok(_) => {
                redelivery.committed(receipts.len());
                if receipts.len() < CONFIRMATIONS_OF_BATCH {
                    tokio::time::sleep(GATHER_TIME).await;
                }
            }
            Err(error) => {
                tracing::debug!(%error, "cannot confirm jobs; will retry");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}
