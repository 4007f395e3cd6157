//! `Collection` reads a collection page by page. Each page has a draft of its own, so the memory does not depend on the
//! size of the collection.

use std::ops::Range;

use kvs_engine::{Backend, Draft, Error};

use crate::commands::program;
use crate::error::ServerError;

/// The number of elements in the first page, which is all of most collections.
const FIRST_PAGE_ELEMENTS: u64 = 32;
/// The most elements in a page. The engine also limits a page to 64 MiB.
const MAX_PAGE_ELEMENTS: u64 = 1024;

/// Reads the elements at some ranks of the collection with this stored key.
type ReadPage<T> = fn(&mut Draft<'_>, &[u8], Range<u64>) -> kvs_engine::Result<Vec<T>>;

/// A collection in a store that does not change.
#[derive(Clone, Copy)]
pub(super) struct Collection<'a> {
    pub(super) store: &'a dyn Backend,
    /// The stored key.
    pub(super) key: &'a [u8],
}

impl Collection<'_> {
    /// Calls `read` with a draft and the stored key.
    pub(super) fn read<T: Send + 'static>(
        self,
        read: impl Fn(&mut Draft<'_>, &[u8]) -> kvs_engine::Result<T> + Send + Sync + 'static,
    ) -> kvs_engine::Result<T> {
        let key = self.key.to_vec();
        program::read(self.store, Some(self.key), move |draft| read(draft, &key))
    }

    /// Passes all `length` elements to `visit`, in the order of their ranks.
    pub(super) fn for_each<T: Send + 'static>(
        self,
        length: u64,
        read_page: ReadPage<T>,
        mut visit: impl FnMut(T) -> Result<(), ServerError>,
    ) -> Result<(), ServerError> {
        let mut first = 0;
        let mut page_elements = FIRST_PAGE_ELEMENTS;
        let mut max_page_elements = MAX_PAGE_ELEMENTS;
        while first < length {
            let end = length.min(first + page_elements);
            match self.read(move |draft, key| read_page(draft, key, first..end)) {
                Ok(page) => {
                    assert_eq!(page.len() as u64, end - first, "a collection does not change during a dump");
                    page.into_iter().try_for_each(&mut visit)?;
                    first = end;
                }
                Err(Error::TooLarge { .. }) if page_elements > 1 => max_page_elements = page_elements / 2,
                Err(error) => return Err(error.into()),
            }
            page_elements = max_page_elements.min(2 * page_elements);
        }
        Ok(())
    }
}
