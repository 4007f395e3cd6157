//! Searches the transactions of Redis clients for dependency cycles, with `kvs_testing::list_append`. Clients of all
//! members append unique elements through single commands, `MULTI`, `WATCH` and scripts, read them also through `KEYS` and
//! `EXISTS`, and pipeline their requests. One more client flushes keys that they read.
//!
//! These tests kill and restart leaders. `random_faults.rs` and `partitions.rs` run the same check with their faults.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod connection;
mod flushes;
mod request;
mod workload;

use std::time::Duration;

use kvs_testing::list_append::{self, AnomalyKind, Operation, Outcome, Transaction};
use kvs_testing::sized;

use crate::replication::group::{MEMBERS, Members};
use crate::replication::impairments::{Impairment, impair};
use crate::support::say;
use flushes::FIRST_FLUSH;
use workload::Workload;

/// The number of clients on each member.
const CLIENTS: usize = 10;
/// Slow fsyncs put the requests of many clients into each entry of the log.
const SLOW_DISKS: Impairment = Impairment::FsyncMs([20; MEMBERS]);
/// The time of an fsync during which the leader is killed.
const STALL_MS: u64 = 600;

/// Runs `clients` clients on each member until `faults` returns. Checks their history, and returns it.
pub(crate) fn check_during(members: &Members, clients: usize, faults: impl FnOnce(&Workload<'_>)) -> Vec<Transaction> {
    let recording = Workload::record(members, clients, faults);
    let mut history = recording.history.into_inner().unwrap();
    history.sort_by_key(|transaction| transaction.sent);

    let commits = recording.commits.into_inner().unwrap();
    let [aborted, unknown] =
        [Outcome::Aborted, Outcome::Unknown].map(|outcome| history.iter().filter(|one| one.outcome == outcome).count());
    say(&format!("{} transactions, {aborted} aborted, {unknown} unknown; committed: {commits:?}", history.len()));
    eprintln!("errors by member: {:?}", recording.errors.into_inner().unwrap());

    if let Err(anomaly) = list_append::check(&history) {
        panic!("{anomaly}");
    }
    history
}

/// Kills the leader when it most likely has writes that it has replicated but not yet acknowledged.
fn kill_during_fsync(members: &Members, leader: usize) {
    impair(members, &[Impairment::FsyncMs([STALL_MS; MEMBERS])]);
    // The second fsync holds all requests that have arrived during the first.
    std::thread::sleep(Duration::from_millis(STALL_MS * 3 / 2));
    members.take(leader).kill();
    impair(members, &[SLOW_DISKS]);
}

/// Falsifies a valid history in several ways, to show that the clients record enough for the checker.
fn assert_planted_anomalies_are_found(history: &[Transaction]) {
    let committed_append = |(index, one): (usize, &Transaction)| match (one.outcome, &one.operations[..]) {
        (Outcome::Committed(_), &[Operation::Append(key, element)]) => Some((index, key, element)),
        _ => None,
    };
    let appends = || history.iter().enumerate().filter_map(committed_append);
    let (writer, key, element) = appends().find(|(_, key, _)| *key < FIRST_FLUSH).unwrap();
    let kind_of = |planted: &[Transaction]| list_append::check(planted).unwrap_err().kind;

    let mut refused = history.to_vec();
    refused[writer].outcome = Outcome::Aborted;
    assert_eq!(kind_of(&refused), AnomalyKind::AbortedRead);

    let mut lost = history.to_vec();
    for operation in lost.iter_mut().flat_map(|transaction| &mut transaction.operations) {
        if let Operation::Read(_, elements) = operation {
            elements.retain(|other| *other != element);
        }
    }
    assert_eq!(kind_of(&lost), AnomalyKind::LostAppend);

    let mut stale = history.to_vec();
    let mut operations = stale.iter_mut().flat_map(|transaction| &mut transaction.operations);
    let final_read = operations.rfind(|operation| operation.key() == key).unwrap();
    let current = std::mem::replace(final_read, Operation::Read(key, Vec::new()));
    stale.push(Transaction { operations: vec![current], ..history.last().unwrap().clone() });
    assert_eq!(kind_of(&stale), AnomalyKind::Cycle);

    let (_, flush, _) = appends().find(|(_, key, _)| *key >= FIRST_FLUSH).unwrap();
    let mut returned = history.to_vec();
    let operations = vec![Operation::Read(flush, Vec::new())];
    returned.push(Transaction { operations, ..history.last().unwrap().clone() });
    assert_eq!(kind_of(&returned), AnomalyKind::Cycle);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn transactions_and_pipelines_form_no_cycle_while_leaders_are_killed() {
    let members = Members::start();
    members.wait_until_connected();
    impair(&members, &[SLOW_DISKS]);

    let history = check_during(&members, CLIENTS, |workload| {
        for _ in 0..sized(2, 8, 25) {
            let [leader, followers @ ..] = members.by_role();
            kill_during_fsync(&members, leader);
            workload.wait_for_clients_of(&followers);

            members.start_one(leader);
            members.wait_until_connected();
            workload.wait_for_clients_of(&[leader]);
        }
    });
    assert_planted_anomalies_are_found(&history);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn planned_restarts_of_leaders_fail_no_request_on_the_other_members() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    // Prevents unplanned elections on a busy machine, in which requests may fail.
    members.arguments = vec!["--replication-round-trip-ms", "500"];
    members.start_all();
    members.wait_until_connected();
    impair(&members, &[SLOW_DISKS]);

    check_during(&members, CLIENTS, |workload| {
        for restart in 1..=sized(2, 8, 25) {
            let [leader, followers @ ..] = members.by_role();
            let log = members.take(leader).stop();
            workload.wait_for_clients_of(&followers);

            members.start_one(leader);
            members.wait_until_connected();
            workload.wait_for_clients_of(&[leader]);

            let mut errors = std::mem::take(&mut *workload.recording.errors.lock().unwrap());
            errors.retain(|(member, _), _| *member != leader);
            assert!(errors.is_empty(), "restart {restart}, of member {leader}, caused {errors:?}; its log:\n{log}");
        }
    });
}
