//! Valid histories, planted anomalies, and a comparison with a search through all serial orders.

use super::AnomalyKind::{AbortedRead, Cycle, Duplicate, IncompatibleOrder, Internal, LostAppend, UnknownElement};
use super::Operation::{Append, Read};
use super::Outcome::{Aborted, Committed, Unknown};
use super::{AnomalyKind, Element, Key, Operation, Transaction, check};
use crate::Random;

const X: Key = 0;
const Y: Key = 1;

fn read(key: Key, elements: &[Element]) -> Operation {
    Read(key, elements.to_vec())
}

/// Committed transactions that all overlap, each on its own connection.
fn concurrent(transactions: &[&[Operation]]) -> Vec<Transaction> {
    let outcome = Committed(u64::MAX);
    let numbered = transactions.iter().zip(0..);
    numbered.map(|(all, sent)| Transaction { connection: sent, sent, outcome, operations: all.to_vec() }).collect()
}

/// Like `concurrent`, but each transaction is acknowledged before the next is sent.
fn sequential(transactions: &[&[Operation]]) -> Vec<Transaction> {
    concurrent(transactions).into_iter().map(|one| Transaction { outcome: Committed(one.sent), ..one }).collect()
}

fn anomaly(history: &[Transaction]) -> Option<AnomalyKind> {
    check(history).err().map(|anomaly| anomaly.kind)
}

/// The sorted names of the edges in the printed cycle.
fn edges(history: &[Transaction]) -> Vec<String> {
    let text = check(history).unwrap_err().to_string();
    let names = text.lines().filter_map(|line| line.strip_prefix("    ")?.split(':').next());
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort();
    names
}

#[test]
fn valid_histories_pass() {
    let both = [read(X, &[1]), Append(X, 2), Append(Y, 3), read(X, &[1, 2])];
    assert_eq!(anomaly(&[]), None);
    assert_eq!(anomaly(&sequential(&[&[Append(X, 1)], &both, &[read(Y, &[3])], &[Append(Y, 4)]])), None);
    assert_eq!(anomaly(&concurrent(&[&[read(Y, &[3])], &both, &[Append(X, 1)], &[read(X, &[])]])), None);
}

#[test]
fn wrong_lists_are_found() {
    let after_appends = |last| sequential(&[&[Append(X, 1)], &[read(X, &[1])], &[Append(X, 2)], &[read(X, last)]]);
    assert_eq!(anomaly(&after_appends(&[1, 2])), None);
    assert_eq!(anomaly(&after_appends(&[2, 1])), Some(IncompatibleOrder));
    assert_eq!(anomaly(&after_appends(&[1, 2, 3])), Some(UnknownElement));
    assert_eq!(anomaly(&after_appends(&[1, 2, 2])), Some(Duplicate));
    assert_eq!(anomaly(&after_appends(&[1])), Some(LostAppend));
}

#[test]
fn a_read_of_an_aborted_append_is_found() {
    let mut history = sequential(&[&[Append(X, 1)], &[read(X, &[1])]]);
    history[0].outcome = Aborted;
    assert_eq!(anomaly(&history), Some(AbortedRead));
}

#[test]
fn contradictions_within_a_transaction_are_found() {
    assert_eq!(anomaly(&concurrent(&[&[Append(X, 1), read(X, &[])]])), Some(Internal));
    assert_eq!(anomaly(&concurrent(&[&[read(X, &[1]), Append(X, 1)]])), Some(Internal));
    assert_eq!(anomaly(&concurrent(&[&[read(X, &[]), read(X, &[1])], &[Append(X, 1)]])), Some(Internal));
    assert_eq!(anomaly(&concurrent(&[&[Append(X, 1), Append(X, 2)], &[read(X, &[2, 1])]])), Some(Internal));
}

#[test]
fn failures_of_isolation_are_cycles() {
    let both = [Append(X, 1), Append(Y, 2)];
    let dirty_write = concurrent(&[&both, &[Append(X, 3), Append(Y, 4)], &[read(X, &[1, 3]), read(Y, &[4, 2])]]);
    assert_eq!(edges(&dirty_write), ["ww", "ww"]);

    let intermediate_read = concurrent(&[&[Append(X, 1), Append(X, 2)], &[read(X, &[1])]]);
    assert_eq!(edges(&intermediate_read), ["rw", "wr"]);

    let circular_reads = concurrent(&[&[Append(X, 1), read(Y, &[2])], &[Append(Y, 2), read(X, &[1])]]);
    assert_eq!(edges(&circular_reads), ["wr", "wr"]);

    let read_skew = concurrent(&[&both, &[read(X, &[1]), read(Y, &[])]]);
    assert_eq!(edges(&read_skew), ["rw", "wr"]);

    let write_skew = concurrent(&[&[read(X, &[]), Append(Y, 1)], &[read(Y, &[]), Append(X, 2)]]);
    assert_eq!(edges(&write_skew), ["rw", "rw"]);

    let lost_update = concurrent(&[&[read(X, &[]), Append(X, 1)], &[read(X, &[]), Append(X, 2)], &[read(X, &[2])]]);
    assert_eq!(edges(&lost_update), ["rw", "ww"]);
}

#[test]
fn the_cycle_of_a_stale_read_omits_unrelated_transactions() {
    let mut operations = vec![Append(X, 1), read(X, &[1])];
    operations.extend(vec![read(Y, &[]); 10_000]);
    operations.push(read(X, &[]));
    let transactions: Vec<_> = operations.chunks(1).collect();

    assert_eq!(anomaly(&concurrent(&transactions)), None);
    assert_eq!(edges(&sequential(&transactions)), ["real time", "rw"]);
}

#[test]
fn a_pipelined_read_that_runs_after_the_next_write_is_a_cycle() {
    let mut history = concurrent(&[&[read(X, &[2])], &[Append(Y, 1)], &[read(Y, &[1]), Append(X, 2)]]);
    assert_eq!(anomaly(&history), None);

    history[1].connection = history[0].connection;
    assert_eq!(edges(&history), ["connection", "wr", "wr"]);
}

#[test]
fn an_unknown_transaction_runs_late_or_never_but_not_in_part() {
    let ending_with = |x, y| {
        let mut history = sequential(&[&[Append(X, 1), Append(Y, 2)], &[read(X, &[])], &[read(X, x)], &[read(Y, y)]]);
        history[0].outcome = Unknown;
        anomaly(&history)
    };
    assert_eq!(ending_with(&[], &[]), None);
    assert_eq!(ending_with(&[1], &[2]), None);
    assert_eq!(ending_with(&[1], &[]), Some(Cycle));
}

/// Runs an operation on the lists `X` and `Y`, and returns it with its true result.
fn apply(lists: &mut [Vec<Element>; 2], operation: &Operation) -> Operation {
    let list = &mut lists[usize::from(operation.key() == Y)];
    match *operation {
        Append(key, element) => {
            list.push(element);
            Append(key, element)
        }
        Read(key, _) => read(key, list),
    }
}

/// Five transactions on a store that sometimes reorders or drops operations.
fn random_history(random: &mut Random) -> Vec<Transaction> {
    let mut history = concurrent(&[&[][..]; 5]);
    let mut schedule = Vec::new();
    for (index, transaction) in history.iter_mut().enumerate() {
        let committed = Committed(transaction.sent + random.below(4));
        transaction.outcome = [Aborted, Unknown, Unknown].get(random.index(12)).copied().unwrap_or(committed);
        transaction.connection = random.below(4);

        let start = transaction.sent + random.below(4);
        for place in 0..=random.index(3) {
            let key = random.below(2);
            transaction.operations.push(if random.one_in(2) { Append(key, random.number()) } else { read(key, &[]) });
            if transaction.outcome == committed || random.one_in(2) {
                schedule.push((start + u64::from(random.one_in(8)), index, place));
            }
        }
    }

    schedule.sort_unstable();
    let mut lists = Default::default();
    for (_, index, place) in schedule {
        let operation = &mut history[index].operations[place];
        *operation = apply(&mut lists, operation);
    }
    history
}

/// Tries each transaction of `rest` as the next one.
fn has_serial_order(rest: &[&Transaction], lists: &[Vec<Element>; 2]) -> bool {
    let can_be_next = |next: &&Transaction| {
        let precedes = |other: &Transaction| {
            (other.connection == next.connection && other.sent < next.sent)
                || other.acknowledged().is_some_and(|time| time < next.sent)
        };
        if next.outcome == Aborted || rest.iter().any(|other| precedes(other) && other.acknowledged().is_some()) {
            return false;
        }

        let mut lists = lists.clone();
        let results: Vec<_> = next.operations.iter().map(|operation| apply(&mut lists, operation)).collect();
        let later: Vec<_> = rest.iter().copied().filter(|other| other.sent != next.sent && !precedes(other)).collect();
        (next.outcome == Unknown || results == next.operations) && has_serial_order(&later, &lists)
    };
    rest.iter().all(|transaction| transaction.acknowledged().is_none()) || rest.iter().any(can_be_next)
}

#[test]
fn the_search_for_cycles_agrees_with_trying_all_serial_orders() {
    let mut valid = 0;
    for seed in 0..5_000 {
        let history = random_history(&mut Random::new(seed));
        let is_valid = has_serial_order(&history.iter().collect::<Vec<_>>(), &Default::default());
        assert_eq!(check(&history).is_ok(), is_valid, "seed {seed}: {history:#?}");
        valid += usize::from(is_valid);
    }
    assert!((1_000..4_000).contains(&valid), "both verdicts are frequent, but {valid} histories are valid");
}
