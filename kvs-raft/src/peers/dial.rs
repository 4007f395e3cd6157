//! Resolves the address of another member, and connects to it. Explains why that failed.
//!
//! The last known IP addresses are tried while the name is looked up again. A member therefore stays reachable while
//! DNS is slow or down. At most one lookup is in progress for each member.

use std::io;
use std::net::SocketAddr;

use futures::future::{BoxFuture, pending};
use kvs_protocol::status::{Cause, Unreachable};

use super::connection::Connection;
use super::hello::Hello;
use super::local_member::LocalMember;
use crate::base::level::TooOld;
use crate::base::platform::{self, Endpoint};
use crate::base::tasks::timeout;

/// Describes a member whose connection has failed.
pub(crate) fn unreachable(address: &str, error: &io::Error) -> Unreachable {
    if error.get_ref().is_some_and(|inner| inner.is::<TooOld>()) {
        return Unreachable {
            address: address.to_owned(),
            cause: Cause::TooOld,
            message: format!("{address} {error}"),
        };
    }

    let (cause, advice) = match error.kind() {
        io::ErrorKind::ConnectionRefused => (Cause::Refused, "; check that its server runs"),
        io::ErrorKind::TimedOut => (Cause::Timeout, "; check its machine, the network and firewalls"),
        // The operating system reports a local firewall with the same kind.
        io::ErrorKind::PermissionDenied if error.raw_os_error().is_none() => {
            (Cause::Secret, "; all members need the same secret")
        }
        _ => (Cause::Other, ""),
    };
    Unreachable { address: address.to_owned(), cause, message: format!("{address} does not respond: {error}{advice}") }
}

fn unresolved(address: &str, error: &io::Error) -> Unreachable {
    let message = format!("{address} does not respond: its name can't be resolved: {error}");
    Unreachable { address: address.to_owned(), cause: Cause::Dns, message }
}

pub(super) struct Dialer {
    pub(super) address: String,
    /// The result of the last successful lookup.
    known: Option<Endpoint>,
    lookup: Option<BoxFuture<'static, io::Result<Endpoint>>>,
}

impl Dialer {
    pub(super) fn new(address: String) -> Self {
        Self { address, known: None, lookup: None }
    }

    /// Connects, and returns the endpoint that has worked.
    pub(super) async fn dial(&mut self, own: &LocalMember) -> Result<(Connection, Hello, Endpoint), Unreachable> {
        let Self { address, known, lookup } = self;
        let open = async |endpoint: Option<Endpoint>| {
            let Some(endpoint) = endpoint else { return pending().await };
            let opened = Connection::open(&endpoint, own).await.map_err(|error| unreachable(address, &error));
            opened.map(|(connection, hello)| (connection, hello, endpoint))
        };
        let mut attempt = Box::pin(open(known.clone()));
        let looking_up =
            lookup.get_or_insert_with(|| Box::pin(platform::resolve(in_domain(address, own.domain.as_deref()))));
        let found = tokio::select! {
            biased;
            found = timeout(own.timing.patience(), looking_up) => found,
            opened = &mut attempt => return opened,
        };
        // A lookup that has timed out continues during the next attempt.
        match found.inspect(|_| *lookup = None).flatten() {
            Ok(found) if Some(&found) == known.as_ref() => attempt.await,
            Ok(found) => {
                drop(attempt);
                open(Some(known.insert(found).clone())).await
            }
            Err(error) if known.is_some() => attempt.await.map_err(|_| unresolved(address, &error)),
            Err(error) => Err(unresolved(address, &error)),
        }
    }
}

/// Replaces the domain in the host name of `address`. An IP address has no domain.
fn in_domain(address: &str, domain: Option<&str>) -> String {
    match domain.zip(address.rsplit_once(':')).filter(|_| address.parse::<SocketAddr>().is_err()) {
        Some((domain, (host, port))) => format!("{}.{domain}:{port}", host.split('.').next().unwrap_or_default()),
        None => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_replaces_that_of_a_host_name() {
        assert_eq!(in_domain("db-1.old.example:4001", Some("new.example")), "db-1.new.example:4001");
        assert_eq!(in_domain("db-1.old.example:4001", None), "db-1.old.example:4001");
        assert_eq!(in_domain("10.0.0.1:4001", Some("new.example")), "10.0.0.1:4001");
    }
}
