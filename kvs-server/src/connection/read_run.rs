//! `ReadRun` answers a batch of reads directly into the output of their connection, and counts them.
//!
//! Invariants:
//! * the client's role and database are checked for each read;
//! * a reply is written only after the engine has found that it holds. The run ends at the first read that would fail
//!   or wait, and leaves no trace of that read;
//! * the limits of the turn and of the memory are checked after each reply, so the last reply may exceed them.

use std::borrow::Cow;
use std::time::Instant;

use kvs_commands::json::GET;
use kvs_commands::{Format, Read, ReadCommand, Reads, Scope};
use kvs_engine::database::split;

use super::client::{Arrival, Client};
use super::writer::ResponseWriter;
use crate::handler::key_batch;
use crate::limits::TURN_TIME;
use crate::memory::MemoryReservation;

/// The limits of a run, and how far it has come.
pub(super) struct ReadRun<'a> {
    pub(super) client: &'a Client,
    /// The id of a Redis client.
    pub(super) client_id: u64,
    pub(super) writer: &'a mut ResponseWriter,
    pub(super) memory: &'a mut MemoryReservation,
    pub(super) max_output_bytes: usize,
    /// The memory of the connection without its output, in bytes.
    pub(super) other_bytes: usize,
    pub(super) turn_began: Instant,
    pub(super) progress: Progress,
}

/// What a run has done. It stays true if a read panics.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    /// The number of reads of the batch that have their replies.
    pub(super) done: usize,
    /// The format of the last of these reads, unless that read is a get.
    pub(super) last_command: Option<Format>,
    /// When that read has ended.
    pub(super) now: Instant,
    /// Whether the output, the memory and the turn have room for more replies.
    pub(super) has_room: bool,
}

impl Progress {
    pub(super) const fn new(now: Instant) -> Self {
        Self { done: 0, last_command: None, now, has_room: true }
    }
}

impl ReadRun<'_> {
    /// Answers the first of `reads`, as many as possible. `arrival_of` gets the position of a read in the batch.
    pub(super) fn serve<'f>(&mut self, reads: &Reads<'_>, arrival_of: impl Fn(usize) -> Arrival<'f>) {
        // The engine prefetches consecutive gets by itself.
        if reads.iter().any(|read| matches!(read, Read::Command(_))) {
            self.client.shared.handler.prefetch_keys(reads.keys());
        }

        for read in reads.iter() {
            let is_answered = match read {
                Read::Gets(keys) => self.serve_gets(keys, &arrival_of),
                Read::Command(command) => self.serve_command(&command, arrival_of(self.progress.done)),
            };
            // An unanswered read goes to a job even after the end of the turn, or each turn would try it here again.
            if !is_answered {
                return;
            }
            // A turn also has a time limit, because even a short value can need a slow disk read.
            self.progress.has_room &= self.progress.now.duration_since(self.turn_began) < TURN_TIME;
            if !self.progress.has_room {
                return;
            }
        }
    }

    /// Returns whether all gets have their replies.
    fn serve_gets<'f>(&mut self, keys: &[Cow<'_, [u8]>], arrival_of: &impl Fn(usize) -> Arrival<'f>) -> bool {
        let client = self.client;
        let first = self.progress.done;
        let (batch, count) = key_batch(keys.iter().map(|key| &**key));

        let mut hits = 0;
        client.shared.handler.show_values(&batch[..count], &mut |value| {
            // The token can be revoked while a value is read from the disk.
            let scope = || Scope::database(split(batch[self.progress.done - first]).0);
            if !client.session.permits_shortcut(GET.role(), scope) || !self.reserve(value.map_or(0, <[u8]>::len)) {
                return false;
            }
            self.writer.write_value(arrival_of(self.progress.done).format, value);
            hits += u64::from(value.is_some());
            self.count_reply(None);
            self.progress.has_room
        });

        let began = std::mem::replace(&mut self.progress.now, Instant::now());
        let gets = (first..self.progress.done).map(arrival_of);
        client.record_gets(gets, hits, began..self.progress.now, self.writer.stalled_until());
        self.progress.done - first == keys.len()
    }

    /// Returns whether the command has its reply.
    fn serve_command(&mut self, command: &ReadCommand<'_>, arrival: Arrival<'_>) -> bool {
        let client = self.client;
        if !client.session.permits_shortcut(command.row.role(), || command.scope()) {
            return false;
        }
        client.shared.handler.commit_if_due(|| self.progress.now);
        let Some(reply) = client.shared.handler.read_directly(command, self.client_id) else { return false };

        self.writer.write_read(command, &reply);
        self.count_reply(Some(command.format));
        // As in a job, the reply is kept, and the next command waits for memory.
        self.memory.set(self.used_bytes());
        self.progress.has_room &= !self.memory.pool().is_short();

        let began = std::mem::replace(&mut self.progress.now, Instant::now());
        client.record_command(command, &reply, arrival, began..self.progress.now, self.writer.stalled_until());
        true
    }

    /// Reserves the memory for a value. Returns `false` if there is no room.
    #[inline]
    fn reserve(&mut self, bytes: usize) -> bool {
        bytes == 0 || self.memory.try_set(self.used_bytes() + bytes, bytes)
    }

    #[inline]
    fn used_bytes(&self) -> usize {
        self.other_bytes + self.writer.output.capacity_bytes()
    }

    #[inline]
    fn count_reply(&mut self, command: Option<Format>) {
        self.progress.done += 1;
        self.progress.last_command = command;
        self.progress.has_room =
            !self.writer.is_turn_over() && self.writer.output.unread().len() < self.max_output_bytes;
    }
}
