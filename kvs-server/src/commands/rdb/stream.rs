//! Writes the value of a stream, in the oldest encoding. That encoding lacks the `entries-read` of a group and the time
//! of a consumer's last delivery; Redis estimates both.
//!
//! | part | content |
//! |---|---|
//! | stream | the number of nodes, the nodes, the number of entries, the last id, the number of groups, the groups |
//! | node | its first id as a string, and its listpack as a string |
//! | group | its name, its last id, the number of pending entries, these entries, the number of consumers, the consumers |
//! | pending entry | its id in 16 bytes, the time of its delivery, the number of deliveries |
//! | consumer | its name, the time of its last request, the number of its pending entries, their ids in 16 bytes each |

use kvs_engine::collection::{Group, Pending, Stream};

use super::collection::Collection;
use super::encoder::Encoder;
use super::listpack::{BackLength, has_two_forms};
use super::stream_node::{Node, StreamEntry, split_id};
use crate::error::ServerError;

/// The number of pending entries that are read together.
const PAGE_PENDING: u64 = 1024;

/// What a pass over the entries of a stream has found.
#[derive(Debug, Default, PartialEq, Eq)]
struct Counts {
    nodes: u64,
    /// The entries that are in no node, because their encoding is unknown.
    left_out: u64,
}

/// Writes the value. Without a `back_length`, leaves out the entries that depend on it, and returns their number.
pub(super) fn write(
    out: &mut Encoder<'_>,
    stream: Collection<'_>,
    back_length: Option<BackLength>,
) -> Result<u64, ServerError> {
    let (length, last_id, groups) = stream.read(|draft, key| {
        let mut stream = Stream::open(draft, key)?;
        Ok((stream.len(), stream.last_id(), stream.groups().all()?))
    })?;

    // The number of nodes precedes them, and depends on the sizes of the entries.
    let counts = for_each_node(stream, length, back_length, |_| Ok(()))?;
    out.number(counts.nodes)?;
    let written = for_each_node(stream, length, back_length, |node| {
        out.string(&node.first_id().to_be_bytes())?;
        out.string(&node.to_listpack(back_length.unwrap_or(BackLength::Standard)))
    })?;
    assert_eq!(written, counts, "a stream does not change during a dump");
    out.number(length - counts.left_out)?;
    write_id(out, last_id)?;

    out.number(groups.len() as u64)?;
    for (name, group) in groups {
        write_group(out, stream, &name, group)?;
    }
    Ok(counts.left_out)
}

fn for_each_node(
    stream: Collection<'_>,
    length: u64,
    back_length: Option<BackLength>,
    mut visit: impl FnMut(Node) -> Result<(), ServerError>,
) -> Result<Counts, ServerError> {
    let mut counts = Counts::default();
    let mut current: Option<Node> = None;
    let add = |entry: StreamEntry| {
        if back_length.is_none() && entry.1.iter().any(|word| has_two_forms(word)) {
            counts.left_out += 1;
            return Ok(());
        }
        if let Some(node) = current.as_mut().filter(|node| node.has_room_for(&entry)) {
            node.push(entry);
            return Ok(());
        }
        counts.nodes += 1;
        current.replace(Node::new(entry)).map_or(Ok(()), &mut visit)
    };
    stream.for_each(length, |draft, key, ranks| Stream::open(draft, key)?.range(ranks), add)?;
    current.map_or(Ok(()), visit)?;
    Ok(counts)
}

fn write_group(out: &mut Encoder<'_>, stream: Collection<'_>, name: &[u8], group: Group) -> Result<(), ServerError> {
    out.string(name)?;
    write_id(out, group.last_id)?;
    write_pending(out, stream, name, None)?;

    let group_name = name.to_vec();
    let consumers = stream.read(move |draft, key| Stream::open(draft, key)?.groups().consumers(&group_name))?;
    out.number(consumers.len() as u64)?;
    for (consumer, times) in consumers {
        out.string(&consumer)?;
        out.time(times.seen_at)?;
        write_pending(out, stream, name, Some(&consumer))?;
    }
    Ok(())
}

/// Writes the pending entries of a group, or the ids of those of one consumer. Their entries may have been deleted.
fn write_pending(
    out: &mut Encoder<'_>,
    stream: Collection<'_>,
    group: &[u8],
    consumer: Option<&[u8]>,
) -> Result<(), ServerError> {
    let (count, mut page) = read_pending(stream, group, consumer, 0)?;
    out.number(count)?;

    let mut left = count;
    loop {
        for pending in &page {
            out.bytes(&pending.id.to_be_bytes())?;
            if consumer.is_none() {
                out.time(pending.delivered_at)?;
                out.number(pending.deliveries)?;
            }
        }
        left -= page.len() as u64;
        if left == 0 {
            return Ok(());
        }
        let last = page.last().expect("a stream does not change during a dump");
        (_, page) = read_pending(stream, group, consumer, last.id + 1)?;
    }
}

/// The number of all pending entries of a group or a consumer, and a page of them from the id `first` on.
fn read_pending(
    stream: Collection<'_>,
    group: &[u8],
    consumer: Option<&[u8]>,
    first: u128,
) -> kvs_engine::Result<(u64, Vec<Pending>)> {
    let group = group.to_vec();
    let consumer = consumer.map(<[u8]>::to_vec);
    stream.read(move |draft, key| {
        let mut stream = Stream::open(draft, key)?;
        let count = stream.groups().count_pending(&group, consumer.as_deref())?;
        let page = stream.groups().pending(&group, consumer.as_deref(), first..=u128::MAX, PAGE_PENDING)?;
        Ok((count, page))
    })
}

fn write_id(out: &mut Encoder<'_>, id: u128) -> Result<(), ServerError> {
    let (milliseconds, sequence) = split_id(id);
    out.number(milliseconds)?;
    out.number(sequence)
}
