//! `Catalogue` finds the name and the keys of a request, by the key specifications in the server's reply to `COMMAND`.

use std::collections::HashMap;

use kvs_protocol::monitor::HIDDEN;

use crate::connection::redis::Reply;

/// The positions of three fields in the description of a command.
const NAME: usize = 0;
const KEY_SPECIFICATIONS: usize = 8;
const SUBCOMMANDS: usize = 9;

/// Stands for each unknown command, whose name may be a mistyped secret.
const UNKNOWN: &str = "(unknown)";

/// The key specifications of each command and subcommand, by names such as `get` and `object|encoding`.
#[derive(Default)]
pub(super) struct Catalogue(HashMap<String, Vec<Specification>>);

/// Where a command has some of its keys.
struct Specification {
    /// The position of the first word, or the position from which `keyword` is searched.
    start: usize,
    /// The word before the first one.
    keyword: Option<Vec<u8>>,
    extent: Extent,
    /// The distance from one key to the next.
    step: usize,
}

/// How many words belong to a specification.
enum Extent {
    Fixed(usize),
    /// All words except this many at the end.
    AllBut(usize),
    Half,
    /// The first word is the number of keys, which follow it.
    Counted,
}

impl Catalogue {
    pub(super) fn of(commands: Reply) -> Self {
        let mut catalogue = Self::default();
        catalogue.add_all(&commands);
        catalogue
    }

    fn add_all(&mut self, commands: &Reply) {
        for fields in items(commands).iter().map(items).filter(|fields| fields.len() > SUBCOMMANDS) {
            let name = String::from_utf8_lossy(fields[NAME].bytes().unwrap_or_default()).into_owned();
            self.0.insert(name, items(&fields[KEY_SPECIFICATIONS]).iter().filter_map(Specification::of).collect());
            self.add_all(&fields[SUBCOMMANDS]);
        }
    }

    /// The name of a request in lower case, and its keys. There must be at least one word.
    pub(super) fn describe<'a>(&self, words: &'a [Vec<u8>]) -> (String, Vec<&'a [u8]>) {
        let lower = |word: &[u8]| String::from_utf8_lossy(word).to_ascii_lowercase();
        let command = lower(&words[0]);
        let subcommand = words.get(1).map(|second| format!("{command}|{}", lower(second)));
        let name = subcommand.filter(|name| self.0.contains_key(name)).unwrap_or(command);

        let Some(specifications) = self.0.get(&name) else {
            let is_json = name.starts_with("kvs.");
            return (if is_json { name } else { UNKNOWN.to_owned() }, Vec::new());
        };
        // The server has hidden the arguments of an invalid request.
        if words.last().is_some_and(|word| word == HIDDEN) {
            return (name, Vec::new());
        }
        (name, specifications.iter().filter_map(|specification| specification.keys(words)).flatten().collect())
    }
}

impl Specification {
    /// `None` for the specification of a channel.
    fn of(reply: &Reply) -> Option<Self> {
        if items(reply.field("flags")?).iter().any(|flag| flag.bytes() == Some(b"not_key")) {
            return None;
        }
        let begin = reply.field("begin_search")?.field("spec")?;
        let find = reply.field("find_keys")?.field("spec")?;

        let extent = match (find.field("lastkey"), find.field("limit")) {
            (_, Some(Reply::Number(2))) => Extent::Half,
            (Some(Reply::Number(last @ ..0)), _) => Extent::AllBut(usize::try_from(-1 - last).ok()?),
            (Some(last), _) => Extent::Fixed(last.count()? + 1),
            (None, _) => Extent::Counted,
        };
        Some(Self {
            start: begin.field("index").or_else(|| begin.field("startfrom"))?.count()?,
            keyword: begin.field("keyword").and_then(Reply::bytes).map(<[u8]>::to_vec),
            extent,
            step: find.field("keystep")?.count()?.max(1),
        })
    }

    /// The words may be cut, and then have only the first keys.
    fn keys<'a>(&self, words: &'a [Vec<u8>]) -> Option<impl Iterator<Item = &'a [u8]> + use<'a>> {
        let mut rest = words.get(self.start..)?;
        if let Some(keyword) = &self.keyword {
            rest = &rest[rest.iter().position(|word| word.eq_ignore_ascii_case(keyword))? + 1..];
        }

        let length = match self.extent {
            Extent::Fixed(length) => length,
            Extent::AllBut(last) => rest.len().saturating_sub(last),
            Extent::Half => rest.len() / 2,
            Extent::Counted => {
                let count: usize = str::from_utf8(rest.split_off_first()?).ok()?.parse().ok()?;
                count.saturating_mul(self.step)
            }
        };
        Some(rest.iter().take(length).step_by(self.step).map(Vec::as_slice))
    }
}

fn items(reply: &Reply) -> &[Reply] {
    if let Reply::Array(items) = reply { items } else { &[] }
}
