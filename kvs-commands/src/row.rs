//! Defines `Row`, which holds everything that the server knows about a command, and the functions that declare rows.

use kvs_engine::Kind;
use kvs_protocol::names::Role;
use strum::IntoStaticStr;

use crate::args::{Args, Keys, NO_KEY};
use crate::channels::Channels;
use crate::credit::JobStep;
use crate::draft::Draft;
use crate::host::Host;
use crate::label::Label;
use crate::limits::MAX_OPTIONS;
use crate::movable::Movable;
use crate::rights::Rights;
use crate::scope::Scope;
use crate::statistics::CommandId;
use crate::value::{Result, Value};

/// One command.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    /// The name in lower case. A subcommand has a name such as `client|list`.
    pub name: &'static str,
    /// The number of words, including the command's name. A negative value `-n` means at least `n` words.
    pub arity: i64,
    /// The label of the metrics.
    pub label: Label,
    pub(crate) id: CommandId,
    pub(crate) access: Access,
    pub(crate) permission: Permission,
    pub(crate) keys: Keys,
    /// The further keys that the words name.
    pub(crate) movable: Option<Movable>,
    /// The words that have a slot although they are not keys.
    pub(crate) shard_channels: Option<Keys>,
    /// The channels that the client's token must permit.
    pub(crate) channels: Option<NamedChannels>,
    /// Whether the options `BY` and `GET` have patterns, from which the command makes keys.
    pub(crate) has_key_patterns: bool,
    pub(crate) run: Run,
    /// The arguments, in the notation of [`crate::syntax`].
    pub(crate) syntax: &'static str,
    /// A description in one sentence.
    pub(crate) summary: &'static str,
    pub(crate) subcommands: &'static [Row],
    /// Whether the reply can contain the values of the keys. The server reserves memory for them first.
    pub(crate) returns_values: bool,
    /// Whether all words of the command are keys, and each counts as a request.
    pub(crate) is_per_key: bool,
    /// Whether the reply can be long, with a size that is known only after the command has run.
    pub(crate) has_open_reply: bool,
    /// `None` unless the function can return `Value::Blocked`.
    pub(crate) awaited: Option<Awaited>,
    /// What the command adds to its first key, if blocked clients wait for that.
    pub(crate) added: Option<Awaited>,
    /// `None` unless the command runs a script or a function.
    pub(crate) script: Option<ScriptName>,
    /// Whether Redis lets scripts call the command, although this server does not.
    pub(crate) is_in_scripts_of_redis: bool,
    pub(crate) queue_use: Option<QueueUse>,
    /// Whether subscribers send the command to check their connection. It neither reads nor changes anything.
    pub(crate) is_heartbeat: bool,
    /// Whether each call gets a line in the server's log.
    pub(crate) is_audited: bool,
    /// Whether an argument may be a secret, so that `MONITOR` must hide them.
    pub(crate) has_secrets: bool,
    /// The class and the name of the keyspace notification for the changed keys.
    pub(crate) event: Option<(u8, &'static str)>,
    /// When the notification `expire` follows that event.
    pub(crate) new_expiry: Option<NewExpiry>,
    pub(crate) pace: Pace,
    pub(crate) control: Option<Control>,
    /// What a command that needs no draft describes or changes, if the store has several members.
    #[cfg_attr(not(test), expect(dead_code, reason = "tests hold each command to its declaration"))]
    pub(crate) coverage: Option<Coverage>,
}

/// The [`Scope`] that a client's token must have, besides the role.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Permission {
    /// The selected database. This is the default for a command that gets a draft, or that reads or changes keys.
    Database,
    Fixed(Scope),
    /// The function gets the selected database and all words, which may be invalid.
    ByWords(fn(u8, &[&[u8]]) -> Scope),
}

/// The permission of a command that concerns no database.
pub(crate) const NO_DATABASE: Permission = Permission::Fixed(Scope::NOTHING);

/// Which arguments of a command are channels.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NamedChannels {
    First,
    All,
    /// Each argument is a pattern of channels.
    Patterns,
}

/// What a blocking command waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Awaited {
    List,
    SortedSet,
    Stream,
    /// The entries of a stream that a consumer group has not delivered yet.
    Group,
}

impl Awaited {
    pub(crate) const fn kind(self) -> Kind {
        match self {
            Self::List => Kind::List,
            Self::SortedSet => Kind::SortedSet,
            Self::Stream | Self::Group => Kind::Stream,
        }
    }
}

/// How the first argument of a command names its script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScriptName {
    Source,
    Digest,
    Function,
}

/// What a command does with a queue whose jobs are [held](crate::holds).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueUse {
    Push,
    PopLeft,
    PopRight,
    PopLowest,
}

/// When a command that stores strings gives them an expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewExpiry {
    Always,
    /// If an option such as `EX` follows the last value.
    ByOption,
}

/// What a command that is answered outside a round describes or changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// Only the client's own connection.
    Connection,
    /// The member that the client has reached. The manual lists these commands.
    Member,
    /// The whole group, so the client can't tell which member it has reached.
    Group,
}

/// Who may send a command, and whether it changes keys.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Access {
    /// `None` if the command needs no authentication.
    role: Option<Role>,
    is_write: bool,
    label: Label,
    pub(crate) flags: &'static [Flag],
    /// Decides how long the request works on a full disk.
    pub(crate) job_step: Option<JobStep>,
}

impl Access {
    const fn has(&self, flag: Flag) -> bool {
        let mut flags = self.flags;
        while let [first, rest @ ..] = flags {
            if *first as u8 == flag as u8 {
                return true;
            }
            flags = rest;
        }
        false
    }
}

/// A property that `COMMAND` reports, with the name that Redis uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Flag {
    ReadOnly,
    Write,
    /// The command adds data, so a full disk refuses it.
    DenyOom,
    /// The command sends a message.
    PubSub,
    /// Scripts can't call the command.
    NoScript,
    Loading,
    Stale,
    Fast,
    #[strum(serialize = "no_auth")]
    NoAuth,
}

const fn access(role: Option<Role>, is_write: bool, label: Label, flags: &'static [Flag]) -> Access {
    Access { role, is_write, label, flags, job_step: None }
}

/// Reads keys.
pub(crate) const READ: Access = access(Some(Role::Read), false, Label::Read, &[Flag::ReadOnly]);
/// Changes keys, and may need more space.
pub(crate) const WRITE: Access = access(Some(Role::Write), true, Label::Write, &[Flag::Write, Flag::DenyOom]);
/// Removes keys, or changes them without adding data.
pub(crate) const REMOVE: Access = access(Some(Role::Write), true, Label::Write, &[Flag::Write]);
/// Removes the next element, which then only the client has.
pub(crate) const POP: Access = Access { job_step: Some(JobStep::Pop), ..REMOVE };
/// Delivers the next element, and keeps it in the store.
pub(crate) const FETCH: Access = Access { job_step: Some(JobStep::Fetch), ..REMOVE };
/// Removes an element that the client has read, as a scheduler takes a job that is due.
pub(crate) const CLAIM: Access = Access { job_step: Some(JobStep::Claim), ..REMOVE };
/// Removes elements in any other way, except by trimming, which producers do. So it ends jobs or passes them on.
pub(crate) const FINISH: Access = Access { job_step: Some(JobStep::Finish), ..REMOVE };
/// Removes whole keys, as the clean-up of a queue does.
pub(crate) const DELETE: Access = Access { job_step: Some(JobStep::Delete), ..REMOVE };
/// Sends a message, which a group writes to its log.
pub(crate) const PUBLISH: Access = access(Some(Role::Write), true, Label::Write, &[Flag::PubSub, Flag::Fast]);
/// Runs a script.
pub(crate) const SCRIPT: Access = access(Some(Role::Write), true, Label::Transaction, &[Flag::NoScript]);
/// Runs a script that changes no key.
pub(crate) const READ_SCRIPT: Access =
    access(Some(Role::Read), false, Label::Transaction, &[Flag::ReadOnly, Flag::NoScript]);
/// Stores functions.
pub(crate) const LOAD: Access =
    access(Some(Role::Write), true, Label::Write, &[Flag::Write, Flag::DenyOom, Flag::NoScript]);
/// Removes functions.
pub(crate) const UNLOAD: Access = access(Some(Role::Write), true, Label::Write, &[Flag::Write, Flag::NoScript]);
/// Reads the state of the server.
pub(crate) const INSPECT: Access =
    access(Some(Role::Read), false, Label::Info, &[Flag::NoScript, Flag::Loading, Flag::Stale]);
/// Like [`INSPECT`], also for scripts.
pub(crate) const REPORT: Access = access(Some(Role::Read), false, Label::Info, &[Flag::Loading, Flag::Stale]);
/// Changes the state of the server, but no key.
pub(crate) const MANAGE: Access =
    access(Some(Role::Write), false, Label::Info, &[Flag::NoScript, Flag::Loading, Flag::Stale]);
/// Concerns only the connection, and needs no authentication.
pub(crate) const OPEN: Access =
    access(None, false, Label::Ping, &[Flag::Loading, Flag::Stale, Flag::Fast, Flag::NoAuth]);

/// The name of one of Redis' groups of commands, and its rows.
pub(crate) type Family = (&'static str, &'static [Row]);

/// The function of a command.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Run {
    /// Accesses keys atomically.
    Draft(fn(&mut Draft, Args) -> Result<Value>),
    /// Accesses the connection or the server. Scripts can't call it.
    Host(fn(&dyn Host, Args) -> Result<Value>),
    /// Reads the subscriptions.
    Channels(fn(&Channels, &Rights, Args) -> Result<Value>),
    /// Needs only its arguments.
    Pure(fn(Args) -> Result<Value>),
    /// Describes the commands of the table, which are grouped as in Redis.
    Table(fn(&[Family], Args) -> Result<Value>),
    /// Lists the subcommands.
    Help,
}

/// How long a command may block its thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Fast,
    /// In a replicated store, the command waits for other members. It blocks no thread, but the earlier and the later
    /// commands of its connection don't overlap it.
    AsksMembers,
    /// Outside of a transaction, the command waits until the other members have adopted its setting.
    NeedsGroup,
    /// The command may visit all keys, so a transaction can contain only its form in `table::listing`.
    AllKeys,
    /// Like `AllKeys`, but the command is slow only with this one argument.
    AllKeysWith(&'static str),
}

/// How a command changes the way in which the connection's later commands are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Control {
    Multi,
    Exec,
    Discard,
    Watch,
    Select,
    Auth,
    Hello,
    /// Begins or ends subscriptions.
    Subscribe,
    Tracking,
    Caching,
    Reply,
    Monitor,
    Reset,
    Quit,
}

/// Declares a command about keys.
pub(crate) const fn row(
    usage: &'static str,
    arity: i64,
    access: Access,
    keys: Keys,
    run: fn(&mut Draft, Args) -> Result<Value>,
    summary: &'static str,
) -> Row {
    Row { keys, ..Row::new(usage, arity, access, Run::Draft(run), summary) }
}

/// The function of a command that needs no draft.
type HostFunction = fn(&dyn Host, Args) -> Result<Value>;

/// Declares a command about the client's own connection.
pub(crate) const fn connection_row(
    usage: &'static str,
    arity: i64,
    access: Access,
    run: HostFunction,
    summary: &'static str,
) -> Row {
    Row::new(usage, arity, access, Run::Host(run), summary).covers(Coverage::Connection)
}

/// Declares a command about the one member that the client has reached.
pub(crate) const fn member_row(
    usage: &'static str,
    arity: i64,
    access: Access,
    run: HostFunction,
    summary: &'static str,
) -> Row {
    Row::new(usage, arity, access, Run::Host(run), summary).covers(Coverage::Member)
}

/// Declares a command that needs no draft, and has the same reply and effect on each member.
pub(crate) const fn group_row(
    usage: &'static str,
    arity: i64,
    access: Access,
    run: HostFunction,
    summary: &'static str,
) -> Row {
    Row::new(usage, arity, access, Run::Host(run), summary).covers(Coverage::Group)
}

/// Declares a command that consists of subcommands. It gets the subcommand `HELP`.
pub(crate) const fn parent_row(name: &'static str, subcommands: &'static [Row], summary: &'static str) -> Row {
    Row { subcommands, ..Row::new(name, -2, OPEN, Run::Help, summary) }
}

impl Row {
    /// `usage` is the name and then the arguments, such as `hdel key field...`.
    pub(crate) const fn new(usage: &'static str, arity: i64, access: Access, run: Run, summary: &'static str) -> Self {
        let mut end = 0;
        while end < usage.len() && usage.as_bytes()[end] != b' ' {
            end += 1;
        }
        let (name, syntax) = usage.split_at(end);
        let is_about_keys = matches!(run, Run::Draft(_)) || access.has(Flag::ReadOnly) || access.has(Flag::Write);
        let only_adds = access.has(Flag::DenyOom) || access.has(Flag::PubSub);

        Self {
            name,
            syntax,
            arity,
            label: access.label,
            id: CommandId::of(name),
            access,
            permission: if is_about_keys { Permission::Database } else { NO_DATABASE },
            keys: NO_KEY,
            movable: None,
            shard_channels: None,
            channels: None,
            has_key_patterns: false,
            run,
            summary,
            subcommands: &[],
            returns_values: false,
            is_per_key: false,
            has_open_reply: !only_adds,
            awaited: None,
            added: None,
            script: None,
            is_in_scripts_of_redis: false,
            queue_use: None,
            is_heartbeat: false,
            is_audited: false,
            has_secrets: false,
            event: None,
            new_expiry: None,
            pace: Pace::Fast,
            control: None,
            coverage: None,
        }
    }

    /// Counts the command under another label than `read` or `write`.
    pub(crate) const fn label(self, label: Label) -> Self {
        Self { label, ..self }
    }

    pub(crate) const fn needs(self, permission: Permission) -> Self {
        Self { permission, ..self }
    }

    pub(crate) const fn movable(self, movable: Movable) -> Self {
        Self { movable: Some(movable), ..self }
    }

    pub(crate) const fn shard_channels(self, positions: Keys) -> Self {
        Self { shard_channels: Some(positions), ..self }
    }

    pub(crate) const fn channels(self, channels: NamedChannels) -> Self {
        Self { channels: Some(channels), ..self }
    }

    pub(crate) const fn key_patterns(self) -> Self {
        Self { has_key_patterns: true, ..self }
    }

    pub(crate) const fn returns_values(self) -> Self {
        Self { returns_values: true, has_open_reply: false, ..self }
    }

    pub(crate) const fn per_key(self) -> Self {
        Self { is_per_key: true, has_open_reply: false, ..self }
    }

    /// Declares that the reply can be long, although the command adds data.
    pub(crate) const fn open_reply(self) -> Self {
        Self { has_open_reply: true, ..self }
    }

    /// Declares that the reply is short, although the command reads or removes data.
    pub(crate) const fn short_reply(self) -> Self {
        Self { has_open_reply: false, ..self }
    }

    pub(crate) const fn blocks(self, awaited: Awaited) -> Self {
        Self { awaited: Some(awaited), ..self }
    }

    pub(crate) const fn adds_to(self, awaited: Awaited) -> Self {
        Self { added: Some(awaited), ..self }
    }

    /// Declares a command whose script is followed by `numkeys [key]...`.
    pub(crate) const fn script(self, name: ScriptName) -> Self {
        Self { script: Some(name), ..self.movable(Movable::Counted(2)) }
    }

    pub(crate) const fn in_scripts_of_redis(self) -> Self {
        Self { is_in_scripts_of_redis: true, ..self }
    }

    pub(crate) const fn queue(self, queue_use: QueueUse) -> Self {
        Self { queue_use: Some(queue_use), ..self }
    }

    pub(crate) const fn heartbeat(self) -> Self {
        Self { is_heartbeat: true, ..self }
    }

    /// Declares the keyspace notification. `class` is its letter in `notify-keyspace-events`.
    pub(crate) const fn event(self, class: u8, name: &'static str) -> Self {
        Self { event: Some((class, name)), ..self }
    }

    pub(crate) const fn new_expiry(self, when: NewExpiry) -> Self {
        Self { new_expiry: Some(when), ..self }
    }

    pub(crate) const fn audited(self) -> Self {
        Self { is_audited: true, ..self }
    }

    pub(crate) const fn secrets(self) -> Self {
        Self { has_secrets: true, ..self }
    }

    pub(crate) const fn pace(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    pub(crate) const fn covers(self, coverage: Coverage) -> Self {
        Self { coverage: Some(coverage), ..self }
    }

    pub(crate) const fn control(self, control: Control) -> Self {
        Self { control: Some(control), ..self }
    }

    /// The role that the command needs; `None` if it needs no authentication.
    #[must_use]
    pub const fn role(&self) -> Option<Role> {
        self.access.role
    }

    /// Whether the command may change keys.
    #[must_use]
    pub const fn is_write(&self) -> bool {
        self.access.is_write
    }

    /// Whether the command is `PING`.
    #[must_use]
    pub const fn is_heartbeat(&self) -> bool {
        self.is_heartbeat
    }

    /// Whether the command adds a job to a list.
    #[must_use]
    pub const fn pushes_job(&self) -> bool {
        matches!(self.queue_use, Some(QueueUse::Push))
    }

    pub(crate) const fn has(&self, flag: Flag) -> bool {
        self.access.has(flag)
    }

    /// Whether the command accepts this number of words, including its name.
    pub(crate) fn accepts(&self, words: usize) -> bool {
        let Ok(least) = usize::try_from(self.arity.unsigned_abs()) else { return false };
        let is_unbounded = self.keys.last < 0 || self.keys.are_computed || matches!(self.run, Run::Draft(_));
        // These commands have limits of their own, for channels and for prefixes.
        let is_unbounded = is_unbounded || matches!(self.control, Some(Control::Subscribe | Control::Tracking));
        words == least || self.arity < 0 && words > least && (is_unbounded || words <= MAX_OPTIONS)
    }

    /// Whether the command runs a script or a function.
    pub(crate) const fn runs_script(&self) -> bool {
        self.script.is_some()
    }

    /// Whether the leader of a group can run the command in a round, although a single server needs none.
    pub(crate) fn has_leader_form(&self) -> bool {
        self.control == Some(Control::Watch) || matches!(self.run, Run::Channels(_))
    }

    /// The name of a subcommand without its command.
    pub(crate) fn own_name(&self) -> &'static str {
        self.name.rsplit('|').next().unwrap_or(self.name)
    }
}
