//! Gives each engine short forms of the operations that tests send most.

use kvs_engine::{
    Action, Condition, Entry, Expected, Expiry, KvsEngine, Mutation, Operation, Outcome, Page, Result, Scan,
};

/// Each call returns when its result is durable.
pub trait EngineCalls: KvsEngine {
    /// Stores a value if the condition is met; returns whether it was stored.
    fn set_if(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, condition: Condition) -> Result<bool> {
        match self.execute(Operation::SetIf { key: key.into(), value: value.into(), condition, old: false })? {
            Outcome::Stored(stored) => Ok(stored),
            other => panic!("a conditional set has returned {other:?}"),
        }
    }

    /// Stores a value that expires at a time in milliseconds since 1970.
    fn set_until(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, expires_at: u64) -> Result<()> {
        let action = Action::Set { value: value.into(), expiry: Expiry::At(expires_at) };
        self.execute(Operation::Update { key: key.into(), condition: Expected::Anything, action }).map(drop)
    }

    /// Adds to the integer value of a key, and returns the sum.
    fn add(&self, key: impl Into<Vec<u8>>, by: i64) -> Result<i64> {
        let action = Action::Add { by };
        match self.execute(Operation::Update { key: key.into(), condition: Expected::Anything, action })? {
            Outcome::Number(sum) => Ok(sum),
            other => panic!("an addition has returned {other:?}"),
        }
    }

    /// Removes a key, and returns its old value.
    fn take(&self, key: impl Into<Vec<u8>>) -> Result<Option<Vec<u8>>> {
        match self.execute(Operation::Take { key: key.into() })? {
            Outcome::Value(value) => Ok(value),
            other => panic!("a take has returned {other:?}"),
        }
    }

    /// Applies all mutations, or none.
    fn write_batch(&self, mutations: Vec<Mutation>) -> Result<()> {
        self.execute(Operation::Batch(mutations)).map(drop)
    }

    /// All entries whose keys begin with `prefix`.
    fn entries(&self, prefix: impl Into<Vec<u8>>) -> Entries<'_, Self> {
        self.entries_of(Scan { prefix: prefix.into(), ..Scan::default() })
    }

    /// The entries of all pages of a scan.
    fn entries_of(&self, scan: Scan) -> Entries<'_, Self> {
        Entries { engine: self, next_scan: Some(scan), page: Vec::new().into_iter() }
    }
}

impl<E: KvsEngine + ?Sized> EngineCalls for E {}

/// The entries of a scan, page by page. Ends after the first error.
pub struct Entries<'a, E: ?Sized> {
    engine: &'a E,
    next_scan: Option<Scan>,
    page: std::vec::IntoIter<Entry>,
}

impl<E: KvsEngine + ?Sized> Iterator for Entries<'_, E> {
    type Item = Result<Entry>;

    fn next(&mut self) -> Option<Result<Entry>> {
        loop {
            if let Some(entry) = self.page.next() {
                return Some(Ok(entry));
            }
            let scan = self.next_scan.take()?;
            let Page { entries, next } = match self.engine.scan(&scan) {
                Ok(page) => page,
                Err(error) => return Some(Err(error)),
            };
            self.next_scan = next.map(|after| Scan { after: Some(after), ..scan });
            self.page = entries.into_iter();
        }
    }
}
