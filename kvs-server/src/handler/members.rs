//! Defines `Members`, which puts a question to every member of the group, and answers those of the others. So a client
//! needs only one address, as behind a Service.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};

use kvs_commands::{Channels, Scripts};
use kvs_engine::feed::Watches;
use kvs_protocol::compact::CompactRequest;
use kvs_protocol::slow::SlowReport;
use kvs_protocol::{Answer, Info};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::compaction::Compaction;
use super::server_info::ServerInfo;
use crate::diagnostics::slowlog::SlowLog;
use crate::metrics::SlowSyncs;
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
}

pub(super) struct Members {
    /// The address of this member in its group.
    pub(super) own_name: Option<String>,
    pub(super) channels: Arc<Channels>,
    pub(super) watches: Arc<Watches>,
    pub(super) compaction: Compaction,
    pub(super) slow_log: Arc<SlowLog>,
    pub(super) slow_syncs: Arc<SlowSyncs>,
    pub(super) scripts: Arc<Scripts>,
}

impl Members {
    /// Blocks until the members have answered. The reply has one section, with the answer of each member under its
    /// name. That of a member which is away or too old is null.
    pub(super) fn ask_all(&self, question: &Question, section: &str, server: &ServerInfo) -> Reply {
        let members = (server.replication)().into_iter().flat_map(|status| status.members);
        let mut answers: BTreeMap<String, Value> = members.map(|member| (member.address, Value::Null)).collect();
        if let Some(group) = self.channels.group() {
            let (sender, received) = mpsc::channel();
            group.ask_members(json!(question).to_string(), Box::new(move |texts| drop(sender.send(texts))));
            let texts = received.recv().unwrap_or_default();
            answers.extend(texts.iter().filter_map(|text| serde_json::from_str::<(String, Value)>(text).ok()));
        }
        answers.extend([self.answer(question)]);
        Reply::Direct(Answer::Info(Info { sections: [(section.to_owned(), answers)].into() }))
    }

    /// Answers another member; `None` for an unknown question.
    pub(super) fn answer_text(&self, question: &str) -> Option<String> {
        Some(json!(self.answer(&serde_json::from_str(question).ok()?)).to_string())
    }

    fn answer(&self, question: &Question) -> (String, Value) {
        let name = self.own_name.as_deref().unwrap_or(SINGLE);
        let answer = match question {
            Question::SlowLog => {
                let mut report =
                    json!(SlowReport { long_runs: self.scripts.long_runs.list(), ..self.slow_log.report() });
                report["slowSyncs"] = json!(self.slow_syncs.list());
                report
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
