//! Defines `Request`, the work for one response, and tells the server how to schedule and count it.

use std::borrow::Cow;

use kvs_engine::Kind;
use kvs_engine::database::split;
use kvs_protocol::names::Role;
use kvs_protocol::{Verb, WireError};

use crate::command::Command;
use crate::host::Host;
use crate::json::{self, row_of};
use crate::label::Label;
use crate::lua::Scripts;
use crate::replies::Format;
use crate::rights::Rights;
use crate::row::{Control, Flag, Pace, Run};
use crate::scope::Scope;
use crate::statistics::CommandId;
use crate::table::{self, listing};
use crate::value::{Failure, Result, Value};

/// A longer request is not rehearsed, because running it twice could take longer than reading its pages.
const MAX_REHEARSED_BYTES: usize = 64 * 1024;

/// A request of either protocol.
#[derive(Debug)]
pub enum Request {
    /// A request in JSON, or one of the most frequent commands. Its keys are stored keys. The number is the database
    /// of a request about all keys.
    Verb(Verb, u8),
    /// Any other command.
    Command(Command),
    /// `EXEC`, with the commands of its transaction.
    Transaction(Vec<Command>),
    /// A command that was added to a transaction.
    Queued,
    /// A command that gets this error.
    Refused(Failure),
}

/// The result of reading a command.
#[derive(Debug)]
pub struct Accepted {
    /// What to run.
    pub request: Request,
    /// How to write the result.
    pub format: Format,
    /// Whether the command may contain a token, so that its bytes must be overwritten.
    pub is_secret: bool,
    /// The name of the command, if Redis has it and this server does not.
    pub unsupported: Option<&'static str>,
}

impl Accepted {
    pub(super) fn new(request: Request, format: Format) -> Self {
        Self { request, format, is_secret: false, unsupported: None }
    }
}

impl Request {
    /// An error that does not abort an open transaction.
    pub(super) fn refused(message: &str) -> Self {
        Self::Refused(Failure::invalid(message))
    }

    /// `MONITOR`, whose rights a client needs for as long as it monitors.
    #[must_use]
    pub fn monitor() -> Self {
        Self::Command(Command::new(const { table::named("monitor") }, 0, &[b"MONITOR"]))
    }

    /// The label of the metrics, and the number of requests that they count: one for each key of MGET, EXISTS and DEL.
    #[inline]
    #[must_use]
    pub fn label(&self) -> (Label, u32) {
        match self {
            Self::Verb(verb, _) => (row_of(verb).label, 1),
            Self::Command(command) if command.row.is_per_key => {
                (command.row.label, command.keys().len().try_into().unwrap_or(u32::MAX))
            }
            Self::Command(command) => (command.accounted_as().label, 1),
            Self::Transaction(_) => (Label::Transaction, 1),
            Self::Queued => (Label::Ping, 1),
            Self::Refused(_) => (Label::Invalid, 1),
        }
    }

    /// The role that the request needs; `None` if it needs no authentication.
    #[inline]
    #[must_use]
    pub fn role(&self) -> Option<Role> {
        match self {
            Self::Verb(verb, _) => row_of(verb).role(),
            Self::Command(command) => command.row.role(),
            Self::Transaction(commands) => {
                commands.iter().filter_map(|command| command.row.role()).max_by_key(|role| *role == Role::Write)
            }
            Self::Queued | Self::Refused(_) => None,
        }
    }

    /// Lets a client with the role `read` run the request's scripts, which then fail at their first write.
    pub fn make_scripts_read_only(&mut self) {
        match self {
            Self::Command(command) => command.make_script_read_only(),
            Self::Transaction(commands) => commands.iter_mut().for_each(Command::make_script_read_only),
            _ => {}
        }
    }

    /// What the client's token must permit, besides the role.
    #[must_use]
    pub fn scope(&self) -> Scope {
        match self {
            Self::Verb(Verb::Ping | Verb::Auth { .. } | Verb::Info { .. }, _) => Scope::NOTHING,
            Self::Verb(Verb::Backup | Verb::Log(_) | Verb::Compact(_), _) => Scope::STORE,
            Self::Verb(Verb::Forfeit, _) => Scope::ALL,
            Self::Verb(Verb::Clear { .. }, database) => Scope::database(*database).and(Scope::FLUSH),
            Self::Verb(_, database) => Scope::database(self.key_of_verb().map_or(*database, |key| split(key).0)),
            _ => self.commands().iter().map(Command::scope).fold(Scope::NOTHING, Scope::and),
        }
    }

    /// Checks the commands of the request, and the keys and channels that they name, against the rules of a token.
    /// `sent_as` is the Redis command that has become a verb.
    ///
    /// # Errors
    /// [`ErrorCode::Forbidden`](kvs_protocol::ErrorCode::Forbidden).
    pub fn check_rules(&self, sent_as: Option<CommandId>, rights: &Rights) -> std::result::Result<(), WireError> {
        match self {
            Self::Verb(verb, _) => json::rules::check(verb, sent_as, rights),
            _ => self.commands().iter().try_for_each(|command| command.check_rules(rights)),
        }
    }

    /// Whether the request may change keys.
    #[inline]
    #[must_use]
    pub fn is_write(&self) -> bool {
        match self {
            Self::Verb(verb, _) => row_of(verb).is_write(),
            Self::Command(command) => command.row.is_write(),
            Self::Transaction(commands) => commands.iter().any(|command| command.row.is_write()),
            Self::Queued | Self::Refused(_) => false,
        }
    }

    /// Whether the request may block its thread for long: it visits all keys, or waits for the leader.
    #[inline]
    #[must_use]
    pub fn is_slow(&self, is_replicated: bool) -> bool {
        match self {
            Self::Verb(verb, _) => row_of(verb).pace == Pace::AllKeys,
            Self::Command(command) => command.is_slow(is_replicated),
            Self::Transaction(_) | Self::Queued | Self::Refused(_) => false,
        }
    }

    /// The databases whose keys a transaction counts or lists.
    pub fn listed_databases(&self) -> impl Iterator<Item = u8> {
        let commands = if let Self::Transaction(commands) = self { &commands[..] } else { &[] };
        commands.iter().filter(|command| listing::reads_every_key(command.row)).map(|command| command.database)
    }

    /// Whether the connection may read the next request only after this one has its response. A backup, a watch and a
    /// blocking command may last long. `HELLO`, `RESET` and tracking change how later commands are answered.
    /// Later commands would also pass one that waits for other members.
    #[inline]
    #[must_use]
    pub fn is_barrier(&self) -> bool {
        matches!(self, Self::Verb(Verb::Backup | Verb::Watch(_) | Verb::Log(_) | Verb::Forfeit | Verb::Compact(_), _))
            || matches!(self.control(), Some(Control::Hello | Control::Tracking))
            || self.blocking().is_some()
            || self.asks_members()
            || matches!(self, Self::Command(command) if command.asks_for_versions())
    }

    /// Whether the request goes to other members by a way of its own, and so would pass earlier requests that still run.
    #[inline]
    #[must_use]
    pub fn asks_members(&self) -> bool {
        matches!(self, Self::Command(command) if command.row.pace == Pace::AsksMembers)
    }

    /// Whether the request has a `PUBLISH` or an `SPUBLISH` outside of a script.
    #[must_use]
    pub fn publishes(&self) -> bool {
        self.commands().iter().any(|command| command.row.has(Flag::PubSub))
    }

    /// The names of the commands in this request that administer the server, except flushes of keys.
    #[inline]
    pub fn administrative_commands(&self) -> impl Iterator<Item = &'static str> {
        self.commands().iter().filter(|command| command.row.is_audited).map(|command| command.row.name)
    }

    /// The stored keys to which the request adds elements that blocked clients can take.
    pub fn awaited_keys(&self) -> impl Iterator<Item = (Cow<'_, [u8]>, Kind)> {
        self.commands().iter().filter_map(|command| {
            let kind = command.row.added?.kind();
            Some((command.keys().next()?, kind))
        })
    }

    /// The command, if its result may be a [`Wait`](crate::Wait).
    #[inline]
    #[must_use]
    pub fn blocking(&self) -> Option<&Command> {
        if let Self::Command(command) = self { command.may_block().then_some(command) } else { None }
    }

    /// Whether the connection must be closed after the response.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.control() == Some(Control::Quit)
    }

    /// Whether the request has already changed the session, so that refusing it would mislead the client.
    #[must_use]
    pub fn has_taken_effect(&self) -> bool {
        let controls = [Control::Multi, Control::Discard, Control::Select, Control::Reset, Control::Reply];
        matches!(self, Self::Queued | Self::Refused(_)) || self.control().is_some_and(|it| controls.contains(&it))
    }

    /// The stored keys that the request names, for prefetching. A JSON batch has none.
    #[inline]
    pub fn keys(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        self.key_of_verb().map(Cow::Borrowed).into_iter().chain(self.commands().iter().flat_map(Command::expected_keys))
    }

    /// The stored keys whose strings the reply may contain.
    pub fn returned_keys(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let is_returned =
            matches!(self, Self::Verb(Verb::Get { .. } | Verb::Take { .. } | Verb::SetIf { old: true, .. }, _));
        let commands = self.commands().iter().filter(|command| command.accounted_as().returns_values);
        self.key_of_verb()
            .filter(|_| is_returned)
            .map(Cow::Borrowed)
            .into_iter()
            .chain(commands.flat_map(Command::keys))
    }

    /// Whether the reply can be long, with a size that is known only after the request has run.
    #[must_use]
    pub fn has_open_reply(&self) -> bool {
        self.commands().iter().any(Command::has_open_reply)
    }

    /// Whether a write may share its completion with its neighbors: it names its keys, returns no value, and neither
    /// waits nor takes a job.
    #[inline]
    #[must_use]
    pub fn may_join_run(&self) -> bool {
        match self {
            Self::Verb(verb, _) => matches!(verb, Verb::Set { .. } | Verb::Update(_)),
            Self::Command(command) => {
                let row = command.row;
                let is_ordinary = matches!(row.run, Run::Draft(_)) && row.pace == Pace::Fast && !row.is_audited;
                let may_wait_or_hold = row.awaited.is_some() || command.hold.is_some();
                is_ordinary && !row.keys.are_computed && !may_wait_or_hold && !command.accounted_as().returns_values
            }
            Self::Transaction(_) | Self::Queued | Self::Refused(_) => false,
        }
    }

    /// Whether the request is short, and has commands that [`rehearse`](Self::rehearse) would run.
    #[inline]
    #[must_use]
    pub fn has_rehearsal(&self) -> bool {
        self.commands().iter().any(Command::can_be_rehearsed) && self.command_bytes() <= MAX_REHEARSED_BYTES
    }

    /// Runs the commands of the request only to show which records they read. Leaves out scripts.
    pub fn rehearse(&self, draft: &mut kvs_engine::Draft<'_>, scripts: &Scripts) {
        self.commands().iter().for_each(|command| command.rehearse(draft, scripts));
    }

    /// The command, or those of a transaction.
    #[inline]
    #[must_use]
    pub fn commands(&self) -> &[Command] {
        match self {
            Self::Command(command) => std::slice::from_ref(command),
            Self::Transaction(commands) => commands,
            _ => &[],
        }
    }

    /// The first of the [keys](Self::keys), if it needs no allocation.
    #[inline]
    #[must_use]
    pub fn first_key(&self) -> Option<&[u8]> {
        match self {
            Self::Command(command) if let Some(Cow::Borrowed(key)) = command.keys().next() => Some(key),
            _ => self.key_of_verb(),
        }
    }

    #[inline]
    fn key_of_verb(&self) -> Option<&[u8]> {
        match self {
            Self::Verb(Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key }, _)
            | Self::Verb(Verb::Remove { key } | Verb::Set { key, .. } | Verb::SetIf { key, .. }, _) => Some(key),
            Self::Verb(Verb::Update(update), _) => Some(&update.key),
            _ => None,
        }
    }

    /// Answers a command that needs no draft.
    ///
    /// # Errors
    /// The error for the client.
    pub fn run(&self, host: &dyn Host) -> Result<Value> {
        match self {
            // A majority has half of the other members.
            Self::Command(command) if command.row.pace == Pace::NeedsGroup => {
                command.run(host).inspect(|_| host.channels().await_adoption(2 * host.replicas()))
            }
            Self::Command(command) => command.run(host),
            Self::Queued => Ok(Value::status("QUEUED")),
            Self::Refused(failure) => Err(failure.clone()),
            Self::Verb(..) | Self::Transaction(_) => unreachable!("the engine runs this request"),
        }
    }

    /// The memory of the words of a command or a transaction, in bytes.
    #[must_use]
    pub fn command_bytes(&self) -> usize {
        match self {
            Self::Command(command) => command.held_bytes(),
            Self::Transaction(commands) => commands.iter().map(|it| size_of::<Command>() + it.held_bytes()).sum(),
            Self::Refused(failure) => failure.text.len(),
            Self::Verb(..) | Self::Queued => 0,
        }
    }

    fn control(&self) -> Option<Control> {
        if let Self::Command(command) = self { command.row.control } else { None }
    }
}
