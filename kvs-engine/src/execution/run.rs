//! Defines `Run`, in which requests reach an engine. A lone request is a run of one, and needs no allocation.

use smallvec::SmallVec;

use crate::execution::round::Work;
use crate::interface::completion::Completion;
use crate::interface::operation::Operation;

/// Consecutive requests of one connection. A run is no transaction: each request is atomic, and has its own result.
pub struct Run {
    pub(crate) works: SmallVec<Work, 1>,
    /// For several requests, it gets [all results](crate::results_of_run).
    pub(crate) completion: Completion,
    pub(crate) start: Start,
}

/// When the requests of a run begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// At once, in order with the other requests of this thread.
    Now,
    /// They may wait for the next round, which the requests of many connections share.
    InRound,
    /// Like `InRound`. The reply may be large, so the request also waits while other replies hold too much memory.
    InRoundWithMemory,
}

impl Run {
    /// One request.
    #[inline]
    #[must_use]
    pub fn new(work: Work, completion: Completion, start: Start) -> Self {
        Self { works: SmallVec::from([work]), completion, start }
    }

    /// One request that does not wait for others.
    #[inline]
    #[must_use]
    pub fn now(work: Work, completion: Completion) -> Self {
        Self::new(work, completion, Start::Now)
    }

    /// Writes whose replies are short.
    #[must_use]
    pub fn of_writes(works: Vec<Work>, completion: Completion) -> Self {
        debug_assert!(!works.is_empty(), "a run has a request");
        Self { works: works.into(), completion, start: Start::InRound }
    }

    /// Whether the run is one get that reads at once, and so needs no commit.
    #[inline]
    #[must_use]
    pub fn is_lone_get(&self) -> bool {
        self.start == Start::Now && matches!(self.works[..], [Work::Operation(Operation::Get { .. })])
    }

    /// Passes each request to `begin`, with a completion of its own.
    #[inline]
    pub fn for_each(self, mut begin: impl FnMut(Work, Completion)) {
        let Self { mut works, completion, .. } = self;
        if works.len() == 1 {
            return begin(works.pop().expect("the run has a request"), completion);
        }
        let completions = completion.divide(works.len());
        works.into_iter().zip(completions).for_each(|(work, completion)| begin(work, completion));
    }
}
