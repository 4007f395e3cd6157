//! Reads the stage of a rotation from the generated Secret, and builds the changes that advance it. This module is pure.
//!
//! Invariants:
//! * the first entry of the list is the token that applications get, because archivers and backups send that one;
//! * each change requires the version that was read, so concurrent commands lose no token;
//! * no error contains a token.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kvs_protocol::names::Role;
use kvs_resources::pod_layout::{GENERATED_TOKEN_KEY, TOKEN_LIST_KEY};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Servers don't report that they have loaded a shorter token.
const MIN_TOKEN_BYTES: usize = 16;
/// The name of a token is this prefix and a number, which grows with each rotation.
const NAME_PREFIX: &str = "token-";

/// How far a rotation has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The token was never rotated.
    Original,
    /// The list also has a new token, which applications don't get yet.
    Added,
    /// Applications get the new token, and the list also has the old one.
    Switched,
    /// The list has only the new token.
    Revoked,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    tokens: Vec<Entry>,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    role: Role,
    token: String,
}

impl Entry {
    fn new(number: u64, token: String) -> Self {
        Self { name: format!("{NAME_PREFIX}{number}"), role: Role::Write, token }
    }

    fn number(&self) -> u64 {
        self.name.strip_prefix(NAME_PREFIX).and_then(|number| number.parse().ok()).unwrap_or(0)
    }
}

pub(super) struct TokenSecret {
    pub(super) version: String,
    data: BTreeMap<String, String>,
    /// The token that applications get.
    current: Entry,
    other: Option<Entry>,
}

impl TokenSecret {
    /// The error says what is wrong with the Secret.
    pub(super) fn new(secret: Secret) -> Result<Self, String> {
        let texts =
            secret.data.into_iter().flatten().filter_map(|(key, it)| Some((key, String::from_utf8(it.0).ok()?)));
        let data = BTreeMap::from_iter(texts);
        let token = data.get(GENERATED_TOKEN_KEY).map_or("", |token| token.trim());
        if token.len() < MIN_TOKEN_BYTES || token.contains(char::is_whitespace) {
            return Err(format!("has no generated token in its key {GENERATED_TOKEN_KEY}"));
        }

        let entries = match data.get(TOKEN_LIST_KEY) {
            Some(list) => serde_yaml::from_str::<List>(list).map(|list| list.tokens).unwrap_or_default(),
            None => vec![Entry::new(1, token.to_owned())],
        };
        let (current, other) = match &entries[..] {
            [current, others @ ..] if current.token == token && others.len() <= 1 => (current, others.first()),
            _ => {
                return Err(format!(
                    "was changed by hand; undo the change of {GENERATED_TOKEN_KEY} or {TOKEN_LIST_KEY}"
                ));
            }
        };
        let version = secret.metadata.resource_version.unwrap_or_default();
        Ok(Self { version, data, current: current.clone(), other: other.cloned() })
    }

    pub(super) fn stage(&self) -> Stage {
        match &self.other {
            Some(other) if other.number() > self.current.number() => Stage::Added,
            Some(_) => Stage::Switched,
            None if self.data.contains_key(TOKEN_LIST_KEY) => Stage::Revoked,
            None => Stage::Original,
        }
    }

    /// The name of the token that applications don't get.
    pub(super) fn other_name(&self) -> Option<&str> {
        self.other.as_ref().map(|other| other.name.as_str())
    }

    /// The patch that lets the servers accept a new token too.
    pub(super) fn add(&self, token: String) -> Value {
        assert!(self.other.is_none(), "a rotation begins after the last one has ended");
        self.patch([self.current.clone(), Entry::new(self.current.number() + 1, token)], BTreeMap::new())
    }

    /// The patch that puts the new token into each key that has the old one, such as `url`.
    pub(super) fn switch(&self) -> Value {
        let (old, new) = (&self.current, self.other.as_ref().expect("a token was added"));
        let with_old = self.data.iter().filter(|(_, text)| text.contains(&old.token));
        let changed = with_old.map(|(key, text)| (key.as_str(), text.replace(&old.token, &new.token)));
        self.patch([new.clone(), old.clone()], changed.collect())
    }

    /// The patch that removes the old token.
    pub(super) fn revoke(&self) -> Value {
        self.patch([self.current.clone()], BTreeMap::new())
    }

    fn patch(&self, tokens: impl Into<Vec<Entry>>, mut changed: BTreeMap<&str, String>) -> Value {
        let list = serde_yaml::to_string(&List { tokens: tokens.into() }).expect("a list of texts is valid YAML");
        changed.insert(TOKEN_LIST_KEY, list);
        json!({"metadata": {"resourceVersion": self.version}, "stringData": changed})
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;
    use kvs_protocol::Token;
    use kvs_protocol::token_file::TokenFile;

    use super::*;
    use crate::connection::security::parse_token_file;

    /// Each would be a number in YAML.
    const TOKENS: [&str; 3] = ["1111111111111111", "2222222222222e22", "3333333333333333"];

    fn read(data: &BTreeMap<String, String>) -> Result<TokenSecret, String> {
        let data = data.iter().map(|(key, text)| (key.clone(), ByteString(text.clone().into())));
        TokenSecret::new(Secret { data: Some(data.collect()), ..Secret::default() })
    }

    fn apply(secret: &TokenSecret, patch: &Value) -> TokenSecret {
        let mut data = secret.data.clone();
        data.extend(BTreeMap::<String, String>::deserialize(&patch["stringData"]).unwrap());
        read(&data).unwrap()
    }

    fn generated() -> BTreeMap<String, String> {
        let url = format!("redis://default:{}@orders.shop.svc:4000", TOKENS[0]);
        let data = json!({"token": TOKENS[0], "redis-password": TOKENS[0], "url": url, "port": "4000"});
        serde_json::from_value(data).unwrap()
    }

    #[track_caller]
    fn assert_state(secret: &TokenSecret, stage: Stage, sent: &str, accepted: usize) {
        let list = &secret.data[TOKEN_LIST_KEY];
        assert_eq!((secret.stage(), TokenFile::parse(list).unwrap().tokens.len()), (stage, accepted));
        assert_eq!(parse_token_file(list.as_bytes()), Ok(Token::new(sent)), "the archiver's token");
        assert_eq!([&secret.data["token"], &secret.data["redis-password"]], [sent; 2]);
        assert_eq!(secret.data["url"], format!("redis://default:{sent}@orders.shop.svc:4000"));
    }

    #[test]
    fn clients_get_a_token_only_after_the_step_that_adds_it() {
        let mut secret = read(&generated()).unwrap();
        assert_eq!(secret.stage(), Stage::Original);
        for (number, [old, new]) in (1..).zip(TOKENS.array_windows()) {
            secret = apply(&secret, &secret.add((*new).to_owned()));
            assert_state(&secret, Stage::Added, old, 2);

            secret = apply(&secret, &secret.switch());
            assert_state(&secret, Stage::Switched, new, 2);
            assert_eq!(secret.other_name(), Some(format!("token-{number}").as_str()));

            secret = apply(&secret, &secret.revoke());
            assert_state(&secret, Stage::Revoked, new, 1);
            assert!(!secret.data.values().any(|text| text.contains(old)));
        }
    }

    #[test]
    fn a_secret_that_was_changed_by_hand_is_refused() {
        let list = |entry: &str| format!("tokens: [{{name: a, role: write, {entry}}}]");
        for (key, text) in [
            ("token", "short".to_owned()),
            ("token", list("token: canary-of-some-length")),
            ("tokens", list("token: canary-of-some-length")),
            ("tokens", list(&format!("token: '{}', keys: [a]", TOKENS[0]))),
        ] {
            let mut data = generated();
            data.insert(key.to_owned(), text);
            assert!(read(&data).is_err_and(|error| !error.contains("canary")), "{}", data[key]);
        }
    }
}
