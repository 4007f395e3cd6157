//! Exposes the methods of [`KvsEngine`] that the server needs as the trait object `Store`, so that the engine can be
//! selected at run time.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kvs_engine::backup::Backup;
use kvs_engine::database::DatabaseStats;
use kvs_engine::feed::Feed;
use kvs_engine::storage::Storage;
use kvs_engine::{
    Completion, DiskRead, Draft, Entries, Entry, Error, KeyIterator, Kind, KvsEngine, Mutation, Operation, Options,
    Outcome, Page, PlainSet, Program, Result, Scan, Stats,
};

use crate::error::ServerError;

/// Selects the stored keys of a dump.
type Filter<'a> = dyn Fn(&[u8]) -> bool + 'a;
/// Receives the lines of a dump.
type Sink<'a> = dyn FnMut(&[u8]) -> std::result::Result<(), ServerError> + 'a;
/// The number of keys in a dump.
type Written = std::result::Result<u64, ServerError>;

/// Declares the trait `Store`, and implements each method by delegating to the engine.
macro_rules! store {
    ($(fn $method:ident(&self $(, $argument:ident: $type:ty)*) $(-> $result:ty)?;)+) => {
        /// An engine. Each method works as in [`KvsEngine`].
        pub(crate) trait Store: Send + Sync + 'static {
            $(fn $method(&self $(, $argument: $type)*) $(-> $result)?;)+

            /// Iterates over all entries that match `scan`, across page boundaries.
            fn all_entries(&self, scan: Scan) -> Box<dyn Iterator<Item = Result<Entry>>>;

            /// See [`kvs_engine::dump::for_each_line`].
            fn for_each_line(&self, scan: Scan, is_wanted: &Filter<'_>, max_keys: u64, write: &mut Sink<'_>) -> Written;
        }

        impl<E: KvsEngine> Store for E {
            $(fn $method(&self $(, $argument: $type)*) $(-> $result)? {
                KvsEngine::$method(self $(, $argument)*)
            })+

            fn all_entries(&self, scan: Scan) -> Box<dyn Iterator<Item = Result<Entry>>> {
                Box::new(Entries::new(self.clone(), scan))
            }

            fn for_each_line(&self, scan: Scan, is_wanted: &Filter<'_>, max_keys: u64, write: &mut Sink<'_>) -> Written {
                kvs_engine::dump::for_each_line(self, scan, is_wanted, max_keys, write)
            }
        }
    };
}

store! {
    fn submit(&self, operation: Operation, completion: Completion);
    fn enqueue(&self, operation: Operation, completion: Completion);
    fn enqueue_sets(&self, sets: &[PlainSet<'_>], completion_for: &mut dyn FnMut(usize) -> Completion);
    fn run(&self, program: Box<dyn Program>, completion: Completion);
    fn execute(&self, operation: Operation) -> Result<Outcome>;
    fn kick(&self);
    fn prefetch(&self, keys: &[&[u8]]);
    fn disk_read_for(&self, keys: &mut KeyIterator<'_>) -> Option<Box<dyn DiskRead>>;
    fn rehearse(&self, request: &dyn Fn(&mut Draft<'_>)) -> Option<Box<dyn DiskRead>>;
    fn show_values(&self, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool);
    fn value_bytes_at_most(&self, key: &[u8]) -> usize;
    fn version(&self, key: &[u8]) -> Result<u64>;
    fn write_batch(&self, mutations: Vec<Mutation>) -> Result<()>;
    fn scan_database(&self, database: u8, scan: &Scan) -> Result<Page>;
    fn scan_kinds(&self, database: u8, scan: &Scan) -> Result<(Page, Vec<Kind>)>;
    fn trash(&self, max: usize) -> Result<Vec<Vec<u8>>>;
    fn trash_records(&self) -> Result<u64>;
    fn feed(&self) -> Option<Arc<Feed>>;
    fn count_database(&self, database: u8) -> Result<u64>;
    fn database_stats(&self) -> Option<Vec<DatabaseStats>>;
    fn clear(&self) -> Result<()>;
    fn backup_into(&self, target: &dyn Storage, also: &[&str]) -> Result<Backup>;
    fn stats(&self) -> Stats;
    fn missing_files(&self) -> Result<Vec<PathBuf>>;
    fn flush(&self) -> Result<()>;
    fn fatal(&self) -> Option<Error>;
    fn close(&self) -> Result<()>;
}

/// Opens a store with the sled engine.
#[cfg(feature = "sled")]
pub(crate) fn open_sled(path: &Path, options: Options) -> std::result::Result<Arc<dyn Store>, ServerError> {
    Ok(Arc::new(kvs_engine::SledEngine::open_with(path, options)?))
}

#[cfg(not(feature = "sled"))]
pub(crate) fn open_sled(_path: &Path, _options: Options) -> std::result::Result<Arc<dyn Store>, ServerError> {
    Err(ServerError::Configuration("this server was built without the sled engine; use --engine kvs".into()))
}
