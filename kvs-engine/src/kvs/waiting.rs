//! Defines `Waiting`, the requests that a round may take, oldest first. They are grouped in
//! [runs](crate::interface::run), each with one completion. A lone request is a run of one.
//!
//! Invariant: a round may end within a run. The rest of that run then stays first, and keeps its place in the queue.

use std::collections::VecDeque;

use crate::error::{Error, Result};
use crate::execution::round::{Ran, Work};
use crate::execution::run::Run;
use crate::interface::completion::Completion;
use crate::interface::operation::Outcome;
use crate::log::commit::run_callback;

pub(super) struct Waiting {
    pub(super) runs: VecDeque<Run>,
    /// Whether some requests of the first run have left.
    pub(super) is_first_cut: bool,
}

impl Waiting {
    pub(super) fn new(runs: VecDeque<Run>) -> Self {
        Self { runs, is_first_cut: false }
    }

    pub(super) fn works(&self) -> impl Iterator<Item = &Work> {
        self.runs.iter().flat_map(|run| &run.works)
    }

    /// Reports the sizes of the results of the first requests. Only a lone request can have a long one.
    pub(super) fn charge(&self, mut ran: &[Ran]) {
        for run in &self.runs {
            let Some((own, later)) = ran.split_at_checked(run.works.len()) else { return };
            if let [lone] = own {
                run.completion.charge(&lone.result);
            }
            ran = later;
        }
    }

    /// Reports that the results of the first `count` requests were dropped.
    pub(super) fn refund(&self, count: usize) {
        let completions = self.runs.iter().flat_map(|run| run.works.iter().map(|_| &run.completion));
        completions.take(count).for_each(Completion::refund);
    }

    /// Removes the requests that have run. Returns one completion and its result that stand for all of them.
    pub(super) fn answer(&mut self, mut ran: Vec<Ran>) -> (Completion, Result<Outcome>) {
        debug_assert!(ran.len() <= self.works().count(), "there are no more results than waiting requests");
        if ran.len() == 1 {
            return (self.pop_one(), ran.remove(0).result);
        }

        let mut results = ran.into_iter().map(|ran| ran.result);
        let mut answers = Vec::with_capacity(self.runs.len());
        while results.len() > 0 {
            let (count, completion) = self.pop(results.len());
            let result = match count {
                1 => results.next().expect("a result is left"),
                _ => Ok(Outcome::All(results.by_ref().take(count).collect())),
            };
            answers.push((completion, result));
        }

        let answer = move |committed: Result<Outcome>| {
            for (completion, result) in answers {
                run_callback(|| completion.complete(committed.clone().and(result)));
            }
        };
        (Completion::call(answer), Ok(Outcome::Done))
    }

    pub(super) fn fail_all(&mut self, error: &Error) {
        self.runs.drain(..).for_each(|run| run.completion.complete(Err(error.clone())));
    }

    /// Removes the first request.
    pub(super) fn pop_one(&mut self) -> Completion {
        self.pop(1).1
    }

    /// Removes up to `max` requests of the first run. Returns their number and their completion.
    fn pop(&mut self, max: usize) -> (usize, Completion) {
        let Run { mut works, completion, start } = self.runs.pop_front().expect("a request waits");
        self.is_first_cut = works.len() > max;
        if !self.is_first_cut {
            return (works.len(), completion);
        }

        drop(works.drain(..max));
        let [of_removed, completion] = completion.cut([max, works.len()]);
        self.runs.push_front(Run { works, completion, start });
        (max, of_removed)
    }
}
