//! Defines `Members`, which puts a question to every member of the group, and answers those of the others. So a client
//! needs only one address, as behind a Service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_commands::{Channels, Clients, Scripts};
use kvs_engine::feed::Watches;
use kvs_protocol::compact::CompactRequest;
use kvs_protocol::slow::SlowReport;
use kvs_protocol::{Answer, Info};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::compaction::Compaction;
use super::server_info::ServerInfo;
use crate::diagnostics::slowlog::SlowLog;
use crate::metrics::{Metrics, load_section};
use crate::responses::reply::Reply;

/// The name of a server without a group.
const SINGLE: &str = "server";

/// The member that asks has checked the rights of its client.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Question {
    Compact(CompactRequest),
    SlowLog,
    /// A watch of the stored keys with this prefix begins.
    Watch(#[serde(with = "kvs_engine::text")] Vec<u8>),
    Load,
    /// The next lines of `MONITOR` for the member with this name.
    Traffic(String),
    /// The member with this name has no monitor any more.
    EndTraffic(String),
    /// The ids of the member's Redis clients.
    Clients,
}

/// The answer of each member, by its name. That of a member which is away or too old is null.
pub(super) type Answers = BTreeMap<String, Value>;

pub(super) struct Members {
    /// The address of this member in its group.
    pub(super) own_name: Option<String>,
    pub(super) channels: Arc<Channels>,
    pub(super) clients: Arc<Clients>,
    pub(super) watches: Arc<Watches>,
    pub(super) compaction: Compaction,
    pub(super) slow_log: Arc<SlowLog>,
    pub(super) metrics: Arc<Metrics>,
    /// See [`ServerInfo::threads`].
    pub(super) threads: u32,
    pub(super) scripts: Arc<Scripts>,
}

impl Members {
    pub(super) fn name(&self) -> &str {
        self.own_name.as_deref().unwrap_or(SINGLE)
    }

    /// Blocks until the members have answered. The reply has one section, with their [`Answers`].
    pub(super) fn ask_all(&self, question: &Question, section: &str, server: &ServerInfo) -> Reply {
        let texts = self.ask_others(question).blocking_recv().unwrap_or_default();
        let answers = self.with_own_answer(question, &texts, server);
        Reply::Direct(Answer::Info(Info { sections: [(section.to_owned(), answers)].into() }))
    }

    /// Like [`ask_all`](Self::ask_all), without blocking a thread.
    pub(super) async fn answers(&self, question: &Question, server: &ServerInfo) -> Answers {
        let texts = self.ask_others(question).await.unwrap_or_default();
        self.with_own_answer(question, &texts, server)
    }

    /// Frees the places of the blocked clients that have disconnected from their members. Needs an answer of each member.
    pub(super) async fn forget_departed_waiters(&self, server: &ServerInfo) {
        // A client that begins to wait after the question could be missing from the answers.
        let waiters = self.scripts.turns.clients();
        let answers = self.answers(&Question::Clients, server).await;
        let Ok(ids) = answers.into_values().map(serde_json::from_value).collect::<Result<Vec<Vec<u64>>, _>>() else {
            return;
        };

        let connected: BTreeSet<u64> = ids.into_iter().flatten().collect();
        for waiter in waiters.into_iter().filter(|waiter| !connected.contains(waiter)) {
            self.scripts.turns.forget(waiter);
        }
        tracing::debug!(places = self.scripts.turns.places(), "forgot the blocked clients that have disconnected");
    }

    /// The result fails on a single server.
    fn ask_others(&self, question: &Question) -> oneshot::Receiver<Vec<String>> {
        let (sender, texts) = oneshot::channel();
        if let Some(group) = self.channels.group() {
            group.ask_members(json!(question).to_string(), Box::new(move |texts| drop(sender.send(texts))));
        }
        texts
    }

    fn with_own_answer(&self, question: &Question, texts: &[String], server: &ServerInfo) -> Answers {
        let members = (server.replication)().into_iter().flat_map(|status| status.members);
        let mut answers: Answers = members.map(|member| (member.address, Value::Null)).collect();
        answers.extend(texts.iter().filter_map(|text| serde_json::from_str::<(String, Value)>(text).ok()));
        answers.extend([self.answer(question)]);
        answers
    }

    /// Answers another member; `None` for an unknown question.
    pub(super) fn answer_text(&self, question: &str) -> Option<String> {
        Some(json!(self.answer(&serde_json::from_str(question).ok()?)).to_string())
    }

    fn answer(&self, question: &Question) -> (String, Value) {
        let name = self.name();
        let answer = match question {
            Question::SlowLog => {
                let mut report =
                    json!(SlowReport { long_runs: self.scripts.long_runs.list(), ..self.slow_log.report() });
                report["slowSyncs"] = json!(self.metrics.engine.slow_syncs.list());
                report
            }
            Question::Load => {
                let mut load = load_section(&self.metrics, self.threads);
                load["connectedClients"] = self.metrics.clients.open.get().into();
                load
            }
            Question::Clients => json!(self.clients.ids()),
            Question::Traffic(reader) => json!(self.channels.traffic().fetch(reader)),
            Question::EndTraffic(reader) => {
                self.channels.traffic().end(reader);
                Value::Null
            }
            Question::Compact(CompactRequest { start, run }) => {
                if start.as_deref() == Some(name) {
                    self.compaction.start(*run);
                }
                json!(self.compaction.state())
            }
            Question::Watch(prefix) => {
                self.watches.renew(prefix);
                Value::Null
            }
        };
        (name.to_owned(), answer)
    }
}
