//! `ClientQuery` lists, closes or unblocks the connections that match some filters. A member runs it on its own
//! connections, and sends it to the other members as JSON.

use serde::{Deserialize, Serialize};

use crate::clients::Clients;

/// What `CLIENT LIST`, `CLIENT KILL` or `CLIENT UNBLOCK` does on each member. Its sender has checked the client's rights.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientQuery {
    /// The number of the connection that has sent the command.
    pub(crate) sender: u64,
    pub(crate) action: Action,
    pub(crate) filters: Vec<Filter>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Action {
    List,
    Kill,
    Unblock { with_error: bool },
}

/// A condition on one field of `CLIENT LIST`: the field's name, and a test of its text.
pub(crate) type Filter = (String, Test);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Test {
    OneOf(Vec<String>),
    Not(String),
    AtLeast(i64),
    Has(char),
    Lacks(char),
}

impl ClientQuery {
    /// Reads the query of another member; `None` if that is a newer one with an unknown filter.
    #[must_use]
    pub fn from_json(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok()
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers can be written as JSON")
    }

    /// Runs the query on one server. Returns the line of `CLIENT LIST` for each connection that it has acted on.
    /// `unblock` is [`Host::unblock`](crate::Host::unblock).
    pub fn run(&self, clients: &Clients, unblock: &dyn Fn(u64, bool) -> bool) -> String {
        let mut lines = String::new();
        for client in clients.list() {
            let fields = client.fields();
            if !self.filters.iter().all(|filter| matches(filter, &fields)) {
                continue;
            }
            match self.action {
                Action::Kill => client.kill(self.sender),
                Action::Unblock { with_error } if !unblock(client.number, with_error) => continue,
                Action::List | Action::Unblock { .. } => {}
            }
            lines += &describe(fields, (client.number == self.sender).then_some("client|list"));
        }
        lines
    }
}

fn matches((name, test): &Filter, fields: &[(&str, String)]) -> bool {
    let Some((_, text)) = fields.iter().find(|(field, _)| field == name) else { return false };
    match test {
        Test::OneOf(texts) => texts.contains(text),
        Test::Not(other) => text != other,
        Test::AtLeast(least) => text.parse().is_ok_and(|number: i64| number >= *least),
        Test::Has(letter) => text.contains(*letter),
        Test::Lacks(letter) => !text.contains(*letter),
    }
}

/// The line of a client. `running` replaces the last command, which may be a later one of a pipeline.
pub(crate) fn describe(fields: Vec<(&str, String)>, running: Option<&str>) -> String {
    let field = |(name, text): (&str, String)| format!("{name}={}", running.filter(|_| name == "cmd").unwrap_or(&text));
    fields.into_iter().map(field).collect::<Vec<_>>().join(" ") + "\n"
}
