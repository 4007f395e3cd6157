//! Defines `Outbox`, the published messages that wait to be sent to one other shard. A full outbox drops new messages.

use std::sync::Mutex;

use kvs_engine::feed::Event;
use kvs_protocol::channels;
use tokio::sync::Notify;

use crate::base::lock::Lock as _;

const MAX_BYTES: usize = 8 * 1024 * 1024;
/// The memory of a message besides its channel and its payload.
const OVERHEAD_BYTES: usize = 64;

/// The channel and the payload of each message.
type Messages = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Default)]
pub(crate) struct Outbox {
    /// The messages, and their size in bytes.
    queued: Mutex<(Messages, usize)>,
    filled: Notify,
}

impl Outbox {
    pub(super) fn add(&self, events: &[Event]) {
        for event in events {
            let Event::Message { channel, payload } = event else { continue };
            let (messages, bytes) = &mut *self.queued.locked();
            if !channel.starts_with(channels::SHARD) && *bytes < MAX_BYTES {
                *bytes += channel.len() + payload.len() + OVERHEAD_BYTES;
                messages.push((channel.clone(), payload.clone()));
                self.filled.notify_one();
            }
        }
    }

    /// Waits for messages, and takes all of them.
    pub(crate) async fn take(&self) -> Messages {
        loop {
            let (messages, _) = std::mem::take(&mut *self.queued.locked());
            if !messages.is_empty() {
                return messages;
            }
            self.filled.notified().await;
        }
    }
}
