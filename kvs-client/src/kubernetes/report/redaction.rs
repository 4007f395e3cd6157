//! `Redaction`: removes secrets from a report.
//!
//! Invariants: every text is redacted before it is written. Two kinds of text are removed:
//! * The values of the store's Secrets. This covers each whole value, its individual lines and words, and its base64
//!   encoding.
//! * Text that looks like a secret, in case the user has no permission to read a Secret. This covers private keys,
//!   bearer tokens, JSON Web Tokens and the values of environment variables.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use regex::Regex;
use serde_json::Value;

/// The replacement for a secret.
const REMOVED: &str = "[removed]";
/// The minimum length of a value that is redacted, in bytes. Shorter values would match too much unrelated text.
const SHORTEST_VALUE_BYTES: usize = 3;
/// A single line or word of a secret is redacted only if it has at least this many bytes. Shorter words are usually
/// syntax, such as the field names in a token file.
const SHORTEST_PART_BYTES: usize = 8;
/// Matches text that looks like a secret: private keys in PEM, even if truncated; the word after `Bearer`; JSON Web
/// Tokens.
const PATTERN: &str = concat!(
    r"-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----(?s:.*?)(?:-----END [A-Z0-9 ]*PRIVATE KEY-----|\z)",
    r"|((?i-u:bearer) +)[A-Za-z0-9_.=+/~-]+",
    r"|eyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+",
);

/// The secrets to remove.
#[derive(Default)]
pub(super) struct Redaction {
    /// The secrets, with the longest first. Replacing a short secret first could leave parts of a longer secret in the
    /// text.
    secrets: Vec<String>,
}

impl Redaction {
    /// Adds a secret.
    pub(super) fn add(&mut self, value: &[u8]) {
        let text = String::from_utf8_lossy(value);
        let whole = text.trim();
        let forms = [whole.to_owned(), STANDARD.encode(value), STANDARD.encode(whole), URL_SAFE_NO_PAD.encode(whole)];
        self.secrets.extend(forms.into_iter().filter(|form| form.len() >= SHORTEST_VALUE_BYTES));
        let words = whole.split(|letter: char| letter.is_whitespace() || "\"'{}[],:".contains(letter));
        let parts = whole.lines().map(str::trim).chain(words);
        self.secrets.extend(parts.filter(|part| part.len() >= SHORTEST_PART_BYTES).map(str::to_owned));
        self.secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        self.secrets.dedup();
    }

    /// Removes all secrets from a text.
    pub(super) fn redact(&self, text: &str) -> String {
        let pattern = Regex::new(PATTERN).expect("the pattern is a regular expression");
        let text = pattern.replace_all(text, format!("${{1}}{REMOVED}")).into_owned();
        self.secrets.iter().fold(text, |text, secret| text.replace(secret, REMOVED))
    }
}

/// Removes fields that often contain secrets from a Kubernetes object.
pub(super) fn redact_object(object: &mut Value) {
    match object {
        Value::Object(fields) => {
            // Managed fields are long and don't help a diagnosis. The `last-applied-configuration` annotation holds an
            // unredacted copy of the object.
            fields.remove("managedFields");
            if let Some(Value::Object(annotations)) = fields.get_mut("annotations") {
                annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
            }
            if let Some(Value::Array(variables)) = fields.get_mut("env") {
                for variable in variables.iter_mut().filter_map(|variable| variable.get_mut("value")) {
                    *variable = REMOVED.into();
                }
            }
            fields.values_mut().for_each(redact_object);
        }
        Value::Array(items) => items.iter_mut().for_each(redact_object),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_secret_is_redacted_in_every_encoding() {
        let mut redaction = Redaction::default();
        redaction.add(b"canary-of-the-token\n");
        redaction.add(b"tokens:\n- {name: a, role: write, token: canary-in-a-list}\n");
        let base64 = STANDARD.encode("canary-of-the-token\n");
        let text = redaction.redact(&format!("a canary-of-the-token, {base64}; {{\"token\": \"canary-in-a-list\"}}"));
        assert!(!text.contains("canary") && !text.contains(&base64) && text.starts_with("a [removed], "), "{text}");
    }

    #[test]
    fn private_keys_and_tokens_are_redacted_but_certificates_are_not() {
        let text = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n\
                    -----BEGIN EC PRIVATE KEY-----\nBBBB\n-----END EC PRIVATE KEY-----\nend \
                    authorization: Bearer abc.def x eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.c2lnbmF0dXJl y";
        let cleaned = Redaction::default().redact(text);
        assert!(cleaned.contains("AAAA") && !cleaned.contains("BBBB"), "{cleaned}");
        assert!(cleaned.ends_with("end authorization: Bearer [removed] x [removed] y"), "{cleaned}");
        let cut = Redaction::default().redact("x -----BEGIN PRIVATE KEY-----\nCCCC");
        assert_eq!(cut, "x [removed]");
        let escaped =
            Redaction::default().redact(r#""-----BEGIN PRIVATE KEY-----\nDD\n-----END PRIVATE KEY-----\n" z"#);
        assert_eq!(escaped, r#""[removed]\n" z"#);
    }

    #[test]
    fn values_of_environment_variables_are_redacted() {
        let mut pod = json!({"metadata": {"managedFields": [], "annotations": {
            "kubectl.kubernetes.io/last-applied-configuration": "canary", "kept": "yes"}},
            "spec": {"containers": [{"env": [{"name": "A", "value": "canary"}, {"name": "B", "valueFrom": {}}]}]}});
        redact_object(&mut pod);
        let text = pod.to_string();
        assert!(!text.contains("canary") && text.contains("[removed]") && text.contains("\"kept\""), "{text}");
    }
}
