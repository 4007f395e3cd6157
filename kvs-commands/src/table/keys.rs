//! Implements the commands that work on a key of any type.

use kvs_engine::Kind;

use crate::args::{ALL_KEYS, Args, Key, Keys, ONE_KEY, TWO_KEYS};
use crate::draft::Draft;
use crate::label::Label;
use crate::row::{DELETE, Permission, READ, REMOVE, Row, WRITE, parent_row, row};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

const SUBCOMMAND_KEY: Keys = Keys::at(2, 2, 1);
/// `MEMORY USAGE` reads at least this many leaves of a collection. A leaf has about 50 short elements.
const SAMPLED_LEAVES: usize = 64;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("del key...", -2, DELETE, ALL_KEYS, del, "Removes keys; returns how many existed.").event(b'g', "del")
        .label(Label::Remove).per_key(),
    row("unlink key...", -2, DELETE, ALL_KEYS, del, "Removes keys; returns how many existed.").event(b'g', "del")
        .label(Label::Remove).per_key(),
    row("exists key...", -2, READ, ALL_KEYS, exists, "Returns how many of the keys exist.")
        .label(Label::Exists).per_key(),
    row("touch key...", -2, READ, ALL_KEYS, exists, "Returns how many of the keys exist.")
        .label(Label::Exists).per_key(),
    row("type key", 2, READ, ONE_KEY, type_of, "Returns the type of a value.").label(Label::Exists),
    row("rename key newkey", 3, REMOVE, TWO_KEYS, rename, "Renames a key, and replaces a key with the new name.")
        .event(b'g', "rename"),
    row("renamenx key newkey", 3, REMOVE, TWO_KEYS, renamenx, "Renames a key if no key has the new name.")
        .event(b'g', "rename"),
    row("copy source destination [DB database] [REPLACE]", -3, WRITE, TWO_KEYS.and_computed(), copy,
        "Copies a key, also into another database.").event(b'g', "copy_to").needs(Permission::ByWords(scope_of_copy)),
    row("move key database", 3, REMOVE, ONE_KEY.and_computed(), move_key, "Moves a key into another database.")
        .event(b'g', "move").needs(Permission::ByWords(scope_of_move)),
    parent_row("object", &[
        row("object|encoding key", 3, READ, SUBCOMMAND_KEY, encoding, "Returns the encoding.").label(Label::Exists),
        row("object|seed key", 3, WRITE, SUBCOMMAND_KEY, seed, "Returns the key of the hash that orders the elements."),
        row("object|version key", 3, READ, SUBCOMMAND_KEY, version, "Returns a hash that changes with the value or its TTL."),
    ], "Describes how a value is stored."),
    parent_row("memory", &[
        row("memory|usage key [SAMPLES count]", -3, READ, SUBCOMMAND_KEY, usage, "Returns the size of a value.")
            .label(Label::Length),
    ], "Returns the size of a value, with MEMORY USAGE."),
];

/// `DEL key [key ...]`.
fn del(draft: &mut Draft, args: Args) -> Result<Value> {
    args.keys().map(|key| draft.remove(&key).map(i64::from)).sum::<Result<_>>().map(Value::Integer)
}

/// `EXISTS key [key ...]`.
fn exists(draft: &mut Draft, args: Args) -> Result<Value> {
    args.keys().map(|key| draft.exists(&key).map(i64::from)).sum::<Result<_>>().map(Value::Integer)
}

/// `TYPE key`.
fn type_of(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::status(draft.kind(&args.key())?.map_or("none", Kind::name)))
}

/// `RENAME key newkey`.
fn rename(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (from, to) = (args.key(), args.key());
    if !draft.exists(&from)? {
        return Err(Failure::no_such_key());
    }
    if from != to {
        draft.rename(&from, &to)?;
    }
    Ok(OK)
}

/// `RENAMENX key newkey`.
fn renamenx(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (from, to) = (args.key(), args.key());
    if !draft.exists(&from)? {
        return Err(Failure::no_such_key());
    }
    move_unless_taken(draft, &from, &to)
}

/// `MOVE key database`.
fn move_key(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (from, database) = (args.key(), args.database_number()?);
    let to = args.key_in(database, &from);
    if from == to { Err(same_objects()) } else { move_unless_taken(draft, &from, &to) }
}

fn scope_of_move(database: u8, words: &[&[u8]]) -> Scope {
    Scope::database(database).and(Scope::named(words[2]))
}

fn move_unless_taken(draft: &mut Draft, from: &Key, to: &Key) -> Result<Value> {
    if !draft.exists(from)? || draft.exists(to)? {
        return Ok(Value::flag(false));
    }
    draft.rename(from, to).map(|()| Value::flag(true))
}

/// `COPY key newkey [DB database] [REPLACE]`.
fn copy(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (from, mut to, mut replaces) = (args.key(), args.key(), false);
    while let Some(option) = args.option() {
        match &option[..] {
            "replace" => replaces = true,
            "db" => to = args.database_number().map(|database| args.key_in(database, &to))?,
            _ => return Err(Failure::syntax()),
        }
    }
    if from == to {
        return Err(same_objects());
    }
    if !draft.exists(&from)? || !replaces && draft.exists(&to)? {
        return Ok(Value::flag(false));
    }
    draft.copy(&from, &to).map(|()| Value::flag(true))
}

fn scope_of_copy(database: u8, words: &[&[u8]]) -> Scope {
    let targets = words[3..].windows(2).filter(|pair| pair[0].eq_ignore_ascii_case(b"db"));
    targets.map(|pair| Scope::named(pair[1])).fold(Scope::database(database), Scope::and)
}

/// `OBJECT ENCODING key`: the encoding that Redis has for a large value of this type.
fn encoding(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(draft.kind(&args.key())?.map_or(Value::Nil, |kind| {
        Value::bytes(match kind {
            Kind::String => "raw",
            Kind::Hash | Kind::Set => "hashtable",
            Kind::List => "quicklist",
            Kind::SortedSet => "skiplist",
            Kind::Stream => "stream",
        })
    }))
}

/// `OBJECT SEED key`. An import sorts the elements of a large collection by this hash, so that it writes each page once.
/// A client could also choose names that collide, so the command needs the role `write`.
fn seed(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(draft.hash_seed(&args.key())?.map_or(Value::Nil, |seed| Value::Integer(seed.cast_signed())))
}

/// `OBJECT VERSION key`. A restore replaces a key only while it has this version. The reply is text, because a number in
/// Lua has only 53 bits.
fn version(draft: &mut Draft, mut args: Args) -> Result<Value> {
    Ok(Value::bytes(draft.content_version(&args.key())?.to_string()))
}

/// `MEMORY USAGE key [SAMPLES count]`: the length of a string, or the size of a collection's elements.
fn usage(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let leaves = match args.option().as_deref() {
        None => SAMPLED_LEAVES,
        Some("samples") => match usize::try_from(args.integer()?).map_err(|_| Failure::syntax())? {
            0 => usize::MAX,
            samples => samples.max(SAMPLED_LEAVES),
        },
        Some(_) => return Err(Failure::syntax()),
    };
    args.end()?;
    Ok(draft.estimate_bytes(&key, leaves)?.map_or(Value::Nil, Value::count))
}

fn same_objects() -> Failure {
    Failure::invalid("source and destination objects are the same")
}
