//! Implements the commands that load and call functions, which are named scripts in durable [libraries](crate::libraries).

use super::collections::everything;
use super::scripts::{ANY_KEY, check_flush_mode, kill, run_script, split_keys};
use crate::args::Args;
use crate::draft::Draft;
use crate::libraries::{Function, Libraries};
use crate::payload::{Reader, Writer, damaged};
use crate::row::{
    INSPECT, LOAD, MANAGE, Permission, READ_SCRIPT, Row, SCRIPT, ScriptName, UNLOAD, group_row, parent_row, row,
};
use crate::scope::Scope;
use crate::script_refusals::WRITING_FUNCTION;
use crate::value::{Failure, OK, Result, Value};

/// The first word of a payload with libraries.
const PAYLOAD_KIND: &[u8] = b"functions";

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("fcall function numkeys [key]... [argument]...", -3, SCRIPT, ANY_KEY, fcall, "Calls a function.")
        .script(ScriptName::Function),
    row("fcall_ro function numkeys [key]... [argument]...", -3, READ_SCRIPT, ANY_KEY, fcall,
        "Calls a function that has the flag no-writes.").script(ScriptName::Function),
    parent_row("function", &[
        row("function|load [REPLACE] code", -3, LOAD, ANY_KEY, load, "Stores a library; returns its name.").audited()
            .needs(Permission::Fixed(Scope::STORE)),
        row("function|delete library", 3, UNLOAD, ANY_KEY, delete, "Removes a library.").audited()
            .needs(Permission::Fixed(Scope::STORE)),
        row("function|flush [ASYNC | SYNC]", -2, UNLOAD, ANY_KEY, flush, "Removes all libraries.").audited()
            .needs(Permission::Fixed(Scope::ALL)),
        row("function|list [LIBRARYNAME pattern] [WITHCODE]", -2, INSPECT, ANY_KEY, list, "Describes libraries."),
        row("function|dump", 2, INSPECT, ANY_KEY, dump, "Returns all libraries as a payload."),
        row("function|restore payload [FLUSH | APPEND | REPLACE]", -3, LOAD, ANY_KEY, restore,
            "Stores the libraries of a payload.").audited().needs(Permission::ByWords(scope_of_restore)),
        row("function|stats", 2, INSPECT, ANY_KEY, stats, "Counts the libraries and the functions."),
        group_row("function|kill", 2, MANAGE, kill, "Fails, because a function ends at its time limit."),
    ], "Manages the libraries of functions."),
];

/// `FCALL function numkeys [key ...] [argument ...]`.
fn fcall(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (callee, script) = Libraries::callee(draft, args.word())?;
    let (name, is_read_only) = (callee.name.as_bytes(), callee.is_read_only);
    let (keys, arguments) = split_keys(&mut args)?;
    if args.command == "fcall_ro" && !is_read_only {
        return Err(Failure::invalid(WRITING_FUNCTION));
    }
    run_script(draft, &script, (args.database, is_read_only), keys, &[arguments, &[name]].concat())
}

/// `FUNCTION LOAD [REPLACE] code`.
fn load(draft: &mut Draft, args: Args) -> Result<Value> {
    let (source, options) = args.rest().split_last().expect("the row's arity includes the code");
    if let Some(option) = options.iter().find(|option| !option.eq_ignore_ascii_case(b"replace")) {
        return Err(Failure::invalid(format_args!("Unknown option given: {}", crate::args::quoted(option))));
    }
    Libraries::read(draft)?.add(draft, source, !options.is_empty()).map(Value::bytes)
}

/// `FUNCTION DELETE library`.
fn delete(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let has_existed = Libraries::read(draft)?.remove(draft, &String::from_utf8_lossy(args.word()))?;
    has_existed.then_some(OK).ok_or_else(|| Failure::invalid("Library not found"))
}

/// `FUNCTION FLUSH [ASYNC | SYNC]`.
fn flush(draft: &mut Draft, args: Args) -> Result<Value> {
    check_flush_mode(args, "FUNCTION FLUSH only supports SYNC|ASYNC option")?;
    Libraries::read(draft)?.clear(draft).map(|()| OK)
}

/// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`.
fn list(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (mut pattern, mut with_code) = (everything(), false);
    while let Some(option) = args.option() {
        match &option[..] {
            "libraryname" => pattern = args.pattern()?,
            "withcode" => with_code = true,
            _ => return Err(Failure::invalid(format_args!("Unknown argument {}", option.escape_debug()))),
        }
    }
    let describe = |Function { name, description, flags }| {
        Value::fields([
            ("name", Value::bytes(name)),
            ("description", description.map_or(Value::Nil, Value::bytes)),
            ("flags", Value::Set(flags.into_iter().map(|flag| Value::Status(flag.into())).collect())),
        ])
    };
    let libraries = Libraries::read(draft)?.0.into_iter().filter(|(name, _)| pattern.matches(name.as_bytes()));
    Value::bounded(libraries.map(|(name, library)| {
        let code = with_code.then(|| Libraries::source(draft, &name)).transpose()?;
        let functions = Value::Array(library.functions.into_iter().map(describe).collect());
        let fields = [("library_name", Value::bytes(name)), ("engine", Value::bytes("LUA")), ("functions", functions)];
        Ok(Value::fields(fields.into_iter().chain(code.map(|code| ("library_code", Value::Bytes(code))))))
    }))
}

/// `FUNCTION DUMP`.
fn dump(draft: &mut Draft, _: Args) -> Result<Value> {
    let mut out = Writer::new();
    out.word(PAYLOAD_KIND);
    for name in Libraries::read(draft)?.0.keys() {
        out.word(Libraries::source(draft, name)?);
        out.check_size()?;
    }
    out.finish().map(Value::Bytes)
}

fn scope_of_restore(_: u8, words: &[&[u8]]) -> Scope {
    let flushes = words.get(3).is_some_and(|policy| policy.eq_ignore_ascii_case(b"flush"));
    if flushes { Scope::ALL } else { Scope::STORE }
}

/// `FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]`.
fn restore(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (payload, policy, mut libraries) = (args.word(), args.option(), Libraries::read(draft)?);
    args.end()?;
    match policy.as_deref() {
        Some("flush") => libraries.clear(draft)?,
        None | Some("append" | "replace") => {}
        Some(_) => {
            return Err(Failure::invalid(
                "Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
            ));
        }
    }
    let mut words = Reader::new(payload)?;
    if words.word()? != PAYLOAD_KIND {
        return Err(damaged());
    }
    while !words.is_empty() {
        libraries.add(draft, words.word()?, policy.as_deref() == Some("replace"))?;
    }
    Ok(OK)
}

/// `FUNCTION STATS`. It runs between two functions, so it finds none that runs.
fn stats(draft: &mut Draft, _: Args) -> Result<Value> {
    let Libraries(libraries) = Libraries::read(draft)?;
    let functions: usize = libraries.values().map(|library| library.functions.len()).sum();
    let counts = [("libraries_count", Value::count(libraries.len())), ("functions_count", Value::count(functions))];
    Ok(Value::fields([("running_script", Value::Nil), ("engines", Value::fields([("LUA", Value::fields(counts))]))]))
}
