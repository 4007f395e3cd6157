//! Parses the arguments in a row's usage, such as `key [NX | XX] (score member)...`, for `COMMAND DOCS`.
//!
//! | notation | meaning |
//! |---|---|
//! | `value` | a word that the client chooses |
//! | `NX`, `*` | this word itself |
//! | `[a b]`, `(a b)` | optional words; a group of words |
//! | `a \| b` | within brackets: one of them |
//! | `a...` | once or several times |

use crate::value::Value;

/// The arguments with these names are keys.
const KEYS: [&str; 4] = ["key", "newkey", "source", "destination"];

/// An argument, or a group of them.
struct Argument {
    kind: Kind,
    is_optional: bool,
    is_repeated: bool,
}

enum Kind {
    Word(&'static str),
    Sequence(Vec<Argument>),
    Choice(Vec<Argument>),
}

/// The field `arguments` of `COMMAND DOCS`; `None` for a command without arguments.
pub(crate) fn describe(mut syntax: &'static str) -> Option<Value> {
    let arguments = sequence(&mut syntax);
    (!arguments.is_empty()).then(|| describe_all(&arguments))
}

/// Takes the arguments up to the next `|` or closing bracket.
fn sequence(text: &mut &'static str) -> Vec<Argument> {
    std::iter::from_fn(|| argument(text)).collect()
}

fn argument(text: &mut &'static str) -> Option<Argument> {
    *text = text.trim_start();
    let is_optional = text.starts_with('[');
    let argument = if text.starts_with(['[', '(']) {
        let mut choices = Vec::new();
        while !text.starts_with([']', ')']) {
            *text = &text[1..];
            choices.push(group(sequence(text), Kind::Sequence));
        }
        *text = &text[1..];
        group(choices, Kind::Choice)
    } else {
        let (word, rest) = text.split_at(text.find([' ', '|', ']', ')', '.']).unwrap_or(text.len()));
        *text = rest;
        Argument::of(Kind::Word(Some(word).filter(|word| !word.is_empty())?))
    };
    let is_repeated = text.strip_prefix("...").inspect(|rest| *text = rest).is_some();
    Some(Argument {
        is_optional: is_optional || argument.is_optional,
        is_repeated: is_repeated || argument.is_repeated,
        ..argument
    })
}

/// Several arguments as one. A single argument needs no group.
fn group(mut arguments: Vec<Argument>, kind: fn(Vec<Argument>) -> Kind) -> Argument {
    if arguments.len() == 1 { arguments.remove(0) } else { Argument::of(kind(arguments)) }
}

fn describe_all(arguments: &[Argument]) -> Value {
    Value::Array(arguments.iter().map(Argument::describe).collect())
}

impl Argument {
    const fn of(kind: Kind) -> Self {
        Self { kind, is_optional: false, is_repeated: false }
    }

    fn describe(&self) -> Value {
        let (name, kind, detail) = match &self.kind {
            Kind::Word(word) if KEYS.contains(word) => (*word, "key", None),
            Kind::Word(word) if word.starts_with(char::is_lowercase) => (*word, "string", None),
            Kind::Word(word) => (*word, "pure-token", Some(("token", Value::bytes(*word)))),
            Kind::Sequence(all) => ("group", "block", Some(("arguments", describe_all(all)))),
            Kind::Choice(all) => ("choice", "oneof", Some(("arguments", describe_all(all)))),
        };
        let flags = [self.is_optional.then_some("optional"), self.is_repeated.then_some("multiple")];
        let flags: Vec<_> = flags.into_iter().flatten().map(Value::status).collect();
        let flags = (!flags.is_empty()).then_some(("flags", Value::Set(flags)));
        let always = [("name", Value::bytes(name.to_ascii_lowercase())), ("type", Value::bytes(kind))];
        Value::fields(always.into_iter().chain(flags).chain(detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lowest number of words, and whether there can be more.
    fn words(argument: &Argument) -> (i64, bool) {
        let (least, has_more) = match &argument.kind {
            Kind::Word(_) => (1, false),
            Kind::Sequence(all) => all.iter().map(words).fold((0, false), |sum, it| (sum.0 + it.0, sum.1 || it.1)),
            Kind::Choice(all) => all.iter().map(words).reduce(|a, b| (a.0.min(b.0), a != b || a.1)).unwrap(),
        };
        (if argument.is_optional { 0 } else { least }, has_more || argument.is_optional || argument.is_repeated)
    }

    #[test]
    fn the_arguments_of_every_row_agree_with_its_arity() {
        let rows = crate::rows().flat_map(|row| row.subcommands.iter().chain([row]));
        // QUIT has the arity of Redis, and no use for further arguments.
        for row in rows.filter(|row| row.subcommands.is_empty() && row.name != "quit") {
            let mut syntax = row.syntax;
            let (least, has_more) = words(&Argument::of(Kind::Sequence(sequence(&mut syntax))));
            assert_eq!(syntax, "", "{} has an unmatched bracket", row.name);
            let least = least + if row.name.contains('|') { 2 } else { 1 };
            assert_eq!(if has_more { -least } else { least }, row.arity, "{}", row.name);
        }
    }
}
