//! Removes from a reply what Redis leaves to chance: the order of keys, fields and members, random picks, and idle
//! times.

use super::connection::{Command, Frame};

/// Brings a reply into a form in which both servers must agree.
pub(super) fn normalize(command: &Command, reply: &mut Frame) {
    match command.called().as_str() {
        "KEYS" | "SCAN" | "HKEYS" | "HVALS" | "SMEMBERS" | "SSCAN" | "SPOP" | "SINTER" | "SUNION" | "SDIFF" => {
            sort(reply, 1);
        }
        "HGETALL" | "HSCAN" | "ZSCAN" => sort(reply, 2),
        "HRANDFIELD" | "SRANDMEMBER" | "ZRANDMEMBER" => keep_shape(reply),
        "PUBSUB" if command.0.iter().any(|word| word.ends_with(b"CHANNELS")) => sort(reply, 1),
        "XPENDING" => drop_idle_times(reply),
        _ => {}
    }
}

/// Sorts the innermost aggregates, in groups of `width` elements.
fn sort(reply: &mut Frame, width: usize) {
    if reply.items.iter().any(|item| !item.items.is_empty()) {
        return reply.items.iter_mut().for_each(|item| sort(item, width));
    }
    let mut groups: Vec<&[Frame]> = reply.items.chunks(width).collect();
    groups.sort();
    reply.items = groups.concat();
}

/// Empties all strings and doubles.
fn keep_shape(reply: &mut Frame) {
    if matches!(reply.head[..], [b'$', b'0'..=b'9', ..] | [b',', ..]) {
        reply.head.truncate(1);
        reply.payload.clear();
    }
    reply.items.iter_mut().for_each(keep_shape);
}

/// Empties the third of the four fields of each pending entry.
fn drop_idle_times(reply: &mut Frame) {
    match &mut reply.items[..] {
        [id, _, idle, _] if id.head.starts_with(b"$") => idle.head.truncate(1),
        items => items.iter_mut().for_each(drop_idle_times),
    }
}
