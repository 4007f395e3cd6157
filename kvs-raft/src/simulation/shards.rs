//! Simulates a store of three shards that changes its number of shards under load and under faults.
//!
//! A copy follows the order of the index, whose hashes are random. So the same seed gives a similar run, not the same.

mod clients;
mod store;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join;
use kvs_engine::{Operation, Outcome, Work};
use kvs_protocol::shards::Move;
use kvs_testing::sized;
use openraft::Instant as _;

use super::bank::Script;
use super::chance::{random_below, wait_up_to};
use super::flushes::{flush, sweep};
use super::rounds::number;
use super::scenarios::ms;
use super::seeds::{Seed, Seeds};
use crate::base::platform::{self, Conditions, simulate};
use crate::base::tasks::{Instant, sleep};
use crate::ownership::record::Step;
use clients::Clients;
use store::{MEMBERS, Store};

#[derive(Debug, Clone, Copy)]
enum Role {
    Source,
    Target,
    Coordinator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Moment {
    Begin,
    Copy,
    Pause,
    Release,
    Accept,
    Purge,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    KillLeader,
    CutOffLeader,
    CutOffShard,
    PowerLossOfShard,
}

const MOMENTS: [Moment; 6] =
    [Moment::Begin, Moment::Copy, Moment::Pause, Moment::Release, Moment::Accept, Moment::Purge];
const FAULTS: [Fault; 4] = [Fault::KillLeader, Fault::CutOffLeader, Fault::CutOffShard, Fault::PowerLossOfShard];

/// The move in progress, if it is at this moment.
fn move_at(store: &Store, moment: Moment, last: &mut Option<Move>) -> Option<Move> {
    let steps: Vec<_> = (0..3).map(|shard| store.record(shard).and_then(|record| record.step)).collect();
    *last = steps.iter().flatten().find_map(|step| Some(step.outgoing()?.1.clone())).or(last.take());
    let plan = last.clone()?;
    let now = match (steps[plan.source as usize].as_ref()?, &steps[plan.target as usize]) {
        (Step::Copying { .. }, Some(Step::Importing { is_complete: true, .. })) => Moment::Pause,
        (Step::Copying { .. }, Some(Step::Importing { batches: 1.., .. })) => Moment::Copy,
        (Step::Copying { .. }, _) => Moment::Begin,
        (Step::Released { .. }, Some(Step::Importing { .. })) => Moment::Release,
        (Step::Released { .. }, _) => Moment::Accept,
        _ => Moment::Purge,
    };
    (now == moment).then_some(plan)
}

/// Injects a fault, and heals it after a while.
async fn inject(store: &Store, shard: usize, fault: Fault) {
    let servers = &store.shards[shard];
    let leader = servers.leader().unwrap_or(0);
    match fault {
        Fault::KillLeader => servers.kill(leader).await,
        Fault::CutOffLeader => store.cut_off(&[servers.address(leader)]),
        Fault::CutOffShard => store.cut_off(&servers.list()),
        Fault::PowerLossOfShard => {
            drop(futures::future::join_all((0..MEMBERS).map(|machine| servers.cut_power(machine))).await);
        }
    }
    sleep(ms([100, 2_500, 6_000][random_below(3)])).await;
    platform::cut(BTreeSet::new());
    store.start_all().await;
}

/// Goes through 3, 2 and 1 shards, until each of the faults has hit a move at its moment.
fn survive(seed: Seed, mut faults: Vec<(Role, Moment, Fault)>) {
    let clients = Clients::default();
    simulate(seed.0, async {
        let store = Store::start().await;
        clients.fill(&store).await;
        let change = async {
            while !faults.is_empty() {
                for count in [3, 2, 1] {
                    store.want(count);
                    let (mut last, began) = (None, Instant::now());
                    while !store.is_settled(count) {
                        assert!(
                            began.elapsed() < Duration::from_secs(900),
                            "stuck: {:#?}",
                            [0, 1, 2].map(|it| store.record(it))
                        );
                        if let Some(&(role, moment, fault)) = faults.last()
                            && let Some(plan) = move_at(&store, moment, &mut last)
                        {
                            faults.pop();
                            inject(&store, [plan.source, plan.target, 0][role as usize] as usize, fault).await;
                        }
                        sleep(Duration::from_micros(300)).await;
                    }
                    store.check_placement();
                    wait_up_to(300).await;
                }
            }
            clients.stop();
        };
        join(clients.run(&store), change).await;
        clients.finish(&store).await;
        store.verify().await;
    });
    clients.check_histories();
}

/// The short form gives each role and moment one kind of fault, and the full form all kinds.
fn survive_faults_of(role: Role) {
    for seed in Seeds::up_to(sized(1, 1, 12)) {
        let first = usize::try_from(seed.0).unwrap() + role as usize;
        let faults = MOMENTS.into_iter().zip(first..).map(|(moment, kind)| (role, moment, FAULTS[kind % FAULTS.len()]));
        survive(seed, faults.collect());
    }
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn moves_survive_the_loss_of_the_source_at_each_step() {
    survive_faults_of(Role::Source);
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn moves_survive_the_loss_of_the_target_at_each_step() {
    survive_faults_of(Role::Target);
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn moves_survive_the_loss_of_shard_0_at_each_step() {
    survive_faults_of(Role::Coordinator);
}

#[test]
fn without_faults_a_move_fails_no_request_and_pauses_briefly() {
    let clients = Clients::default();
    simulate(0, async {
        let store = Store::start().await;
        clients.fill(&store).await;
        platform::set_conditions(Conditions { round_trip: ms(50), fsync: ms(5), ..Conditions::default() });
        let change = async {
            for count in [3, 2, 1] {
                store.settle(count).await;
            }
            clients.stop();
        };
        join(clients.run(&store), change).await;
        assert_eq!(store.failures.get(), 0);
        assert!(store.longest_request.get() < Duration::from_secs(2), "{:?}", store.longest_request.get());
        clients.finish(&store).await;
        store.verify().await;
    });
    clients.check_histories();
}

fn set(key: &str, value: &str) -> Work {
    Work::Operation(Operation::Set { key: key.into(), value: value.into() })
}

fn get(key: &str) -> Work {
    Work::Operation(Operation::Get { key: key.into() })
}

fn refusal(result: Option<kvs_engine::Result<Outcome>>) -> String {
    let Some(Err(error)) = result else { panic!("{result:?}") };
    error.to_string()
}

// With two shards, the key `b` is on shard 0, and `a` is on shard 1.

#[test]
fn a_shard_from_an_old_backup_does_not_serve_the_slots_that_have_left_since() {
    simulate(0, async {
        let store = Store::start().await;
        store.settle(3).await;
        store.settle(1).await;
        assert_eq!(store.execute(|| set("a", "old")).await, Some(Ok(Outcome::Done)));
        assert_eq!(store.execute(|| set("b", "kept")).await, Some(Ok(Outcome::Done)));
        let backup = store.back_up(0);
        store.settle(2).await;
        assert_eq!(store.execute(|| set("a", "new")).await, Some(Ok(Outcome::Done)));

        store.cut_off(&store.shards[1].list());
        store.restore(0, Some(&backup)).await;
        sleep(ms(6_000)).await;
        assert!(refusal(store.shards[0].submit(0, get("a")).await).starts_with("CLUSTERDOWN this shard was restored"));
        platform::cut(BTreeSet::new());
        store.settle(2).await;
        assert_eq!(refusal(store.shards[0].submit(0, get("a")).await), "MOVED 15495 shard-1:4000");
        assert_eq!(store.execute(|| get("a")).await, Some(Ok(Outcome::Value(Some("new".into())))));
        assert_eq!(store.execute(|| get("b")).await, Some(Ok(Outcome::Value(Some("kept".into())))));
    });
}

#[test]
fn a_shard_that_returns_empty_serves_nothing_until_it_is_restored() {
    for (lost, key, other) in [(0, "b", "a"), (1, "a", "b")] {
        simulate(0, async {
            let store = Store::start().await;
            store.settle(2).await;
            assert_eq!(store.execute(|| set(key, "1")).await, Some(Ok(Outcome::Done)));
            let backup = store.back_up(lost);
            store.restore(lost, None).await;
            sleep(ms(10_000)).await;
            assert!(refusal(store.shards[lost].submit(0, set(key, "2")).await).starts_with("CLUSTERDOWN"));
            assert_eq!(store.shards[1 - lost].submit(0, set(other, "1")).await, Some(Ok(Outcome::Done)));
            assert!(store.status(0).problem.unwrap().contains("restore"));

            store.restore(lost, Some(&backup)).await;
            store.settle(2).await;
            assert_eq!(store.execute(|| get(key)).await, Some(Ok(Outcome::Value(Some("1".into())))));
        });
    }
}

#[test]
#[ignore = "needs much CPU time; make test-all runs it"]
fn backups_from_the_middle_of_a_move_restore_a_whole_store() {
    for moment in [Moment::Copy, Moment::Pause, Moment::Release, Moment::Accept, Moment::Purge] {
        let clients = Clients::default();
        simulate(0, async {
            let (store, mut last) = (Store::start().await, None);
            clients.fill(&store).await;
            store.want(2);
            while move_at(&store, moment, &mut last).is_none() {
                sleep(Duration::from_micros(100)).await;
            }
            let backups = [0, 1].map(|shard| store.back_up(shard));
            store.kill_all().await;
            for (shard, backup) in backups.iter().enumerate() {
                store.restore(shard, Some(backup)).await;
            }
            store.start_all().await;
            store.settle(2).await;
            clients.finish(&store).await;
            store.verify().await;
        });
    }
}

#[test]
fn a_rename_can_not_take_a_collection_out_of_a_copy() {
    simulate(0, async {
        let (store, mut last) = (Store::start().await, None);
        for _ in 0..100 {
            store.shards[0].run(0, Script::Enqueue("a".to_owned(), 1)).await.unwrap().unwrap();
        }
        store.want(2);
        while move_at(&store, Moment::Copy, &mut last).is_none() {
            sleep(Duration::from_micros(100)).await;
        }
        let renamed = store.shards[0].run(0, Script::Rename("a".to_owned(), "b".to_owned())).await;
        assert!(refusal(renamed).starts_with("CROSSSLOT"));
    });
}

#[test]
fn a_flush_and_a_move_never_overlap() {
    simulate(0, async {
        let (store, mut last) = (Store::start().await, None);
        let source = &store.shards[0];
        assert_eq!(store.execute(|| set("a", "flushed")).await, Some(Ok(Outcome::Done)));
        assert_eq!(source.run(0, flush(1)).await, number(1));

        store.want(2);
        sleep(ms(10_000)).await;
        assert_eq!(store.record(0).and_then(|record| record.step), None);
        // The second call lets the members note the end.
        for _ in 0..2 {
            sweep(source).await;
            source.compare_stores().await;
        }

        while move_at(&store, Moment::Begin, &mut last).is_none() {
            sleep(Duration::from_micros(100)).await;
        }
        assert!(refusal(source.run(0, flush(2)).await).contains("slots are moving"));
        store.settle(2).await;
        assert_eq!(store.execute(|| get("a")).await, Some(Ok(Outcome::Value(None))));
    });
}
