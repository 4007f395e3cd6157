//! `Connection` runs the requests of a session one after the other. A blocking command times out at once.

use std::sync::Arc;

use kvs_engine::{KvsEngine as _, Outcome};
use kvs_protocol::resp::Words;
use kvs_protocol::{Action, Expiry, Verb};

use super::host::{Store, TestHost, run_batch};
use crate::json::operation_of;
use crate::{Accepted, Batch, CommandResult, Host as _, Request, Session, Wait, to_outcome};

/// How a batch reaches the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// As on a single server, where a SET with an expiry becomes a verb.
    Direct,
    /// As JSON, to a leader whose cache of scripts is empty.
    Forwarded,
}

pub(crate) struct Connection {
    store: Store,
    host: TestHost,
    session: Session,
    route: Route,
}

impl Connection {
    pub(crate) fn new(store: &Store, route: Route) -> Self {
        let client = store.connect();
        let session = Session::new(Arc::clone(&client))
            .with_channels(Arc::clone(&store.channels))
            .with_own_clock(route == Route::Direct);
        let host = TestHost::new(store.clone(), client);
        Self { store: store.clone(), host, session, route }
    }

    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    /// Reads the words that a `Splitter` has found.
    pub(crate) fn accept(&mut self, words: Option<Words>) -> Option<Accepted> {
        let Some(words) = words else { return Some(self.session.refuse_quotes()) };
        self.session.accept(words, usize::MAX)
    }

    /// Reads an inline command.
    #[cfg(test)]
    pub(crate) fn accept_line(&mut self, line: &str) -> Accepted {
        let mut splitter = kvs_protocol::resp::Splitter::default();
        let found = splitter.next(format!("{line}\n").as_bytes(), usize::MAX, |words| self.accept(words));
        found.ok().flatten().and_then(|(_, accepted)| accepted).expect("the line is a command")
    }

    /// Runs a command, and appends its reply and the pending messages. Returns the wait of a command that blocks.
    pub(crate) fn reply(&mut self, accepted: Accepted, out: &mut Vec<u8>) -> Option<Wait> {
        let Accepted { request, format, .. } = accepted;
        let result = self.run(request);
        if let Ok(CommandResult::Blocked { wait, .. }) = result.clone().map(CommandResult::from) {
            out.extend_from_slice(&wait.otherwise);
            return Some(wait);
        }
        format.write(result.map_err(Into::into).and_then(|outcome| format.open(outcome)), out);
        self.write_messages(out);
        None
    }

    pub(crate) fn write_messages(&self, out: &mut Vec<u8>) {
        if let Some(subscriber) = self.host.client().subscriber() {
            subscriber.inbox().write(self.host.client().version(), 0, out);
        }
        self.host.client().invalidations().inspect(|inbox| inbox.write(self.host.client().version(), 0, out));
    }

    fn run(&self, request: Request) -> kvs_engine::Result<Outcome> {
        let (version, scripts) = (self.host.client().version(), Arc::clone(&self.store.scripts));
        let mut batch = match request {
            Request::Verb(verb, _) => return self.run_verb(verb),
            Request::Command(command) if command.needs_draft() => Batch::of_command(command, version, scripts),
            Request::Transaction(all) => {
                let watched = self.host.take_watched();
                Batch::of_transaction(all, Vec::new(), &self.host, scripts).watching(watched)
            }
            // The reply to HELLO has the version that HELLO selects.
            request => return Ok(to_outcome(request.run(&self.host), self.host.client().version())),
        };
        batch.attach_scripts();
        if self.route == Route::Forwarded {
            let scripts = batch.attached_scripts().map(|(digest, source)| (digest.to_owned(), source.into())).collect();
            let received = Batch::from_json(&batch.to_json(), self.store.scripts_of_leader());
            batch = received.expect("a batch can be read back").with_context(batch.context(), scripts);
        }
        run_batch(&self.store.engine, batch.with_channels(self.host.channels()))
    }

    fn run_verb(&self, mut verb: Verb) -> kvs_engine::Result<Outcome> {
        // `operation_of` would add a relative time to the system clock instead of the store's.
        if let Verb::Update(update) = &mut verb
            && let Action::Set { expiry, .. } = &mut update.action
            && let Expiry::After(time) = *expiry
        {
            *expiry = Expiry::At(self.store.clock.now() + time);
        }
        self.store.engine.execute(operation_of(verb).expect("a session makes only verbs about keys"))
    }
}
