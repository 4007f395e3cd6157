//! Passes a question about clients, such as `CLIENT LIST`, to the other members that respond, and answers theirs.
//! A question is activity on both sides, so a member also asks one to make the others probe it soon.

use std::io;
use std::sync::Arc;

use futures::future::join_all;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::base::platform;
use crate::base::tasks::{spawn, timeout};
use crate::node::Node;
use crate::peers::connection::unexpected;
use crate::peers::{Request, Response};

pub(super) struct Question {
    pub(super) text: String,
    pub(super) done: Box<dyn FnOnce(Vec<String>) + Send>,
}

/// Asks each question in a task of its own. Never ends.
pub(super) async fn run(node: &Arc<Node>, mut questions: UnboundedReceiver<Question>) {
    while let Some(Question { text, done }) = questions.recv().await {
        let node = Arc::clone(node);
        spawn(async move { done(ask_all(&node, text).await) });
    }
}

async fn ask_all(node: &Node, question: String) -> Vec<String> {
    node.own.ticker.record_activity();

    let timing = node.own.timing;
    // A member acts only while its answer can still arrive. Otherwise a frozen one would close connections when it
    // continues, although the reply has counted none. All members follow the leader's clock.
    let valid_for = timing.silence().saturating_sub(2 * timing.round_trip);
    let until = node.own.clock.now().saturating_add(valid_for.as_millis().try_into().unwrap_or(u64::MAX));
    let request = &Request::Ask { question, until };
    let members = node.network.responding();
    let asked = members.iter().map(|(address, member)| timeout(timing.silence(), ask(node, address, *member, request)));
    join_all(asked).await.into_iter().filter_map(|answer| answer.flatten().ok()).collect()
}

async fn ask(node: &Node, address: &str, member: u64, request: &Request) -> io::Result<String> {
    match node.network.take(address, member).await?.call(request).await? {
        Response::Answer(answer) => Ok(answer),
        other => Err(unexpected(other)),
    }
}

/// Answers on another thread, because a server may have many clients.
pub(crate) async fn answer(node: Arc<Node>, question: String, until: u64) -> Result<Response, &'static str> {
    node.own.ticker.record_activity();
    if node.own.clock.now() > until {
        return Err("the question is outdated");
    }
    let answer = platform::compute(move || node.link.clients()?.answer(&question)).await;
    answer.map(Response::Answer).ok_or("this member can't answer the question")
}
