//! `redis`: sends any command of Redis to the store, and prints the reply.
//!
//! Invariants: a command runs at most once, so it is sent again only if the server has refused it. After `MULTI` or `WATCH`, no command goes to a new connection, where it
//! would run outside of its transaction. As an exception, a transaction without `WATCH` that a shard has refused is
//! begun again on the shard of its keys.

use std::io::IsTerminal as _;
use std::time::Duration;

use kvs_protocol::secrets::{shown, without_value};
use kvs_protocol::shards::Moved;
use serde_json::{Value, json};

use crate::connection::idempotency::Idempotency;
use crate::connection::redis::{Redis, RedisConnection, Reply};
use crate::connection::retry::Retry;
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output, print_info};
use crate::transfer::collection::{refusal, word_to_json};

/// The commands that would change the connection behind the client's back, each with the alternative.
const REFUSED: [(&str, &str); 4] = [
    ("select", "use --db, or `select` at the prompt"),
    ("auth", "use --token-file"),
    ("hello", "the client speaks RESP2"),
    ("reset", "use DISCARD or UNWATCH"),
];
/// The commands that wait for other clients, so that `--timeout` does not apply.
const WAITING: [&str; 10] =
    ["blpop", "brpop", "blmove", "brpoplpush", "blmpop", "bzpopmin", "bzpopmax", "bzmpop", "xread", "xreadgroup"];
/// The commands that cover only one shard, each with the command of this client that covers all.
const OF_ONE_SHARD: [(&str, &str); 5] =
    [("scan", "scan"), ("keys", "keys"), ("dbsize", "count"), ("flushdb", "clear --all"), ("flushall", "clear --all")];
/// The commands whose error may come from a script that has already changed keys.
const SCRIPTS: [&str; 3] = ["eval", "evalsha", "fcall"];
/// The advice for a command without a reply.
const UNANSWERED: &str = "the command may have run; check before you send it again";

/// Runs a command. After a subscription or `MONITOR`, prints messages until Ctrl-C.
pub(super) async fn run(session: &mut Router, words: &[Vec<u8>], output: Output) -> Result<(), Error> {
    let name = String::from_utf8_lossy(&words[0]).to_ascii_lowercase();
    let (was_queued, was_watching) = (session.is_in_transaction(), session.is_watching);
    if let Some((_, advice)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
        // The rest of the transaction must not run without this command.
        let is_abandoned = session.redis.take_if(|_| was_queued).is_some();
        let advice = if is_abandoned { "the transaction is abandoned; end it with DISCARD" } else { advice };
        return Err(Error::Usage(format!("the client sends no {}; {advice}", name.to_ascii_uppercase())));
    }
    if let Some((_, whole)) = OF_ONE_SHARD.iter().find(|(command, _)| *command == name)
        && session.discover().await.is_ok_and(|status| status.is_some())
    {
        print_info(&format!("{} covers one shard; `kvs-client {whole}` covers all", name.to_ascii_uppercase()));
    }
    let ends = matches!(&name[..], "exec" | "discard");
    let transaction = if ends { std::mem::take(&mut session.transaction) } else { Vec::new() };
    if name == "multi" || was_queued && !ends {
        session.transaction.push(words.to_vec());
    }
    session.is_watching = name == "watch" || was_watching && !ends && (was_queued || name != "unwatch");
    let mut redis = match session.redis.take().and_then(|mut redis| redis.connection.is_idle().then_some(redis)) {
        Some(redis) => redis,
        None if was_queued || was_watching => {
            let cause = "the transaction was lost with its connection".to_owned();
            return Err(Error::Broken {
                place: session.target_name(),
                cause,
                advice: "end it with DISCARD, and begin again",
            });
        }
        None => connect(session).await?,
    };
    let is_subscription = name.ends_with("subscribe") && !name.ends_with("unsubscribe");
    let is_streamed = is_subscription || name == "monitor";
    let limit = if is_streamed || WAITING.contains(&&name[..]) { Duration::MAX } else { session.timeout };
    let mut reply = ask(&mut redis, session, words, limit).await?;
    let mut attempts = Retry::new(session.timeout);
    while !was_queued && !was_watching && is_refused_for_now(&name, &reply) && attempts.pause().await {
        // A member without a leader closes its connections, and another member may have one.
        redis = connect(session).await?;
        reply = ask(&mut redis, session, words, limit).await?;
    }
    let mut retry = None;
    while let Some(moved) = reply.error().and_then(Moved::parse).filter(|_| !was_watching) {
        let Some(owner) = session.follow(session.own(), &moved, &mut retry).await? else { break };
        redis = connect(session.shard(owner)?).await?;
        for queued in transaction.iter().chain(session.transaction.iter().rev().skip(1).rev()) {
            ask(&mut redis, session, queued, session.timeout).await?;
        }
        reply = ask(&mut redis, session, words, limit).await?;
    }
    while is_streamed && reply.error().is_none() {
        print(&reply, output)?;
        reply = redis.connection.next_message().await?;
    }
    // Each name of an UNSUBSCRIBE has a reply of its own.
    session.redis = (!name.ends_with("unsubscribe")).then_some(redis);
    if let Some(text) = reply.error() {
        return Err(refusal(session.target_name(), &without_secrets(text, words)));
    }
    let printed = print(&reply, output);
    if name == "exec" { check_transaction(&reply).and(printed) } else { printed }
}

/// Fails unless the reply to `EXEC` shows that each command has succeeded.
fn check_transaction(reply: &Reply) -> Result<(), Error> {
    let Reply::Array(replies) = reply else {
        return Err(Error::Condition("the transaction did not run, because a watched key has changed".into()));
    };
    match replies.iter().filter_map(Reply::error).count() {
        0 => Ok(()),
        failed => Err(Error::Condition(format!(
            "{failed} of the {} commands of the transaction failed; the others have run",
            replies.len()
        ))),
    }
}

/// The error for an unknown command quotes its words. They may be a mistyped `AUTH`, or a line of the wrong file.
fn without_secrets(error: &str, words: &[Vec<u8>]) -> String {
    let Some((unknown, rest)) = error.split_once(", with args beginning with:") else { return error.to_owned() };
    let name = String::from_utf8_lossy(&words[0]);
    // Users type the names of commands in capital letters too.
    let lowercase = name.to_ascii_lowercase();
    let unknown = if shown(&lowercase) == lowercase { unknown.to_owned() } else { without_value(unknown, &name) };

    match rest.strip_prefix("; ").or_else(|| Some(rest.rsplit_once("'; ")?.1)) {
        Some(advice) => format!("{unknown}; {advice}"),
        None => unknown,
    }
}

/// Whether the server has not run a command, because it has no leader or is overloaded.
pub(super) fn is_refused_for_now(name: &str, reply: &Reply) -> bool {
    let word = reply.error().and_then(|text| text.split(' ').next());
    word == Some("LOADING") || word == Some("BUSY") && !SCRIPTS.contains(&name)
}

/// Connects. For a store, waits until Kubernetes has a ready pod.
pub(super) async fn connect(session: &mut Session) -> Result<Redis, Error> {
    let mut retry = Retry::new(session.timeout);
    loop {
        match session.connect::<RedisConnection>(Idempotency::NotIdempotent, retry.left()).await {
            Ok(connection) => return Ok(Redis::over(connection)),
            Err(error) => session.pause_after(error, &mut retry).await?,
        }
    }
}

/// Sends a command to the database of the session, and waits up to `limit` for its reply.
async fn ask(redis: &mut Redis, session: &Session, words: &[Vec<u8>], limit: Duration) -> Result<Reply, Error> {
    redis.connection.set_limit(session.timeout);
    redis.select(session.database.into()).await?;
    redis.connection.set_limit(limit);
    redis.connection.ask(words, UNANSWERED).await
}

fn print(reply: &Reply, output: Output) -> Result<(), Error> {
    match (output, reply) {
        (Output::Json, _) => output.done(&json!({"reply": to_json(reply)})),
        (Output::Raw, Reply::Bytes(bytes)) => output::write(&[bytes]),
        (Output::Raw, _) => output::write(&[&raw(reply)]),
        (Output::Text, Reply::Bytes(bytes)) if output::needs_quotes(bytes) => {
            output::write(&[output::shown(bytes).as_bytes(), b"\n"])
        }
        (Output::Text, Reply::Bytes(bytes)) if std::io::stdout().is_terminal() => {
            // INFO ends its lines with CR LF.
            let text = str::from_utf8(bytes)
                .map_or_else(|_| escape::bytes(bytes), |text| escape::lines(&text.replace("\r\n", "\n")));
            output::write(&[text.as_bytes(), b"\n"])
        }
        (Output::Text, Reply::Bytes(bytes)) => output::write(&[bytes, b"\n"]),
        (Output::Text, _) => output::write(&[lines(reply).join("\n").as_bytes(), b"\n"]),
    }
}

/// A reply as text. The elements of an array are numbered, as in redis-cli.
fn lines(reply: &Reply) -> Vec<String> {
    let elements = match reply {
        Reply::Array(elements) if !elements.is_empty() => elements,
        Reply::Array(_) => return vec!["(empty array)".into()],
        Reply::Bytes(bytes) => return vec![output::shown(bytes)],
        Reply::Number(number) => return vec![number.to_string()],
        Reply::Nothing => return vec!["(nil)".into()],
        Reply::Error(text) => return vec![format!("(error) {}", escape::line(text))],
    };
    let width = elements.len().to_string().len();
    let numbered = |(number, element): (usize, &Reply)| {
        let starts = [format!("{number:>width$}) ")].into_iter().chain(std::iter::repeat(" ".repeat(width + 2)));
        starts.zip(lines(element)).map(|(start, line)| start + &line)
    };
    (1..).zip(elements).flat_map(numbered).collect()
}

/// The values of a reply. In an array, each ends with a zero byte.
fn raw(reply: &Reply) -> Vec<u8> {
    match reply {
        Reply::Array(elements) => {
            let ended = |element| raw(element).into_iter().chain((!matches!(element, &Reply::Array(_))).then_some(0));
            elements.iter().flat_map(ended).collect()
        }
        Reply::Bytes(bytes) => bytes.clone(),
        Reply::Number(number) => number.to_string().into(),
        Reply::Nothing => Vec::new(),
        Reply::Error(text) => text.clone().into(),
    }
}

fn to_json(reply: &Reply) -> Value {
    match reply {
        Reply::Array(elements) => elements.iter().map(to_json).collect(),
        Reply::Bytes(bytes) => word_to_json(bytes),
        Reply::Number(number) => json!(number),
        Reply::Nothing => Value::Null,
        Reply::Error(text) => json!({"error": text}),
    }
}
