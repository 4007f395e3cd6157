//! Continues a scan that began on another member, as a pool of connections behind a Service needs it. Each member
//! orders its keys differently, so only the member that made a cursor can read the next page.

use std::io;
use std::sync::Arc;

use futures::future::select_ok;
use kvs_engine::database::DATABASES;
use kvs_engine::{Backend as _, Error, Kind, Page, Result, Scan};

use crate::base::platform;
use crate::base::tasks::timeout;
use crate::node::Node;
use crate::peers::connection::unexpected;
use crate::peers::page::{WirePage, WireScan};
use crate::peers::{Request, Response};

/// Asks all other members for the next page.
///
/// # Errors
/// [`Error::WrongCursor`] if no member that responds has made the cursor, and an I/O error if one responds too slowly.
pub(crate) async fn request(node: Arc<Node>, database: u8, scan: Scan) -> Result<(Page, Vec<Kind>)> {
    let (node, applied) = (&*node, node.frontend.leadership.applied_index());
    let request = &Request::Scan(WireScan::new(database, applied, scan));
    let mut asked = Vec::new();
    for (address, contact) in node.network.contacts() {
        asked.push(Box::pin(async move {
            match node.network.take(&address, contact.hello.node).await?.call(request).await? {
                Response::Page(page) => Ok(page),
                other => Err(unexpected(other)),
            }
        }));
    }
    if asked.is_empty() {
        return Err(Error::WrongCursor);
    }
    let first = timeout(node.own.timing.outage(), select_ok(asked)).await;
    let first =
        first.map_err(|error| Error::io("waiting for the member that made this cursor; send it again", error))?;
    first.ok().and_then(|(page, _)| page.into_page()).ok_or(Error::WrongCursor)
}

/// Reads a page for another member.
pub(crate) async fn serve(node: Arc<Node>, scan: WireScan) -> io::Result<Response> {
    node.frontend.store.feed.expect_client();
    timeout(node.own.timing.patience(), node.frontend.leadership.wait_until_applied(scan.applied)).await?;
    let database = Some(scan.database).filter(|database| *database < DATABASES).ok_or(io::ErrorKind::InvalidInput)?;
    let read = move || {
        let store = &node.frontend.store;
        store.local.check_read(store.get().scan_kinds(Some(database), &scan.into_scan())).map_err(io::Error::other)
    };
    Ok(Response::Page(WirePage::new(platform::blocking(read).await?)))
}
