//! `status --slow`: prints the last slow requests of all members, with the time that each step took.
//!
//! ```text
//! 2 slow requests so far at 127.0.0.1:4000, the newest first
//! at (UTC)                     took     queue     index       log      sync    answer  connection  request  what
//! 2026-03-01T12:00:07.123   81.2 ms   12.0 us    4.0 us  800.0 us   80.3 ms  100.0 us          12        3  set ok 7
//! ```
//!
//! `connection` and `request` are the numbers that identify the request in the server's log.
//!
//! Invariants: text from the server is escaped for the terminal. Unknown fields of a newer server are ignored.

use std::cmp::Reverse;

use kvs_protocol::slow;
use serde_json::{Value, json};

use super::causes::{self, Cause, Reports};
use super::disks::{self, SlowDisk, SlowSyncs};
use super::format::{at, plain, time};
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, print_error, print_info};

/// The fields with a request's durations, in microseconds: the total, then each step in chronological order.
const TIMES: [&str; 6] = ["tookUs", "queueUs", "indexUs", "logUs", "syncUs", "answerUs"];

/// Prints the slow log of each shard. A shard that fails does not hide the others.
pub(crate) async fn slow(session: &mut Router, output: Output) -> Result<(), Error> {
    let mut result = Ok(());
    for mut server in session.servers().await? {
        match print(&mut server, output).await {
            Ok(()) => {}
            Err(error @ Error::Output(_)) => return Err(error),
            Err(error) => {
                print_error(&error, output);
                result = Err(Error::Reported(error.exit_code()));
            }
        }
    }
    result
}

async fn print(session: &mut Session, output: Output) -> Result<(), Error> {
    let (mut reports, syncs) = reports(session).await?;
    let causes = causes::find(&mut reports);

    let total = reports.values().map(|report| report.total).sum();
    let is_group = reports.len() > 1;
    let mut requests = Vec::new();
    for (member, report) in reports {
        for mut request in report.requests.into_iter().filter(Value::is_object) {
            if is_group {
                request["member"] = member.as_str().into();
            }
            requests.push(request);
        }
    }
    requests.sort_by_key(|request| Reverse(request["atMs"].as_u64()));
    let disks = disks::find(syncs, &requests);

    let place = session.place();
    let mut text = text(&format!("{place}{}", if is_group { " and the other members" } else { "" }), total, &requests);
    // The end of a long list stays on the screen.
    for line in disks.iter().map(SlowDisk::text).chain(causes.iter().map(Cause::text)) {
        text += &format!("\n{}", escape::line(&line));
    }
    output.report(
        &text,
        &json!({"place": place, "total": total, "requests": requests, "longRuns": causes, "slowDisks": disks}),
    )
}

/// The report and the slow fsyncs of each member that responds.
async fn reports(session: &mut Session) -> Result<(Reports, SlowSyncs), Error> {
    let answers = session.info(Some(slow::SECTION)).await?.sections.remove(slow::SECTION).unwrap_or_default();
    let mut reports = Reports::new();
    let mut syncs = SlowSyncs::new();
    for (member, answer) in answers {
        syncs.insert(member.clone(), serde_json::from_value(answer["slowSyncs"].clone()).unwrap_or_default());
        match serde_json::from_value(answer) {
            Ok(report) => reports.extend([(member, report)]),
            Err(_) => print_info(&format!("the list lacks {}, which is away", escape::line(&member))),
        }
    }
    Ok((reports, syncs))
}

/// The slow log as text, with one line for each request.
fn text(place: &str, total: u64, requests: &[Value]) -> String {
    let place = escape::line(place);
    if total == 0 {
        return format!("no slow requests so far at {place}");
    }
    let mut text = format!(
        "{total} slow requests so far at {place}, the newest first\n\
         at (UTC)                     took     queue     index       log      sync    answer  connection  request  what"
    );
    for request in requests {
        let times = TIMES.map(|name| format!(" {:>9}", time(request[name].as_f64().map(|us| us / 1e6)))).concat();
        let number = |name: &str| request[name].as_u64().map_or_else(|| "-".to_owned(), |number| number.to_string());
        let (at, connection, id) = (at(&request["atMs"]), number("connection"), number("request"));
        let what = if request["command"].is_string() { "command" } else { "op" };
        let words = [what, "outcome", "id", "client", "script"]
            .into_iter()
            .map(|name| &request[name])
            .filter(|word| !word.is_null());
        let member = request["member"].as_str().map(|member| format!(" through {member}"));
        let words: String = words.map(|word| format!(" {}", plain(word))).chain(member).collect();
        text += &format!("\n{at:<23}{times}  {connection:>10}  {id:>7} {}", escape::line(&words));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_is_one_escaped_line() {
        let request = json!({
            "number": 3, "op": "set", "outcome": "ok\n\u{1b}[2J", "connection": 12, "request": 3, "id": 7, "atMs": 1_772_366_407_123_u64,
            "tookUs": 81_200, "queueUs": 12, "indexUs": 4, "logUs": 800, "syncUs": 80_284,
            "answerUs": 100,
        });
        let found = text("here", 3, &[request, json!({"op": "get", "atMs": "then"})]);
        let lines: Vec<&str> = found.lines().collect();
        assert_eq!(
            lines[2],
            "2026-03-01T12:00:07.123   81.2 ms   12.0 us    4.0 us  800.0 us   80.3 ms  100.0 us          12        3  set ok\\n\\u{1b}[2J 7"
        );
        assert_eq!(
            lines[3],
            "-                               -         -         -         -         -         -           -        -  get"
        );
        assert_eq!(lines.len(), 4);
        assert_eq!(lines[1].find("what"), lines[2].find("set"));
        let end_of = |line: &str, word: &str| line.rfind(word).map(|start| start + word.len());
        assert_eq!(end_of(lines[1], "connection"), end_of(lines[2], " 12"));
        assert_eq!(end_of(lines[1], "request"), lines[2].find("  set"));
    }

    #[test]
    fn an_empty_slow_log_prints_one_line() {
        let text = text("here", 0, &[]);
        assert!(text.lines().count() == 1 && text.contains("here"), "{text}");
    }
}
