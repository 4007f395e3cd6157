//! Implements the commands that load and run Lua scripts. A script runs on one draft with all keys locked, so it is
//! atomic and may compute its keys.

use std::sync::Arc;

use kvs_protocol::ErrorCode;
use kvs_protocol::shards::slot_of;

use crate::args::{Args, Keys, NO_KEY, WordList};
use crate::draft::{Caller, Draft};
use crate::host::Host;
use crate::lua::{Script, Scripts};
use crate::row::{
    INSPECT, MANAGE, NO_DATABASE, Permission, READ_SCRIPT, Row, SCRIPT, ScriptName, group_row, parent_row, row,
};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

pub(super) const ANY_KEY: Keys = NO_KEY.and_computed();
/// The length of a SHA-1 in hexadecimal.
const DIGEST_BYTES: usize = 40;

type Words<'a> = &'a [&'a [u8]];

// The commands about the cache are rows with a draft, so that they reach the leader of a replicated store.
#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    row("eval script numkeys [key]... [argument]...", -3, SCRIPT, ANY_KEY, eval, "Runs a Lua script.")
        .script(ScriptName::Source),
    row("eval_ro script numkeys [key]... [argument]...", -3, READ_SCRIPT, ANY_KEY, eval,
        "Runs a Lua script that changes no key.").script(ScriptName::Source),
    row("evalsha sha1 numkeys [key]... [argument]...", -3, SCRIPT, ANY_KEY, evalsha,
        "Runs the cached script that has this SHA-1.").script(ScriptName::Digest),
    row("evalsha_ro sha1 numkeys [key]... [argument]...", -3, READ_SCRIPT, ANY_KEY, evalsha,
        "Runs a cached script that changes no key.").script(ScriptName::Digest),
    parent_row("script", &[
        row("script|load script", 3, INSPECT, NO_KEY, load, "Adds a script to the cache; returns its SHA-1.")
            .needs(NO_DATABASE),
        row("script|exists sha1...", -3, INSPECT, NO_KEY, exists, "Returns which scripts are cached.")
            .needs(NO_DATABASE),
        row("script|flush [ASYNC | SYNC]", -2, MANAGE, NO_KEY, flush, "Empties the cache.").audited()
            .needs(Permission::Fixed(Scope::ALL)),
        group_row("script|kill", 2, MANAGE, kill, "Fails, because a script ends at its time limit."),
    ], "Manages the cache of scripts."),
];

/// Does to the cache of this member what a command does to that of the leader. Returns the scripts that the command
/// names by their SHA-1.
pub(crate) fn mentioned_scripts<'a>(
    cache: &Scripts,
    command: &str,
    words: impl FnOnce() -> WordList<'a>,
) -> Vec<Arc<Script>> {
    match command {
        "evalsha" | "evalsha_ro" => return cache.find(words()[1]).into_iter().collect(),
        "script|exists" => return words()[2..].iter().filter_map(|digest| cache.find(digest)).collect(),
        // The leader reports a script that does not compile.
        "eval" | "eval_ro" => drop(cache.load(words()[1])),
        "script|load" => drop(cache.load(words()[2])),
        "script|flush" => cache.flush(),
        _ => {}
    }
    Vec::new()
}

/// The error after which clients send the script's text.
fn no_script() -> Failure {
    Failure { code: ErrorCode::UnknownVerb, text: "NOSCRIPT No matching script. Please use EVAL.".to_owned() }
}

/// `EVAL script numkeys [key ...] [arg ...]`.
fn eval(draft: &mut Draft, args: Args) -> Result<Value> {
    run(draft, args, Scripts::load)
}

/// `EVALSHA sha1 numkeys [key ...] [arg ...]`.
fn evalsha(draft: &mut Draft, args: Args) -> Result<Value> {
    if args.rest().first().is_some_and(|digest| digest.len() != DIGEST_BYTES) {
        return Err(no_script());
    }
    run(draft, args, |cache, digest| cache.find(digest).ok_or_else(no_script))
}

fn run(draft: &mut Draft, mut args: Args, find: fn(&Scripts, &[u8]) -> Result<Arc<Script>>) -> Result<Value> {
    let (name, (keys, arguments)) = (args.word(), split_keys(&mut args)?);
    let script = find(draft.scripts, name)?;
    let is_read_only = script.is_read_only() || args.command.ends_with("_ro");
    run_script(draft, &script, (args.database, is_read_only), keys, arguments)
}

/// Reads `numkeys [key ...] [argument ...]`.
pub(super) fn split_keys<'a>(args: &mut Args<'a>) -> Result<(Words<'a>, Words<'a>)> {
    let keys = usize::try_from(args.integer()?).map_err(|_| Failure::invalid("Number of keys can't be negative"))?;
    let split = args.rest().split_at_checked(keys);
    split.ok_or_else(|| Failure::invalid("Number of keys can't be greater than number of args"))
}

/// Runs a script. Its ordinary errors are values, which keep its earlier writes. An error that Redis would not
/// return undoes the script: a limit, or an unsupported command whose error ends the script.
pub(super) fn run_script(
    draft: &mut Draft,
    script: &Script,
    (database, is_read_only): (u8, bool),
    keys: Words,
    arguments: Words,
) -> Result<Value> {
    let (cache, call) = (draft.scripts, draft.call);
    let slots = cache.shards.get().map(|_| keys.iter().copied().map(slot_of).collect());
    let mut caller = Caller { database, is_read_only, unsupported: None, slots };
    let mut call = |words: &[&[u8]]| call(draft, &mut caller, words).unwrap_or_else(Value::Error);
    let result = cache.run(script, keys, arguments, &mut call);
    let failure = match result {
        Ok(Value::Error(Failure { text, .. })) if caller.unsupported.is_some_and(|cause| text.contains(&cause)) => {
            Failure { code: ErrorCode::NotSupported, text: text.trim_end_matches('.').to_owned() }
        }
        Ok(reply) => return Ok(reply),
        Err(failure) => failure,
    };
    Err(failure.undoing(format_args!("the script {}", script.digest())))
}

/// `SCRIPT LOAD script`.
fn load(draft: &mut Draft, mut args: Args) -> Result<Value> {
    draft.scripts.load(args.word()).map(|script| Value::bytes(script.digest()))
}

/// `SCRIPT EXISTS sha1 [sha1 ...]`.
fn exists(draft: &mut Draft, args: Args) -> Result<Value> {
    Ok(Value::Array(args.map(|digest| Value::flag(draft.scripts.find(digest).is_some())).collect()))
}

/// `SCRIPT FLUSH [ASYNC | SYNC]`.
fn flush(draft: &mut Draft, args: Args) -> Result<Value> {
    check_flush_mode(args, "SCRIPT FLUSH only support SYNC|ASYNC option")?;
    kvs_engine::deadline::check_unlimited()?;
    draft.scripts.flush();
    Ok(OK)
}

pub(super) fn check_flush_mode(mut args: Args, message: &str) -> Result<()> {
    let is_valid = matches!(args.option().as_deref(), None | Some("sync" | "async")) && args.end().is_ok();
    is_valid.then_some(()).ok_or_else(|| Failure::invalid(message))
}

/// `SCRIPT KILL`.
pub(super) fn kill(_: &dyn Host, _: Args) -> Result<Value> {
    Err(Failure::new("NOTBUSY No scripts in execution right now."))
}
