//! Serves the [requests of shards](Ask). Each one is checked against the record, and changes it in one entry.

use std::sync::Arc;
use std::time::Duration;

use kvs_engine::Kind;
use kvs_engine::database::{DATABASES, stored_key};
use kvs_protocol::queues::HOLD_INDEX;
use kvs_protocol::shards::{Map, Move, Slots};
use openraft::Instant as _;

use super::leader::{Failure, Leader, Result};
use crate::base::level::{self, FIRST_LEVEL, LEVEL};
use crate::base::platform::{self, random};
use crate::base::tasks::Instant;
use crate::node::Node;
use crate::ownership::record::{Record, Step};
use crate::peers::shard_messages::{Answer, Ask, Envelope, Report};
use crate::storage::proposal::{Batch, Proposal};

/// After the last batch, requests for the arriving slots wait this long. The whole shard waits with them.
const HANDOVER_WAIT: Duration = Duration::from_secs(2);

/// Answers a request.
///
/// # Errors
/// The text says why this member can't decide on it.
pub(crate) async fn serve(node: Arc<Node>, envelope: Envelope) -> std::result::Result<Answer, String> {
    match answer(&node, envelope).await {
        Ok(answer) => Ok(answer),
        Err(Failure::Rejected(cause)) => Ok(Answer::Rejected(cause)),
        Err(Failure::Interrupted(cause)) => Err(cause),
    }
}

async fn answer(node: &Arc<Node>, Envelope { store, shard, level, request }: Envelope) -> Result<Answer> {
    if let Err(cause) = level::check(level.unwrap_or(FIRST_LEVEL)) {
        return Err(Failure::Interrupted(format!("the sender {cause}")));
    }

    let leader = Leader::of(node).ok_or_else(Failure::not_leader)?;
    let (number, applied) = (leader.ownership().number, leader.ownership().applied());
    let interrupted = |cause| Err(Failure::Interrupted(cause));
    let done = match (request, applied.as_ref().map(|applied| &applied.record)) {
        _ if shard != number => interrupted(format!("its shards.number is {number}")),
        (_, Some(record)) if record.number != number => {
            interrupted(format!("it has the data of shard {}", record.number))
        }
        (_, Some(record)) if record.store != store && store != 0 => {
            interrupted("it belongs to another store".to_owned())
        }
        (Ask::Report, _) => return report(&leader).await.map(Answer::Report),
        (Ask::Adopt { map, confirms, has_consent }, _) => adopt(&leader, store, map, confirms, has_consent).await,
        _ if leader.record().is_none() => interrupted("it waits for shard 0".to_owned()),
        (Ask::Begin(plan), _) => begin(&leader, plan).await,
        (Ask::Import { id, plan }, _) => import(&leader, id, plan).await,
        (Ask::Batch { id, number, is_last, keys }, _) => store_batch(&leader, id, number, is_last, keys).await,
        (Ask::Accept { id, epoch, batches }, _) => accept(&leader, id, epoch, batches).await,
        (Ask::Publish(messages), _) => leader.commit(Batch { messages, ..Batch::raw([]) }, ()).await,
    };
    done.map(|()| Answer::Done)
}

fn rejected<T>(cause: &str) -> Result<T> {
    Err(Failure::Rejected(cause.to_owned()))
}

async fn report(leader: &Leader) -> Result<Report> {
    let report = match leader.ownership().applied() {
        Some(it) => {
            Report { record: Some(Box::new(it.record.clone())), is_confirmed: it.is_confirmed, ..Report::default() }
        }
        None => Report {
            obstacle: obstacle(leader).map(str::to_owned),
            is_forfeited: leader.is_forfeited(),
            ..Report::default()
        },
    };
    leader.confirm().await.map(|()| Report { level: Some(LEVEL), ..report })
}

/// Why this group can't get a record.
fn obstacle(leader: &Leader) -> Option<&'static str> {
    let has_foreign_keys = leader.ownership().number > 0 && leader.node.frontend.store.has_keys();
    has_foreign_keys.then_some("it already has keys; a new shard must be empty")
}

async fn adopt(leader: &Leader, store: u64, map: Map, confirms: bool, has_consent: bool) -> Result<()> {
    let (number, group) = (leader.ownership().number, leader.node.frontend.store.group());
    let group = group.ok_or_else(Failure::not_leader)?;
    let decide = |record: Option<Record>, _: &mut _| match record {
        None if leader.is_forfeited() => Ok(Record::without_keys(store, number, group, map)),
        None if number == 0 || map.shard(number).is_some_and(|own| !own.slots.is_empty()) => {
            rejected("it has lost its slots")
        }
        None => obstacle(leader).map_or_else(|| Ok(Record::new(store, number, group, Slots::default(), map)), rejected),
        Some(record) if record.group == group && leader.needs_consent(&record, &map.shards) && !has_consent => {
            rejected("its shard 0 is at other addresses")
        }
        Some(record) if map.epoch < record.map.epoch || record.group != group && !confirms => Ok(record),
        Some(mut record) => {
            if record.group != group {
                record.confirm(group, &map);
            }
            Ok(Record { map, ..record })
        }
    };
    leader.replace(None, decide).await
}

/// Whether a shard can take a part in a move.
fn check_idle(record: &Record, plan: &Move) -> Result<()> {
    if record.step.is_some() || plan.epoch <= record.map.epoch {
        rejected("it has a part in another move")
    } else {
        Ok(())
    }
}

/// Refuses a move during a flush. Call it while the rounds are paused.
fn check_flushes(leader: &Leader) -> Result<()> {
    if leader.node.frontend.store.is_flushing() { rejected("it is removing flushed keys") } else { Ok(()) }
}

/// Refuses the first move of a store until its server has returned the held jobs, and has removed their index. The move
/// would separate the holds from that index.
async fn check_holds(leader: &Leader) -> Result<()> {
    if leader.record().is_none_or(|record| record.slots != Slots::all()) {
        return Ok(());
    }
    for database in 0..DATABASES {
        let index = leader.read(move |store| store.read(&stored_key(database, HOLD_INDEX), false)).await?;
        if index.is_some_and(|index| index.kind == Kind::Hash) {
            return rejected("its held jobs have not returned yet");
        }
    }
    Ok(())
}

async fn begin(leader: &Leader, plan: Move) -> Result<()> {
    check_holds(leader).await?;
    // From this entry on, rounds keep the moving keys apart from the others.
    let (pause, term) = (leader.pause().await, leader.term);
    let begin = |record: &mut Record| {
        check_idle(record, &plan)?;
        check_flushes(leader)?;
        if !plan.slots.without(&record.slots).is_empty() {
            return rejected("it does not own the slots");
        }
        record.step = Some(Step::Copying { id: random(), plan, term });
        Ok(())
    };
    leader.change(Some(pause), begin).await.map(|()| leader.log_time())
}

async fn import(leader: &Leader, id: u64, plan: Move) -> Result<()> {
    let import = |record: &mut Record| match record.step {
        Some(Step::Importing { id: current, .. }) if current == id => Ok(()),
        _ => {
            check_idle(record, &plan)?;
            check_flushes(leader)?;
            record.step = Some(Step::Importing { id, plan, batches: 0, is_complete: false });
            Ok(())
        }
    };
    leader.change(Some(leader.pause().await), import).await.map(|()| leader.log_time())
}

async fn store_batch(leader: &Leader, id: u64, number: u64, is_last: bool, keys: Proposal) -> Result<()> {
    let keys = platform::compute(move || keys.batch()).await.map_err(|error| Failure::Rejected(error.to_string()))?;
    let decide = |record: Option<Record>, entry: &mut Vec<_>| {
        let mut record = record.ok_or_else(Failure::not_leader)?;
        match &mut record.step {
            Some(Step::Importing { id: current, batches, .. }) if *current == id && number <= *batches => {}
            Some(Step::Importing { id: current, batches, is_complete, .. })
                if *current == id && number == *batches + 1 =>
            {
                match leader.node.frontend.check_space() {
                    Ok(()) => {}
                    Err(kvs_engine::Error::NoSpace) => return rejected("its disk is full"),
                    Err(kvs_engine::Error::MissingFiles) => return rejected("some of its files are missing"),
                    Err(_) => return rejected("it has too many open files"),
                }
                (*entry, *batches, *is_complete) = (keys.operations, number, is_last);
            }
            _ => return rejected("it has dropped its copy"),
        }
        Ok(record)
    };
    leader.replace(None, decide).await?;
    if is_last {
        leader.ownership().note(|notes| notes.waits_until = Some(Instant::now() + HANDOVER_WAIT));
    }
    Ok(())
}

async fn accept(leader: &Leader, id: u64, epoch: u64, sent: u64) -> Result<()> {
    let accept = |record: &mut Record| match record.step.clone() {
        Some(Step::Importing { id: current, plan, batches, .. }) if current == id && batches == sent => {
            record.accept(&plan);
            Ok(())
        }
        _ if record.accepted >= epoch => Ok(()),
        // Only a restore or `recover` loses batches.
        _ => rejected("it has lost its copy"),
    };
    leader.change(None, accept).await
}
