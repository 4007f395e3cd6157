//! Defines `LastUpload`, which decides when a shard is archived without the usual pause, and when the archiver may exit
//! after SIGTERM. A stopping member waits only a few seconds for the archive.

use std::time::{Duration, Instant};

use kvs_protocol::{Answer, Verb};

use crate::connection::session::Session;
use crate::error::Error;

/// The longest time from SIGTERM to the exit. The grace period of the pod is 30 s.
pub(super) const DEADLINE: Duration = Duration::from_secs(25);
/// How often the archiver asks whether a member stops, and the interval of the uploads while one does.
pub(super) const INTERVAL: Duration = Duration::from_millis(250);
/// How long the archiver continues after SIGTERM if no member stops. In a deleted namespace, the members take writes
/// for another 3 s, during their `preStop` hook.
const LINGER: Duration = Duration::from_secs(8);
/// How long the archiver tries the other members after a stopping member has exited.
const RECONNECT_TIME: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct LastUpload {
    /// When a member last responded.
    responded_at: Option<Instant>,
    /// When a member last reported that it or another member stops.
    stopping_at: Option<Instant>,
    /// When the first request after `responded_at` failed.
    failed_at: Option<Instant>,
}

impl LastUpload {
    /// Asks a member whether any member of its group stops.
    pub(super) async fn ask(&mut self, session: &mut Session) -> Result<(), Error> {
        let is_stopping = match session.call(Verb::Info { section: Some("replication".to_owned()) }).await {
            Ok(Answer::Info(info)) => info.get("replication", "hasStoppingMember").is_some_and(|it| *it == true),
            // The next request for the log reports a refusal.
            Ok(_) | Err(Error::Refused { .. }) => false,
            Err(error) => return Err(error),
        };
        self.responded_at = Some(Instant::now());
        self.failed_at = None;
        if is_stopping {
            self.stopping_at = self.responded_at;
        }
        Ok(())
    }

    pub(super) fn record_server_failure(&mut self) {
        self.failed_at.get_or_insert_with(Instant::now);
    }

    pub(super) fn has_stopping_member(&self) -> bool {
        self.stopping_at.is_some_and(|at| at.elapsed() < RECONNECT_TIME)
    }

    /// Whether the archiver may exit after a SIGTERM at `signal_at`.
    pub(super) fn is_done(&self, signal_at: Instant) -> bool {
        let is_store_gone = self.failed_at.is_some_and(|at| at.elapsed() >= RECONNECT_TIME);
        let is_store_staying = self.responded_at > Some(signal_at + LINGER) && !self.has_stopping_member();
        is_store_gone || is_store_staying
    }
}
