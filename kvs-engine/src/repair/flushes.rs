//! Carries out the running flushes of a damaged store. A repair numbers the records anew, so it can't save a flush.

use super::salvage::Salvage;
use super::tail::SEQUENCE_OFFSET;
use crate::error::Result;
use crate::execution::flushes::{Flush, record_keys};
use crate::log::format::manifest::Manifest;
use crate::storage::Storage;

/// Drops the record of each flush, and the keys that it hides.
pub(super) fn carry_out(salvage: &mut Salvage, storage: &dyn Storage, manifest: Option<&Manifest>) -> Result<()> {
    for key in record_keys() {
        let Some(record) = salvage.source(storage)(&key, true)? else { continue };
        let sequence = salvage.sequence_of(&key).expect("the key has a record");
        salvage.drop_key(&key);

        let counts = sequence >= SEQUENCE_OFFSET || manifest.is_none_or(|manifest| manifest.counts_flush_at(sequence));
        if let Some(flush) = Flush::of_record(&key, &record.value).filter(|_| counts) {
            salvage.drop_older(sequence, |key| flush.covers(key));
        }
    }
    Ok(())
}
