//! `Libraries` stores the libraries of functions. They lie in keys of the store that clients can't see, so they are as
//! durable as other keys, and go to other members and into backups. FORMAT.md describes these keys.
//!
//! Invariant: no two libraries have a function of the same name, in any case.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_protocol::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::draft::Draft;
use crate::lua::{Callee, Script};
use crate::value::{Failure, Result, Value};

const INDEX: &str = "functions";
/// The size of the index, which each round with a call reads, in bytes.
const MAX_INDEX_BYTES: usize = 256 * 1024;

/// The libraries, by name.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Libraries(pub(crate) BTreeMap<String, Library>);

#[derive(Serialize, Deserialize)]
pub(crate) struct Library {
    /// The SHA-1 of the script that runs the library.
    digest: String,
    pub(crate) functions: Vec<Function>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    pub(crate) flags: Vec<String>,
}

impl Libraries {
    pub(crate) fn read(draft: &mut Draft) -> Result<Self> {
        draft
            .own(INDEX)?
            .map_or(Ok(Self::default()), |index| serde_json::from_slice(&index.text()).map_err(|_| damaged()))
    }

    pub(crate) fn source(draft: &mut Draft, name: &str) -> Result<Vec<u8>> {
        draft.own(&key_of(name))?.map(|source| source.into_held().value).ok_or_else(damaged)
    }

    /// A function, and the script of its library.
    pub(crate) fn callee(draft: &mut Draft, name: &[u8]) -> Result<(Arc<Callee>, Arc<Script>)> {
        let (not_found, scripts) = (|| Failure::invalid("Function not found"), draft.scripts);
        let (index, name) = (draft.own(INDEX)?.ok_or_else(not_found)?, name.to_ascii_lowercase());
        if let Some(callee) = scripts.callees.with(&index.text(), |known| known.get(&name).cloned())
            && let Some(script) = scripts.find(callee.digest.as_bytes())
        {
            return Ok((callee, script));
        }
        let libraries = Self::read(draft)?;
        let (library, function) = libraries.find(&name).ok_or_else(not_found)?;
        let script = scripts.load(&script_of(split_header(&Self::source(draft, library)?)?.1))?;
        let is_read_only = function.flags.iter().any(|flag| flag == "no-writes");
        let callee = Arc::new(Callee { name: function.name.clone(), digest: script.digest().into(), is_read_only });
        scripts.callees.with(&index.text(), |known| known.insert(name, Arc::clone(&callee)));
        Ok((callee, script))
    }

    /// Adds a library, and returns its name.
    pub(crate) fn add(&mut self, draft: &mut Draft, source: &[u8], replaces: bool) -> Result<String> {
        let (name, code) = split_header(source)?;
        if self.0.remove(&name).is_some() && !replaces {
            return Err(Failure::invalid(format_args!("Library '{name}' already exists")));
        }
        let script = draft.scripts.load(&script_of(code))?;
        let functions: Option<Vec<_>> = match draft.scripts.run(&script, &[], &[], &mut |_| Value::Nil)? {
            Value::Error(failure) => return Err(failure),
            Value::Array(functions) if !functions.is_empty() => functions.into_iter().map(function_of).collect(),
            _ => None,
        };
        let functions = functions.ok_or_else(|| Failure::invalid("No functions registered"))?;
        if let Some(taken) = functions.iter().find(|function| self.find(function.name.as_bytes()).is_some()) {
            return Err(Failure::invalid(format_args!("Function {} already exists", taken.name)));
        }
        self.0.insert(name.clone(), Library { digest: script.digest().into(), functions });
        draft.put_own(&key_of(&name), Some(source.into()))?;
        self.write(draft).map(|()| name)
    }

    /// Removes a library, and returns whether it existed.
    pub(crate) fn remove(&mut self, draft: &mut Draft, name: &str) -> Result<bool> {
        if self.0.remove(name).is_none() {
            return Ok(false);
        }
        draft.put_own(&key_of(name), None)?;
        self.write(draft).map(|()| true)
    }

    pub(crate) fn clear(&mut self, draft: &mut Draft) -> Result<()> {
        self.0.keys().cloned().collect::<Vec<_>>().iter().try_for_each(|name| self.remove(draft, name).map(drop))
    }

    fn find(&self, wanted: &[u8]) -> Option<(&String, &Function)> {
        let mut all = self.0.iter().flat_map(|(name, library)| library.functions.iter().map(move |it| (name, it)));
        all.find(|(.., function)| wanted.eq_ignore_ascii_case(function.name.as_bytes()))
    }

    fn write(&self, draft: &mut Draft) -> Result<()> {
        let index = serde_json::to_vec(self).expect("texts can be written as JSON");
        if index.len() > MAX_INDEX_BYTES {
            let what = "the names and descriptions of all functions";
            return Err(Failure::too_large(format_args!("{what} exceed the limit of {MAX_INDEX_BYTES} bytes")));
        }
        draft.put_own(INDEX, (!self.0.is_empty()).then_some(index))
    }
}

fn key_of(library: &str) -> String {
    format!("library/{library}")
}

/// The script that runs the code of a library. The lines of the code keep their numbers.
fn script_of(code: &[u8]) -> Vec<u8> {
    [b"local function library(redis, server)", code, b"\nend\n", include_bytes!("lua/functions.lua")].concat()
}

/// Reads the line `#!lua name=NAME`. Returns the name, and the code with the line break before it.
fn split_header(source: &[u8]) -> Result<(String, &[u8])> {
    if !source.starts_with(b"#!") {
        return Err(Failure::invalid("Missing library metadata"));
    }
    let end = source.iter().position(|byte| *byte == b'\n');
    let (header, code) = source.split_at(end.ok_or_else(|| Failure::invalid("Invalid library metadata"))?);
    let header = String::from_utf8_lossy(&header[2..]);
    let is_name =
        |name: &str| (1..=256).contains(&name.len()) && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
    let message = match header.split_ascii_whitespace().collect::<Vec<_>>()[..] {
        [engine, ..] if !engine.eq_ignore_ascii_case("lua") => format!("Engine '{engine}' not found"),
        [] | [_] => "Library name was not given".to_owned(),
        [_, option] if let Some(name) = name_in(option) => match is_name(name) {
            true => return Ok((name.to_owned(), code)),
            false => "Library names can only contain letters, numbers, or underscores(_) and must be at least one \
                      character long"
                .to_owned(),
        },
        [.., option] => format!("Invalid metadata value given: {option}"),
    };
    Err(Failure::invalid(message))
}

/// The value of the option `name`, without its quotes.
fn name_in(option: &str) -> Option<&str> {
    let (_, name) = unquoted(option).split_once('=').filter(|(option, _)| option.eq_ignore_ascii_case("name"))?;
    Some(unquoted(name))
}

fn unquoted(word: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| word.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(word)
}

/// Reads the name, the description and the flags of a function from the result of its library's script.
fn function_of(described: Value) -> Option<Function> {
    let Value::Array(words) = described else { return None };
    let text =
        |word| if let Value::Bytes(word) = word { Some(String::from_utf8_lossy(&word).into_owned()) } else { None };
    let mut words = words.into_iter().map(text);
    Some(Function { name: words.next()??, description: words.next()?, flags: words.collect::<Option<_>>()? })
}

fn damaged() -> Failure {
    Failure { code: ErrorCode::Internal, text: "ERR the stored functions are damaged; restore a backup".to_owned() }
}
