//! Defines `Residents`, the hot keys of one shard. A *resident* is a decoded copy of a key's newest record: a long string
//! or a parsed head. A key whose readers need no value has one without a value.
//!
//! Invariants:
//! * each write of a hash replaces or drops its resident, under the lock of the shard;
//! * the store has everything, so any resident may be dropped at any time.

use crate::execution::draft::Content;
use crate::interface::kind::Kind;
use crate::pages::head::page_map::PageMap;
use crate::pages::node_cache::ResidentBudget;

/// A shorter string is read as fast from its record.
pub(crate) const MAX_UNRESIDENT_BYTES: usize = 512;
/// The number of recent reads that a shard remembers. A key becomes a resident if it is read again meanwhile.
const REMEMBERED_READS: usize = 128;
/// The memory of a resident beside its key and its value, with the spare room of the table.
const OWN_BYTES: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Residents {
    /// Counts the writes of the shard, so that a reader can tell whether its record is still the newest.
    writes: u64,
    /// `None` until a key of the shard could have become a resident.
    table: Option<Box<Table>>,
}

#[derive(Debug)]
struct Table {
    by_hash: PageMap<Resident>,
    /// Some bits of the hashes of recent reads; 0 for none.
    reads: [u16; REMEMBERED_READS],
}

#[derive(Debug)]
pub(crate) struct Resident {
    key: Box<[u8]>,
    pub(crate) content: Content,
    /// The sequence of the record.
    pub(crate) sequence: u64,
    bytes: usize,
    is_used: bool,
}

impl Resident {
    pub(crate) fn new(key: &[u8], content: Content, sequence: u64) -> Self {
        Self { bytes: memory_bytes(key, &content), key: key.into(), content, sequence, is_used: false }
    }
}

impl Residents {
    pub(crate) const fn writes(&self) -> u64 {
        self.writes
    }

    /// The resident of a key, which has its value if `wants_value` is set.
    #[inline]
    pub(crate) fn get(&mut self, bits: u32, key: &[u8], wants_value: bool) -> Option<&Resident> {
        let resident = self.table.as_mut()?.by_hash.get_mut(&bits.into())?;
        if *resident.key != *key || wants_value && !resident.content.has_value() {
            return None;
        }
        resident.is_used = true;
        Some(resident)
    }

    /// Records that a record was read. Returns whether it was read in the same way a short time ago.
    pub(crate) fn is_read_again(&mut self, bits: u32, has_value: bool) -> bool {
        let empty = || Box::new(Table { by_hash: PageMap::default(), reads: [0; _] });
        let remembered = &mut self.table.get_or_insert_with(empty).reads[bits as usize % REMEMBERED_READS];
        let mark = (bits >> 16) as u16 & !3 | 2 | u16::from(has_value);

        let is_again = *remembered == mark;
        *remembered = if is_again { 0 } else { mark };
        is_again
    }

    /// Adds a resident whose record was looked up after `writes` writes, unless it may be outdated or does not fit.
    pub(crate) fn add(&mut self, bits: u32, resident: Resident, writes: u64, budget: &ResidentBudget) {
        let Some(table) = self.table.as_mut().filter(|_| self.writes == writes) else { return };
        let old_bytes = table.by_hash.get(&bits.into()).map_or(0, |old| old.bytes);
        if budget.exchange(old_bytes, resident.bytes) {
            table.by_hash.insert(bits.into(), resident);
        }
    }

    /// Follows a write. `content` is `None` for a removal, and if the writer has only the text.
    #[inline]
    pub(crate) fn write(
        &mut self,
        bits: u32,
        key: &[u8],
        content: Option<&Content>,
        sequence: u64,
        budget: &ResidentBudget,
    ) {
        self.writes += 1;
        let Some(table) = &mut self.table else { return };
        let Some(resident) = table.by_hash.get_mut(&bits.into()) else { return };

        if let Some(content) = content.filter(|content| is_worth_keeping(content))
            && *resident.key == *key
            && resident.content.has_value()
            && let bytes = memory_bytes(key, content)
            && budget.exchange(resident.bytes, bytes)
        {
            resident.content = content.clone();
            resident.sequence = sequence;
            resident.bytes = bytes;
        } else {
            budget.release(resident.bytes);
            table.by_hash.remove(&bits.into());
        }
    }

    /// Drops the residents that were not used since the last call.
    pub(crate) fn drop_idle(&mut self, budget: &ResidentBudget) {
        let Some(table) = &mut self.table else { return };
        for (_, idle) in table.by_hash.extract_if(|_, resident| !std::mem::take(&mut resident.is_used)) {
            budget.release(idle.bytes);
        }
        table.by_hash.shrink_to(2 * table.by_hash.len());
    }

    pub(crate) fn drop_all(&mut self, budget: &ResidentBudget) {
        let dropped = self.table.take().into_iter().flat_map(|table| table.by_hash.into_values());
        budget.release(dropped.map(|resident| resident.bytes).sum());
    }
}

fn is_worth_keeping(content: &Content) -> bool {
    content.is_parsed() || content.kind == Kind::String && content.bytes() > MAX_UNRESIDENT_BYTES
}

fn memory_bytes(key: &[u8], content: &Content) -> usize {
    OWN_BYTES + key.len() + content.memory_bytes()
}
