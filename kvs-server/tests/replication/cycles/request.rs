//! `Request`: the Redis commands for one transaction, and the meaning of their reply.
//!
//! A list is stored as a string, with a space after each element. So `GET`, `MGET`, `APPEND` and `SET` all apply to it.
//! A *named* list also has a key whose name contains the list, so `KEYS` and `EXISTS` can read it.

use kvs_testing::list_append::{Element, Key, Operation, Outcome};
use kvs_testing::resp::{Reply, is_error};

use super::flushes::{FIRST_FLUSH, witness};

/// The errors that promise that a request has no effect.
const REFUSALS: [&str; 4] = ["LOADING", "TRYAGAIN", "EXECABORT", "ERR the leader was lost"];

/// Reads each key, and writes it back if its argument has an element. Scripts that overlap would lose an append.
const SCRIPT: &str = "
    local lists = {}
    for place, key in ipairs(KEYS) do
        lists[place] = redis.call('GET', key) or ''
        if ARGV[place] ~= '' then redis.call('SET', key, lists[place] .. ARGV[place]) end
    end
    return lists";

/// Appends to a named list.
const RENAMING_SCRIPT: &str = "
    local old = redis.call('GET', KEYS[1]) or ''
    redis.call('SET', KEYS[1], old .. ARGV[1])
    redis.call('DEL', 'n' .. KEYS[1] .. ':' .. old)
    redis.call('SET', 'n' .. KEYS[1] .. ':' .. old .. ARGV[1], '')";

/// The way in which a transaction is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Form {
    Single,
    Mget,
    Multi,
    Script,
    WriteBack,
    Renaming,
    Keys,
    Exists,
    Witnesses,
}

impl Form {
    pub(super) const ALL: [Self; 9] = [
        Self::Single,
        Self::Mget,
        Self::Multi,
        Self::Script,
        Self::WriteBack,
        Self::Renaming,
        Self::Keys,
        Self::Exists,
        Self::Witnesses,
    ];
}

pub(super) struct Request {
    pub(super) form: Form,
    /// The reply to the last command has the result.
    pub(super) commands: Vec<Vec<String>>,
    pub(super) operations: Vec<Operation>,
}

impl Request {
    pub(super) fn single(operation: Operation) -> Self {
        Self { form: Form::Single, commands: vec![command_of(&operation)], operations: vec![operation] }
    }

    pub(super) fn mget(keys: &[Key]) -> Self {
        let operations = keys.iter().map(|key| Operation::Read(*key, Vec::new())).collect();
        Self { form: Form::Mget, commands: vec![with_keys("MGET", keys)], operations }
    }

    pub(super) fn multi(operations: Vec<Operation>) -> Self {
        Self { form: Form::Multi, commands: in_multi(operations.iter().map(command_of)), operations }
    }

    pub(super) fn script(operations: Vec<Operation>) -> Self {
        let mut words = vec!["EVAL".to_owned(), SCRIPT.to_owned(), operations.len().to_string()];
        words.extend(operations.iter().map(|operation| name(operation.key())));
        words.extend(operations.iter().map(|operation| match operation {
            Operation::Append(_, element) => encode(&[*element]),
            Operation::Read(..) => String::new(),
        }));
        Self { form: Form::Script, commands: vec![words], operations }
    }

    pub(super) fn renaming(key: Key, element: Element) -> Self {
        let words = vec!["EVAL".to_owned(), RENAMING_SCRIPT.to_owned(), "1".to_owned(), name(key), encode(&[element])];
        Self { form: Form::Renaming, commands: vec![words], operations: vec![Operation::Append(key, element)] }
    }

    /// Reads named lists.
    pub(super) fn keys(keys: &[Key]) -> Self {
        Self { form: Form::Keys, commands: vec![vec!["KEYS".to_owned(), "nk*".to_owned()]], ..Self::mget(keys) }
    }

    /// Asks whether named lists still have the elements of earlier reads, none of which is empty.
    pub(super) fn exists(operations: Vec<Operation>) -> Self {
        let mut words = vec!["EXISTS".to_owned()];
        for operation in &operations {
            let Operation::Read(key, elements) = operation else { panic!("not a read: {operation:?}") };
            words.push(format!("n{}:{}", name(*key), encode(elements)));
        }
        Self { form: Form::Exists, commands: vec![words], operations }
    }

    /// Reads witnesses of a [flush](super::flushes), together with lists.
    pub(super) fn witnesses(flush: Key, numbers: &[u64], keys: &[Key]) -> Self {
        let mut request = Self { form: Form::Witnesses, ..Self::mget(keys) };
        request.commands[0].extend(numbers.iter().map(|number| witness(flush, *number)));
        request.operations.extend(numbers.iter().map(|_| Operation::Read(flush, Vec::new())));
        request
    }

    /// Overwrites the first of the lists that were read after `WATCH`, with one more element. The reads belong to the
    /// transaction, because `EXEC` commits only if they are still current.
    pub(super) fn write_back(mut operations: Vec<Operation>, element: Element) -> Self {
        let Operation::Read(key, elements) = operations[0].clone() else { panic!("not a read: {operations:?}") };
        let set = vec!["SET".to_owned(), name(key), encode(&[elements, vec![element]].concat())];
        operations.push(Operation::Append(key, element));
        Self { form: Form::WriteBack, commands: in_multi([set]), operations }
    }

    /// Stores the results of the reads. `reply` is `None` if the connection broke.
    pub(super) fn complete(&mut self, reply: Option<Reply>, now: u64) -> Outcome {
        let results = match (self.form, reply) {
            (_, Some(reply)) if REFUSALS.iter().any(|code| is_error(&reply, code)) => return Outcome::Aborted,
            (_, None | Some(Reply::Error(_))) => return Outcome::Unknown,
            (Form::WriteBack, Some(Reply::Nil)) => return Outcome::Aborted,
            (Form::WriteBack, Some(Reply::Array(_))) => return Outcome::Committed(now),
            (Form::Renaming, Some(Reply::Nil)) => return Outcome::Committed(now),
            (Form::Exists, Some(Reply::Number(found))) if found == i64::try_from(self.operations.len()).unwrap() => {
                return Outcome::Committed(now);
            }
            // The reply does not tell which list has grown.
            (Form::Exists, Some(Reply::Number(_))) => {
                self.operations.clear();
                return Outcome::Aborted;
            }
            (Form::Keys, Some(Reply::Array(names))) => {
                self.operations.iter().map(|read| list_among(&names, read.key())).collect()
            }
            (Form::Single, Some(reply)) => vec![reply],
            (_, Some(Reply::Array(results))) if results.len() == self.operations.len() => results,
            (_, Some(reply)) => panic!("{:?} returned {reply:?}", self.commands),
        };

        for (operation, result) in self.operations.iter_mut().zip(&results) {
            match operation {
                Operation::Read(flush @ FIRST_FLUSH.., elements) => {
                    elements.extend((*result == Reply::Nil).then_some(*flush));
                }
                Operation::Read(_, elements) => *elements = decode(result),
                Operation::Append(..) => {}
            }
        }
        Outcome::Committed(now)
    }
}

pub(super) fn with_keys(command: &str, keys: &[Key]) -> Vec<String> {
    [command.to_owned()].into_iter().chain(keys.iter().copied().map(name)).collect()
}

fn command_of(operation: &Operation) -> Vec<String> {
    match operation {
        Operation::Append(key, element) => vec!["APPEND".to_owned(), name(*key), encode(&[*element])],
        Operation::Read(key, _) => with_keys("GET", &[*key]),
    }
}

fn in_multi(commands: impl IntoIterator<Item = Vec<String>>) -> Vec<Vec<String>> {
    [vec!["MULTI".to_owned()]].into_iter().chain(commands).chain([vec!["EXEC".to_owned()]]).collect()
}

fn name(key: Key) -> String {
    format!("k{key}")
}

/// A named list, as `GET` would return it.
fn list_among(names: &[Reply], key: Key) -> Reply {
    let prefix = format!("n{}:", name(key));
    let mut lists = names.iter().filter_map(|name| match name {
        Reply::Bulk(name) => name.strip_prefix(prefix.as_bytes()),
        other => panic!("not a name: {other:?}"),
    });
    let list = lists.next().map_or(Reply::Nil, |list| Reply::Bulk(list.to_vec()));
    assert_eq!(lists.next(), None, "KEYS has found two names of the list {key}");
    list
}

fn encode(elements: &[Element]) -> String {
    elements.iter().map(|element| element.to_string() + " ").collect()
}

fn decode(reply: &Reply) -> Vec<Element> {
    match reply {
        Reply::Nil => Vec::new(),
        Reply::Bulk(text) => str::from_utf8(text).unwrap().split_whitespace().map(|one| one.parse().unwrap()).collect(),
        other => panic!("not a list: {other:?}"),
    }
}
