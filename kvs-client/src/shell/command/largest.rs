//! `largest`: lists the largest keys of a database, by the sizes that `MEMORY USAGE` reports.

use std::cmp::Reverse;

use crate::connection::redis::Reply;
use crate::connection::scan::Scan;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{Output, about};
use crate::transfer::collection::{Endpoint as _, Kind, StoreEndpoint};

/// The number of keys that are measured in one pipeline.
const PAGE_KEYS: u64 = 1000;

/// Prints the `limit` largest keys with a prefix, the largest first.
pub(super) async fn run(session: &mut Router, prefix: Vec<u8>, limit: usize, output: Output) -> Result<(), Error> {
    let (mut store, database) = (StoreEndpoint::new(session), session.database);
    let mut ask = async |commands: Vec<Vec<Vec<u8>>>| {
        let replies = store.send(database.into(), &commands).await?;
        replies.iter().find_map(Reply::error).map(|text| store.refused(text)).map_or(Ok(replies), Err)
    };
    let (mut scan, mut largest) = (Scan::new(database, prefix, false), Vec::new());
    while let Some(page) = scan.next_page(session, PAGE_KEYS).await? {
        let sizes =
            ask(page.iter().map(|entry| vec![b"MEMORY".into(), b"USAGE".into(), entry.key.clone()]).collect()).await?;
        largest
            .extend(page.into_iter().zip(sizes).filter_map(|(entry, size)| Some((Reverse(size.count()?), entry.key))));
        largest.sort_unstable();
        largest.dedup();
        largest.truncate(limit);
    }
    if output != Output::Json {
        output.report(&row(["BYTES", "TYPE", "ELEMENTS", "KEY"]), &().into())?;
    }
    for (Reverse(bytes), key) in largest {
        let name =
            ask(vec![vec![b"TYPE".into(), key.clone()]]).await?.pop().and_then(Reply::into_bytes).unwrap_or_default();
        let mut elements = None;
        if let Some(kind) = Kind::named(&name) {
            elements =
                ask(vec![vec![kind.counting_command().into(), key.clone()]]).await?.first().and_then(Reply::count);
        }
        let (name, mut object) = (String::from_utf8_lossy(&name), about(&key, "bytes", bytes));
        (object["type"], object["elements"]) = (name.as_ref().into(), elements.into());
        let elements = elements.map_or_else(|| "-".to_owned(), |count| count.to_string());
        output.report(&row([&bytes.to_string(), &escape::line(&name), &elements, &escape::bytes(&key)]), &object)?;
    }
    Ok(())
}

fn row([bytes, kind, elements, key]: [&str; 4]) -> String {
    format!("{bytes:>13}  {kind:6}  {elements:>10}  {key}")
}
