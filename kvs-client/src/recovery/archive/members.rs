//! Defines `Members`, a session that moves on to the next member of a group when one fails or lacks an entry.

use std::time::Duration;

use crate::connection::address::Address;
use crate::connection::session::{Session, Target};

/// The longest wait for a part of a response. The connection to a dead machine hangs instead of closing.
const MAX_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Members {
    /// The session with the address that the user or the map of the shards has named.
    home: Session,
    /// The session in use.
    pub(super) session: Session,
    /// The position of `session` among the other members, from 1; 0 for the address of `home`.
    turn: usize,
}

impl Members {
    pub(super) fn new(home: Session) -> Self {
        let mut members = Self { session: home.another(), home, turn: 0 };
        members.move_on(&[]);
        members
    }

    /// The named address.
    pub(super) fn name(&self) -> String {
        self.home.target_name()
    }

    /// Whether the session is at the named address. Another address may belong to another store by now.
    pub(super) const fn is_at_home(&self) -> bool {
        self.turn == 0
    }

    /// A session with the same member, and with the user's time limit.
    pub(super) fn for_backup(&self) -> Session {
        self.home.at(self.session.target().clone())
    }

    /// Closes the connection, and chooses the next of the named address and these.
    pub(super) fn move_on(&mut self, addresses: &[String]) {
        let mut targets = vec![self.home.target().clone()];
        if let Target::Address { address: home, options } = self.home.target() {
            for mut address in addresses.iter().filter_map(|text| text.parse::<Address>().ok()).filter(|it| it != home)
            {
                targets.push(Target::Address { address: address.clone(), options: options.clone() });
                // All members may have one certificate, for the name of their service.
                if options.tls.is_some() && address.host != home.host {
                    address.host.clone_from(&home.host);
                    targets.push(Target::Address { address, options: options.clone() });
                }
            }
        }
        self.turn = (self.turn + 1) % targets.len();
        self.session = self.home.at(targets.swap_remove(self.turn));
        self.session.timeout = self.home.timeout.min(MAX_TIMEOUT);
    }
}
