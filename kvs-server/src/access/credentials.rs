//! Reads the file of accepted tokens and client certificates into `Credentials`, which looks up the rights of a client.
//!
//! Invariants:
//! * errors never quote the file, because any text in it may be a secret;
//! * only the SHA-256 of a token is kept in memory;
//! * a lookup takes the same time for valid and invalid tokens.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use hex::FromHex as _;
use kvs_commands::{Rules, Scope, read_rules};
use kvs_protocol::limits::DATABASES;
use kvs_protocol::names::Role;
use kvs_protocol::rules::RuleFields;
use serde::{Deserialize, Deserializer};
use subtle::{ConditionallySelectable as _, ConstantTimeEq as _};
use zeroize::Zeroizing;

use super::grant::{Checks, Grant};
use crate::digest::{Digest, digest};
use crate::error::ServerError;
use crate::settings::Settings;
use crate::settings::files::{file_error, read_file, text_of};
use crate::settings::yaml;

/// Maximum number of entries in the token file. A limit is needed because each authentication attempt scans them all.
const MAX_ENTRIES: usize = 1024;
/// The longest token, in bytes.
const MAX_TOKEN_BYTES: usize = 1024;
/// Minimum recommended length of a token, in bytes. Shorter tokens can be guessed.
const GOOD_TOKEN_BYTES: usize = 16;
/// The logs show at most this many characters of the name of an entry.
const MAX_NAME_CHARS: usize = 128;
/// Describes the format of an entry. Error messages include this text.
const FORM: &str = "an entry of `tokens` has `name`, `role` (read or write) and `token` or `sha256`, an entry of \
    `certificates` has `name`, `role` and `dns` or `uri`; both may have `databases` (a list of numbers), \
    `flush: false`, and `keys`, `channels` and `commands` (lists of texts)";

/// The name of an entry, as the logs show it.
type Name = Option<Arc<str>>;

/// An entry of the file, without its token or the name of its certificate.
pub(super) struct Entry {
    pub(super) grant: Grant,
    pub(super) rules: Option<Arc<Rules>>,
    pub(super) name: Name,
}

impl Entry {
    const UNLIMITED: Self = Self { grant: Grant::ALL, rules: None, name: None };

    /// A client with several entries has the rights of the one with the highest rank. They are never combined.
    pub(super) const fn rank(&self) -> u32 {
        Grant::pack(Some(self.grant))
    }
}

/// The tokens and certificates that the server accepts, each with its rights.
#[derive(Default)]
pub(crate) struct Credentials {
    /// The digests of the tokens, in the order of the file.
    tokens: Vec<(Digest, Entry)>,
    /// DNS names and URIs of certificates.
    certificates: Vec<(String, Entry)>,
    /// The rights of every client certificate that the CA has signed. It is set only if no token file is configured.
    any_certificate: Option<Entry>,
    /// The number of tokens that are short enough to be guessed.
    short_tokens: usize,
    /// See [`Status::tokens_check`](kvs_protocol::status::Status::tokens_check).
    pub(super) check: Option<u16>,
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

impl Credentials {
    /// The credentials with which a server starts; `None` if clients need no authentication. Without a token file,
    /// every client certificate that the CA has signed has write access.
    pub(crate) fn at_start(settings: &Settings) -> Result<Option<Self>, ServerError> {
        let Some(path) = &settings.auth_tokens else {
            return Ok(settings.needs_authentication().then(Self::of_any_certificate));
        };
        Self::load(path).map(Some)
    }

    /// Like [`read`](Self::read), and warns of short tokens.
    pub(crate) fn load(path: &Path) -> Result<Self, ServerError> {
        let credentials = Self::read(path)?;
        if let short @ 1.. = credentials.short_tokens {
            tracing::warn!(
                short,
                "some tokens are short enough to be guessed; generate tokens with openssl rand -hex 32"
            );
        }
        Ok(credentials)
    }

    fn of_any_certificate() -> Self {
        Self { any_certificate: Some(Entry::UNLIMITED), ..Self::default() }
    }

    /// Reads and parses a token file.
    ///
    /// # Errors
    /// [`ServerError::Configuration`], which names the file and the mistake but never quotes the file's content.
    pub(crate) fn read(path: &Path) -> Result<Self, ServerError> {
        let bytes = read_file("auth-tokens", path)?;
        let credentials = text_of(&bytes)
            .map_err(str::to_owned)
            .and_then(|text| Self::parse(&text))
            .map_err(|cause| file_error("auth-tokens", path, cause))?;
        let [high, low, ..] = digest(&bytes);
        Ok(Self { check: (credentials.short_tokens == 0).then_some(u16::from_be_bytes([high, low])), ..credentials })
    }

    /// Parses the file's text. If the text is a single word, that word is the only token and has the role `write`.
    ///
    /// # Errors
    /// Returns a message that describes the mistake and its position, without quoting the file.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let word = text.trim();
        if word.is_empty() {
            return Err(format!("the file is empty; {FORM}"));
        }
        yaml::check_limits(text)?;
        let mut credentials = Self::default();
        if !word.contains(char::is_whitespace) && !is_meant_as_yaml(word) {
            if is_empty_document(word) {
                return Err(format!("the file has no entries; {FORM}"));
            }
            credentials.add_token(Some(word), None, Entry::UNLIMITED, "")?;
            return Ok(credentials);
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
                .and_then(|entry| credentials.add_token(token, sha256, entry, &name))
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
            credentials.certificates.push((subject, entry));
        }
        Ok(credentials)
    }

    /// Adds a token that is given either as its text or as its SHA-256.
    fn add_token(
        &mut self,
        token: Option<&str>,
        sha256: Option<String>,
        entry: Entry,
        name: &str,
    ) -> Result<(), String> {
        let name_digest = digest(name.as_bytes());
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
        let has_other_rights = |other: &Entry| other.grant != entry.grant || other.rules != entry.rules;
        if let Some(index) = self.tokens.iter().position(|(known, other)| *known == digest && has_other_rights(other)) {
            return Err(format!(
                "it has the token of entry {}, but another role or other limits; use different tokens",
                index + 1
            ));
        }
        self.short_tokens += usize::from(token.is_some_and(|token| token.len() < GOOD_TOKEN_BYTES));
        let reveals_token = name_digest == digest || token.is_some_and(|token| name.contains(token));
        self.tokens.push((digest, Entry { name: entry.name.filter(|_| !reveals_token), ..entry }));
        Ok(())
    }

    /// The rights of the token with this digest. Always compares all tokens, so that the duration does not reveal which
    /// token matched.
    pub(crate) fn of_token(&self, digest: &Digest) -> Option<Grant> {
        let mut found = Grant::pack(None);
        for (known, entry) in &self.tokens {
            found.conditional_assign(&entry.rank(), known.ct_eq(digest));
        }
        Grant::unpack(found)
    }

    /// The entry of a token that the client has proved to have.
    pub(super) fn entry_of_token(&self, digest: &Digest) -> Option<&Entry> {
        self.tokens.iter().find(|(known, _)| known.ct_eq(digest).into()).map(|(_, entry)| entry)
    }

    /// The entry with the highest rights for any of the names in a verified certificate.
    pub(super) fn entry_of_certificate(&self, names: &[String]) -> Option<&Entry> {
        let matches =
            |known: &str| names.iter().any(|name| name.eq_ignore_ascii_case(known) && path_of(name) == path_of(known));
        let entries = self.certificates.iter().filter(|(known, _)| matches(known)).map(|(_, entry)| entry);
        self.any_certificate.as_ref().or_else(|| entries.max_by_key(|entry| entry.rank()))
    }

    /// Returns `(number of tokens, number of certificate names)`.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.tokens.len(), self.certificates.len())
    }
}

/// The kind of a mistake. The parser's own message may quote a secret.
fn cause_of(error: &serde_yaml::Error) -> &'static str {
    match error.to_string() {
        message if message.contains("unknown field") => ": that field is unknown",
        message if message.contains("expected a sequence") => ": that value must be a list, in [ and ]",
        _ => "",
    }
}

/// A name as one word that can't break a line of `CLIENT LIST`.
fn shown(name: &str) -> Name {
    let safe = |letter: char| if letter.is_ascii_graphic() && !"=\"'\\".contains(letter) { letter } else { '_' };
    (!name.is_empty()).then(|| name.chars().take(MAX_NAME_CHARS).map(safe).collect::<String>().into())
}

/// The case-sensitive part of a certificate's name: everything after the scheme and the host. It is empty for a DNS name.
fn path_of(name: &str) -> &str {
    let rest = name.split_once(':').map_or("", |(_, rest)| rest);
    rest.strip_prefix("//").map_or(rest, |rest| rest.split_once('/').map_or("", |(_, path)| path))
}

fn entry_of(
    name: &str,
    role: Role,
    Limits { databases, flush, keys, channels, commands }: Limits,
) -> Result<Entry, String> {
    let fields = RuleFields {
        keys: value_of("keys", keys)?,
        channels: value_of("channels", channels)?,
        commands: value_of("commands", commands)?.unwrap_or_default(),
    };
    let rules = (fields != RuleFields::default()).then(|| read_rules(fields)).transpose()?;

    let mut scope = scope_of(value_of("databases", databases)?)?;
    let may_flush = value_of("flush", flush)?.unwrap_or(true);
    if !rules.as_ref().is_some_and(Rules::limit_names) {
        scope = scope.and(Scope::ALL_NAMES).and(if may_flush { Scope::FLUSH } else { Scope::NOTHING });
    }

    let grant = Grant { role, scope, checks: Checks::of(rules.as_ref()) };
    Ok(Entry { grant, rules: rules.map(Arc::new), name: shown(name) })
}

/// Refuses a field without a value, because a template whose value is missing must not grant everything.
fn value_of<T>(field: &str, limit: Limit<T>) -> Result<Option<T>, String> {
    let advice = "give it a value, such as [] for an empty list. Without the field, there is no limit";
    limit.map(|value| value.ok_or_else(|| format!("`{field}` is empty; {advice}"))).transpose()
}

fn scope_of(databases: Option<Vec<u8>>) -> Result<Scope, String> {
    let Some(numbers) = databases else { return Ok(Scope::DATABASES) };
    if numbers.is_empty() || numbers.iter().any(|number| *number >= DATABASES) {
        return Err(format!("`databases` is a list of numbers from 0 to {}", DATABASES - 1));
    }
    Ok(numbers.into_iter().map(Scope::database).fold(Scope::NOTHING, Scope::and))
}

/// Whether a word is a token file without blanks, or the beginning of one, and not a token that contains a colon.
fn is_meant_as_yaml(word: &str) -> bool {
    word.split_once(':').is_some_and(|(before, after)| {
        before.starts_with('{') || after.is_empty() || matches!(before, "tokens" | "certificates")
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    fn unlimited(role: Role) -> Option<Grant> {
        Some(Grant { role, ..Grant::ALL })
    }

    #[test]
    fn limits_are_read_or_refused() {
        let scope = |limits: &str| {
            let credentials = Credentials::parse(&format!("tokens: [{{name: a, role: write, token: t, {limits}}}]"))?;
            Ok::<_, String>(credentials.of_token(&digest(b"t")).unwrap().scope)
        };
        let two_databases = Scope::database(1).and(Scope::database(15));
        assert_eq!(scope("databases: [15, 1]"), Ok(two_databases.and(Scope::FLUSH).and(Scope::ALL_NAMES)));
        assert_eq!(scope("flush: false"), Ok(Scope::STORE));
        assert_eq!(scope("commands: [-keys]"), Ok(Scope::ALL));
        for names in ["keys: []", "channels: ['*']", "keys: [a], flush: true"] {
            assert_eq!(scope(names), Ok(Scope::DATABASES), "{names}");
        }
        for wrong in ["databases: []", "databases: [16]", "databases: 1", "database: [1]", "flush: never"] {
            assert!(scope(wrong).is_err_and(|error| error.contains("`databases`")), "{wrong}");
        }
        assert!(scope("key: [a]").is_err_and(|error| error.contains("that field is unknown")));
        assert!(scope("keys: a").is_err_and(|error| error.contains("must be a list")));
    }

    #[test]
    fn a_limit_that_is_left_empty_is_refused() {
        for entry in ["tokens:\n- token: t", "certificates:\n- dns: a.example"] {
            for limit in ["databases:", "flush:", "databases: null", "flush: ~", "keys:", "channels: ~", "commands:"] {
                let parsed = Credentials::parse(&format!("{entry}\n  name: a\n  role: write\n  {limit}\n"));
                assert!(parsed.is_err_and(|error| error.contains("is empty")), "{entry} {limit}");
            }
        }
    }

    #[test]
    fn only_the_exact_token_grants_its_role() {
        let text = "tokens:\n- {name: a, role: write, token: one-of-some-length}\n\
            - {name: b, role: read, sha256: 2333c02a42fff984c3d1eb34b94d4a445e861a79493831ef6ffe695c4b31f6bf}\n";
        let credentials = Credentials::parse(text).unwrap();
        assert_eq!(credentials.of_token(&digest(b"one-of-some-length")), unlimited(Role::Write));
        // printf %s second-token-of-some-length | sha256sum
        assert_eq!(credentials.of_token(&digest(b"second-token-of-some-length")), unlimited(Role::Read));
        for wrong in [&b""[..], b"one-of-some-lengt", b"one-of-some-length\n", b"One-of-some-length"] {
            assert_eq!(credentials.of_token(&digest(wrong)), None);
        }
    }

    #[test]
    fn same_token_with_two_roles_is_refused() {
        let entry = |name: &str, role: &str, proof: &str| format!("- {{name: {name}, role: {role}, {proof}}}\n");
        let token = "token: one-of-some-length";
        // printf %s one-of-some-length | sha256sum
        let sha256 = "sha256: 137357efc45b1bb085bda80285297cce5514764532c5fa7110d9be4ac9c1e5f3";
        for proof in [token, sha256] {
            let first = format!("tokens:\n{}", entry("shop", "read", token));
            let cause = Credentials::parse(&(first.clone() + &entry("old", "write", proof))).err().unwrap();
            assert!(cause.starts_with("entry 2 of `tokens`") && cause.contains("entry 1"), "{cause}");
            assert!(!cause.contains("one-of-some-length") && !cause.contains("137357"), "{cause}");
            let credentials = Credentials::parse(&(first + &entry("old", "read", proof))).unwrap();
            assert_eq!(
                credentials.of_token(&digest(b"one-of-some-length")),
                unlimited(Role::Read),
                "the same token and role may appear twice"
            );
        }
    }

    #[test]
    fn tokens_are_parsed_in_every_yaml_scalar_style() {
        for (spelled, token) in [
            ("one-of-some-length", "one-of-some-length"),
            ("'one-of-some-length'", "one-of-some-length"),
            ("one-of-some-length, and more", "one-of-some-length, and more"),
            ("one-of-some-length\n    and more", "one-of-some-length and more"),
            ("\"one-of-some-length\\x21\"", "one-of-some-length!"),
            ("0123456789012345", "0123456789012345"),
        ] {
            let other = "- {name: b, role: read, token: another-of-some-length}";
            let text = format!("tokens:\n{other}\n- name: a\n  token: {spelled}\n  role: write\n");
            let credentials = Credentials::parse(&text).unwrap();
            assert_eq!(credentials.of_token(&digest(token.as_bytes())), unlimited(Role::Write), "{text}");
            assert_eq!(credentials.of_token(&digest(b"another-of-some-length")), unlimited(Role::Read), "{text}");
        }
    }

    #[test]
    fn a_file_with_one_word_is_a_token() {
        let credentials = Credentials::parse("0123456789012345678901234567890\n").unwrap();
        assert_eq!(credentials.of_token(&digest(b"0123456789012345678901234567890")), unlimited(Role::Write));
        assert_eq!(Credentials::parse("short").unwrap().short_tokens, 1);
        assert_eq!(Credentials::parse("*no-yaml-but-a-token").unwrap().counts(), (1, 0));
        for nothing in ["{}", "[]", "null", "~", "---", "\"\"", "''", "false", "\u{feff}"] {
            let cause =
                Credentials::parse(nothing).err().unwrap_or_else(|| panic!("{nothing} was accepted as a token"));
            assert!(cause.contains("no entries"), "{cause}");
        }
    }

    #[test]
    fn a_token_may_contain_a_colon() {
        for token in ["shop:0123456789abcdef", "v1:a:b"] {
            assert_eq!(Credentials::parse(token).unwrap().of_token(&digest(token.as_bytes())), unlimited(Role::Write));
        }
        let json = Credentials::parse(r#"{"tokens":[{"name":"a","role":"read","token":"b:c"}]}"#).unwrap();
        assert_eq!(json.of_token(&digest(b"b:c")), unlimited(Role::Read));
        for yaml in ["tokens:[]", "token:", "{tokens:"] {
            assert!(Credentials::parse(yaml).is_err(), "{yaml} was accepted as a token");
        }
    }

    #[test]
    fn byte_order_mark_is_stripped_from_tokens() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["one-of-some-length", "tokens:\r\n- {name: a, role: write, token: one-of-some-length}"] {
            std::fs::write(&file, format!("\u{feff}{text}\r\n")).unwrap();
            let credentials = Credentials::read(file.path()).unwrap();
            assert_eq!(credentials.of_token(&digest(b"one-of-some-length")), unlimited(Role::Write), "{text}");
        }
    }

    #[test]
    fn certificate_gets_the_highest_role_of_its_exactly_matching_names() {
        let text = "certificates:\n- {name: a, role: read, dns: A.example}\n- {name: b, role: write, uri: 'x://h/b'}\n";
        let credentials = Credentials::parse(text).unwrap();
        let of = |names: &[&str]| {
            let names = Vec::from_iter(names.iter().map(ToString::to_string));
            credentials.entry_of_certificate(&names).map(|entry| entry.grant)
        };
        assert_eq!(of(&["a.example"]), unlimited(Role::Read));
        assert_eq!(of(&["a.example", "X://H/b"]), unlimited(Role::Write));
        assert_eq!((of(&[]), of(&["b.a.example"]), of(&["*.example"])), (None, None, None));
        assert_eq!(of(&["x://h/B"]), None, "the path of a URI is case-sensitive");
        assert_eq!(Credentials::of_any_certificate().entry_of_certificate(&[]).unwrap().grant, Grant::ALL);
    }

    #[test]
    fn errors_give_the_position_and_quote_no_secret() {
        for (text, expected) in [
            ("", "empty"),
            ("tokens:\n- name: a\n  role: admin-canary\n  token: canary\n", "line 3 column 9"),
            ("tokens:\n- {name: a, role: read}\n", "entry 1 of `tokens`"),
            ("tokens:\n- {name: a, role: read, sha256: canary}\n", "entry 1 of `tokens`: `sha256`"),
            ("tokens:\n- {name: a, role: read, token: ''}\n", "1024"),
            ("tokens:\n- {name: a, role: read, token: x}\n- {name: a, role: read, token: y}\n", "entry 2 of `tokens`"),
            ("canary: write\n", "line 1 column 1"),
            ("canary and more", "`tokens`"),
            ("tokens: [canary", "line "),
            ("certificates:\n- {name: a, role: read}\n", "entry 1 of `certificates`"),
            ("certificates: [{name: a, role: read, dns: a, keys: [a, ~canary]}]", "`certificates`: item 2 of `keys`"),
            ("tokens: [{name: a, role: read, token: x, commands: [-canary]}]", "`tokens`: item 1 of `commands`"),
            (
                "tokens: [{name: a, role: read, token: x, keys: [a]}, {name: b, role: read, token: x, keys: [b]}]",
                "limits",
            ),
        ] {
            let cause = Credentials::parse(text).err().unwrap();
            assert!(cause.contains(expected), "{text:?}: {cause}");
            assert!(!cause.contains("canary"), "{cause}");
        }
    }
}
