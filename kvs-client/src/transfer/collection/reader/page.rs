//! `Page`: the commands that read some elements of a collection and its expiry, and their replies.
//!
//! Invariant: the expiry is read last, so it reveals a key that was removed meanwhile. The commands form no
//! transaction, because a full Redis before version 7.2 refuses each command in one.

use kvs_protocol::Expiry;

use super::list::{ListPlace, Step};
use crate::connection::redis::Reply;
use crate::transfer::collection::endpoint::{Command, command};
use crate::transfer::collection::groups::GroupPart;
use crate::transfer::collection::kind::Kind;
use crate::transfer::collection::part::Element;
use crate::transfer::collection::word::StreamId;

/// The number of pending entries in a page.
const PENDING_COUNT: usize = 1000;

/// How the expiry of a key is read.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ExpiryForm {
    /// As a point in time, for a file. Redis has this command only from version 7 on.
    Time,
    /// As the remaining time, for another server, whose clock may differ.
    TimeLeft,
}

impl ExpiryForm {
    /// The expiry that a number in a reply stands for.
    pub(super) const fn expiry(self, time: u64) -> Expiry {
        match self {
            Self::Time => Expiry::At(time),
            Self::TimeLeft => Expiry::After(time),
        }
    }

    /// The command that reads the expiry of fields.
    pub(super) const fn command_for_fields(self) -> &'static [u8] {
        match self {
            Self::Time => b"HPEXPIRETIME",
            Self::TimeLeft => b"HPTTL",
        }
    }
}

/// The place at which a page begins.
#[derive(Debug, Clone)]
pub(super) enum Start {
    List(ListPlace),
    /// A place in a list that has shifted, and must be found again.
    Search(ListPlace),
    /// The cursor of HSCAN, SSCAN or ZSCAN.
    Cursor(&'static [u8], Vec<u8>),
    /// The lowest id in a stream. From the second page on, also the highest, so that a growing stream has an end, and
    /// whether the stream has consumer groups.
    Id(StreamId, Option<(StreamId, bool)>),
    /// The groups of a stream with this last id.
    Groups(StreamId),
    /// The pending entries of the last of these groups, from an id on. The first page has its consumers too.
    Members {
        last_id: StreamId,
        groups: Vec<Vec<u8>>,
        first: StreamId,
    },
}

impl Start {
    /// The start of the first page.
    pub(super) fn of(kind: Kind) -> Self {
        match kind {
            Kind::List => Self::List(ListPlace::default()),
            Kind::Hash => Self::Cursor(b"HSCAN", b"0".to_vec()),
            Kind::Set => Self::Cursor(b"SSCAN", b"0".to_vec()),
            Kind::SortedSet => Self::Cursor(b"ZSCAN", b"0".to_vec()),
            Kind::Stream => Self::Id(StreamId::default(), None),
        }
    }

    /// The start that skips the entries of a stream.
    pub(super) fn after_entries() -> Self {
        Self::Id(StreamId::parse(format!("{0}-{0}", u64::MAX).as_bytes()).expect("it is the highest id"), None)
    }

    /// Whether the page is about consumer groups.
    pub(super) const fn is_in_groups(&self) -> bool {
        matches!(self, Self::Groups(_) | Self::Members { .. })
    }

    /// The commands that read about `count` elements from here.
    pub(super) fn commands(&self, key: &[u8], count: usize, form: ExpiryForm) -> Vec<Command> {
        let word = |number: usize| number.to_string().into_bytes();
        let expiry = command(&[if matches!(form, ExpiryForm::Time) { b"PEXPIRETIME" } else { b"PTTL" }, key]);
        let mut commands = match self {
            Self::List(place) => place.read(key, count),
            Self::Search(place) => vec![place.search(key)],
            Self::Cursor(name, cursor) => vec![command(&[name, key, cursor, b"COUNT", &word(count)])],
            Self::Id(first, last) => {
                let (first, end) = (first.to_string(), last.map_or_else(|| "+".to_owned(), |(id, _)| id.to_string()));
                let range = command(&[b"XRANGE", key, first.as_bytes(), end.as_bytes(), b"COUNT", &word(count)]);
                [range].into_iter().chain(last.is_none().then(|| command(&[b"XINFO", b"STREAM", key]))).collect()
            }
            Self::Groups(_) => vec![command(&[b"XINFO", b"GROUPS", key])],
            Self::Members { groups, first, .. } => {
                let group = groups.last().expect("a group is left");
                let pending =
                    command(&[b"XPENDING", key, group, first.to_string().as_bytes(), b"+", &word(PENDING_COUNT)]);
                let consumers = (*first == StreamId::default()).then(|| command(&[b"XINFO", b"CONSUMERS", key, group]));
                [pending].into_iter().chain(consumers).collect()
            }
        };
        commands.push(expiry);
        commands
    }
}

/// Some elements of a collection.
pub(super) struct Page {
    pub(super) elements: Vec<Element>,
    /// The start of the next page; `None` after the last.
    pub(super) next: Option<Start>,
    pub(super) expiry: Expiry,
    /// Whether elements of a list may have been missed or repeated.
    pub(super) is_uncertain: bool,
    /// The last id of a stream.
    pub(super) last_id: Option<StreamId>,
    pub(super) groups: Vec<GroupPart>,
}

impl Page {
    /// A last page without elements.
    pub(super) const fn empty(expiry: Expiry) -> Self {
        Self { elements: Vec::new(), next: None, expiry, is_uncertain: false, last_id: None, groups: Vec::new() }
    }

    /// Parses the replies to [`Start::commands`]. Returns `None` if the key was removed, or has another type now.
    pub(super) fn parse(
        replies: Vec<Reply>,
        kind: Kind,
        (start, count): (&Start, usize),
        form: ExpiryForm,
    ) -> Result<Option<Self>, String> {
        let error = replies.iter().find_map(Reply::error);
        let is_gone = |text: &str| text.starts_with("WRONGTYPE") || text.starts_with("ERR no such key");
        if replies.last() == Some(&Reply::Number(-2)) || error.is_some_and(is_gone) {
            return Ok(None);
        }
        let is_expected = |text: &str| matches!(start, Start::Search(_)) || text.starts_with("NOGROUP");
        if let Some(text) = error.filter(|text| !is_expected(text)) {
            return Err(text.to_owned());
        }
        let page = Self::of(replies, kind, (start, count), form);
        page.map(Some).ok_or_else(|| format!("unexpected reply for a {}", kind.name()))
    }

    fn of(replies: Vec<Reply>, kind: Kind, (start, count): (&Start, usize), form: ExpiryForm) -> Option<Self> {
        let mut replies = replies.into_iter();
        let Reply::Number(time) = replies.next_back()? else { return None };
        let expiry = u64::try_from(time).map_or(Expiry::Never, |time| form.expiry(time));
        let mut page = Self::empty(expiry);
        match start {
            Start::List(place) => {
                let mut place = place.clone();
                let (found, step) = place.advance(words(replies.next()?)?, replies.next()?.count()?, count);
                (page.elements, page.is_uncertain) = (grouped(found, 1)?, place.is_uncertain());
                page.next = match step {
                    Step::Read => Some(Start::List(place)),
                    Step::Search => Some(Start::Search(place)),
                    Step::End => None,
                };
            }
            Start::Search(place) => page.next = Some(Start::List(place.clone().after_search(replies.next()?))),
            Start::Cursor(name, _) => {
                let [cursor, found] = replies.next()?.into_pair()?;
                page.elements = grouped(words(found)?, if kind == Kind::Set { 1 } else { 2 })?;
                page.next = Some(cursor.into_bytes()?)
                    .filter(|cursor| cursor != b"0")
                    .map(|cursor| Start::Cursor(name, cursor));
            }
            Start::Id(_, last) => {
                page.elements = replies.next()?.into_array()?.into_iter().map(entry).collect::<Option<_>>()?;
                let end @ (last_id, has_groups) = last.or_else(|| stream_info(&replies.next()?))?;
                if page.elements.len() >= count {
                    let next = StreamId::parse(&page.elements.last()?[0])?.next();
                    page.next = next.filter(|id| *id <= last_id).map(|id| Start::Id(id, Some(end)));
                }
                (page.last_id, page.next) = (Some(last_id), page.next.or(has_groups.then_some(Start::Groups(last_id))));
            }
            Start::Groups(last_id) => {
                page.groups = replies.next()?.into_array()?.iter().map(GroupPart::of_group).collect::<Option<_>>()?;
                let groups = page.groups.iter().rev().map(|part| part.group().to_vec()).collect();
                (page.last_id, page.next) = (Some(*last_id), first_members(*last_id, groups));
            }
            Start::Members { last_id, groups, .. } => {
                let (group, others) = groups.split_last()?;
                // A group that was destroyed meanwhile has no members.
                let pending = replies.next()?.into_array().unwrap_or_default();
                let pending = pending.into_iter().map(|reply| GroupPart::of_pending(group, reply));
                let pending: Vec<_> = pending.collect::<Option<_>>()?;
                let rest = match pending.get(PENDING_COUNT - 1) {
                    Some(GroupPart::Pending { id, .. }) => id.next(),
                    _ => None,
                };
                let rest = rest.map(|first| Start::Members { last_id: *last_id, groups: groups.clone(), first });
                let consumers = replies.next().and_then(Reply::into_array).unwrap_or_default();
                let consumers = consumers.iter().map(|reply| GroupPart::of_consumer(group, reply));
                page.groups = pending.into_iter().map(Some).chain(consumers).collect::<Option<_>>()?;
                (page.last_id, page.next) = (Some(*last_id), rest.or_else(|| first_members(*last_id, others.to_vec())));
            }
        }
        Some(page)
    }
}

fn words(reply: Reply) -> Option<Vec<Vec<u8>>> {
    reply.into_array()?.into_iter().map(Reply::into_bytes).collect()
}

/// Divides words into elements of `width` words.
fn grouped(words: Vec<Vec<u8>>, width: usize) -> Option<Vec<Element>> {
    let count = words.len().is_multiple_of(width).then_some(words.len() / width)?;
    let mut words = words.into_iter();
    Some((0..count).map(|_| words.by_ref().take(width).collect()).collect())
}

fn entry(reply: Reply) -> Option<Element> {
    let [id, fields] = reply.into_pair()?;
    Some([id.into_bytes()?].into_iter().chain(words(fields)?).collect())
}

/// The last id of a stream and whether it has consumer groups, from the reply to XINFO STREAM.
fn stream_info(reply: &Reply) -> Option<(StreamId, bool)> {
    Some((StreamId::parse(reply.field("last-generated-id")?.bytes()?)?, reply.field("groups")?.count()? > 0))
}

/// The first page of the last of these groups.
fn first_members(last_id: StreamId, groups: Vec<Vec<u8>>) -> Option<Start> {
    (!groups.is_empty()).then(|| Start::Members { last_id, groups, first: StreamId::default() })
}
