//! Defines `Command`, which is a row, a database and the words that a client sent, and runs the function of its row.

use std::borrow::Cow;

use crate::result::reply_of;
use kvs_engine::database::stored_key;
use kvs_engine::{Kind, Outcome};
use kvs_protocol::WireError;
use kvs_protocol::forwarded::{AttemptCause, Hold};
use kvs_protocol::shards::slot_of;
use smallvec::SmallVec;
use zeroize::Zeroize as _;

use crate::args::{self, Args, WordList, check_name};
use crate::channels::Channels;
use crate::draft::{Caller, Draft};
use crate::events::Done;
use crate::host::Host;
use crate::label::Label;
use crate::lua::Scripts;
use crate::named_keys::{self, slotted_words};
use crate::rights::{Rights, forbidden_command};
use crate::row::{Awaited, Control, Flag, NamedChannels, Pace, Permission, Row, Run, ScriptName};
use crate::scope::Scope;
use crate::script_refusals::WRITE_IN_SCRIPT;
use crate::statistics::CommandId;
use crate::table::{self, FAMILIES};
use crate::value::{Failure, OK, Result, Value};
use crate::watch::{self, WatchedKey};

const NOT_ALLOWED: &str = "This Redis command is not allowed from script";
/// About the memory of one confirmation of a subscription.
const CONFIRMATION_BYTES: usize = 128;

/// A command whose number of words is valid.
#[derive(Debug, Clone)]
pub struct Command {
    /// The row of the command.
    pub row: &'static Row,
    /// The command that the client has sent. A script may run as its form with `_RO`.
    sent_as: CommandId,
    pub(crate) database: u8,
    /// The words, without separators. One allocation for each word would multiply the memory of short keys.
    bytes: Vec<u8>,
    /// Where each word ends in `bytes`.
    ends: SmallVec<u32, 4>,
    /// Whether the leader runs the command, which [needs no round](Row::has_leader_form) on a single server.
    pub(crate) goes_to_leader: bool,
    /// Why a blocking command is tried.
    pub(crate) cause: AttemptCause,
    /// See [`crate::holds`].
    pub(crate) hold: Option<Box<Hold>>,
}

impl Command {
    pub(crate) fn new(row: &'static Row, database: u8, words: &[&[u8]]) -> Self {
        let mut bytes = Vec::with_capacity(words.iter().map(|word| word.len()).sum());
        let mut ends = SmallVec::with_capacity(words.len());
        for word in words {
            bytes.extend_from_slice(word);
            ends.push(u32::try_from(bytes.len()).expect("a command is shorter than 4 GiB"));
        }
        Self {
            row,
            sent_as: row.id,
            database,
            bytes,
            ends,
            goes_to_leader: false,
            cause: AttemptCause::Sent,
            hold: None,
        }
    }

    pub(crate) fn word(&self, position: usize) -> &[u8] {
        let start = position.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start as usize..self.ends[position] as usize]
    }

    pub(crate) fn words(&self) -> WordList<'_> {
        let mut words = WordList::with_capacity(self.ends.len());
        let mut start = 0;
        for end in &self.ends {
            words.push(&self.bytes[start..*end as usize]);
            start = *end as usize;
        }
        words
    }

    /// The keys that the row declares, as the store names them.
    pub(crate) fn keys(&self) -> impl ExactSizeIterator<Item = Cow<'_, [u8]>> {
        self.row.keys.positions(self.ends.len()).map(|position| stored_key(self.database, self.word(position)))
    }

    /// Like [`keys`](Self::keys), but for a script, the keys that the client has named.
    pub(crate) fn expected_keys(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        self.key_positions().map(|position| stored_key(self.database, self.word(position)))
    }

    /// The positions of the [expected keys](Self::expected_keys) among the words.
    pub(crate) fn key_positions(&self) -> impl Iterator<Item = usize> {
        let count = || usize::try_from(args::integer(self.word(2)).ok()?).ok();
        let count = self.row.runs_script().then(count).flatten().unwrap_or(0);
        self.row.keys.positions(self.ends.len()).chain((3..self.ends.len()).take(count))
    }

    /// The stored keys that the command names, if its client may cache the reply.
    pub(crate) fn read_keys(&self) -> Vec<Vec<u8>> {
        let is_read = self.row.has(Flag::ReadOnly) || self.row.runs_script();
        let keys = is_read.then(|| named_keys::find(self.row, &self.words())).flatten().unwrap_or_default();
        keys.into_iter().map(|key| stored_key(self.database, key).into_owned()).collect()
    }

    /// The memory of the words, and of the confirmations that a subscription holds for them, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        let confirmations = if self.row.control == Some(Control::Subscribe) { self.ends.len() - 1 } else { 0 };
        self.bytes.len() + size_of_val(&self.ends[..]) + confirmations * CONFIRMATION_BYTES
    }

    /// The row that determines the label and the memory of the reply. It differs only for the conditional forms of
    /// SET, and for HELLO with a password.
    pub(crate) fn accounted_as(&self) -> &'static Row {
        let has = |option: &[u8]| (3..self.ends.len()).any(|position| self.word(position).eq_ignore_ascii_case(option));
        match self.row.label {
            Label::Set if self.row.arity < 0 && has(b"get") => const { table::named("getset") },
            Label::Set if self.row.arity < 0 && (has(b"nx") || has(b"xx") || has(b"ifeq") || has(b"ifne")) => {
                const { table::named("setnx") }
            }
            Label::Ping if self.row.control == Some(Control::Hello) && self.ends.len() > 4 => {
                const { table::named("auth") }
            }
            _ => self.row,
        }
    }

    /// Whether the command may block its thread for long.
    pub(crate) fn is_slow(&self, is_replicated: bool) -> bool {
        match self.row.pace {
            Pace::Fast | Pace::AsksMembers => false,
            Pace::NeedsGroup => is_replicated,
            Pace::AllKeys => true,
            Pace::AllKeysWith(word) => self.ends.len() == 2 && self.word(1).eq_ignore_ascii_case(word.as_bytes()),
        }
    }

    /// What the client's token must permit, besides the role.
    pub(crate) fn scope(&self) -> Scope {
        scope_of(self.row, self.database, &self.words())
    }

    /// Checks the command, and the keys and channels that it names, against the rules of a token.
    pub(crate) fn check_rules(&self, rights: &Rights) -> std::result::Result<(), WireError> {
        check_rules(self.row, self.sent_as, self.database, &self.words(), rights)
    }

    /// Whether the rules of a token still matter after [`check_rules`](Self::check_rules), because the command finds
    /// keys or channels while it runs.
    pub(crate) fn needs_rules(&self) -> bool {
        self.row.keys.are_computed || matches!(self.row.run, Run::Channels(_))
    }

    /// Whether the command runs on a draft, as part of a [`Batch`](crate::Batch).
    #[must_use]
    pub fn needs_draft(&self) -> bool {
        matches!(self.row.run, Run::Draft(_)) || self.goes_to_leader
    }

    /// Whether this is a `WATCH` whose versions come from the leader.
    #[must_use]
    pub fn asks_for_versions(&self) -> bool {
        self.goes_to_leader && self.row.control == Some(Control::Watch)
    }

    /// The keys of such a `WATCH`, as its outcome describes them.
    ///
    /// # Errors
    /// The error of the command.
    pub fn stamped_keys(&self, outcome: Outcome) -> Result<Vec<WatchedKey>> {
        watch::read_reply(&reply_of(outcome)?, self.keys().map(Cow::into_owned).collect())
            .ok_or_else(|| Failure::invalid("the leader has sent no versions of the keys"))
    }

    /// Whether the reply may depend on the subscribers.
    pub(crate) fn counts_subscribers(&self) -> bool {
        self.row.has(Flag::PubSub) || matches!(self.row.run, Run::Channels(_)) || self.row.runs_script()
    }

    /// Whether the result may be a [`Wait`](crate::Wait).
    pub(crate) fn may_block(&self) -> bool {
        match self.row.awaited {
            None => false,
            Some(Awaited::List | Awaited::SortedSet) => true,
            // A key or a group with the name of the option only makes the command a barrier.
            Some(Awaited::Stream | Awaited::Group) => {
                self.words().iter().any(|word| word.eq_ignore_ascii_case(b"block"))
            }
        }
    }

    /// Why the command is tried; `None` unless it has waited, or may wait for elements that only one client gets.
    #[must_use]
    pub fn attempt_cause(&self) -> Option<AttemptCause> {
        (self.has_waited() || self.row.is_write() && self.may_block()).then_some(self.cause)
    }

    /// Whether this is a further try of a blocking command.
    #[must_use]
    pub fn has_waited(&self) -> bool {
        self.cause != AttemptCause::Sent
    }

    /// The same command, for a further try.
    #[must_use]
    pub fn retried(&self, cause: AttemptCause) -> Self {
        let mut command = self.clone();
        command.cause = cause;
        command
    }

    /// Whether the reply can be long, with a size that is known only after the command has run.
    pub(crate) fn has_open_reply(&self) -> bool {
        self.needs_draft() && self.row.has_open_reply || matches!(self.row.run, Run::Table(_))
    }

    /// The type of the keys for which a blocking command waits.
    #[must_use]
    pub fn awaited_kind(&self) -> Kind {
        self.row.awaited.map_or(Kind::List, Awaited::kind)
    }

    /// For `XREADGROUP`: the name of the group.
    #[must_use]
    pub fn consumer_group(&self) -> Option<&[u8]> {
        if self.row.awaited != Some(Awaited::Group) {
            return None;
        }
        let mut words = (1..self.ends.len()).map(|position| self.word(position));
        words.find(|word| word.eq_ignore_ascii_case(b"group")).and_then(|_| words.next())
    }

    /// The same command with the words of [`Wait::retry_with`](crate::Wait::retry_with).
    #[must_use]
    pub fn with_words(&self, words: &[Vec<u8>]) -> Self {
        Self::new(self.row, self.database, &words.iter().map(Vec::as_slice).collect::<Vec<_>>())
    }

    /// Makes `EVAL`, `EVALSHA` and `FCALL` their forms with `_RO`. The first word changes too, because a leader finds
    /// the row by it.
    pub(crate) fn make_script_read_only(&mut self) {
        let row = match self.row.script.filter(|_| self.row.is_write()) {
            Some(ScriptName::Source) => const { table::named("eval_ro") },
            Some(ScriptName::Digest) => const { table::named("evalsha_ro") },
            Some(ScriptName::Function) => const { table::named("fcall_ro") },
            None => return,
        };
        let words = [&[row.name.as_bytes()], &self.words()[1..]].concat();
        let mut read_only = Self::new(row, self.database, &words);
        read_only.sent_as = self.sent_as;
        *self = read_only;
    }

    /// Runs a command that needs no draft.
    pub(crate) fn run(&self, host: &dyn Host) -> Result<Value> {
        let (row, words) = (self.row, self.words());
        let args = args_of(row, self.database, &words)?;
        match row.run {
            Run::Host(run) => run(host, args),
            Run::Channels(run) => run(host.channels(), host.rights(), args),
            Run::Pure(run) => run(args),
            Run::Table(run) if row.subcommands.is_empty() || words.len() == 1 => run(FAMILIES, args),
            Run::Table(_) | Run::Help => {
                let names = row.subcommands.iter().map(Row::own_name).chain(["help"]);
                Ok(Value::Array(names.map(|name| Value::Status(name.to_ascii_uppercase().into())).collect()))
            }
            Run::Draft(_) => unreachable!("the command is part of a batch"),
        }
    }

    /// Runs a command on a draft, and undoes it if it fails.
    pub(crate) fn run_on(&self, draft: &mut Draft) -> Result<Value> {
        run_on(draft, self.row, self.database, &self.words())
    }

    /// Like [`run_on`](Self::run_on). The error of a limit names the command, unless it names a script.
    pub(crate) fn run_naming_limits(&self, draft: &mut Draft) -> Result<Value> {
        self.run_on(draft).map_err(|failure| match failure.is_own_limit() && !self.row.runs_script() {
            true => failure.undoing(self.row.name.to_ascii_uppercase().replace('|', " ")),
            false => failure,
        })
    }

    /// Whether the command affects only its draft. A script also changes the cache of scripts, and may run for long.
    /// A report has no records to prefetch.
    pub(crate) fn can_be_rehearsed(&self) -> bool {
        self.needs_draft() && !self.row.has(Flag::NoScript) && self.row.label != Label::Info
    }

    /// Runs the command without a reply, if it can be rehearsed.
    pub(crate) fn rehearse(&self, keys: &mut kvs_engine::Draft<'_>, scripts: &Scripts) {
        if self.can_be_rehearsed() {
            drop(self.run_on(&mut Draft::new(keys, scripts, call)));
        }
    }
}

impl Drop for Command {
    fn drop(&mut self) {
        if matches!(self.row.control, Some(Control::Auth | Control::Hello)) {
            self.bytes.zeroize();
        }
    }
}

/// Runs a command that a script calls.
pub(crate) fn call(draft: &mut Draft, caller: &mut Caller, words: &[&[u8]]) -> Result<Value> {
    if words.is_empty() {
        return Err(Failure::invalid("Please specify at least one argument for this redis lib call"));
    }
    if let Some(calls) = draft.script_calls {
        calls.record(caller.database, &table::without_secrets(words));
    }
    let mut unsupported = |failure: Failure| {
        caller.unsupported = Some(failure.text.clone());
        failure
    };
    let row = table::find(words).map_err(|refusal| match refusal.failure.text.starts_with("ERR wrong number") {
        true => Failure::invalid("Wrong number of args calling Redis command from script"),
        false if refusal.failure.is_own_limit() => refusal.failure,
        // The text names the command and its alternative.
        false if refusal.unsupported.is_some() => unsupported(refusal.failure),
        false => Failure::invalid("Unknown Redis command called from script"),
    })?;
    let row = table::listing::atomic_form(row).unwrap_or(row);
    if draft.rights.scope != Scope::ALL {
        draft.rights.scope.check(scope_of(row, caller.database, words))?;
    }
    if draft.rights.rules.is_some() {
        check_rules(row, row.id, caller.database, words, draft.rights)?;
    }
    if let Some((shards, slots)) = draft.scripts.shards.get().zip(caller.slots.as_ref())
        && !slotted_words(row, words).into_iter().all(|key| slots.contains(&slot_of(key)))
    {
        shards.refuse_undeclared().map_err(&mut unsupported)?;
        caller.slots = None;
    }
    if row.control == Some(Control::Select) {
        caller.database = args_of(row, caller.database, words)?.database_number()?;
        return Ok(OK);
    }
    if row.is_write() && caller.is_read_only {
        return Err(Failure::invalid(WRITE_IN_SCRIPT));
    }
    match row.run {
        Run::Draft(_) if !row.has(Flag::NoScript) => run_on(draft, row, caller.database, words),
        Run::Pure(run) if row.control.is_none() => run(args_of(row, caller.database, words)?),
        Run::Channels(_) => run_on(draft, row, caller.database, words),
        _ if row.pace == Pace::AllKeys => Err(unsupported(Failure::invalid(format_args!(
            "{NOT_ALLOWED}: {} visits all keys, so send it from the client",
            row.name.to_ascii_uppercase()
        )))),
        _ if row.is_in_scripts_of_redis => Err(unsupported(Failure::invalid(NOT_ALLOWED))),
        _ => Err(Failure::invalid(NOT_ALLOWED)),
    }
}

pub(crate) fn run_on(draft: &mut Draft, row: &'static Row, database: u8, words: &[&[u8]]) -> Result<Value> {
    let args = args_of(row, database, words)?;
    let run = match row.run {
        Run::Draft(run) => run,
        Run::Channels(run) => return run(draft.channels.unwrap_or(&Channels::default()), draft.rights, args),
        _ if row.control == Some(Control::Watch) => watch::on_leader,
        _ => return Err(Failure::invalid("this command does not access keys")),
    };
    for position in row.keys.positions(words.len()) {
        draft.check_key(&stored_key(database, words[position]))?;
    }
    draft.may_use_reserve(!row.has(Flag::DenyOom));
    let reply = draft.atomically(|draft| {
        // The commands that a script calls have their own notifications.
        if draft.notified.is_empty() || !row.has(Flag::Write) {
            return run(draft, args);
        }
        let (reply, changed) = draft.listing_changes(|draft| run(draft, args))?;
        Done { row, database, words, reply: &reply, changed }.notify(draft).map(|()| reply)
    })?;
    if let Some((taken, step)) = draft.taken.zip(row.access.job_step) {
        taken.record(step, &reply);
    }
    Ok(reply)
}

fn scope_of(row: &Row, database: u8, words: &[&[u8]]) -> Scope {
    match row.permission {
        Permission::Database => Scope::database(database),
        Permission::Fixed(scope) => scope,
        Permission::ByWords(scope_of) => scope_of(database, words),
    }
}

/// The draft checks each key again. This check refuses a request before any part of it has run.
fn check_rules(
    row: &Row,
    sent_as: CommandId,
    database: u8,
    words: &[&[u8]],
    rights: &Rights,
) -> std::result::Result<(), WireError> {
    if !rights.permit_command(sent_as) {
        return Err(forbidden_command(table::name_of(sent_as)));
    }
    for key in named_keys::keys(row, words) {
        rights.check_key(database, key)?;
    }

    let are_permitted = match row.channels {
        None => true,
        Some(NamedChannels::First) => rights.permit_channel(words[1]),
        Some(NamedChannels::All) => words[1..].iter().all(|name| rights.permit_channel(name)),
        Some(NamedChannels::Patterns) => words[1..].iter().all(|text| rights.permit_pattern(text)),
    };
    if are_permitted { Ok(()) } else { Err(rights.forbidden_channel()) }
}

fn args_of<'a>(row: &'static Row, database: u8, words: &'a [&'a [u8]]) -> Result<Args<'a>> {
    row.keys.positions(words.len()).try_for_each(|position| check_name(words[position]))?;
    Ok(Args::new(row.name, row.keys, database, words))
}
