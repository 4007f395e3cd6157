//! Implements the subcommands of `CLIENT` for a client that caches values.

use crate::args::{Args, lower};
use crate::channels::tracker::{Mode, Options, Tracker};
use crate::channels::tracking::Receiver;
use crate::host::Host;
use crate::limits::{MAX_NAME_BYTES, MAX_PREFIXES};
use crate::value::{Failure, OK, Result, Value};

/// `CLIENT TRACKING (ON | OFF) [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`.
pub(super) fn tracking(host: &dyn Host, mut args: Args) -> Result<Value> {
    let (client, switch) = (host.client(), args.option());
    let (mut options, modes) = parse(args)?;
    match switch.as_deref() {
        Some("on") => {}
        Some("off") => {
            client.end_tracking();
            return Ok(OK);
        }
        _ => return Err(Failure::syntax()),
    }
    let before = client.tracking_options();
    options.mode = mode_of(&options, &modes, before.as_ref().map(|before| before.mode)).map_err(Failure::invalid)?;
    if options.mode == Mode::Broadcast && options.prefixes.is_empty() {
        options.prefixes.push(Vec::new());
    }
    options.prefixes.extend(before.into_iter().flat_map(|before| before.prefixes));
    options.prefixes.sort_unstable();
    options.prefixes.dedup();
    if options.prefixes.len() > MAX_PREFIXES || options.prefixes.iter().any(|prefix| prefix.len() > MAX_NAME_BYTES) {
        return Err(excess_prefixes());
    }
    client.set_rights(host.rights());
    let receiver = match options.redirect {
        None => client.receiver(),
        Some(number) => receiver_of(host, number)?,
    };
    client.track(|| Tracker::new(client.number, host.channels()), options, receiver)?;
    Ok(OK)
}

fn excess_prefixes() -> Failure {
    Failure::too_large(format_args!("a client has at most {MAX_PREFIXES} prefixes of {MAX_NAME_BYTES} bytes"))
}

/// Returns the options without their mode, and the modes that were named.
fn parse(mut args: Args) -> Result<(Options, Vec<Mode>)> {
    let (mut options, mut modes) = (Options::default(), Vec::new());
    while let Some(option) = args.option() {
        match &option[..] {
            "redirect" => options.redirect = Some(args.integer()?.cast_unsigned()),
            "prefix" if options.prefixes.len() == MAX_PREFIXES => return Err(excess_prefixes()),
            "prefix" => options.prefixes.push(args.value()?.into()),
            "noloop" => options.no_loop = true,
            "bcast" => modes.push(Mode::Broadcast),
            "optin" => modes.push(Mode::OptIn),
            "optout" => modes.push(Mode::OptOut),
            _ => return Err(Failure::syntax()),
        }
    }
    Ok((options, modes))
}

fn mode_of(options: &Options, named: &[Mode], before: Option<Mode>) -> std::result::Result<Mode, &'static str> {
    let mode = named.first().copied().unwrap_or_default();
    let (is_broadcast, are_different) = (named.contains(&Mode::Broadcast), named.iter().any(|other| *other != mode));
    match before {
        _ if !is_broadcast && !options.prefixes.is_empty() => Err("PREFIX option requires BCAST mode to be enabled"),
        _ if is_broadcast && are_different => Err("OPTIN and OPTOUT are not compatible with BCAST"),
        _ if are_different => Err("You can't use both OPTIN and OPTOUT"),
        Some(before) if before != mode && (is_broadcast || before == Mode::Broadcast) => Err(
            "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with \
             a different mode.",
        ),
        Some(before) if before != mode && before != Mode::Reads && mode != Mode::Reads => Err(
            "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with \
             a different mode.",
        ),
        _ => Ok(mode),
    }
}

/// A client reaches only connections that may see no more than itself.
fn receiver_of(host: &dyn Host, number: u64) -> Result<Receiver> {
    let other =
        host.client().all.list().into_iter().find(|other| other.number == number && other.is_within(host.rights()));
    other
        .map(|other| other.receiver())
        .ok_or_else(|| Failure::invalid("The client ID you want redirect to does not exist"))
}

/// `CLIENT CACHING (YES | NO)`. The session has taken note of it, so this only checks it.
pub(super) fn caching(host: &dyn Host, mut args: Args) -> Result<Value> {
    let message = match (host.client().tracking_options().map(|options| options.mode), &lower(args.word())[..]) {
        (Some(Mode::OptIn), "yes") | (Some(Mode::OptOut), "no") => return Ok(OK),
        (None, _) => {
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
        }
        (_, "yes") => "CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        (_, "no") => "CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
        _ => "syntax error",
    };
    Err(Failure::invalid(message))
}

/// `CLIENT GETREDIR`.
pub(super) fn redirection(host: &dyn Host, _: Args) -> Result<Value> {
    Ok(Value::Integer(host.client().redirection()))
}

/// `CLIENT TRACKINGINFO`.
pub(super) fn info(host: &dyn Host, args: Args) -> Result<Value> {
    let options = host.client().tracking_options();
    let flags = options.as_ref().map_or(vec![Some("off")], |options| {
        let mode = [(Mode::Broadcast, "bcast"), (Mode::OptIn, "optin"), (Mode::OptOut, "optout")];
        let mode = mode.into_iter().find_map(|(mode, name)| (mode == options.mode).then_some(name));
        let is_broken = options.redirect.is_some_and(|number| receiver_of(host, number).is_err());
        vec![Some("on"), mode, options.no_loop.then_some("noloop"), is_broken.then_some("broken_redirect")]
    });
    Ok(Value::fields([
        ("flags", Value::members(flags.into_iter().flatten().map(Vec::from))),
        ("redirect", redirection(host, args)?),
        ("prefixes", Value::strings(options.into_iter().flat_map(|options| options.prefixes))),
    ]))
}
