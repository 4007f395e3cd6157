//! Warns of the libraries of functions, which an export does not have.

use std::time::Duration;

use crate::connection::redis::Reply;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::output::print_info;
use crate::transfer::collection::StoreEndpoint;

/// The keys are exported already, so the question must not delay the end for long.
const LIMIT: Duration = Duration::from_secs(5);

/// Names the libraries of the store, if it has any.
pub(super) async fn warn(session: &Router) {
    match tokio::time::timeout(LIMIT, libraries(&mut StoreEndpoint::new(session))).await {
        Ok(Ok(names)) if names.is_empty() => {}
        Ok(Ok(names)) => print_info(&format!(
            "the functions of these libraries were not exported: {}; `kvs-client redis FUNCTION LIST WITHCODE` prints \
             them, and a backup has them",
            names.join(", ")
        )),
        _ => print_info("an export has no functions, and the store did not say whether it has any"),
    }
}

async fn libraries(store: &mut StoreEndpoint) -> Result<Vec<String>, Error> {
    if !store.has_command(b"FCALL").await? {
        return Ok(Vec::new());
    }
    let mut names = Vec::new();
    for reply in store.send_to_all(vec![b"FUNCTION".into(), b"LIST".into()]).await? {
        let listed = reply.into_array().ok_or_else(|| Error::Data("FUNCTION LIST was refused".into()))?;
        let found = listed.iter().filter_map(|library| library.field("library_name").and_then(Reply::bytes));
        names.extend(found.map(|name| name.escape_ascii().to_string()));
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}
