//! Loads the token file into `Credentials`, which looks up the rights of a client.
//!
//! Invariant: a lookup takes the same time for valid and invalid tokens.

use std::path::Path;
use std::sync::Arc;

use kvs_commands::{Rules, Scope, read_rules};
use kvs_protocol::digest::Digest;
use kvs_protocol::rules::RuleFields;
use kvs_protocol::token_file::{self, Permissions, TokenFile};
use subtle::{ConditionallySelectable as _, ConstantTimeEq as _};

use super::grant::{Checks, Grant};
use super::mentions::Mentions;
use crate::error::ServerError;
use crate::settings::Settings;
use crate::settings::files::{file_error, read_file, text_of};

/// The logs show at most this many characters of the name of an entry.
const MAX_NAME_CHARS: usize = 128;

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
        Ok(Self { check: (credentials.short_tokens == 0).then(|| token_file::check_of(&bytes)), ..credentials })
    }

    /// Like [`TokenFile::parse`], and also refuses an unknown command.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let TokenFile { tokens, certificates, short_tokens } = TokenFile::parse(text)?;
        let (tokens, certificates) = (entries("tokens", tokens)?, entries("certificates", certificates)?);
        Ok(Self { tokens, certificates, short_tokens, ..Self::default() })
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

    /// Removes the entries that are not mentioned, and returns their number.
    pub(super) fn retain(&mut self, mentions: &Mentions) -> usize {
        let tokens = self.tokens.extract_if(.., |(digest, _)| !mentions.has_token(digest)).count();
        tokens + self.certificates.extract_if(.., |(name, _)| !mentions.has_word(name)).count()
    }

    /// Returns `(number of tokens, number of certificate names)`.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.tokens.len(), self.certificates.len())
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

/// Converts the entries of one list of the file. `P` is what a client must prove to have.
fn entries<P>(list: &str, parsed: Vec<(P, token_file::Entry)>) -> Result<Vec<(P, Entry)>, String> {
    let mut entries = Vec::new();
    for (number, (proof, entry)) in (1..).zip(parsed) {
        entries.push((proof, entry_of(entry).map_err(|cause| format!("entry {number} of `{list}`: {cause}"))?));
    }
    Ok(entries)
}

fn entry_of(token_file::Entry { name, permissions }: token_file::Entry) -> Result<Entry, String> {
    let Permissions { role, databases, may_flush, rules } = permissions;
    let mut scope = databases.into_iter().map(Scope::database).fold(Scope::NOTHING, Scope::and);
    if !rules.limit_names() {
        scope = scope.and(Scope::ALL_NAMES);
    }
    if may_flush {
        scope = scope.and(Scope::FLUSH);
    }

    let rules = (rules != RuleFields::default()).then(|| read_rules(rules)).transpose()?;
    let grant = Grant { role, scope, checks: Checks::of(rules.as_ref()) };
    Ok(Entry { grant, rules: rules.map(Arc::new), name: shown(&name) })
}

#[cfg(test)]
mod tests {
    use kvs_protocol::digest::digest;
    use kvs_protocol::names::Role;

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
        for yaml in ["tokens", "tokens:[]", "token:", "{tokens:"] {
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
