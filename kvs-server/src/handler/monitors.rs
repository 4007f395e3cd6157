//! `Monitors` serves `MONITOR`. While this server has a monitor, one task fetches the [traffic](kvs_commands::Traffic)
//! of all members, in rounds, and passes it on to all monitors. It needs no leader.
//!
//! Invariant: a monitor begins after a round, so it gets each later request of the members that respond.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_commands::Fetched;
use kvs_protocol::monitor::{self, DROPPED, MISSING, RESUMED};
use tokio::runtime::Handle;

use super::members::{Answers, Members, Question};
use super::server_info::ServerInfo;
use crate::waiting::monitor::{Broadcast, Monitor};

/// The pause between two rounds, unless lines wait. It also separates the first line from the reply to `MONITOR`,
/// which ioredis must get by itself.
const ROUND_PAUSE: Duration = Duration::from_millis(25);

/// Takes a monitor when it begins.
type Begin = Box<dyn FnOnce(Monitor) + Send>;

pub(super) struct Monitors {
    members: Arc<Members>,
    server: Arc<ServerInfo>,
    /// The monitors that wait for their beginning; `None` while there is no task.
    joining: Mutex<Option<Vec<Begin>>>,
}

impl Monitors {
    pub(super) fn new(members: Arc<Members>, server: Arc<ServerInfo>) -> Arc<Self> {
        Arc::new(Self { members, server, joining: Mutex::default() })
    }

    /// Calls `begin` when the members record their requests.
    pub(super) fn add(self: &Arc<Self>, runtime: &Handle, begin: Begin) {
        let mut joining = self.joining();
        if joining.is_none() {
            runtime.spawn(Arc::clone(self).run());
        }
        joining.get_or_insert_default().push(begin);
    }

    async fn run(self: Arc<Self>) {
        loop {
            self.serve().await;
            self.members.answers(&Question::EndTraffic(self.members.name().to_owned()), &self.server).await;
            // A client may have sent `MONITOR` meanwhile.
            if self.joining().take_if(|joining| joining.is_empty()).is_some() {
                return;
            }
        }
    }

    /// Runs rounds until the last monitor has left.
    async fn serve(&self) {
        let question = Question::Traffic(self.members.name().to_owned());
        let mut rounds = Rounds::default();
        loop {
            let joining = self.joining().replace(Vec::new()).unwrap_or_default();
            if joining.is_empty() && !rounds.broadcast.has_monitors() {
                return;
            }

            let has_more = rounds.pass_on(self.members.answers(&question, &self.server).await);
            if has_more && joining.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            for begin in joining {
                begin(rounds.add_monitor());
            }
            tokio::time::sleep(ROUND_PAUSE).await;
        }
    }

    fn joining(&self) -> MutexGuard<'_, Option<Vec<Begin>>> {
        self.joining.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Turns the answers of the members into lines.
#[derive(Default)]
struct Rounds {
    broadcast: Broadcast,
    /// The members whose absence the monitors were told of.
    missing: BTreeSet<String>,
}

impl Rounds {
    fn add_monitor(&mut self) -> Monitor {
        // The new monitor needs these notices too.
        self.missing.clear();
        self.broadcast.add_monitor()
    }

    /// Sends the lines of one round in the order of their times. Returns whether a member has more.
    fn pass_on(&mut self, answers: Answers) -> bool {
        let mut lines = Vec::new();
        let mut has_more = false;
        for (member, answer) in answers {
            let fetched = serde_json::from_value::<Fetched>(answer).ok();
            self.send_notices(member, fetched.as_ref());
            if let Some(fetched) = fetched {
                lines.extend(fetched.lines);
                has_more |= fetched.has_more;
            }
        }

        lines.sort_by(|one, other| monitor::time_of(one).cmp(monitor::time_of(other)));
        for line in lines {
            self.broadcast.push(&line, 1);
        }
        self.broadcast.flush();
        has_more
    }

    fn send_notices(&mut self, member: String, fetched: Option<&Fetched>) {
        let Some(fetched) = fetched else {
            if !self.missing.contains(&member) {
                self.broadcast.push(&monitor::notice(MISSING, &member), 0);
                self.missing.insert(member);
            }
            return;
        };

        // No monitor gets the first round. In a later one, a new queue means that the member has missed requests.
        if self.missing.remove(&member) || fetched.is_first {
            self.broadcast.push(&monitor::notice(RESUMED, &member), 0);
        }
        if fetched.dropped > 0 {
            self.broadcast.push(&monitor::notice(DROPPED, fetched.dropped), fetched.dropped);
        }
    }
}
