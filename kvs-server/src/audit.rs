//! Logs administrative acts and refusals of access, each with its client and the name of the client's token.
//!
//! Invariants:
//! * an act is logged before it runs, so neither a crash nor a closed connection hides it;
//! * a line has only our own words for a request, and never one of its arguments;
//! * the refusals of one client do not hide those of another one.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use kvs_protocol::ErrorCode;

use crate::responses::peer::Peer;

/// Equal refusals get one line in this time.
const WINDOW: Duration = Duration::from_secs(10);
/// The highest number of lines about refusals in one window.
const MAX_LINES: usize = 64;
/// The highest number of these lines for one address.
const MAX_LINES_OF_ADDRESS: usize = 16;

/// Logs an act. `description` completes the sentence "a client …".
pub(crate) fn act(peer: &Peer, audit: &str, database: Option<u8>, description: &str) {
    let (client, connection) = (peer.address.map(tracing::field::display), peer.connection);
    let client_name = Some(&peer.name).filter(|name| !name.is_empty());
    let token_name = peer.token_name.as_deref();
    tracing::info!(audit, client, client_name, token_name, connection, database, "a client {description}");
}

/// Logs refusals, and throttles them.
#[derive(Default)]
pub(crate) struct Refusals(Mutex<Window>);

/// The address of a client, the name of its token, and its command.
type Refusal = (Option<IpAddr>, Option<Arc<str>>, &'static str);

#[derive(Default)]
struct Window {
    began: Option<Instant>,
    logged: HashSet<Refusal>,
    /// The number of refusals since the last line.
    count: u64,
}

impl Refusals {
    pub(crate) fn wrong_token(&self, peer: &Peer) {
        self.log(peer, "auth", ErrorCode::Unauthenticated, "has sent a wrong token");
    }

    /// Logs a request that needs a token, or other rights.
    pub(crate) fn denied(&self, peer: &Peer, command: &'static str, code: ErrorCode) {
        self.log(peer, command, code, "was refused access");
    }

    fn log(&self, peer: &Peer, command: &'static str, code: ErrorCode, description: &str) {
        let refusal = (peer.address.map(|address| address.ip()), peer.token_name.clone(), command);
        let admitted = self.0.lock().unwrap_or_else(PoisonError::into_inner).admit(refusal, Instant::now());
        let Some(times) = admitted else { return };
        tracing::warn!(
            audit = "refusal",
            client = peer.address.map(tracing::field::display),
            client_name = Some(&peer.name).filter(|name| !name.is_empty()),
            token_name = peer.token_name.as_deref(),
            connection = peer.connection,
            command,
            code = code.as_str(),
            times,
            "a client {description}"
        );
    }
}

impl Window {
    /// Counts a refusal. If it gets a line, returns the number of refusals since the previous line.
    fn admit(&mut self, refusal: Refusal, now: Instant) -> Option<u64> {
        self.count += 1;
        if self.began.is_none_or(|began| now.duration_since(began) >= WINDOW) {
            self.began = Some(now);
            self.logged.clear();
        }
        let of_address = self.logged.iter().filter(|(address, ..)| *address == refusal.0).count();
        let has_room = self.logged.len() < MAX_LINES && of_address < MAX_LINES_OF_ADDRESS;
        (has_room && self.logged.insert(refusal)).then(|| std::mem::take(&mut self.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_bounded_and_counted_and_hides_no_other_client() {
        let (mut window, now) = (Window::default(), Instant::now());
        let of = |host: u8, token: u8| (Some(IpAddr::from([127, 0, 0, host])), Some(token.to_string().into()), "get");
        assert_eq!((0..100).filter_map(|_| window.admit(of(0, 0), now)).count(), 1);
        assert_eq!(window.admit(of(1, 0), now), Some(100));
        assert_eq!((0..100).filter_map(|token| window.admit(of(2, token), now)).count(), MAX_LINES_OF_ADDRESS);
        let later = now + WINDOW;
        assert_eq!((0..=255).filter_map(|host| window.admit(of(host, 0), later)).count(), MAX_LINES);
    }
}
