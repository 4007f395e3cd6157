//! `Source`: the store as one attempt of an export reads it, and the losses that don't depend on the format.
//!
//! Invariant: the mark is read before any key, so each later change of the store shows as a write.

use super::functions::Libraries;
use super::pages::Pages;
use crate::arguments::ExportFlags;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::output::print_info;
use crate::transfer::collection::{ExpiryForm, StoreEndpoint};
use crate::transfer::held_jobs;
use crate::transfer::losses::Finding;
use crate::transfer::write_mark::WriteMark;

pub(super) struct Source {
    /// The database of `--db`.
    chosen: Option<u8>,
    /// The writes of the store before the first page.
    pub(super) mark: Option<WriteMark>,
    pub(super) pages: Pages,
    pub(super) libraries: Libraries,
    held_jobs: Vec<Finding>,
}

impl Source {
    /// `form` is as for [`Pages::open`].
    pub(super) async fn open(
        session: &mut Router,
        chosen: Option<u8>,
        flags: &ExportFlags,
        form: Option<ExpiryForm>,
    ) -> Result<Self, Error> {
        // This waits for a shard that does not serve, and explains it.
        session.layout().await?;

        let prefix = flags.prefix.as_encoded_bytes();
        let mut store = StoreEndpoint::new(session);
        let mark = WriteMark::read(&mut store, chosen.map(u32::from)).await?;
        let pages = Pages::open(session, chosen, prefix.to_vec(), form).await?;
        let libraries = Libraries::read(&mut store, chosen.unwrap_or(0), prefix).await?;

        let mut held_jobs = Vec::new();
        if let Some(cause) = why_held_jobs_are_lost(flags) {
            for &database in pages.databases() {
                held_jobs.extend(held_jobs::find(&mut store, database.into(), prefix, cause).await?);
            }
        }
        Ok(Self { chosen, mark, pages, libraries, held_jobs })
    }

    /// Call it after the last page.
    pub(super) async fn losses(&self, session: &Router) -> Vec<Finding> {
        let read = WriteMark::read(&mut StoreEndpoint::new(session), self.chosen.map(u32::from)).await;
        // The keys are copied already, so the user may still accept the result.
        let mark = read.unwrap_or_else(|error| {
            print_info(&error.to_string());
            None
        });

        let writes = WriteMark::compare(self.mark.as_ref(), mark.as_ref());
        self.held_jobs.iter().cloned().chain(self.pages.loss()).chain(writes).collect()
    }
}

/// `None` if the export has the keys of the held jobs.
fn why_held_jobs_are_lost(flags: &ExportFlags) -> Option<&'static str> {
    match flags.to_redis {
        Some(_) => Some(held_jobs::IN_REDIS),
        None => (!flags.prefix.is_empty()).then_some(held_jobs::OUTSIDE_PREFIX),
    }
}
