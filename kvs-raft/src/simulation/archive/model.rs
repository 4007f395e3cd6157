//! The writes of the archive's simulation. They are numbered steps, so the content of a store follows from its last step.

use kvs_engine::collection::{Group, List, Stream};
use kvs_engine::{Draft, Held, KvStore, Limits, Result};

/// Step N runs at the time `N * STEP_MS`.
pub(super) const STEP_MS: u64 = 10;
/// How long a key lives after its step.
const LIFE_MS: u64 = 4 * STEP_MS + 5;

/// What a store holds.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) step: u64,
    /// The elements of a list that expires unless each step extends its life.
    queue: Vec<Vec<u8>>,
    /// The length of a stream, and the position of its consumer group.
    stream: (u64, Option<u128>),
    /// The expiry of each of the last steps' keys that lives beyond the next step.
    leases: Vec<u64>,
}

impl Content {
    /// The content after a step.
    pub(super) fn after(step: u64) -> Self {
        let leases = (step.saturating_sub(3).max(1)..=step).map(|step| step * STEP_MS + LIFE_MS).collect();
        let stream = (step, (step > 0).then_some((step / 2).into()));
        Self { step, queue: (step / 2 + 1..=step).map(element).collect(), stream, leases }
    }

    /// Reads a store at the time of its next step.
    pub(super) fn of(store: &KvStore) -> Result<Self> {
        let mut source = |key: &[u8], wants_value| store.read(key, wants_value);
        let step = last_step(&mut Draft::new(&mut source, Limits::default(), 0))?;
        let draft = &mut Draft::new(&mut source, Limits::default(), (step + 1) * STEP_MS);
        let leases =
            (step.saturating_sub(8)..step + 2).map(|step| Ok(draft.get(&lease(step))?.and_then(|it| it.expires_at)));
        let leases = leases.filter_map(Result::transpose).collect::<Result<_>>()?;
        let mut list = List::open(draft, b"queue")?;
        let queue = list.range(0..list.len())?;
        let mut stream = Stream::open(draft, b"stream")?;
        let stream = (stream.len(), stream.groups().get(b"group")?.map(|group| group.last_id));
        Ok(Self { step, queue, stream, leases })
    }
}

/// Does a step, unless it was done before. So a client can repeat it after an unknown outcome.
pub(in crate::simulation) fn step(draft: &mut Draft<'_>, step: u64) -> Result<()> {
    if last_step(draft)? + 1 != step {
        return Ok(());
    }
    let expires_at = Some(step * STEP_MS + LIFE_MS);
    draft.put(b"step".into(), Held::new(step.to_string().into(), None))?;
    draft.put(lease(step), Held::new(b"1".into(), expires_at))?;
    let mut list = List::open(draft, b"queue")?;
    list.insert(list.len(), &element(step))?;
    list.remove_range(0..u64::from(step.is_multiple_of(2)))?;
    let mut head = draft.get(b"queue")?.unwrap();
    head.expires_at = expires_at;
    draft.put_head(b"queue".into(), Some(head))?;
    let mut stream = Stream::open(draft, b"stream")?;
    stream.append(step.into(), &[b"field", b"value"])?;
    stream.groups().put(b"group", Group { last_id: (step / 2).into(), entries_read: None })
}

fn last_step(draft: &mut Draft<'_>) -> Result<u64> {
    Ok(draft.get(b"step")?.map_or(0, |held| String::from_utf8(held.value).unwrap().parse().unwrap()))
}

fn lease(step: u64) -> Vec<u8> {
    format!("lease {step}").into()
}

/// A few of these elements fill a page, so the queue has a journal. Every fourth needs a page of its own.
fn element(step: u64) -> Vec<u8> {
    format!("{step:0$}", if step % 4 == 1 { 600 } else { 400 }).into()
}
