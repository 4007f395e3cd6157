//! heed, a wrapper of LMDB: one writer and a memory-mapped file. The default flags fsync every commit. A bulk load is
//! one transaction.

use std::ops::Range;
use std::path::Path;

use heed::types::Bytes;
use heed::{CommitOrAbort, Database, Env, EnvOpenOptions, RoTxn, RwTxn, WithTls};

use crate::Result;
use crate::data::Data;
use crate::peer::{Peer, Reader};

/// The maximum file size. It only reserves address space, so it is large enough for every figure.
const MAP_BYTES: usize = 64 << 30;
/// Maximum number of concurrent readers: enough for all threads of a figure.
const READERS: u32 = 126;

type Table<'a> = Database<'a, Bytes, Bytes>;

struct Heed {
    environment: Env<WithTls>,
}

/// Opens the store.
pub fn open(directory: &Path) -> Result<Box<dyn Peer>> {
    let mut options = EnvOpenOptions::new();
    options.map_size(MAP_BYTES).max_readers(READERS);
    #[expect(unsafe_code, reason = "the mapped file is in this run's own directory, so no other process changes it")]
    let environment = unsafe { options.open(directory) }?;
    Ok(Box::new(Heed { environment }))
}

impl Heed {
    /// The unnamed database. Its handle borrows the environment, so each write and each reader opens it.
    fn table(&self) -> Result<Table<'_>> {
        let transaction = self.environment.read_txn()?;
        let opened = self.environment.open_databases_and_commit(transaction, |opener, transaction| {
            opener.open_database(transaction, None).map(CommitOrAbort::<_, ()>::Commit)
        })?;
        Ok(opened.unwrap_commit().expect("the unnamed database always exists"))
    }

    fn write(&self, change: impl FnOnce(Table<'_>, &mut RwTxn<'_>) -> Result<()>) -> Result<()> {
        let table = self.table()?;
        let mut transaction = self.environment.write_txn()?;
        change(table, &mut transaction)?;
        Ok(transaction.commit()?)
    }
}

impl Peer for Heed {
    fn set_durable(&self, key: &[u8], value: &[u8]) -> Result<()> {
        self.write(|table, transaction| Ok(table.put(transaction, key, value)?))
    }

    fn batch_durable(&self, data: &Data, indexes: &[u64], version: u64) -> Result<()> {
        self.write(|table, transaction| {
            for index in indexes {
                table.put(transaction, &data.key(*index), data.value(*index, version))?;
            }
            Ok(())
        })
    }

    fn remove_durable(&self, data: &Data, indexes: Range<u64>) -> Result<()> {
        self.write(|table, transaction| {
            for index in indexes {
                table.delete(transaction, &data.key(index))?;
            }
            Ok(())
        })
    }

    fn bulk_load(&self, data: &Data, indexes: Range<u64>) -> Result<()> {
        self.write(|table, transaction| {
            for index in indexes {
                table.put(transaction, &data.key(index), data.value(index, 0))?;
            }
            Ok(())
        })
    }

    fn reader(&self) -> Result<Box<dyn Reader + '_>> {
        let table = self.table()?;
        Ok(Box::new(HeedReader { transaction: self.environment.read_txn()?, table }))
    }

    fn close(self: Box<Self>) -> Result<()> {
        self.environment.prepare_for_closing().wait();
        Ok(())
    }
}

struct HeedReader<'a> {
    transaction: RoTxn<'a, WithTls>,
    table: Table<'a>,
}

impl Reader for HeedReader<'_> {
    fn get(&mut self, key: &[u8], on_value: &mut dyn FnMut(&[u8])) -> Result<bool> {
        let value = self.table.get(&self.transaction, key)?;
        if let Some(value) = value {
            on_value(value);
        }
        Ok(value.is_some())
    }
}
