//! Parses the file of accepted tokens and client certificates. The server loads it, and the operator checks it.
//!
//! Invariants:
//! * errors never quote the file, because any text in it may be a secret;
//! * only the SHA-256 of a token is kept in memory.

use std::collections::{BTreeSet, HashSet};

use hex::FromHex as _;
use serde::{Deserialize, Deserializer};
use zeroize::Zeroizing;

use crate::digest::{Digest, digest};
use crate::limits::DATABASES;
use crate::names::Role;
use crate::rules::RuleFields;
use crate::yaml;

/// Maximum number of entries in the token file. A limit is needed because each authentication attempt scans them all.
const MAX_ENTRIES: usize = 1024;
/// The longest token, in bytes.
const MAX_TOKEN_BYTES: usize = 1024;
/// Minimum recommended length of a token, in bytes. Shorter tokens can be guessed.
const GOOD_TOKEN_BYTES: usize = 16;
/// Describes the format of an entry. Error messages include this text.
const FORM: &str = "an entry of `tokens` has `name`, `role` (read or write) and `token` or `sha256`, an entry of \
    `certificates` has `name`, `role` and `dns` or `uri`; both may have `databases` (a list of numbers), \
    `flush: false`, and `keys`, `channels` and `commands` (lists of texts)";

/// A valid token file. Only a server can tell whether the items of `commands` are commands.
#[derive(Default)]
pub struct TokenFile {
    /// The digests of the tokens, in the order of the file.
    pub tokens: Vec<(Digest, Entry)>,
    /// DNS names and URIs of certificates, in the order of the file.
    pub certificates: Vec<(String, Entry)>,
    /// The number of tokens that are short enough to be guessed.
    pub short_tokens: usize,
}

/// An entry of the file, without its token or the name of its certificate.
pub struct Entry {
    /// Empty if the entry has no name, or one that reveals its token.
    pub name: String,
    /// What its clients may do.
    pub permissions: Permissions,
}

/// The role of an entry, and its limits.
#[derive(PartialEq, Eq)]
pub struct Permissions {
    /// The role.
    pub role: Role,
    /// The permitted databases.
    pub databases: BTreeSet<u8>,
    /// Never set for an entry with `keys` or `channels`.
    pub may_flush: bool,
    /// The limits on keys, channels and commands.
    pub rules: RuleFields,
}

/// The structure of the token file, as serde parses it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    tokens: Vec<TokenEntry>,
    #[serde(default)]
    certificates: Vec<CertificateEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TokenEntry {
    name: String,
    role: Role,
    #[serde(default, deserialize_with = "given")]
    databases: Limit<Vec<u8>>,
    #[serde(default, deserialize_with = "given")]
    flush: Limit<bool>,
    #[serde(default, deserialize_with = "given")]
    keys: Limit<Vec<String>>,
    #[serde(default, deserialize_with = "given")]
    channels: Limit<Vec<String>>,
    #[serde(default, deserialize_with = "given")]
    commands: Limit<Vec<String>>,
    #[serde(default, deserialize_with = "secret")]
    token: Option<Zeroizing<String>>,
    sha256: Option<String>,
}

/// A limit of an entry: `None` if the field is missing, and `Some(None)` if its value is left empty.
type Limit<T> = Option<Option<T>>;

/// The fields that tokens and certificates share.
#[derive(Default)]
struct Limits {
    databases: Limit<Vec<u8>>,
    flush: Limit<bool>,
    keys: Limit<Vec<String>>,
    channels: Limit<Vec<String>>,
    commands: Limit<Vec<String>>,
}

fn given<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Limit<T>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Deserializes a secret, which is overwritten in memory when it is dropped.
fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Zeroizing<String>>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.map(Zeroizing::new))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CertificateEntry {
    name: String,
    role: Role,
    #[serde(default, deserialize_with = "given")]
    databases: Limit<Vec<u8>>,
    #[serde(default, deserialize_with = "given")]
    flush: Limit<bool>,
    #[serde(default, deserialize_with = "given")]
    keys: Limit<Vec<String>>,
    #[serde(default, deserialize_with = "given")]
    channels: Limit<Vec<String>>,
    #[serde(default, deserialize_with = "given")]
    commands: Limit<Vec<String>>,
    dns: Option<String>,
    uri: Option<String>,
}

impl TokenFile {
    /// Parses the file's text. If the text is a single word, that word is the only token and has the role `write`.
    ///
    /// # Errors
    /// Returns a message that describes the mistake and its position, without quoting the file.
    pub fn parse(text: &str) -> Result<Self, String> {
        let word = text.trim();
        if word.is_empty() {
            return Err(format!("the file is empty; {FORM}"));
        }
        yaml::check_limits(text)?;
        let mut parsed = Self::default();
        if !word.contains(char::is_whitespace) && !is_meant_as_yaml(word) {
            if is_empty_document(word) {
                return Err(format!("the file has no entries; {FORM}"));
            }
            parsed.add_token(Some(word), None, entry_of("", Role::Write, Limits::default())?)?;
            return Ok(parsed);
        }
        let file: File = serde_yaml::from_str(text).map_err(|error| {
            let place = error.location().map(|place| format!(" at line {} column {}", place.line(), place.column()));
            format!("not understood{}{}{}; {FORM}", place.unwrap_or_default(), cause_of(&error), yaml::advice(text))
        })?;
        if file.tokens.len() + file.certificates.len() > MAX_ENTRIES {
            return Err(format!("the file has more than the limit of {MAX_ENTRIES} entries; remove some"));
        }
        let mut names = HashSet::new();
        for (number, fields) in (1..).zip(file.tokens) {
            let TokenEntry { name, role, databases, flush, keys, channels, commands, token, sha256 } = fields;
            let token = token.as_ref().map(|token| token.as_str());
            check_name(&name, &mut names)
                .and_then(|()| entry_of(&name, role, Limits { databases, flush, keys, channels, commands }))
                .and_then(|entry| parsed.add_token(token, sha256, entry))
                .map_err(|cause| format!("entry {number} of `tokens`: {cause}"))?;
        }
        names.clear();
        for (number, fields) in (1..).zip(file.certificates) {
            let CertificateEntry { name, role, databases, flush, keys, channels, commands, dns, uri } = fields;
            let wrong = |cause: &str| format!("entry {number} of `certificates`: {cause}");
            let entry = check_name(&name, &mut names)
                .and_then(|()| entry_of(&name, role, Limits { databases, flush, keys, channels, commands }))
                .map_err(|cause| wrong(&cause))?;
            let subject = dns.xor(uri).filter(|subject| !subject.is_empty());
            let subject = subject.ok_or_else(|| wrong("it needs one of `dns` and `uri`"))?;
            parsed.certificates.push((subject, entry));
        }
        Ok(parsed)
    }

    /// Adds a token that is given either as its text or as its SHA-256.
    fn add_token(&mut self, token: Option<&str>, sha256: Option<String>, mut entry: Entry) -> Result<(), String> {
        let name_digest = digest(entry.name.as_bytes());
        let digest = match (token, sha256) {
            (Some(token), None) if token.is_empty() || token.len() > MAX_TOKEN_BYTES => {
                return Err(format!(
                    "a token has 1 to {MAX_TOKEN_BYTES} bytes; generate one with openssl rand -hex 32"
                ));
            }
            (Some(token), None) => digest(token.as_bytes()),
            (None, Some(digits)) => Digest::from_hex(digits.trim())
                .map_err(|_| "`sha256` is not 64 hexadecimal digits; compute it with printf %s TOKEN | sha256sum")?,
            _ => return Err("it needs one of `token` and `sha256`".to_owned()),
        };
        let has_other_rights = |other: &Entry| other.permissions != entry.permissions;
        if let Some(index) = self.tokens.iter().position(|(known, other)| *known == digest && has_other_rights(other)) {
            return Err(format!(
                "it has the token of entry {}, but another role or other limits; use different tokens",
                index + 1
            ));
        }
        self.short_tokens += usize::from(token.is_some_and(|token| token.len() < GOOD_TOKEN_BYTES));
        if name_digest == digest || token.is_some_and(|token| entry.name.contains(token)) {
            entry.name.clear();
        }
        self.tokens.push((digest, entry));
        Ok(())
    }
}

/// The [`tokens_check`](crate::status::Status::tokens_check) of a file with these bytes.
#[must_use]
pub fn check_of(bytes: &[u8]) -> u16 {
    let [high, low, ..] = digest(bytes);
    u16::from_be_bytes([high, low])
}

/// The kind of a mistake. The parser's own message may quote a secret.
fn cause_of(error: &serde_yaml::Error) -> &'static str {
    match error.to_string() {
        message if message.contains("unknown field") => ": that field is unknown",
        message if message.contains("expected a sequence") => ": that value must be a list, in [ and ]",
        _ => "",
    }
}

fn entry_of(
    name: &str,
    role: Role,
    Limits { databases, flush, keys, channels, commands }: Limits,
) -> Result<Entry, String> {
    let rules = RuleFields {
        keys: value_of("keys", keys)?,
        channels: value_of("channels", channels)?,
        commands: value_of("commands", commands)?.unwrap_or_default(),
    };
    rules.check(|_| Ok(()))?;

    let databases = BTreeSet::from_iter(value_of("databases", databases)?.unwrap_or_else(|| (0..DATABASES).collect()));
    if databases.last().is_none_or(|last| *last >= DATABASES) {
        return Err(format!("`databases` is a list of numbers from 0 to {}", DATABASES - 1));
    }

    let may_flush = value_of("flush", flush)?.unwrap_or(true) && !rules.limit_names();
    Ok(Entry { name: name.to_owned(), permissions: Permissions { role, databases, may_flush, rules } })
}

/// Refuses a field without a value, because a template whose value is missing must not grant everything.
fn value_of<T>(field: &str, limit: Limit<T>) -> Result<Option<T>, String> {
    let advice = "give it a value, such as [] for an empty list. Without the field, there is no limit";
    limit.map(|value| value.ok_or_else(|| format!("`{field}` is empty; {advice}"))).transpose()
}

/// Whether a word is a token file without blanks, or the beginning of one, and not a token that contains a colon.
fn is_meant_as_yaml(word: &str) -> bool {
    let is_field = |name| matches!(name, "tokens" | "certificates");
    match word.split_once(':') {
        Some((before, after)) => before.starts_with('{') || after.is_empty() || is_field(before),
        None => is_field(word),
    }
}

/// Whether `word` parses as an empty YAML document, such as `null` or `{}`. A configuration template with missing
/// values can produce such a word. The word is easy to guess, so it must not become a token.
fn is_empty_document(word: &str) -> bool {
    use serde_yaml::Value;
    match serde_yaml::from_str(word) {
        Ok(Value::Null | Value::Bool(_) | Value::Sequence(_) | Value::Mapping(_)) => true,
        Ok(Value::String(text)) => text.is_empty(),
        Ok(Value::Number(_) | Value::Tagged(_)) | Err(_) => false,
    }
}

/// Checks that `name` is not empty and not yet in `names`, and then adds it to `names`.
fn check_name(name: &str, names: &mut HashSet<String>) -> Result<(), String> {
    if name.is_empty() || !names.insert(name.to_owned()) {
        return Err("its `name` is empty or belongs to another entry; use a different name for each".to_owned());
    }
    Ok(())
}
