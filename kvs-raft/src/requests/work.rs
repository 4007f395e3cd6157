//! Adapts the engine's [`Work`] to a group: runs it out of reach of the reserved keys and of the keys of other shards,
//! and forwards it as JSON.

use std::cell::Cell;
use std::io;

use kvs_engine::deadline::check_unlimited;
use kvs_engine::feed::Feed;
use kvs_engine::{
    Admission, Content, Counting, Draft, Error, KeyPage, KnownSource, KvStore, Limits, Listed, Paged, Result, Round,
    Watchers, Work, Writing,
};
use kvs_protocol::forwarded::{Attempt, ClientContext, Hold};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::base::keys;
use crate::ownership::fence::Fence;
use crate::panics;
use crate::requests::attachments::{Attachment, Attachments};
use crate::requests::programs::Programs;

/// A longer program is read on another thread.
const MAX_QUICK_PROGRAM_BYTES: usize = 64 * 1024;

/// The form of a program among forwarded operations, with the fields of its [`ClientContext`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tagged<'a> {
    #[serde(borrow)]
    program: &'a RawValue,
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    attached: Vec<Attachment>,
    #[serde(skip_serializing_if = "Option::is_none")]
    attempt: Option<Attempt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stamps: Option<Vec<u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<Hold>,
}

/// The start of a forwarded read that gets no receipt. The read and a closing brace follow.
const WITHOUT_RECEIPT: &str = r#"{"read":"#;

/// The keys and the time on which a round runs.
pub(crate) struct View<'f, R, L> {
    pub(crate) fence: &'f Fence,
    /// The store whose cache the round uses, and how it writes pages.
    pub(crate) cache: (&'f KvStore, Writing),
    pub(crate) feed: &'f Feed,
    pub(crate) read: R,
    pub(crate) list: L,
    pub(crate) page: &'f dyn Fn(u8, u64, usize) -> Result<KeyPage>,
    pub(crate) count: &'f dyn Fn(u8) -> Result<u64>,
    pub(crate) may_have_collections: bool,
    /// Whether damage fails only the request that meets it, instead of the round.
    pub(crate) tolerates_damage: bool,
    pub(crate) limits: Limits,
    pub(crate) now: u64,
}

impl<R: FnMut(&[u8], bool) -> Result<Option<Content>>, L: Fn(u8) -> Result<Vec<Vec<u8>>>> View<'_, R, L> {
    /// See [`Round::run`].
    ///
    /// # Errors
    /// [`Error::Corruption`] if a request has met damaged data.
    pub(crate) fn run<'w>(
        self,
        works: impl IntoIterator<Item = &'w Work, IntoIter: Clone>,
        admit: impl Fn(&Admission<'_>) -> Result<()>,
        is_late: impl Fn(&Work) -> bool,
    ) -> Result<Round> {
        let Self {
            fence,
            cache: (store, writing),
            feed,
            mut read,
            list,
            page,
            count,
            may_have_collections,
            tolerates_damage,
            limits,
            now,
        } = self;
        // A program may turn an error into an ordinary reply, so damage is recorded here.
        let mut damage = None;
        // For the same reason, this records that the running request has read a key of another shard.
        let refusal = Cell::new(None);
        let works = works.into_iter().inspect(|_| refusal.set(None));
        let read = |key: &[u8], wants_value| {
            keys::check_key(key)?;
            fence.check(key).inspect_err(|error| refusal.set(Some(error.clone())))?;
            read(key, wants_value).inspect_err(|error| {
                if matches!(error, Error::Corruption { .. }) && !tolerates_damage {
                    damage = Some(error.clone());
                }
            })
        };
        let is_listed = |key: &Vec<u8>| keys::check_key(key).is_ok() && fence.admits(key);
        let list = |database| {
            check_unlimited()?;
            Ok(list(database)?.into_iter().filter(is_listed).collect())
        };
        let page = |database, cursor, count| {
            check_unlimited()?;
            page(database, cursor, count).map(|(keys, next)| (keys.into_iter().filter(is_listed).collect(), next))
        };
        let count = |database| {
            check_unlimited()?;
            fence.check_open()?;
            Ok(count(database)?.saturating_sub(keys::count_reserved(store, database)))
        };
        let admit = |request: &Admission<'_>| {
            request.keys().try_for_each(|(key, _)| keys::check_key(key))?;
            refusal.take().map_or_else(|| fence.check_changes(request), Err).and_then(|()| admit(request))
        };
        let source = Paged { source: Listed::new(KnownSource { read, may_have_collections }, list), page };
        let mut source = Counting { source, count };
        let round = panics::catch(|| {
            Round::of_sets(&mut source, &feed.write_rules, now, works.clone(), admit).unwrap_or_else(|| {
                let mut draft = Draft::new(&mut source, limits, now);
                store.serve_clients(&mut draft, writing);
                let watchers = Watchers { are_of_group: true, keys: &|| feed.watches.keys() };
                Round::run(draft, &feed.write_rules, watchers, works, admit, is_late)
            })
        });
        drop(source);
        damage.map_or(round, Err)
    }
}

/// Appends the JSON in which a member forwards the work to its leader.
pub(crate) fn encode(work: &Work, programs: &dyn Programs, sent: &mut Attachments, to: &mut Vec<u8>) {
    let written = match work {
        Work::Operation(operation) => serde_json::to_writer(to, operation),
        Work::Program(program) => {
            let mut attached = Vec::new();
            let (program, context) =
                programs.encode(&**program, &mut |name, text| attached.push(sent.send(name, text)));
            let (program, ClientContext { client, attempt, stamps, hold }) = (&program, context);
            serde_json::to_writer(to, &Tagged { program, client, attached, attempt, stamps, hold })
        }
    };
    written.expect("keys, values and numbers can be written as JSON");
}

/// Like [`encode`], for a read that gets no receipt.
pub(crate) fn encode_without_receipt(read: &Work, programs: &dyn Programs, sent: &mut Attachments, to: &mut Vec<u8>) {
    to.extend_from_slice(WITHOUT_RECEIPT.as_bytes());
    encode(read, programs, sent, to);
    to.push(b'}');
}

/// Whether the sender of a request wants a receipt for it.
pub(crate) fn wants_receipt(text: &RawValue) -> bool {
    !text.get().starts_with(WITHOUT_RECEIPT)
}

/// The output of [`encode`] within a forwarded request.
fn unwrapped(text: &RawValue) -> &str {
    text.get().strip_prefix(WITHOUT_RECEIPT).and_then(|rest| rest.strip_suffix('}')).unwrap_or(text.get())
}

/// Whether a forwarded request is a program.
fn is_program(text: &RawValue) -> bool {
    unwrapped(text).starts_with(r#"{"program":"#)
}

/// Whether decoding a request on the Raft thread could delay heartbeats.
pub(crate) fn is_slow_to_decode(text: &RawValue) -> bool {
    text.get().len() > MAX_QUICK_PROGRAM_BYTES && is_program(text)
}

/// The inverse of [`encode`]. The inner error is the result of a program that can't be read.
///
/// # Errors
/// `text` is an unknown kind of operation, or names an unknown attachment.
pub(crate) fn decode(
    text: &RawValue,
    received: &mut Attachments,
    programs: &dyn Programs,
) -> serde_json::Result<Result<Work>> {
    if !is_program(text) {
        return serde_json::from_str(unwrapped(text)).map(|operation| Ok(Work::Operation(operation)));
    }
    let Tagged { program, client, attached, attempt, stamps, hold } = serde_json::from_str(unwrapped(text))?;
    let attached: Option<Vec<_>> = attached.into_iter().map(|attachment| received.receive(attachment)).collect();
    let attached = attached.ok_or_else(|| serde_json::Error::custom("an attachment is missing"))?;
    let unreadable = |cause| Error::io("reading a forwarded command", io::Error::other(cause));
    let context = ClientContext { client, attempt, stamps, hold };
    let read = panics::catch(|| programs.decode(program, context, attached));
    Ok(read.and_then(|read| read.map(Work::Program).map_err(unreadable)))
}
