//! `archive`: copies the Raft log of each shard into a directory or a bucket, together with the backups from which a
//! restore replays it. `kvs_objects::archive` defines the layout. Each shard has a thread, because calls to a bucket
//! block.
//!
//! Invariants:
//! * The archiver has no state but the listing of its target and unfinished key lists, so it can be killed at any time.
//! * The servers wait for it only when they stop. A failure is retried and reported to them, unless only a user can end it.

mod base;
mod claim;
pub(crate) mod hand_over;
mod key_lists;
mod last_upload;
mod members;
mod page;
mod progress;
mod retention;
mod state;
mod tail;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_objects::Location;
use kvs_protocol::ErrorCode;
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::arguments::ArchiveFlags;
use crate::connection::session::Session;
use crate::connection::shards::{Router, session_of, status};
use crate::error::Error;
use crate::interrupt::{DeferredSignals, TERMINATED};
use crate::output::print_info;
use crate::recovery::backup::job::write_termination_log;

use base::Bases;
use members::Members;
pub(crate) use page::{announce_restore, consent_to_adoption, entries_after, group_of};
use state::{State, in_thread};
use tail::Tail;

/// How often the map of the shards is read. The first seconds of a new shard can't be restored until it has a base.
const MAP_INTERVAL: Duration = Duration::from_secs(1);

/// The task of each shard, by its number. A task ends when its receiver is dropped, and closes the channel when it ends.
type Tails = BTreeMap<u32, oneshot::Receiver<Error>>;

/// Runs until a signal, or until an error that a retry can't end. After SIGTERM, makes the last uploads first.
///
/// An error, also that of `session`, goes into the termination message. Kubernetes creates that file, so the pod's
/// template needs no flag, which an older image would refuse.
pub(crate) async fn run(session: Result<Router, Error>, flags: &ArchiveFlags) -> Result<(), Error> {
    let result = async { archive(&*session?, flags).await }.await;
    if let Err(error) = &result
        && !matches!(error, Error::Reported(_))
        && flags.termination_log.exists()
    {
        // The error matters more than a failure to record it.
        let _ = write_termination_log(&flags.termination_log, &error.as_json());
    }
    result
}

async fn archive(session: &Session, flags: &ArchiveFlags) -> Result<(), Error> {
    let target = Location::parse(&flags.target)?;
    print_info(&format!("archiving {} into {target}", session.target_name()));

    let state = Arc::new(State::new(target, flags.keep, flags.interval)?);
    in_thread({
        let state = Arc::clone(&state);
        async move || retention::run(&state).await
    })?;
    let signals = DeferredSignals::begin();
    let mut tails = Tails::new();
    let result = signals.interruptible(follow_shards(session, &state, &mut tails)).await;
    if matches!(result, Err(Error::Reported(TERMINATED))) {
        print_info("making the last uploads; a second signal exits at once");
        state.begin_shutdown();
        let all_ended = async {
            for tail in tails.values_mut() {
                let _ = tail.await;
            }
        };
        let _ = tokio::time::timeout(last_upload::DEADLINE, all_ended).await;
    }
    result
}

/// Keeps one task running for each shard, until an error is final.
async fn follow_shards(session: &Session, state: &Arc<State>, tails: &mut Tails) -> Result<(), Error> {
    let bases = Bases::start(Arc::clone(state))?;
    let mut members = Members::new(session.another());
    loop {
        match shards(session, &mut members).await {
            Ok(shards) => {
                state.report("the store", None::<Error>);
                tails.retain(|number, _| shards.contains_key(number));
                for (number, session) in
                    shards.into_iter().filter(|(number, _)| !tails.contains_key(number)).collect::<Vec<_>>()
                {
                    let (state, bases, (sender, failure)) = (Arc::clone(state), bases.clone(), oneshot::channel());
                    in_thread(async move || Tail::new(state, bases, number, session).run(is_final, sender).await)?;
                    tails.insert(number, failure);
                }
            }
            Err(error) if is_final(&error) && members.is_at_home() => return Err(error),
            Err(error) => {
                state.report("the store", Some(error));
                members.move_on(&state.addresses(&members.name()));
            }
        }
        for failure in tails.values_mut() {
            match failure.try_recv() {
                Ok(error) => return Err(error),
                Err(TryRecvError::Closed) => return Err(Error::Data("a thread of the archiver has failed".to_owned())),
                Err(TryRecvError::Empty) => {}
            }
        }
        tokio::time::sleep(MAP_INTERVAL).await;
    }
}

/// A session with each shard that runs. A store without shards is shard 0.
async fn shards(session: &Session, members: &mut Members) -> Result<BTreeMap<u32, Session>, Error> {
    let status = status(&mut members.session).await?.unwrap_or_default();
    let listed = status.map.iter().flat_map(|map| &map.shards).filter(|shard| !shard.address.is_empty());
    let numbers = listed.map(|shard| shard.number).chain([status.number]);
    numbers.map(|number| Ok((number, session_of(session, &status, number)?))).collect()
}

/// Whether only a user can end an error. A restart also reads a changed token.
fn is_final(error: &Error) -> bool {
    use ErrorCode::{Forbidden, NotSupported, Unauthenticated, UnknownVerb};
    matches!(error, Error::Security(_) | Error::NotAServer { .. })
        || matches!(error, Error::Refused { error, .. } if matches!(error.code, Forbidden | NotSupported | Unauthenticated | UnknownVerb))
}
