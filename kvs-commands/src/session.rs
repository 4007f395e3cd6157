//! `Session` turns the words of a connection's commands into requests. It holds the state that decides how a command is
//! read: the selected database and the open transaction.
//!
//! Invariants:
//! * this state changes when a command is read, not when it runs. So a request that the server refuses, for example
//!   under overload, can't move later commands out of their database or their transaction;
//! * after a refused `SELECT`, no command accesses keys until a `SELECT` succeeds. Some clients ignore that error, and
//!   would go on in the wrong database.

mod plain;
mod queue;
mod reads;
mod request;

use std::sync::Arc;

use kvs_engine::PlainSet;
use kvs_engine::database::stored_key;
use kvs_protocol::Verb;
use kvs_protocol::resp::{Splitter, Words, peek_command};

pub use reads::{Read, ReadCommand, Reads};
pub use request::{Accepted, Request};

use crate::args::{Args, NO_KEY, WordList, lower};
use crate::channels::Channels;
use crate::channels::notifications::Classes;
use crate::channels::tracker::Mode;
use crate::clients::Client;
use crate::command::Command;
use crate::credit::JobStep;
use crate::named_keys::slotted_words;
use crate::replies::{Format, Part};
use crate::row::{Control, Pace, Row};
use crate::statistics::CommandId;
use crate::table::{self, Refusal, listing, messages, transactions};
use crate::value::Failure;
use queue::Queue;

/// A command with more words is no [leading read](Session::leading_reads), and is decoded first.
const MAX_LEADING_WORDS: usize = 16;

/// Reads the commands of one connection.
#[derive(Debug)]
pub struct Session {
    client: Arc<Client>,
    channels: Arc<Channels>,
    /// The selected database; `None` after a refused `SELECT`.
    database: Option<u8>,
    /// The commands after `MULTI`; `None` outside a transaction.
    transaction: Option<Queue>,
    /// Whether the client has sent `WATCH` since its last transaction.
    is_watching: bool,
    has_own_clock: bool,
    /// Whether a write may need the client's credit: the disk is full, or the client has asked for a job.
    is_disk_full: bool,
    has_fetched: bool,
    /// The argument of `CLIENT CACHING`, until the next command or transaction.
    caching: Option<bool>,
    wanted: Wanted,
    /// Whether the current command gets no reply.
    is_muted: bool,
}

/// The replies that the client wants from its next command on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wanted {
    All,
    AllButNext,
    Nothing,
}

impl Session {
    /// The session of a new connection.
    #[must_use]
    pub fn new(client: Arc<Client>) -> Self {
        Self {
            client,
            channels: Arc::default(),
            database: Some(0),
            transaction: None,
            is_watching: false,
            has_own_clock: false,
            is_disk_full: false,
            has_fetched: false,
            caching: None,
            wanted: Wanted::All,
            is_muted: false,
        }
    }

    /// Sets the server's channels, whose setting decides which commands send keyspace notifications.
    #[must_use]
    pub fn with_channels(self, channels: Arc<Channels>) -> Self {
        Self { channels, ..self }
    }

    /// Sets whether the clock of this server decides when keys expire. In a group, the leader's clock does.
    #[must_use]
    pub fn with_own_clock(self, has_own_clock: bool) -> Self {
        Self { has_own_clock, ..self }
    }

    /// Sets whether only the reserve of the disk is left.
    #[inline]
    pub fn set_disk_full(&mut self, is_disk_full: bool) {
        self.is_disk_full = is_disk_full;
    }

    /// Reads a command. Returns `None` if it has no words. `limit_bytes` is the maximum size of a command.
    #[inline]
    pub fn accept(&mut self, words: Words, limit_bytes: usize) -> Option<Accepted> {
        if self.channels.traffic().is_read() {
            self.show(words.clone());
        }
        self.is_muted = self.wanted != Wanted::All;
        if self.wanted == Wanted::AllButNext {
            self.wanted = Wanted::All;
        }
        let accepted = match self.plain_verb(words.clone()) {
            Some(verb) => {
                let format = self.verb_format(plain::command_of(&verb, words.left()));
                Accepted::new(Request::Verb(verb, 0), format)
            }
            None => self.accept_row(words, limit_bytes)?,
        };
        self.record(accepted.format);
        Some(accepted)
    }

    /// Records the commands that the caller has answered without [`accept`](Self::accept). `format` is that of the last.
    #[inline]
    pub fn record_skipped(&self, mut commands: &[u8], format: Format) {
        while self.channels.traffic().is_read()
            && let Ok(Some((bytes, _))) =
                Splitter::default().next(commands, usize::MAX, |it| it.map(|it| self.show(it)))
        {
            commands = &commands[bytes..];
        }
        self.record(format);
    }

    /// Shows a command to the monitors.
    #[cold]
    fn show(&self, words: Words) {
        let words: WordList = words.collect();
        if !words.is_empty() {
            let database = self.selected().unwrap_or(0);
            self.channels.traffic().record(database, self.client.address(), &table::without_secrets(&words));
        }
    }

    /// The database of the next command; `None` after a refused `SELECT`.
    fn selected(&self) -> Option<u8> {
        self.transaction.as_ref().and_then(Queue::selected).or(self.database)
    }

    /// Records a command as the connection's latest, for `CLIENT LIST`.
    #[inline]
    fn record(&self, format: Format) {
        self.client.set_command(format.command, self.transaction.as_ref().map(Queue::len));
    }

    fn accept_row(&mut self, words: Words, limit_bytes: usize) -> Option<Accepted> {
        let command_bytes = words.command_bytes();
        let words: WordList = words.collect();
        let name = words.first()?;
        let is_secret = name.eq_ignore_ascii_case(b"auth") || name.eq_ignore_ascii_case(b"hello");
        let row = table::find(&words);
        let command = row.as_ref().map_or(CommandId::NONE, |row| row.id);
        let is_watch = row.as_ref().is_ok_and(|row| row.control == Some(Control::Watch)) && self.transaction.is_none();
        self.is_watching |= is_watch;

        let request = row.and_then(|row| self.read(row, &words, command_bytes, limit_bytes));
        if self.client.tracks_reads() {
            self.track(request.as_ref().map_or(&[], Request::commands));
        }
        let accepted = match request {
            Ok(Request::Command(command)) if command.row.control == Some(Control::Subscribe) => {
                Accepted::new(Request::Command(command), Format { part: Part::Confirmed, ..self.format() })
            }
            Ok(request) => Accepted::new(request, self.format()),
            Err(refusal) => {
                if name.eq_ignore_ascii_case(b"select") && !self.client.only_listens() {
                    self.database = None;
                }
                self.refuse_with(refusal)
            }
        };

        let part = if is_watch { Part::Watch } else { accepted.format.part };
        Some(Accepted { is_secret, format: Format { command, part, ..accepted.format }, ..accepted })
    }

    /// Remembers the keys that the commands of a request will read, unless the client does not cache them.
    fn track(&mut self, commands: &[Command]) {
        if let Some(tracker) = &*self.client.tracker() {
            let is_cached = match tracker.options.mode {
                Mode::OptIn => self.caching == Some(true),
                Mode::OptOut => self.caching != Some(false),
                Mode::Reads | Mode::Broadcast => true,
            };
            tracker.remember(commands.iter().filter(|_| is_cached).flat_map(Command::read_keys));
        }
        if self.transaction.is_none() && !matches!(commands, [only] if only.row.control == Some(Control::Caching)) {
            self.caching = None;
        }
    }

    /// A batch of the reads at the start of `input`, and the end of each. The caller may answer them without
    /// [`accept`](Self::accept). The batch is empty if the state of the session gives a read another meaning.
    pub fn leading_reads<'a>(&self, input: &'a [u8]) -> (Reads<'a>, Vec<usize>) {
        let mut reads = Reads::with_room_for_gets();
        let mut ends = Vec::with_capacity(reads::MAX_READS);
        let Some(database) = self.plain_database() else { return (reads, ends) };

        let mut rest = input;
        while !rest.is_empty() && !reads.is_full() {
            if let Some(key) = plain::split_off_get(&mut rest) {
                reads.add_get(stored_key(database, key));
            } else if let Some(bytes) = self.add_leading_command(&mut reads, rest, database) {
                rest = &rest[bytes..];
            } else {
                break;
            }
            ends.push(input.len() - rest.len());
        }
        (reads, ends)
    }

    /// Adds the first command of `input` if it is a read that [`accept`](Self::accept) would only pass on. Returns its
    /// size in bytes.
    fn add_leading_command<'a>(&self, reads: &mut Reads<'a>, input: &'a [u8], database: u8) -> Option<usize> {
        let mut slots = [&[][..]; MAX_LEADING_WORDS];
        let (words, bytes) = peek_command(input, plain::MAX_SPLIT_BYTES, &mut slots)?;
        if words.is_empty() {
            return None;
        }
        let row = table::find(words).ok().filter(|row| reads::only_reads_named_keys(row))?;

        let may_cross_slots = row.keys.positions(words.len()).len() > 1 && self.client.shards().is_some();
        if may_cross_slots {
            return None;
        }
        reads.add_command(row, database, Format { command: row.id, ..self.format() }, words);
        Some(bytes)
    }

    /// The plain sets at the start of `input`, each with the end of its command, and the format of their replies. These
    /// are SETEX, and SET without options or with EX or PX. The caller may answer them without [`accept`](Self::accept).
    /// Yields nothing if the state of the session gives them another meaning.
    #[inline]
    pub fn leading_sets<'a>(&self, input: &'a [u8]) -> (impl Iterator<Item = (PlainSet<'a>, usize)> + use<'a>, Format) {
        let command = plain::command_of_set(input);
        // A member learns too late that the disk of its leader is full, so a worker always sends its credit.
        let needs_credit = self.has_fetched && !self.has_own_clock;
        let input = if self.channels.notifications.wanted().is_empty() && !needs_credit { input } else { &[] };
        let split_off =
            move |rest: &mut &'a [u8]| (plain::command_of_set(rest) == command).then(|| plain::split_off_set(rest))?;
        (self.leading(input, split_off), self.verb_format(command))
    }

    #[inline]
    fn leading<'a, T, F: Fn(&mut &'a [u8]) -> Option<T>>(
        &self,
        input: &'a [u8],
        split_off: F,
    ) -> impl Iterator<Item = (T, usize)> + use<'a, T, F> {
        let mut rest = if self.plain_database() == Some(0) { input } else { &[] };
        std::iter::from_fn(move || Some((split_off(&mut rest)?, input.len() - rest.len())))
    }

    /// The format of the replies to the GETs among the [leading reads](Self::leading_reads).
    #[must_use]
    pub fn get_format(&self) -> Format {
        self.verb_format(plain::GET)
    }

    /// The format of a reply that is made from the engine's outcome.
    fn verb_format(&self, command: CommandId) -> Format {
        Format { is_plain: true, command, ..self.format() }
    }

    /// Refuses an inline command with unbalanced quotes.
    pub fn refuse_quotes(&mut self) -> Accepted {
        self.refuse_with(Failure::invalid("Protocol error: unbalanced quotes in request").into())
    }

    /// The format of a reply to the current command.
    #[must_use]
    pub fn format(&self) -> Format {
        Format { is_muted: self.is_muted, ..Format::whole(self.client.version()) }
    }

    /// The memory of the commands that the session holds, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.transaction.as_ref().map_or(0, Queue::bytes)
    }

    /// Drops the queued commands of an open transaction, to free their memory. `EXEC` will run nothing.
    pub fn abandon_transaction(&mut self) {
        self.transaction.iter_mut().for_each(Queue::abandon);
    }

    #[inline]
    fn plain_verb(&self, words: Words) -> Option<Verb> {
        // Only the rows send keyspace notifications. A SET with an expiry has one of the class `g` too.
        let notified = self.channels.notifications.wanted();
        let may_expire = self.has_own_clock && !notified.has_any(const { Classes::of(b"g") });
        let verb = plain::verb_of(words, self.plain_database()?, may_expire)?;
        // Only a batch has credit. The disk of the leader may be full a moment before that of this member.
        let needs_row = self.is_disk_full || self.has_fetched || notified.has_any(const { Classes::of(b"$n") });
        (matches!(verb, Verb::Get { .. }) || !needs_row).then_some(verb)
    }

    /// The selected database, if commands about keys run at once, get their replies, and are not tracked.
    #[inline]
    fn plain_database(&self) -> Option<u8> {
        let is_plain = self.transaction.is_none() && !self.is_muted && !self.client.tracks_reads();
        self.database.filter(|_| is_plain && !self.client.only_listens())
    }

    fn read(
        &mut self,
        row: &'static Row,
        words: &[&[u8]],
        bytes: usize,
        limit_bytes: usize,
    ) -> Result<Request, Refusal> {
        let row = if self.client.only_listens() { messages::row_for_subscriber(row)? } else { row };
        let row = self.transaction.as_ref().and_then(|_| listing::atomic_form(row)).unwrap_or(row);
        self.has_fetched = self.has_fetched || row.access.job_step.is_some_and(JobStep::asks);
        let selected = self.selected();
        let mut command = Command::new(row, selected.unwrap_or(0), words);
        let accesses_keys = command.needs_draft() || row.pace == Pace::AllKeys || row.control == Some(Control::Watch);
        if selected.is_none() && accesses_keys {
            return Err(Failure::invalid("the last SELECT was refused; select a database from 0 to 15").into());
        }
        command.goes_to_leader = row.has_leader_form() && self.channels.group().is_some();
        match (self.client.shards(), &self.transaction) {
            (Some(shards), None) => shards.check(row.name, slotted_words(row, words))?,
            (Some(shards), Some(_)) if shards.is_split() => {
                shards.check_queued(slotted_words(row, words).first().copied())?;
            }
            _ => {}
        }
        let database = || Args::new(row.name, NO_KEY, 0, words).database_number();
        match (row.control, &mut self.transaction) {
            (Some(Control::Multi), None) => self.transaction = Some(Queue::default()),
            (Some(Control::Multi), Some(_)) => return Ok(Request::refused("MULTI calls can not be nested")),
            (Some(Control::Watch), Some(_)) => return Ok(Request::refused("WATCH inside MULTI is not allowed")),
            (Some(Control::Watch), None) => {}
            (Some(Control::Exec), None) => return Ok(Request::refused("EXEC without MULTI")),
            (Some(Control::Discard), None) => return Ok(Request::refused("DISCARD without MULTI")),
            (Some(Control::Exec), Some(_)) => return Ok(self.exec(command)),
            (Some(Control::Discard), Some(_)) => (self.transaction, self.is_watching) = (None, false),
            (Some(Control::Reset), _) => {
                (self.transaction, self.is_watching) = (None, false);
                (self.wanted, self.is_muted) = (Wanted::All, false);
                self.select(0);
            }
            (Some(Control::Select), None) => self.select(database()?),
            // Whether this SELECT takes effect would be known only after the connection's later commands were read.
            (Some(Control::Select), Some(_)) if self.is_watching => {
                return Err(Failure::invalid("SELECT is not allowed inside a transaction with WATCH").into());
            }
            (Some(Control::Reply), None) => {
                self.wanted = match &lower(words[2])[..] {
                    "on" => Wanted::All,
                    "skip" if self.wanted != Wanted::Nothing => Wanted::AllButNext,
                    "off" | "skip" => Wanted::Nothing,
                    _ => return Err(Failure::syntax().into()),
                };
                self.is_muted = self.wanted != Wanted::All;
            }
            (Some(Control::Caching), queue) => {
                self.caching = Some(words[2].eq_ignore_ascii_case(b"yes"));
                if let Some(queue) = queue {
                    return queue.push(command, bytes, limit_bytes);
                }
            }
            // Without arguments, it only reports.
            (Some(Control::Hello), Some(queue)) if words.len() == 1 => return queue.push(command, bytes, limit_bytes),
            (
                Some(Control::Hello | Control::Subscribe | Control::Tracking | Control::Reply | Control::Monitor),
                Some(_),
            ) => {
                let name = row.name.to_ascii_uppercase().replace('|', " ");
                return Err(Failure::invalid(format_args!("{name} is not allowed inside a transaction")).into());
            }
            (Some(Control::Select), Some(queue)) => {
                queue.select(database()?);
                return queue.push(command, bytes, limit_bytes);
            }
            (None, Some(queue)) => return queue.push(command, bytes, limit_bytes),
            (None, None) => self.is_watching &= row.name != "unwatch",
            (Some(Control::Auth | Control::Quit), _) => {}
            (Some(Control::Hello | Control::Subscribe | Control::Tracking | Control::Monitor), None) => {}
        }
        Ok(Request::Command(command))
    }

    /// Ends the transaction. If it was aborted, the function of `command` replies with the error.
    fn exec(&mut self, mut command: Command) -> Request {
        self.is_watching = false;
        if self.transaction.as_ref().is_some_and(|queue| queue.is_abandoned) {
            command.row = transactions::ABANDONED_EXEC;
        }
        let Some((commands, selected)) = self.transaction.take().and_then(Queue::finish) else {
            return Request::Command(command);
        };
        selected.into_iter().for_each(|database| self.select(database));
        Request::Transaction(commands)
    }

    fn select(&mut self, database: u8) {
        self.database = Some(database);
        self.client.set_database(database);
    }

    /// Refuses a command, which also aborts an open transaction.
    fn refuse_with(&mut self, Refusal { failure, unsupported }: Refusal) -> Accepted {
        self.transaction.iter_mut().for_each(Queue::abort);
        Accepted { unsupported, ..Accepted::new(Request::Refused(failure), self.format()) }
    }
}
