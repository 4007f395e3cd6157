//! Tells the causes of slow requests from their victims. The leader has measured how long each request has run, and the
//! member through which it came has its client.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kvs_objects::archive::changes::counted;
use kvs_objects::archive::time::now;
use kvs_protocol::slow::{LongRun, SlowClient, SlowReport};
use serde::Serialize;
use serde_json::Value;

use super::format::{at, time};
use crate::arguments::time_left;

/// The number of causes that are named.
const MAX_CAUSES: usize = 3;
/// A cause is left out if the first one has taken this many times as long. On a busy machine, any request can run long.
const MAX_FACTOR: u64 = 10;

/// The report of each member, by its name.
pub(super) type Reports = BTreeMap<String, SlowReport>;

/// The long runs of one command or script. The client is that of the latest one.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Cause {
    command: String,
    script: Option<String>,
    count: u64,
    total_us: u64,
    longest_us: u64,
    last_at_ms: u64,
    client: SlowClient,
    member: Option<String>,
}

/// Returns the causes that have taken most time. Also corrects the split of their requests.
pub(super) fn find(reports: &mut Reports) -> Vec<Cause> {
    let mut runs = Vec::from_iter(reports.values_mut().flat_map(|report| std::mem::take(&mut report.long_runs)));
    runs.sort_by_key(|run| Reverse(run.at_ms));
    let (mut causes, is_group) = (BTreeMap::new(), reports.len() > 1);
    for run in runs {
        // A run below the limit for slow requests has no client.
        let Some((member, report)) = reports.iter_mut().find(|(_, it)| it.clients.contains_key(&run.client_id)) else {
            continue;
        };
        book(&run, &mut report.requests);
        let cause = causes.entry((run.command.clone(), run.script.clone())).or_insert_with(|| Cause {
            command: run.command,
            script: run.script,
            last_at_ms: run.at_ms,
            client: report.clients[&run.client_id].clone(),
            member: is_group.then(|| member.clone()),
            ..Cause::default()
        });
        cause.count += 1;
        cause.total_us += run.ran_us;
        cause.longest_us = cause.longest_us.max(run.ran_us);
    }
    let mut causes = Vec::from_iter(causes.into_values());
    causes.sort_by_key(|cause| Reverse(cause.total_us));
    causes.truncate(MAX_CAUSES);
    let highest_us = causes.first().map_or(0, |cause| cause.total_us);
    causes.retain(|cause| cause.total_us >= highest_us / MAX_FACTOR);
    causes
}

/// Moves the time of a run into the part `index` of its request, which its member has booked as a wait.
fn book(run: &LongRun, requests: &mut [Value]) {
    let number = |request: &Value, field: &str| request[field].as_u64().unwrap_or(0);
    let fits = |it: &&mut Value| {
        it["clientId"] == run.client_id
            && it["command"] == run.command
            && it["ranUs"].is_null()
            && number(it, "tookUs") >= run.ran_us
    };
    let Some(request) = requests.iter_mut().filter(fits).min_by_key(|it| number(it, "atMs").abs_diff(run.at_ms)) else {
        return;
    };
    (request["ranUs"], request["script"]) = (run.ran_us.into(), run.script.clone().into());
    for part in ["logUs", "syncUs"] {
        let (index_us, part_us) = (number(request, "indexUs"), number(request, part));
        let moved_us = part_us.min(run.ran_us.saturating_sub(index_us));
        (request["indexUs"], request[part]) = ((index_us + moved_us).into(), (part_us - moved_us).into());
    }
}

impl Cause {
    pub(super) fn text(&self) -> String {
        let SlowClient { address, name, token_name } = &self.client;
        let what = self.script.iter().fold(self.command.clone(), |command, script| format!("{command} {script}"));
        let (count, longest) = (counted(self.count, "time"), time(Some(self.longest_us as f64 / 1e6)));
        let (last, age) = (at(&self.last_at_ms.into()), time_left(now().saturating_sub(self.last_at_ms)));
        let mut text = format!("cause: {what} ran {count} for up to {longest}, last at {last} ({age} ago)");
        text.extend(address.map(|address| format!(", from {address}")));
        text.extend((!name.is_empty()).then(|| format!(", named {name}")));
        text.extend(token_name.iter().map(|token| format!(", with the token {token}")));
        text.extend(self.member.iter().map(|member| format!(", through {member}")));
        text
    }
}
