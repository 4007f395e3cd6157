//! `status`: prints the address, the response time and the state of a server.

mod format;
mod slow;
mod watch;

use std::time::Instant;

use kvs_protocol::{Info, Verb};
use serde_json::json;

use crate::error::Error;
use crate::escape;
use crate::output::Output;
use crate::session::Session;

use format::plain;
pub(crate) use slow::slow;
pub(crate) use watch::watch;

/// Queries the server and prints its state.
pub(crate) async fn run(session: &mut Session, output: Output) -> Result<(), Error> {
    // The first request includes connecting and may include the search for a pod. The second request measures the
    // response time alone.
    session.call(Verb::Ping).await?;
    let begin = Instant::now();
    session.call(Verb::Ping).await?;
    let milliseconds = begin.elapsed().as_secs_f64() * 1e3;
    let (info, place) = (session.info(None).await?, session.place());
    let text = format!("ok: {place} answers in {milliseconds:.1} ms{}", describe(&info));
    output.report(&text, &json!({"ok": true, "place": place, "milliseconds": milliseconds, "info": info}))
}

/// Formats each section as a newline followed by a line such as `server: engine kvs, pool inline, ...`.
fn describe(info: &Info) -> String {
    let mut text = String::new();
    for (section, fields) in &info.sections {
        let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{name} {}", plain(value))).collect();
        // The text comes from the server, so it must be escaped for the terminal.
        text += &format!("\n{}", escape::line(&format!("{section}: {}", fields.join(", "))));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_section_is_one_escaped_line() {
        let sections = json!({"server": {"engine": "kvs\n\u{1b}[2J", "uptimeSeconds": 7}, "store": {}});
        let info: Info = serde_json::from_value(sections).unwrap();
        assert_eq!(describe(&info), "\nserver: engine kvs\\n\\u{1b}[2J, uptimeSeconds 7\nstore: ");
    }
}
