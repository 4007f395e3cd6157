//! Counts the elements of a key on which several clients wait, and serves that many as one [burst](crate::waiting::bursts).

use std::sync::Arc;

use kvs_commands::Depth;
use kvs_engine::database::split;

use crate::shared::Shared;
use crate::waiting::waiters::CrowdedLine;

/// Runs until the runtime ends, because a try that has joined a burst must get its reply.
pub(crate) async fn run(shared: Arc<Shared>) {
    let mut lines = shared.handler.waiting().waiters.crowded_lines();
    while let Some(line) = lines.recv().await {
        tokio::spawn(serve(Arc::clone(&shared), line));
    }
}

async fn serve(shared: Arc<Shared>, line: CrowdedLine) {
    // Without a count, the oldest waiter tries alone.
    let elements = count_elements(&shared, &line).await.unwrap_or(0);
    let waiters = &shared.handler.waiting().waiters;
    let Some(burst) = waiters.begin_burst(&line, elements.try_into().unwrap_or(usize::MAX)) else { return };

    let tries = burst.gather().await;
    let handler = Arc::clone(&shared.handler);
    tokio::task::spawn_blocking(move || {
        tries.into_iter().for_each(|run| handler.writes.submit(run));
        handler.writes.commit();
    });
}

async fn count_elements(shared: &Shared, line: &CrowdedLine) -> Option<u64> {
    let (database, key) = split(&line.key);
    let depth = Depth::of(shared.run_own(|scripts| Depth::batch(database, key, scripts)).await.ok()?)?;
    match line.group() {
        Some(name) => depth.groups.iter().find(|group| group.name == name).map(|group| group.lag),
        None => depth.length,
    }
}
