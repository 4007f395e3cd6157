//! `Batch` is the [`Program`] in which the engine runs one command, or the commands between MULTI and EXEC.
//!
//! Invariants: a command that fails changes nothing, and the other commands of its transaction still run. If a command
//! meets a limit that Redis does not have, the whole transaction changes nothing.

mod blocking;
mod step;
mod wire;

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use crate::result::{CommandResult, reply_of};
use kvs_engine::collection::trimmed_version;
use kvs_engine::limits::ProgramLimits;
use kvs_engine::{Outcome, Program};
use kvs_memory::Loan;
use kvs_protocol::ErrorCode;
use kvs_protocol::forwarded::{Attempt, ClientContext};
use kvs_protocol::resp::Version;
use kvs_protocol::resp::write::write_array;
use serde_json::value::RawValue;

use crate::channels::Channels;
use crate::command::{self, Command};
use crate::credit::Taken;
use crate::draft::Draft;
use crate::encoding::{to_outcome, write_value};
use crate::holds::{has_result, take};
use crate::host::Host;
use crate::label::Label;
use crate::long_runs;
use crate::lua::{Script, Scripts};

use crate::depth::{DEPTH, Depth};
use crate::named_keys::slotted_words;
use crate::rights::Rights;
use crate::row::{Flag, ScriptName};
use crate::scope::Scope;
use crate::table::scripts::mentioned_scripts;
use crate::traffic::ScriptCalls;
use crate::turns::Try;
use crate::value::{Failure, Result, Value};
use crate::watch::WatchedKey;
use step::{Step, Steps};

/// Commands that run as one atomic step.
pub struct Batch {
    steps: Steps,
    /// For a transaction: the watched keys, each with its version. `None` for a single command.
    watched: Option<Vec<(Vec<u8>, u64)>>,
    version: Version,
    scripts: Arc<Scripts>,
    channels: Option<Arc<Channels>>,
    /// The scripts that the leader of a replicated store receives with the batch.
    attached: Vec<Arc<Script>>,
    /// On the leader, the digest and the source of each of these scripts.
    received: Vec<(String, Arc<[u8]>)>,
    /// The limits of the client. The server has checked what the commands name, but not what they compute or call.
    rights: Rights,
    /// See [`ScriptCalls`].
    recorded_calls: AtomicU64,
    /// These are the fields of a [`ClientContext`].
    client: Option<u64>,
    attempt: Option<Attempt>,
    stamps: Option<Vec<u64>>,
}

impl Depth {
    /// The batch that measures a key. It fails on a shard that does not own the key.
    #[must_use]
    pub fn batch(database: u8, key: &[u8], scripts: Arc<Scripts>) -> Batch {
        Batch::of_command(Command::new(DEPTH, database, &[DEPTH.name.as_bytes(), key]), Version::Two, scripts)
    }
}

impl Batch {
    /// A batch of one command that [needs a draft](Command::needs_draft).
    #[must_use]
    pub fn of_command(command: Command, version: Version, scripts: Arc<Scripts>) -> Self {
        Self::new(Steps::from([Step::Command(command)]), None, version, scripts)
    }

    /// A transaction that a server runs on its own behalf.
    pub(crate) fn of_own(commands: impl Iterator<Item = Command>, scripts: Arc<Scripts>) -> Self {
        Self::new(commands.map(Step::Command).collect(), Some(Vec::new()), Version::Two, scripts)
    }

    /// Checks the outcome of a batch whose reply is not needed.
    ///
    /// # Errors
    /// The error of the batch's command.
    pub fn check(outcome: Outcome) -> Result<()> {
        reply_of(outcome).map(drop)
    }

    fn new(steps: Steps, watched: Option<Vec<(Vec<u8>, u64)>>, version: Version, scripts: Arc<Scripts>) -> Self {
        let (attached, received) = Default::default();
        Self {
            steps,
            watched,
            version,
            scripts,
            channels: None,
            attached,
            received,
            rights: Rights::of(Scope::ALL),
            recorded_calls: AtomicU64::new(0),
            client: None,
            attempt: None,
            stamps: None,
        }
    }

    /// A transaction. Its commands that need no draft run at once.
    pub fn of_transaction(
        commands: Vec<Command>,
        watched: Vec<(Vec<u8>, u64)>,
        host: &dyn Host,
        scripts: Arc<Scripts>,
    ) -> Self {
        let version = host.client().version();
        let (mut reply_bytes, mut loan) = (0, Loan::default());
        let step_of = |command: Command| {
            if command.needs_draft() {
                return Step::Command(command);
            }
            let mut reply = Vec::new();
            let result =
                Failure::check_reply(reply_bytes, scripts.program_limits(), &mut loan).and_then(|()| command.run(host));
            write_value(&mut reply, &result.unwrap_or_else(Value::Error), version);
            reply_bytes += reply.len();
            Step::Reply(reply)
        };
        let steps = commands.into_iter().map(step_of).collect();
        Self::new(steps, Some(watched), version, scripts)
    }

    /// Makes a transaction abort if one of these keys has been written since its `WATCH`.
    #[must_use]
    pub fn watching(self, keys: Vec<WatchedKey>) -> Self {
        let stamps = (!keys.is_empty()).then(|| keys.iter().map(|watched| watched.stamp).collect());
        let versions = keys.into_iter().map(|watched| (watched.key, watched.version)).collect();
        Self { watched: Some(versions), stamps, ..self }
    }

    /// A batch without commands, which locks all keys. It therefore runs after every write that has begun.
    #[must_use]
    pub fn fence(scripts: Arc<Scripts>) -> Self {
        Self::new(Steps::new(), None, Version::Two, scripts)
    }

    /// Limits the keys of the batch, and the commands that its scripts call.
    #[must_use]
    pub fn within(self, rights: Rights) -> Self {
        Self { rights, ..self }
    }

    /// Lets `PUBLISH` count the subscribers of its channel, and lets writes send keyspace notifications.
    #[must_use]
    pub fn with_channels(self, channels: &Arc<Channels>) -> Self {
        Self { channels: Some(Arc::clone(channels)), ..self }
    }

    /// Names the connection that has sent the batch, with a number that is unique among the members of a group.
    pub fn set_client(&mut self, client: u64) {
        self.client = Some(client);
    }

    /// Says which try of a blocking command the batch is.
    pub fn set_attempt(&mut self, attempt: Attempt) {
        self.attempt = Some(attempt);
        if let [Step::Command(command)] = &mut self.steps[..] {
            command.cause = attempt.cause;
        }
    }

    /// Whether the result may depend on the subscribers of the group.
    #[must_use]
    pub fn counts_subscribers(&self) -> bool {
        self.commands().any(Command::counts_subscribers)
    }

    /// Keeps the batch's scripts in the cache of this member, and sends them along if the batch goes to the leader. A
    /// new leader then has the scripts that a client loaded through its predecessor.
    pub fn attach_scripts(&mut self) {
        self.attached = self
            .commands()
            .flat_map(|command| mentioned_scripts(&self.scripts, command.row.name, || command.words()))
            .collect();
        self.attached.sort_by(|one, other| one.digest().cmp(other.digest()));
        self.attached.dedup_by(|one, other| one.digest() == other.digest());
    }

    /// The digest and the source of each [attached](Self::attach_scripts) script.
    pub fn attached_scripts(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.attached.iter().map(|script| (script.digest(), script.source()))
    }

    /// The JSON in which a member sends the batch to its leader.
    #[must_use]
    pub fn to_json(&self) -> Box<RawValue> {
        wire::encode(&self.steps, self.watched.as_deref(), self.version, &self.rights)
    }

    /// What goes to the leader beside the JSON.
    #[must_use]
    pub fn context(&self) -> ClientContext {
        let hold = self.commands().next().and_then(|command| command.hold.as_deref().cloned());
        ClientContext { client: self.client, attempt: self.attempt, stamps: self.stamps.clone(), hold }
    }

    /// Reads a batch that another member has sent.
    ///
    /// # Errors
    /// The text is not a batch.
    pub fn from_json(json: &RawValue, scripts: Arc<Scripts>) -> std::result::Result<Self, String> {
        let (steps, watched, version, rights) = wire::decode(json)?;
        // An error would refuse the requests of other clients too, so an unknown command becomes a batch without steps.
        let watched = watched.filter(|_| steps.is_some());
        let rights = Rights { job_keys: rights.limit_keys().then(|| Arc::clone(&scripts.job_keys)), ..rights };
        Ok(Self { rights, ..Self::new(steps.unwrap_or_default().into(), watched, version, scripts) })
    }

    /// Gives such a batch its [context](Self::context) and its [scripts](Self::attached_scripts) back.
    #[must_use]
    pub fn with_context(mut self, context: ClientContext, scripts: Vec<(String, Arc<[u8]>)>) -> Self {
        if let [Step::Command(command)] = &mut self.steps[..] {
            command.hold = context.hold.map(Box::new);
        }
        if let Some(attempt) = context.attempt {
            self.set_attempt(attempt);
        }
        Self { client: context.client, stamps: context.stamps, received: scripts, ..self }
    }

    /// The stored keys whose values the reply may contain.
    pub fn returned_keys(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        self.commands().filter(|command| command.accounted_as().returns_values).flat_map(Command::keys)
    }

    fn commands(&self) -> impl Iterator<Item = &Command> {
        self.steps.iter().filter_map(Step::command)
    }

    /// Whether a watched key may have been written, or has expired.
    fn has_conflict(&self, draft: &mut kvs_engine::Draft<'_>) -> kvs_engine::Result<bool> {
        let mut stamps = self.stamps.iter().flatten();
        for (key, version) in self.watched.iter().flatten() {
            let is_written = stamps.next().is_some_and(|stamp| draft.stamps.may_be_written_since(key, *stamp));
            // Read the key in any case, so that the reply waits until the conflicting write is durable.
            if trimmed_version(draft, key)? != *version || is_written {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn run_all(&self, draft: &mut Draft) -> Result<Vec<u8>> {
        let (mut reply, mut loan) = (Vec::new(), Loan::default());
        write_array(&mut reply, self.steps.len());
        for step in &self.steps {
            Failure::check_reply(reply.len(), self.scripts.program_limits(), &mut loan)?;
            match step {
                Step::Reply(known) => reply.extend_from_slice(known),
                Step::Command(command) => match command.run_naming_limits(draft) {
                    Err(failure) if failure.is_own_limit() => return Err(failure),
                    result => write_value(&mut reply, &result.unwrap_or_else(Value::Error), self.version),
                },
            }
        }
        Ok(reply)
    }

    /// Whether each change of a key stores the result of a job.
    fn stores_only_results(&self) -> bool {
        let mut writes = self.commands().filter(|command| command.row.is_write() && !command.row.has(Flag::PubSub));
        writes.all(|command| command.row.label == Label::Set && has_result(command.word(1)))
    }

    fn note_if_long(&self, ran: Duration) {
        if ran < long_runs::MIN_TIME {
            return;
        }
        let Some((client, first)) = self.client.zip(self.commands().next()) else { return };
        self.scripts.long_runs.add(kvs_protocol::slow::LongRun {
            at_ms: kvs_engine::Clock::default().machine_time(),
            ran_us: ran.as_micros().try_into().unwrap_or(u64::MAX),
            command: if self.watched.is_some() { "exec" } else { first.row.name }.to_owned(),
            script: self.commands().find_map(script_of),
            client_id: client.to_string(),
        });
    }
}

/// The SHA-1 of the script that a command calls, or the name of its function.
fn script_of(command: &Command) -> Option<String> {
    Some(match command.row.script? {
        ScriptName::Source => sha1_smol::Sha1::from(command.word(1)).digest().to_string(),
        ScriptName::Digest | ScriptName::Function => {
            command.word(1).iter().take(long_runs::MAX_NAME_BYTES).copied().map(char::from).collect()
        }
    })
}

/// The error for a command of a newer member that this leader does not have.
fn unknown_to_leader() -> Failure {
    let text = "TRYAGAIN the leader of the store is too old for this command; finish the upgrade of all members";
    Failure { code: ErrorCode::NotSupported, text: text.to_owned() }
}

fn discarded(Failure { code, text }: Failure) -> Failure {
    Failure { code, text: format!("EXECABORT Transaction discarded because of: {}", text.trim_start_matches("ERR ")) }
}

impl Program for Batch {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        let is_fence = self.steps.is_empty() && self.watched.is_none();
        if is_fence || self.commands().any(|command| command.row.keys.are_computed) {
            return None;
        }

        let mut keys = Vec::with_capacity(self.steps.len());
        if let Some(watched) = &self.watched {
            keys.extend(watched.iter().map(|(key, _)| Cow::Borrowed(&key[..])));
        }
        for command in self.commands() {
            keys.extend(command.keys());
            if let Some(hold) = &command.hold {
                take::add_further_keys(command, hold, &mut keys);
            }
        }
        Some(keys)
    }

    fn is_read_only(&self) -> bool {
        !self.commands().any(|command| command.row.is_write())
    }

    fn limits(&self) -> ProgramLimits {
        self.scripts.program_limits()
    }

    fn run(&self, keys: &mut kvs_engine::Draft<'_>) -> kvs_engine::Result<Outcome> {
        if let Some(shards) = self.scripts.shards.get().filter(|_| self.watched.is_some())
            && let Err(failure) =
                shards.check("multi", self.commands().flat_map(|it| slotted_words(it.row, &it.words())))
        {
            return Ok(CommandResult::Failed(failure).into());
        }
        let began = Instant::now();
        keys.set_memory_budget(self.scripts.memory_budget);
        if self.has_conflict(keys)? {
            return Ok(to_outcome(Ok(Value::NilArray), self.version));
        }
        // The cache may have dropped a script. If one does not compile here, its command reports that it is missing.
        let missing = self.received.iter().filter(|(digest, _)| self.scripts.find(digest.as_bytes()).is_none());
        missing.for_each(|(_, source)| drop(self.scripts.load(source)));
        let taken = Taken::new(self.commands().next().is_some_and(|command| command.hold.is_some()));
        let traffic = self.channels.as_deref().map(Channels::traffic);
        let script_calls = traffic.and_then(|traffic| ScriptCalls::new(traffic, &self.recorded_calls));
        let mut draft = Draft::new(keys, &self.scripts, command::call);
        (draft.channels, draft.taken) = (self.channels.as_deref(), Some(&taken));
        draft.notified = draft.channels.map(|channels| channels.notifications.wanted()).unwrap_or_default();
        draft.rights = &self.rights;
        draft.script_calls = script_calls.as_ref();
        let result = match (&self.watched, &self.steps[..]) {
            (None, [Step::Command(command)])
                if let Some((client, attempt)) = self.client.zip(self.attempt)
                    && command.row.is_write() =>
            {
                let this = Try { client, attempt, now: draft.now() };
                blocking::try_in_turn(command, this, &mut draft, self.version)
            }
            (None, [Step::Command(command)]) => {
                let result = command.run_naming_limits(&mut draft);
                let result = result.or_else(|failure| blocking::wait_despite(failure, command, &mut draft));
                take::finish(command, result, &mut draft, self.version)
            }
            (None, _) => CommandResult::Failed(unknown_to_leader()),
            (Some(_), _) => draft.atomically(|draft| self.run_all(draft)).map_err(discarded).into(),
        };
        // A late request runs again, and must use its credit only once.
        kvs_engine::deadline::check()?;
        taken.has_stored_result.set(keys.needs_space() && self.stores_only_results());
        self.scripts.accounts.settle(self.client, &taken, keys);
        self.note_if_long(began.elapsed());
        Ok(result.into())
    }
}
