//! Defines `Replies`, which encodes responses as RESP, such as `+OK`, `:1`, `$-1` or `-ERR ..`. Encoding a successful
//! `HELLO`, `CLIENT SETNAME` or `RESET` also changes the connection's RESP version or name.
//!
//! Invariants: each command gets one reply, in the order of the commands. An error message never contains a line end.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use super::clients::{Client, Names};
use super::errors::{write_auth_error, write_error, write_error_line};
use super::hello::write_greeting;
use super::info::{info_text, keyspace};
use super::reply::{Reply, Steps};
use crate::error_code::ErrorCode;
use crate::pattern::Pattern;
use crate::resp::version::Version;
use crate::resp::write::{write_array, write_bulk, write_integer, write_list, write_word};
use crate::response::{Answer, Page, WireError};

/// Encodes the responses of one connection.
#[derive(Debug)]
pub struct Replies {
    version: Version,
    client: Arc<Client>,
    /// The number of keys that the current command has found so far.
    tally: u64,
    /// The error of a failed request that belongs to the current command.
    failed: Option<WireError>,
    /// Whether the first element of the current array failed with a permission error. A single error then replaces the
    /// array.
    is_refused: bool,
}

impl Default for Replies {
    fn default() -> Self {
        Self::of_client(Arc::new(Client::new(0)))
    }
}

impl Replies {
    /// Creates an encoder for the responses to this client.
    #[must_use]
    pub fn of_client(client: Arc<Client>) -> Self {
        Self { version: Version::default(), client, tally: 0, failed: None, is_refused: false }
    }

    /// Appends the reply to a request. If the decoder split a command into several requests, some of those requests may
    /// append nothing.
    pub fn encode(&mut self, reply: Reply, body: Result<Answer, WireError>, out: &mut Vec<u8>) {
        match (reply, body) {
            (Reply::Tally { is_last }, body) => self.count(is_last, body, out),
            (Reply::Nothing, _) => {}
            (Reply::Steps(steps), Ok(result)) => self.steps(*steps, result, out),
            (Reply::Expiry(_), Err(WireError { code: ErrorCode::KeyNotFound, .. })) => write_integer(out, -2),
            (Reply::Element { of }, body) => self.element(of, body, out),
            (Reply::Authenticated | Reply::Greeting { has_token: true, .. }, Err(error)) => {
                write_auth_error(out, &error)
            }
            (_, Err(error)) => write_error(out, &error),
            (Reply::Value, Ok(result)) => self.write_value(out, &result),
            (Reply::Word(word), Ok(_)) => write_word(out, word),
            (Reply::Authenticated, Ok(_)) => write_word(out, "OK"),
            (Reply::Raw(raw), Ok(_)) => self.version.write_resp3(out, &raw),
            (Reply::Greeting { version, connection, name, has_token: _ }, Ok(_)) => {
                self.version = version.unwrap_or(self.version);
                let mut names = self.client.names();
                names.version = self.version;
                if let Some(name) = name {
                    names.name = name;
                }
                write_greeting(out, self.version, connection);
            }
            (Reply::Client, Ok(_)) => write_bulk(out, self.client.describe("client|info").as_bytes()),
            (Reply::Clients, Ok(_)) => write_bulk(out, self.client.describe_all("client|list").as_bytes()),
            (Reply::Name, Ok(_)) => {
                let name = &self.client.names().name;
                self.encode_value((!name.is_empty()).then_some(name), out);
            }
            (Reply::Named(name), Ok(_)) => {
                self.client.names().name = name;
                write_word(out, "OK");
            }
            (Reply::Reset, Ok(_)) => {
                self.version = Version::default();
                let mut names = self.client.names();
                *names = Names { library: std::mem::take(&mut names.library), ..Names::default() };
                write_word(out, "RESET");
            }
            (Reply::Stored, Ok(Answer::Bool(true))) => write_word(out, "OK"),
            (Reply::Stored | Reply::Nil, Ok(_)) => self.version.write_null(out),
            (Reply::Number, Ok(Answer::Number(number))) => write_integer(out, number),
            (Reply::Number | Reply::Size, Ok(Answer::Bytes(value))) => write_integer(out, value.len()),
            (Reply::Number, Ok(_)) => write_integer(out, 0),
            (Reply::Found, Ok(Answer::Bool(false))) => self.version.write_null(out),
            (Reply::Either(yes, no), Ok(result)) => {
                let text = if result == Answer::Bool(true) { yes } else { no };
                self.version.write_resp3(out, text.as_bytes());
            }
            (Reply::Range(first, last), Ok(result)) => write_bulk(out, part(&result, first, last)),
            (Reply::Expiry(clock), Ok(Answer::Expiry(Some(time)))) => write_integer(out, clock.number(time)),
            // The result `false` means that the key is missing.
            (Reply::Expiry(_), Ok(Answer::Bool(false))) => write_integer(out, -2),
            (Reply::Expiry(_), Ok(_)) => write_integer(out, -1),
            (Reply::Keys, Ok(Answer::Page(page))) => {
                write_list(out, &page.entries, |out, entry| write_bulk(out, &entry.key))
            }
            (Reply::AnyKey, Ok(Answer::Page(page))) => {
                let key = page.entries.iter().min_by_key(|entry| RandomState::new().hash_one(&entry.key));
                self.encode_value(key.map(|entry| &entry.key[..]), out);
            }
            (Reply::Local(reply), Ok(result)) => self.encode(*reply, Ok(result), out),
            (Reply::Aborted, Ok(_)) => {
                write_error_line(out, "EXECABORT", "Transaction discarded because of previous errors.");
            }
            (Reply::Refused(error), Ok(_)) => write_error(out, &error),
            (Reply::Page { pattern, shows }, Ok(Answer::Page(page))) => {
                let matcher = pattern.as_ref().map(Pattern::matcher);
                write_page(out, &page, |key| shows && matcher.as_ref().is_none_or(|matcher| matcher.matches(key)));
            }
            (Reply::Info { sections }, Ok(Answer::Info(info))) => {
                write_bulk(out, info_text(&info, &sections).as_bytes())
            }
            (Reply::Keyspace, Ok(Answer::Number(keys))) => write_bulk(out, keyspace(keys).as_bytes()),
            (_, Ok(result)) => self.write_value(out, &result),
        }
    }

    /// Appends a [`Reply::Value`] like [`encode`](Self::encode), without owning the value.
    pub fn encode_value(&self, value: Option<&[u8]>, out: &mut Vec<u8>) {
        match value {
            None => self.version.write_null(out),
            Some(bytes) => write_bulk(out, bytes),
        }
    }

    /// Writes the results of a transaction, each in its own format.
    fn steps(&mut self, steps: Steps, result: Answer, out: &mut Vec<u8>) {
        let Answer::All(results) = result else {
            return match (steps.length, self.version) {
                (Some(_), Version::Two) => out.extend_from_slice(b"*-1\r\n"),
                (Some(_), Version::Three) => self.version.write_null(out),
                (None, _) => self.version.write_resp3(out, steps.otherwise.as_bytes()),
            };
        };
        let wanted = steps.parts.iter().filter(|part| !matches!(part, Reply::Local(_))).count();
        if let Some(Err(error)) = results.last()
            && results.len() < wanted
        {
            // A script stopped at an error.
            return write_error(out, error);
        }
        if let Some(length) = steps.length {
            write_array(out, length);
        }
        let mut results = results.into_iter();
        for part in steps.parts {
            let result = if matches!(part, Reply::Local(_)) { None } else { results.next() };
            self.encode(part, result.unwrap_or(Ok(Answer::Null)), out);
        }
    }

    /// Writes one element of an array. If the client lacks the permission to read, one error replaces the whole array,
    /// as clients expect. Other errors are elements of the array.
    fn element(&mut self, of: Option<usize>, body: Result<Answer, WireError>, out: &mut Vec<u8>) {
        if let Some(length) = of {
            self.is_refused =
                matches!(&body, Err(WireError { code: ErrorCode::Unauthenticated | ErrorCode::Forbidden, .. }));
            if !self.is_refused {
                write_array(out, length);
            }
        } else if self.is_refused {
            return;
        }
        match body {
            Ok(result) => self.write_value(out, &result),
            Err(error) => write_error(out, &error),
        }
    }

    /// Writes a value as `$..`, or nil.
    fn write_value(&self, out: &mut Vec<u8>, result: &Answer) {
        match result {
            Answer::Bytes(bytes) => self.encode_value(Some(bytes), out),
            Answer::Number(number) => write_integer(out, *number),
            Answer::Bool(truth) => write_integer(out, u64::from(*truth)),
            _ => self.version.write_null(out),
        }
    }

    /// Counts one key of a command such as DEL. After the last key, writes the total, or the first error.
    fn count(&mut self, is_last: bool, body: Result<Answer, WireError>, out: &mut Vec<u8>) {
        match body {
            Ok(Answer::Bool(false)) => {}
            Ok(_) => self.tally += 1,
            Err(error) if error.code == ErrorCode::KeyNotFound => {}
            Err(error) => drop(self.failed.get_or_insert(error)),
        }
        if is_last {
            let tally = std::mem::take(&mut self.tally);
            match self.failed.take() {
                Some(error) => write_error(out, &error),
                None => write_integer(out, tally),
            }
        }
    }
}

/// Returns the part of a value that GETRANGE selects with `first` and `last`.
fn part(result: &Answer, first: i64, last: i64) -> &[u8] {
    let Answer::Bytes(value) = result else { return &[] };
    let length = i64::try_from(value.len()).unwrap_or(i64::MAX);
    let position = |position: i64| if position < 0 { (length.saturating_add(position)).max(0) } else { position };
    if first < 0 && last < 0 && first > last {
        return &[];
    }
    let (first, end) = (position(first), position(last).saturating_add(1).min(length));
    let range = usize::try_from(first).ok().zip(usize::try_from(end).ok());
    range.and_then(|(first, end)| value.get(first..end)).unwrap_or_default()
}

/// Writes the next cursor, which is zero at the end, and the matching keys.
fn write_page(out: &mut Vec<u8>, page: &Page, shows: impl Fn(&[u8]) -> bool) {
    write_array(out, 2);
    write_bulk(out, page.cursor.as_deref().unwrap_or("0").as_bytes());
    let shown: Vec<&[u8]> = page.entries.iter().map(|entry| &entry.key[..]).filter(|key| shows(key)).collect();
    write_list(out, &shown, |out, key| write_bulk(out, key));
}

#[cfg(test)]
mod tests {
    use super::super::errors::{NO_PASSWORD, NO_PERMISSION};
    use super::*;
    use crate::response::Entry;

    const NOAUTH: &str = "-NOAUTH Authentication required.\r\n";
    const WRONGPASS: &str = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";

    fn encoded(replies: Vec<(Reply, Result<Answer, WireError>)>) -> String {
        let (mut encoder, mut out) = (Replies::default(), Vec::new());
        replies.into_iter().for_each(|(reply, body)| encoder.encode(reply, body, &mut out));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn results_and_errors_are_encoded_in_the_format_of_their_reply() {
        let refused = |code| Err(WireError::new(code, "two\r\nlines"));
        let entry = |key: &str| Entry { key: key.into(), value: None, expires_at_ms: None };
        let page = Page { entries: vec![entry("a"), entry("b")], cursor: Some("17".into()) };
        for (reply, body, text) in [
            (Reply::Value, Ok(Answer::Null), "$-1\r\n"),
            (Reply::Value, Ok(Answer::Bytes(b"v\r\n".to_vec())), "$3\r\nv\r\n\r\n"),
            (Reply::Word("OK"), Ok(Answer::Null), "+OK\r\n"),
            (Reply::Stored, Ok(Answer::Bool(true)), "+OK\r\n"),
            (Reply::Stored, Ok(Answer::Bool(false)), "$-1\r\n"),
            (Reply::Number, Ok(Answer::Number(12)), ":12\r\n"),
            (Reply::Number, Ok(Answer::Null), ":0\r\n"),
            (Reply::Raw(b"*0\r\n".to_vec()), Ok(Answer::Bytes(b"pong".to_vec())), "*0\r\n"),
            (Reply::Value, refused(ErrorCode::TooLarge), "-ERR two  lines\r\n"),
            (Reply::Word("OK"), refused(ErrorCode::Unauthenticated), NOAUTH),
            (Reply::Value, refused(ErrorCode::Forbidden), &format!("-NOPERM {NO_PERMISSION}\r\n")),
            (Reply::Value, refused(ErrorCode::NotSupported), "-NOPROTO two  lines\r\n"),
            (Reply::Authenticated, Ok(Answer::Null), "+OK\r\n"),
            (Reply::Authenticated, refused(ErrorCode::Unauthenticated), WRONGPASS),
            (Reply::Authenticated, refused(ErrorCode::Busy), "-BUSY two  lines\r\n"),
            (Reply::Authenticated, refused(ErrorCode::InvalidRequest), &format!("-ERR {NO_PASSWORD}\r\n")),
            (
                Reply::Greeting { version: None, connection: 5, name: None, has_token: true },
                refused(ErrorCode::Unauthenticated),
                WRONGPASS,
            ),
            (
                Reply::Page { pattern: Pattern::new(b"[b-z]"), shows: true },
                Ok(Answer::Page(page)),
                "*2\r\n$2\r\n17\r\n*1\r\n$1\r\nb\r\n",
            ),
        ] {
            assert_eq!(encoded(vec![(reply.clone(), body)]), text, "{reply:?}");
        }
    }

    #[test]
    fn the_version_changes_only_after_a_successful_hello_or_reset() {
        let greeting = |version| Reply::Greeting { version, connection: 5, name: None, has_token: false };
        let done = || Ok(Answer::Null);
        let refused = Err(WireError::new(ErrorCode::Unauthenticated, "who?"));
        let replies = vec![
            (greeting(Some(Version::Three)), refused),
            (Reply::Value, done()),
            (greeting(None), done()),
            (greeting(Some(Version::Three)), done()),
            (Reply::Value, done()),
            (greeting(None), done()),
            (Reply::Element { of: Some(1) }, done()),
            (Reply::Reset, done()),
            (Reply::Nil, done()),
        ];
        let encoded_greeting = |version| {
            let mut out = Vec::new();
            write_greeting(&mut out, version, 5);
            String::from_utf8(out).unwrap()
        };
        let (two, three) = (encoded_greeting(Version::Two), encoded_greeting(Version::Three));
        assert!(two.starts_with("*14\r\n") && two.contains("$5\r\nproto\r\n:2\r\n$2\r\nid\r\n:5\r\n"), "{two}");
        assert!(three.starts_with("%7\r\n") && three.contains("$5\r\nproto\r\n:3\r\n"), "{three}");
        let expected = format!("{NOAUTH}$-1\r\n{two}{three}_\r\n{three}*1\r\n_\r\n+RESET\r\n$-1\r\n");
        assert_eq!(encoded(replies), expected);
    }

    #[test]
    fn only_successful_commands_change_the_client_name() {
        let name = || Some(b"bob".to_vec());
        let greeting = || Reply::Greeting { version: None, connection: 5, name: name(), has_token: false };
        let (done, refused) = (|| Ok(Answer::Null), || Err(WireError::new(ErrorCode::Unauthenticated, "who?")));
        let named = || Reply::Named(b"eve".to_vec());
        assert_eq!(
            encoded(vec![(greeting(), refused()), (named(), refused()), (Reply::Name, done())]),
            format!("{NOAUTH}{NOAUTH}$-1\r\n")
        );
        let output =
            encoded(vec![(greeting(), done()), (Reply::Name, done()), (named(), done()), (Reply::Name, done())]);
        assert!(output.ends_with("$3\r\nbob\r\n+OK\r\n$3\r\neve\r\n"), "{output}");
        assert_eq!(
            encoded(vec![(named(), done()), (Reply::Reset, done()), (Reply::Name, done())]),
            "+OK\r\n+RESET\r\n$-1\r\n"
        );
    }

    #[test]
    fn many_requests_can_have_one_reply() {
        let missing = || Err(WireError::new(ErrorCode::KeyNotFound, "Key not found"));
        let tally = |is_last| Reply::Tally { is_last };
        assert_eq!(encoded(vec![(tally(false), Ok(Answer::Null)), (tally(true), missing())]), ":1\r\n");
        assert_eq!(
            encoded(vec![(tally(false), Ok(Answer::Bool(true))), (tally(true), Ok(Answer::Bool(false)))]),
            ":1\r\n"
        );
        let failed = Err(WireError::new(ErrorCode::NoSpace, "full"));
        let replies = vec![(tally(false), failed), (tally(true), Ok(Answer::Null)), (tally(true), Ok(Answer::Null))];
        assert_eq!(encoded(replies), "-MISCONF full\r\n:1\r\n", "each command has its own count");
        let array = vec![
            (Reply::Element { of: Some(2) }, Ok(Answer::Bytes(b"v".to_vec()))),
            (Reply::Element { of: None }, Ok(Answer::Null)),
        ];
        assert_eq!(encoded(array), "*2\r\n$1\r\nv\r\n$-1\r\n");
        let refused = || Err(WireError::new(ErrorCode::Unauthenticated, "who?"));
        let element = |of| Reply::Element { of };
        let replies = vec![
            (element(Some(2)), refused()),
            (element(None), refused()),
            (element(Some(2)), Ok(Answer::Null)),
            (element(None), refused()),
        ];
        assert_eq!(
            encoded(replies),
            format!("{NOAUTH}*2\r\n$-1\r\n{NOAUTH}"),
            "only a refused first element replaces the array"
        );
    }
}
