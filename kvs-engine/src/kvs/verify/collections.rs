//! Verifies the trees of all collections, and finds the pages that nothing refers to. The records must be intact.
//! [Marked](crate::execution::moving) collections are left out.

use std::collections::HashSet;
use std::ops::{ControlFlow, Range};
use std::path::Path;

use super::finding::{Finding, FindingKind, Report};
use crate::collection::ownership::{Ownership, damage_of};
use crate::error::{Error, Result};
use crate::execution::draft::Held;
use crate::execution::moving::{id_in_head, id_in_key, mark_key};
use crate::interface::database::{OWN, name_of};
use crate::interface::kind::Kind;
use crate::interface::scan::Scan;
use crate::kvs::checkpoint::CHECKPOINT_NAME;
use crate::kvs::core::{Access, Core};
use crate::kvs::index::{PAGE_SPACE, TRASH_SPACE};
use crate::kvs::walk::walk;
use crate::kvs::{open, scan};
use crate::log::format::id_of;
use crate::log::format::manifest::MANIFEST_NAME;
use crate::options::Options;
use crate::storage::{Overlay, Storage};
use crate::system::clock::Clock;
use crate::system::sync::Arc;

/// Checks a store whose directory the caller has locked. Changes no file.
pub(super) fn check_closed(storage: &dyn Storage, names: &[String], report: &mut Report) -> Result<()> {
    let directory = storage.path("");
    let is_part = |name: &&String| *name == MANIFEST_NAME || *name == CHECKPOINT_NAME || id_of(name).is_some();
    let overlay = Overlay::of_files(storage, names.iter().filter(is_part))
        .map_err(|error| Error::io(format!("reading {}", directory.display()), error))?;
    // An expired collection owns its pages until it is removed, so no key may count as expired.
    let options = Options { clock: Clock::new(|| 0), ..Options::default() };
    let core = open::recover(Arc::new(overlay), options, Access::Read, |_| Ok(()))?;
    let mut pages = HashSet::new();
    for_each_key(&core, PAGE_SPACE..TRASH_SPACE, |key, _| {
        if !key.starts_with(OWN) && !is_marked(&core, id_in_key(&key))? {
            pages.insert(key);
        }
        Ok(())
    })?;
    let mut ownership = Ownership::new(pages);
    let mut source = |key: &[u8], wants_value| read(&core, key, wants_value);
    check_heads(&core, &directory, report, |head| ownership.claim(&mut source, head))?;
    for_each_key(&core, TRASH_SPACE..TRASH_SPACE + 1, |key, _| {
        let Some(record) = read(&core, &key, true)? else { return Ok(()) };
        if !is_marked(&core, id_in_key(&key))?
            && let Some(reason) = ownership.claim(&mut source, &record)?
        {
            let reason = format!("the trash record {:?} is broken: {reason}", name_of(&key));
            report.add(Finding::of(FindingKind::LeakedPages, &directory, reason));
        }
        Ok(())
    })?;
    if let Some(page) = ownership.unowned.iter().min() {
        let (count, page) = (ownership.unowned.len(), name_of(page));
        let reason = format!("pages that belong to no intact collection: {count}, such as {page:?}");
        report.add(Finding::of(FindingKind::LeakedPages, directory, reason));
    }
    Ok(())
}

/// Checks a store that serves requests. Its pages change meanwhile, so leaked pages are not found.
pub(in crate::kvs) fn check_open(core: &Core, report: &mut Report) -> Result<()> {
    let mut source = |key: &[u8], wants_value| read(core, key, wants_value);
    check_heads(core, &core.reader.log.storage.path(""), report, |head| damage_of(&mut source, head, &mut |_| {}))
}

/// Calls `damage_of` for the head of each collection, under the lock of its key.
fn check_heads(
    core: &Core,
    directory: &Path,
    report: &mut Report,
    mut damage_of: impl FnMut(&Held) -> Result<Option<String>>,
) -> Result<()> {
    for_each_key(core, 0..PAGE_SPACE, |key, kind| {
        if kind == Kind::String {
            return Ok(());
        }
        let _lock = core.writer.key_locks.lock(core.reader.index.hash(&key));
        let Some(head) = read(core, &key, true)?.filter(|head| head.kind != Kind::String) else { return Ok(()) };
        if !is_marked(core, id_in_head(&head))?
            && let Some(reason) = damage_of(&head)?
        {
            report.add(Finding::of_broken_collection(directory, &key, head.client_kind(), &reason));
        }
        Ok(())
    })
}

fn is_marked(core: &Core, id: Option<u128>) -> Result<bool> {
    id.map_or(Ok(false), |id| read(core, &mark_key(id), false).map(|mark| mark.is_some()))
}

fn read(core: &Core, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
    core.reader.read_record(key, wants_value)
}

/// Calls `visit` with each key in these spaces of the index, and with its type.
fn for_each_key(core: &Core, spaces: Range<usize>, mut visit: impl FnMut(Vec<u8>, Kind) -> Result<()>) -> Result<()> {
    if core.updater.is_read_only {
        return walk(&core.reader, spaces, |_| true, &mut |live| {
            visit(live.part.key.to_vec(), live.part.element.kind).map(ControlFlow::Continue)
        });
    }
    let mut request = Scan { values: false, ..Scan::default() };
    loop {
        let page = scan::scan(
            &core.reader,
            Some(&|keys| core.remover.remove_if_expired(keys)),
            None,
            &request,
            spaces.clone(),
        )?;
        page.entries.into_iter().try_for_each(|(entry, kind)| visit(entry.key, kind))?;
        let Some(next) = page.next else { return Ok(()) };
        request.after = Some(next);
    }
}
