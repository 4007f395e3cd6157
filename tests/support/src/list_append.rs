//! Checks that transactions over several keys are strictly serializable, and keep the order of their connections.
//!
//! This is the list-append method of Elle (Kingsbury and Alvaro, 2020). Each key holds a list, and each write appends a
//! unique element. The longest read of a key therefore shows the order of its writes, and each other read shows its
//! place among them. These orders, real time and the order of each connection form a graph, which must have no cycle.
//!
//! Invariant: a valid history always passes. A transaction with an unknown outcome counts only if a read contains one
//! of its elements, and it may have taken effect at any time after it was sent.

mod graph;
#[cfg(test)]
mod tests;
mod transaction;

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use graph::{Dependency, Graph};
pub use transaction::{Element, Key, Operation, Outcome, Transaction};

/// The ways in which a history can be wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnomalyKind {
    /// Neither of two reads of a key is a prefix of the other.
    IncompatibleOrder,
    /// A read contains an element that was never appended to its key.
    UnknownElement,
    /// A read contains an element of an aborted transaction.
    AbortedRead,
    /// A read contains an element twice.
    Duplicate,
    /// No read contains an acknowledged element, although one began after the acknowledgement.
    LostAppend,
    /// The operations of one transaction contradict each other.
    Internal,
    /// No serial order satisfies all dependencies.
    Cycle,
}

/// The proof that a history is wrong.
#[derive(Debug)]
pub struct Anomaly {
    pub kind: AnomalyKind,
    /// The transactions that show the anomaly, one on each line.
    pub evidence: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} {}", self.kind, self.evidence)
    }
}

/// Returns the first anomaly of a history, which is sorted by [`Transaction::sent`]. To show all lost appends, the
/// history must end with a read of each key.
pub fn check(history: &[Transaction]) -> Result<(), Anomaly> {
    assert!(history.is_sorted_by_key(|transaction| transaction.sent), "the history is sorted");
    let mut has_run: Vec<bool> = history.iter().map(|transaction| transaction.acknowledged().is_some()).collect();

    let lists = lists_of(history);
    for list in lists.values() {
        list.check_prefixes()?;
        list.check_elements()?;
        list.check_losses()?;
        list.check_reads_within_transactions()?;
        list.check_appends_within_transactions()?;
        for element in list.order {
            has_run[list.writers[element]] = true;
        }
    }

    let mut graph = Graph::with_real_time(history);
    add_connection_order(&mut graph, history, &has_run);
    for list in lists.values() {
        list.add_dependencies(&mut graph, &has_run);
    }

    let Some(cycle) = graph.short_cycle() else { return Ok(()) };
    let lines: Vec<String> = cycle.iter().map(|(index, why)| format!("{}\n    {why}", history[*index])).collect();
    let evidence = format!("of {} transactions\n{}\nthe first one", cycle.len(), lines.join("\n"));
    Err(Anomaly { kind: AnomalyKind::Cycle, evidence })
}

fn lists_of(history: &[Transaction]) -> BTreeMap<Key, List<'_>> {
    let mut lists = BTreeMap::new();
    for (index, transaction) in history.iter().enumerate() {
        for operation in &transaction.operations {
            let key = operation.key();
            lists.entry(key).or_insert_with(|| List { history, key, ..List::default() }).add(index, operation);
        }
    }
    lists
}

fn add_connection_order(graph: &mut Graph, history: &[Transaction], has_run: &[bool]) {
    let mut latest = HashMap::new();
    for index in (0..history.len()).filter(|index| has_run[*index]) {
        if let Some(previous) = latest.insert(history[index].connection, index) {
            graph.add(previous, index, Dependency::Connection);
        }
    }
}

/// The operations on one key. It refers to transactions by their indexes in `history`.
#[derive(Default)]
struct List<'a> {
    history: &'a [Transaction],
    key: Key,
    writers: BTreeMap<Element, usize>,
    /// The reads of committed transactions, in the order of the history.
    reads: Vec<(usize, &'a [Element])>,
    /// The longest read.
    order: &'a [Element],
    /// The transaction that read `order`.
    witness: usize,
}

impl<'a> List<'a> {
    fn add(&mut self, index: usize, operation: &'a Operation) {
        match operation {
            Operation::Append(_, element) => {
                assert!(self.writers.insert(*element, index).is_none(), "the test appends {element} only once");
            }
            Operation::Read(..) if self.history[index].acknowledged().is_none() => {}
            Operation::Read(_, elements) => {
                self.reads.push((index, elements));
                if elements.len() > self.order.len() {
                    self.order = elements;
                    self.witness = index;
                }
            }
        }
    }

    fn anomaly(&self, kind: AnomalyKind, indexes: &[usize]) -> Anomaly {
        let lines: Vec<String> = indexes.iter().map(|index| self.history[*index].to_string()).collect();
        Anomaly { kind, evidence: format!("in k{}\n{}", self.key, lines.join("\n")) }
    }

    /// The writers of the elements that no read contains.
    fn unread_writers(&self) -> impl Iterator<Item = usize> {
        self.writers.iter().filter(|(element, _)| !self.order.contains(element)).map(|(_, writer)| *writer)
    }

    fn check_prefixes(&self) -> Result<(), Anomaly> {
        match self.reads.iter().find(|(_, elements)| !self.order.starts_with(elements)) {
            Some((reader, _)) => Err(self.anomaly(AnomalyKind::IncompatibleOrder, &[*reader, self.witness])),
            None => Ok(()),
        }
    }

    fn check_elements(&self) -> Result<(), Anomaly> {
        for (place, element) in self.order.iter().enumerate() {
            let Some(&writer) = self.writers.get(element) else {
                return Err(self.anomaly(AnomalyKind::UnknownElement, &[self.witness]));
            };
            if self.history[writer].outcome == Outcome::Aborted {
                return Err(self.anomaly(AnomalyKind::AbortedRead, &[writer, self.witness]));
            }
            if self.order[..place].contains(element) {
                return Err(self.anomaly(AnomalyKind::Duplicate, &[writer, self.witness]));
            }
        }
        Ok(())
    }

    fn check_losses(&self) -> Result<(), Anomaly> {
        let Some(&(last_reader, _)) = self.reads.last() else { return Ok(()) };
        for writer in self.unread_writers() {
            if self.history[writer].acknowledged().is_some_and(|time| time < self.history[last_reader].sent) {
                return Err(self.anomaly(AnomalyKind::LostAppend, &[writer, last_reader]));
            }
        }
        Ok(())
    }

    fn check_reads_within_transactions(&self) -> Result<(), Anomaly> {
        match self.reads.iter().find(|(reader, _)| !self.history[*reader].has_consistent_reads(self.key)) {
            Some((reader, _)) => Err(self.anomaly(AnomalyKind::Internal, &[*reader])),
            None => Ok(()),
        }
    }

    /// Each element must follow the earlier elements of its transaction.
    fn check_appends_within_transactions(&self) -> Result<(), Anomaly> {
        for (place, element) in self.order.iter().enumerate() {
            let writer = self.writers[element];
            let mut earlier = self.history[writer].appends(self.key).take_while(|own| own != element);
            if !earlier.all(|own| self.order[..place].contains(&own)) {
                return Err(self.anomaly(AnomalyKind::Internal, &[writer, self.witness]));
            }
        }
        Ok(())
    }

    fn add_dependencies(&self, graph: &mut Graph, has_run: &[bool]) {
        let writers: Vec<usize> = self.order.iter().map(|element| self.writers[element]).collect();
        // These appends follow the longest read, in an unknown order.
        let unread: Vec<usize> = self.unread_writers().filter(|writer| has_run[*writer]).collect();
        let writers_after = |length: usize| writers.get(length..=length).unwrap_or(&unread);

        for (place, writer) in writers.iter().enumerate() {
            for next in writers_after(place + 1) {
                graph.add(*writer, *next, Dependency::WriteWrite(self.key));
            }
        }

        for (reader, elements) in &self.reads {
            if let Some(last) = elements.last() {
                graph.add(self.writers[last], *reader, Dependency::WriteRead(self.key));
            }
            for next in writers_after(elements.len()) {
                graph.add(*reader, *next, Dependency::ReadWrite(self.key));
            }
        }
    }
}
