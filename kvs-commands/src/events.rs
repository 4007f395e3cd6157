//! Derives the keyspace notifications of a command from its row and from the keys that it has changed. The commands
//! of streams and hashes send their own.

use kvs_engine::ChangedKey;
use kvs_engine::database::stored_key;

use crate::args::lower;
use crate::draft::Draft;
use crate::named_keys;
use crate::row::{NewExpiry, Row};
use crate::value::{Result, Value};

/// A command that has succeeded.
pub(crate) struct Done<'a> {
    pub(crate) row: &'a Row,
    pub(crate) database: u8,
    pub(crate) words: &'a [&'a [u8]],
    pub(crate) reply: &'a Value,
    pub(crate) changed: Vec<ChangedKey>,
}

impl Done<'_> {
    /// Adds the notifications to the draft, in the order of Redis.
    pub(crate) fn notify(mut self, draft: &mut Draft) -> Result<()> {
        let Some((class, event)) = self.event() else { return Ok(()) };
        let first = stored_key(self.database, self.words[1]);
        // These commands have an event even if the elements stay the same.
        let is_unconditional = matches!(event, "lset" | "ltrim" | "lmove")
            && !matches!(self.reply, Value::Nil | Value::Blocked(_))
            || event == "expire" && matches!(self.reply, Value::Integer(1));
        if self.changed.is_empty() && is_unconditional && draft.kind_of(self.database, self.words[1])?.is_some() {
            self.changed.push(ChangedKey { key: first.to_vec(), existed: true, exists: true });
        }
        for ChangedKey { key, .. } in self.changed.iter().filter(|it| it.exists && !it.existed) {
            draft.notify(b'n', "new", key)?;
        }
        // A command with two keys reports its source first, except that a list gets its element first.
        self.changed.sort_by_key(|it| (it.key == *first) == (event == "lmove"));
        let sets_expiry = self.sets_expiry();
        for ChangedKey { key, existed, exists } in &self.changed {
            let is_first = *key == *first;
            let events: &[&str] = match event {
                "lmove" if self.changed.len() == 1 => &self.moves(),
                "lmove" => &[self.moves()[usize::from(is_first)]],
                "smove" => &[if is_first { "srem" } else { "sadd" }],
                "rename" => &[if is_first { "rename_from" } else { "rename_to" }],
                "move" => &[if is_first { "move_from" } else { "move_to" }],
                // The command has removed the key instead of writing it.
                _ if !exists && (matches!(class, b'g' | b'$') || event.ends_with("store")) => &[],
                _ => &[event],
            };
            events.iter().try_for_each(|event| draft.notify(class, event, key))?;
            if *existed && !exists && !matches!(event, "rename" | "move") {
                draft.notify(b'g', "del", key)?;
            } else if *exists && sets_expiry {
                draft.notify(b'g', "expire", key)?;
            }
        }
        Ok(())
    }

    /// The class and the event of the changed keys. For a command with two keys, the event names the command.
    fn event(&self) -> Option<(u8, &'static str)> {
        let (class, event) = self.row.event?;
        let event = match event {
            "expire" if self.has_option(2, &["persist"]) => "persist",
            "zadd" if !matches!(self.reply, Value::Integer(_)) => "zincr",
            "lmpop" => ["lpop", "rpop"][usize::from(self.last_of(["left", "right"]))],
            "zmpop" => ["zpopmin", "zpopmax"][usize::from(self.last_of(["min", "max"]))],
            other => other,
        };
        Some((class, event))
    }

    /// The push and the pop of a command that moves an element between lists.
    fn moves(&self) -> [&'static str; 2] {
        let is_left = |position: usize| self.words[position].eq_ignore_ascii_case(b"left");
        let names_ends = self.words.len() > 4;
        let (from_left, to_left) = if names_ends { (is_left(3), is_left(4)) } else { (false, true) };
        [if to_left { "lpush" } else { "rpush" }, if from_left { "lpop" } else { "rpop" }]
    }

    fn sets_expiry(&self) -> bool {
        let first_option = match self.row.new_expiry {
            None => return false,
            Some(NewExpiry::Always) => return true,
            Some(NewExpiry::ByOption) => {
                let first_key = if self.row.movable.is_some() { 2 } else { 1 };
                first_key + 2 * named_keys::find(self.row, self.words).map_or(0, |keys| keys.len())
            }
        };

        let mut options = self.words[first_option..].iter();
        while let Some(option) = options.next() {
            match &lower(option)[..] {
                "ex" | "px" | "exat" | "pxat" => return true,
                // The compared value may look like an option.
                "ifeq" | "ifne" => _ = options.next(),
                _ => {}
            }
        }
        false
    }

    fn has_option(&self, first: usize, names: &[&str]) -> bool {
        self.words.iter().skip(first).any(|word| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes())))
    }

    /// Whether the second of two options is the one that follows the keys.
    fn last_of(&self, options: [&str; 2]) -> bool {
        let position = |word: &&[u8]| options.iter().position(|name| word.eq_ignore_ascii_case(name.as_bytes()));
        self.words.iter().rev().find_map(position) == Some(1)
    }
}
