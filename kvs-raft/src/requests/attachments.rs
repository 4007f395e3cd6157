//! `Attachments` holds the scripts that one forwarding connection has carried, so that later requests only name them.
//!
//! Invariant: both ends add the same texts in the same order, and so drop them at the same point. The leader therefore
//! never has to ask for a text, which would reorder a pipeline.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Beyond this size of names and texts, both ends start again with none. Another value needs a new level.
const MAX_BYTES: usize = 4 * 1024 * 1024;

/// A name, with its text unless the receiver has it.
#[derive(Serialize, Deserialize)]
pub(super) struct Attachment(String, Option<Text>);

#[derive(Serialize, Deserialize)]
struct Text(#[serde(with = "kvs_engine::text")] Vec<u8>);

#[derive(Default)]
pub(crate) struct Attachments {
    texts: BTreeMap<String, Arc<[u8]>>,
    bytes: usize,
}

impl Attachments {
    pub(super) fn send(&mut self, name: &str, text: &[u8]) -> Attachment {
        let new = (!self.texts.contains_key(name)).then(|| Text(text.to_vec()));
        Attachment(name.to_owned(), new.inspect(|_| self.add(name, text)))
    }

    /// `None` if the connection has not carried the text.
    pub(super) fn receive(&mut self, Attachment(name, text): Attachment) -> Option<(String, Arc<[u8]>)> {
        text.inspect(|Text(text)| self.add(&name, text));
        self.texts.get(&name).map(|text| (name, Arc::clone(text)))
    }

    fn add(&mut self, name: &str, text: &[u8]) {
        if self.bytes > MAX_BYTES {
            *self = Self::default();
        }
        self.bytes += name.len() + text.len();
        self.texts.insert(name.to_owned(), text.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_drop_their_texts_together() {
        let (mut sender, mut receiver) = <(Attachments, Attachments)>::default();
        let is_carried = |name: &&str| {
            let text = name.repeat(MAX_BYTES / 2).into_bytes();
            let sent = sender.send(name, &text);
            let has_text = sent.1.is_some();
            assert!(*receiver.receive(sent).unwrap().1 == text && receiver.texts.len() <= 2);
            has_text
        };
        assert_eq!("a a b a b c c a c".split(' ').filter(is_carried).collect::<String>(), "abca");
        assert!(Attachments::default().receive(sender.send("a", b"")).is_none());
    }
}
