//! `Graph`: the dependencies between transactions, and the search for a short cycle.
//!
//! With `n` transactions, node `i` is a transaction, and node `n + i` is the moment at which it was sent. The moments
//! form a chain, so real time needs three edges for each transaction instead of one for each pair.

use std::collections::VecDeque;
use std::fmt;

use super::transaction::{Key, Transaction};

/// The reason why one transaction must precede another.
#[derive(Debug, Clone, Copy)]
pub(super) enum Dependency {
    WriteWrite(Key),
    WriteRead(Key),
    ReadWrite(Key),
    RealTime,
    Connection,
}

impl fmt::Display for Dependency {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WriteWrite(key) => write!(out, "ww: appended to k{key} before"),
            Self::WriteRead(key) => write!(out, "wr: its append to k{key} was read by"),
            Self::ReadWrite(key) => write!(out, "rw: read k{key} without the append of"),
            Self::RealTime => write!(out, "real time: was acknowledged before the start of"),
            Self::Connection => write!(out, "connection: was sent before"),
        }
    }
}

/// Transactions, each with the reason why it precedes the next. The last one precedes the first.
type Cycle = Vec<(usize, Dependency)>;

pub(super) struct Graph {
    transactions: usize,
    successors: Vec<Vec<(usize, Dependency)>>,
}

impl Graph {
    pub(super) fn with_real_time(history: &[Transaction]) -> Self {
        let transactions = history.len();
        // One more moment stands for the end of the history.
        let mut graph = Self { transactions, successors: vec![Vec::new(); 2 * transactions + 1] };
        for (index, transaction) in history.iter().enumerate() {
            let moment = transactions + index;
            graph.add(moment, index, Dependency::RealTime);
            graph.add(moment, moment + 1, Dependency::RealTime);
            if let Some(time) = transaction.acknowledged() {
                let next = history.partition_point(|other| other.sent <= time);
                graph.add(index, transactions + next, Dependency::RealTime);
            }
        }
        graph
    }

    pub(super) fn add(&mut self, from: usize, to: usize, dependency: Dependency) {
        if from != to {
            self.successors[from].push((to, dependency));
        }
    }

    /// Finds any cycle, and returns the shortest cycle through one of its transactions.
    pub(super) fn short_cycle(&self) -> Option<Cycle> {
        let cycle = self.shortest_cycle_through(self.node_on_cycle()?);
        cycle.iter().map(|(node, _)| self.shortest_cycle_through(*node)).min_by_key(Vec::len)
    }

    /// A depth-first search. It has its own stack, because a path can be as long as the history.
    fn node_on_cycle(&self) -> Option<usize> {
        let mut unvisited: Vec<_> = self.successors.iter().map(|edges| edges.iter()).collect();
        let mut is_on_path = vec![false; self.successors.len()];
        // The first moment reaches all nodes.
        let mut path = vec![self.transactions];

        while let Some(&node) = path.last() {
            is_on_path[node] = true;
            match unvisited[node].next() {
                Some(&(next, _)) if is_on_path[next] => return Some(next),
                Some(&(next, _)) => path.push(next),
                None => {
                    is_on_path[node] = false;
                    path.pop();
                }
            }
        }
        None
    }

    /// A breadth-first search, in which moments add no length.
    fn shortest_cycle_through(&self, start: usize) -> Cycle {
        let mut reached_from = vec![None; self.successors.len()];
        let mut queue = VecDeque::from([start]);
        while reached_from[start].is_none() {
            let node = queue.pop_front().expect("the start is on a cycle");
            for &(next, dependency) in &self.successors[node] {
                if reached_from[next].is_none() {
                    reached_from[next] = Some((node, dependency));
                    if next < self.transactions { queue.push_back(next) } else { queue.push_front(next) }
                }
            }
        }

        let last = reached_from[start].take();
        let backwards = std::iter::successors(last, |(node, _)| reached_from[*node]);
        let mut cycle: Cycle = backwards.filter(|(node, _)| *node < self.transactions).collect();
        cycle.reverse();
        cycle
    }
}
