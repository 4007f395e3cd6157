//! Defines `KvsEngine`, the trait that every engine implements. [`Backend`](crate::Backend) adds what only the server
//! calls.
//!
//! Invariants of every engine:
//! * the operations of one thread take effect in the order of their `submit` calls;
//! * the operations on one key are linearizable;
//! * the result of a write or a read is returned only when the data that it depends on is durable under the engine's
//!   sync policy;
//! * `submit` never waits for its own fsync. It may wait for a read from the disk. If writes arrive faster than the
//!   disk stores them, it also waits for room in a bounded queue.

use crate::error::Result;
use crate::interface::completion::Completion;
use crate::interface::operation::{Operation, Outcome};
use crate::interface::scan::{Page, Scan};
use crate::interface::stats::Stats;

/// A key-value engine, which can be used from any thread. Keys and values are bytes.
pub trait KvsEngine: Send + Sync + 'static {
    /// Stores a value, and returns when it is durable.
    ///
    /// # Errors
    /// [`Error::TooLarge`](crate::Error::TooLarge), [`Error::NoSpace`](crate::Error::NoSpace),
    /// [`Error::TooManyFiles`](crate::Error::TooManyFiles), [`Error::Poisoned`](crate::Error::Poisoned),
    /// [`Error::Closed`](crate::Error::Closed).
    fn set(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Result<()>
    where
        Self: Sized,
    {
        self.execute(Operation::Set { key: key.into(), value: value.into() }).map(|_| ())
    }

    /// The value of a key, or `None`.
    ///
    /// # Errors
    /// [`Error::Corruption`](crate::Error::Corruption) if the record on disk is damaged, and I/O errors.
    fn get(&self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>>
    where
        Self: Sized,
    {
        match self.execute(Operation::Get { key: key.into() })? {
            Outcome::Value(value) => Ok(value),
            _ => unreachable!("the result of a get is a value"),
        }
    }

    /// Removes a key that must exist, and returns when the removal is durable.
    ///
    /// # Errors
    /// [`Error::KeyNotFound`](crate::Error::KeyNotFound), and as [`set`](Self::set).
    fn remove(&self, key: impl Into<Vec<u8>>) -> Result<()>
    where
        Self: Sized,
    {
        self.execute(Operation::Remove { key: key.into() }).map(|_| ())
    }

    /// Applies any operation, and returns when its result is durable. After a crash, all changes of the operation have
    /// taken effect, or none.
    ///
    /// ```
    /// use kvs_engine::{KvStore, KvsEngine, Mutation, Operation};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// store.set("old name", "value")?;
    /// store.execute(Operation::Batch(vec![
    ///     Mutation::Remove { key: "old name".into() },
    ///     Mutation::Set { key: "new name".into(), value: "value".into() },
    /// ]))?;
    /// assert_eq!(store.get("old name")?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As [`set`](Self::set), [`get`](Self::get) and [`remove`](Self::remove). The operation has had no effect, except
    /// after [`Error::Poisoned`](crate::Error::Poisoned) or [`Error::OutcomeUnknown`](crate::Error::OutcomeUnknown).
    fn execute(&self, operation: Operation) -> Result<Outcome> {
        let (completion, waiter) = Completion::awaited();
        self.submit(operation, completion);
        waiter.wait()
    }

    /// Like [`execute`](Self::execute), but does not wait. The result or the error is passed to `completion`, which
    /// may happen before this method returns.
    ///
    /// ```
    /// use kvs_engine::{Completion, KvStore, KvsEngine, Operation, Outcome};
    ///
    /// let dir = tempfile::tempdir()?;
    /// let store = KvStore::open(dir.path())?;
    /// let (sender, response) = std::sync::mpsc::channel();
    /// let set = Operation::Set { key: b"key".to_vec(), value: b"value".to_vec() };
    /// store.submit(set, Completion::call(move |result| drop(sender.send(result)))); // Returns at once.
    /// assert_eq!(response.recv()??, Outcome::Done); // It is durable.
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    fn submit(&self, operation: Operation, completion: Completion);

    /// Reads one page of entries; see [`Scan`] for the guarantees of a whole scan. Blocks until everything in the page
    /// is durable. A scan with values lists only strings; a scan without values also lists collections.
    ///
    /// # Errors
    /// [`Error::WrongCursor`](crate::Error::WrongCursor), [`Error::TooLarge`](crate::Error::TooLarge) if the requested
    /// page is larger than the limits, [`Error::Corruption`](crate::Error::Corruption) if the scan reads a damaged
    /// record, [`Error::Poisoned`](crate::Error::Poisoned), [`Error::Closed`](crate::Error::Closed) and I/O errors.
    fn scan(&self, scan: &Scan) -> Result<Page>;

    /// Current statistics.
    fn stats(&self) -> Stats;

    /// Makes everything that was submitted before this call durable, regardless of the sync policy.
    ///
    /// # Errors
    /// [`Error::Poisoned`](crate::Error::Poisoned) if the fsync failed.
    fn flush(&self) -> Result<()>;

    /// Finishes all submitted operations, makes them durable and closes the store. Later operations return
    /// [`Error::Closed`](crate::Error::Closed). Calling it again is not an error.
    ///
    /// # Errors
    /// [`Error::Poisoned`](crate::Error::Poisoned) if the last fsync failed.
    fn close(&self) -> Result<()>;
}
