//! `Callees` remembers the functions that were called, so that a call parses neither the index of the libraries nor
//! its own library.
//!
//! Invariant: the functions belong to one text of the index, which names the source of each library by its digest. So a
//! failover or an undone `FUNCTION LOAD` needs no invalidation.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// What the call of a function needs.
pub(crate) struct Callee {
    /// The name as it is registered.
    pub(crate) name: String,
    /// The SHA-1 of the library's script. That in the index may be from another version of the server.
    pub(crate) digest: String,
    pub(crate) is_read_only: bool,
}

/// By their names in lower case.
type Functions = BTreeMap<Vec<u8>, Arc<Callee>>;

/// An index, and some of its functions.
#[derive(Default)]
pub(crate) struct Callees(Mutex<(Vec<u8>, Functions)>);

impl Callees {
    /// Passes the known functions of this index to `act`, under the lock.
    pub(crate) fn with<T>(&self, index: &[u8], act: impl FnOnce(&mut Functions) -> T) -> T {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.0 != index {
            *known = (index.to_vec(), Functions::new());
        }
        act(&mut known.1)
    }
}
