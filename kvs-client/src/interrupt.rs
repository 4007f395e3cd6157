//! Handles Ctrl-C. An interrupted command stops at once, reports the interruption, and exits with code 130.

use crate::error::Error;

/// Runs `work` until it completes or the user presses Ctrl-C.
/// After Ctrl-C, the server may still apply a request that was already sent.
pub(crate) async fn interruptible<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::select! {
        // Poll `work` first, so that it starts without waiting for the signal handler to be installed.
        biased;
        result = work => result,
        Ok(()) = tokio::signal::ctrl_c() => Err(Error::Interrupted),
    }
}
