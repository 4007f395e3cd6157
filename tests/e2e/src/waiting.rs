//! `until`: polls a condition until a deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::failure::Failure;

/// The polling interval: short enough to not delay a test, and long enough to cause little load on the cluster.
const POLL: Duration = Duration::from_millis(100);

/// The error that a poll returns while its condition is still false. It describes the observed state.
#[derive(Debug)]
pub struct NotYet(pub String);

impl From<Failure> for NotYet {
    /// Converts a failure so that `until` polls again. If the deadline passes, the error includes the last failure.
    fn from(failure: Failure) -> Self {
        Self(failure.to_string())
    }
}

/// Polls until the condition holds, and returns its result.
///
/// # Errors
/// [`Failure::Deadline`] with the last observed state.
pub async fn until<T>(
    awaited: impl Into<String>,
    limit: Duration,
    mut poll: impl AsyncFnMut() -> Result<T, NotYet>,
) -> Result<T, Failure> {
    let deadline = Instant::now() + limit;
    let mut seen = "nothing, because the first poll did not return".to_owned();
    loop {
        match timeout_at(deadline, poll()).await {
            Ok(Ok(found)) => return Ok(found),
            Ok(Err(NotYet(state))) => seen = state,
            Err(_elapsed) => return Err(Failure::Deadline { awaited: awaited.into(), seen, limit }),
        }
        if Instant::now() + POLL >= deadline {
            return Err(Failure::Deadline { awaited: awaited.into(), seen, limit });
        }
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn until_returns_the_first_successful_result() {
        let mut polls = 0;
        let found = until("three polls", Duration::from_secs(60), async || {
            polls += 1;
            if polls == 3 { Ok(polls) } else { Err(NotYet(format!("{polls} polls"))) }
        });
        assert_eq!(found.await.unwrap(), 3);
    }

    #[tokio::test]
    async fn deadline_error_contains_the_last_observed_state() {
        let never = until("the end of days", Duration::from_millis(250), async || Err::<(), _>(NotYet("a day".into())));
        let failure = never.await.unwrap_err().to_string();
        assert_eq!(failure, "not within 0 s: the end of days; last seen: a day");
    }

    #[tokio::test]
    async fn hanging_poll_fails_at_the_deadline() {
        let hangs = until("a response", Duration::from_millis(50), std::future::pending::<Result<(), NotYet>>);
        assert!(matches!(hangs.await, Err(Failure::Deadline { .. })));
    }
}
