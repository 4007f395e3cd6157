//! Reads the encoded reply of a pop on the client's member, and says what shows that the client has its job.

use super::libraries::{self, Namespaced};
use super::record::Record;
use crate::command::Command;
use crate::row::QueueUse;

/// The element that a pop has taken.
pub struct Popped<'a> {
    command: &'a Command,
    queue: &'a [u8],
    element: &'a [u8],
}

/// What shows that a client has its job.
#[derive(Debug)]
pub enum Evidence {
    /// The reply has arrived, and the client stays or closes in order.
    Arrival,
    /// Like `Arrival`, but the client may drop its job, and then close in order.
    Stay,
    /// The job's [`Record`] shows its start, or the client pops again.
    Record,
    /// Like `Record` if the client's next request reads the job, and otherwise like `Arrival`.
    RecordIfRead(Record),
}

impl<'a> Popped<'a> {
    /// `None` if the pop has found nothing.
    #[must_use]
    pub fn of(command: &'a Command, reply: &'a [u8]) -> Option<Self> {
        let mut strings = bulk_strings(reply);
        let queue = if command.may_block() { strings.next()? } else { command.word(1) };
        Some(Self { command, queue, element: strings.next()? })
    }

    /// Whether the element should have got a hold.
    #[must_use]
    pub fn is_job(&self) -> bool {
        let recognizes = self.command.hold.as_ref().is_some_and(|hold| hold.recognizes);
        self.command.holds_all_of(self.queue) || recognizes && libraries::is_job(self.command, self.element)
    }

    /// What ends the hold of the element. In doubt, the client may be `redis-cli`, which must get its job only once.
    #[must_use]
    pub fn evidence(&self) -> Evidence {
        let Self { command, queue, element } = *self;
        let names_several = command.key_positions().nth(1).is_some();
        let is_recognized = !command.holds_all_of(queue);

        if command.row.queue_use == Some(QueueUse::PopLeft)
            && let Some(record) = Record::of(queue, element)
        {
            let is_of_rq = is_recognized || Namespaced::of(queue).is_some_and(Namespaced::is_usual_for_rq);
            return if is_of_rq && names_several { Evidence::Record } else { Evidence::RecordIfRead(record) };
        }
        let is_of_worker = names_several || !is_recognized;
        if is_of_worker && libraries::may_be_dropped(element) { Evidence::Stay } else { Evidence::Arrival }
    }
}

/// The strings in an encoded reply, at any depth.
fn bulk_strings(mut reply: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let (line, rest) = reply.split_at(memchr::memchr(b'\n', reply)? + 1);
            reply = rest;
            if let Some(digits) = line.trim_ascii_end().strip_prefix(b"$") {
                let string;
                (string, reply) = rest.split_at_checked(str::from_utf8(digits).ok()?.parse().ok()?)?;
                return Some(string);
            }
        }
    })
}
