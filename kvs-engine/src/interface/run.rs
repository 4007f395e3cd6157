//! Lets the requests of a *run* share one [`Completion`]. A run is a sequence of writes of one connection. It is no
//! transaction: each request keeps its own result.
//!
//! Invariant: the shared completion ends when all requests have ended. Its result is [`Outcome::All`], with the result
//! of each request, or else the one result that they all have.

use crate::error::Result;
use crate::interface::completion::{Complete, Completion};
use crate::interface::lanes::Lane;
use crate::interface::operation::Outcome;
use crate::system::sync::{Arc, Lock as _, Mutex};

/// The result of each request, given the result of a run of `count` requests.
#[must_use]
pub fn results_of_run(result: Result<Outcome>, count: usize) -> Vec<Result<Outcome>> {
    let results = match result {
        Ok(Outcome::All(results)) if count > 1 => results,
        result => vec![result; count],
    };
    debug_assert_eq!(results.len(), count, "each request has one result");
    results
}

impl Completion {
    /// Divides the completion of a run of `count` requests into one for each.
    pub fn divide(self, count: usize) -> Vec<Self> {
        if count == 1 {
            return vec![self];
        }
        let parts: Arc<dyn Complete> = Arc::new(Parts { whole: Some(self), count, results: Mutex::default() });
        (0..count as u64).map(|place| Self::new(Arc::clone(&parts), place)).collect()
    }

    /// Divides the completion of a run into those of two shorter runs, which have these lengths.
    pub(crate) fn cut(self, lengths: [usize; 2]) -> [Self; 2] {
        let join = move |both| {
            let halves = results_of_run(both, 2).into_iter().zip(lengths);
            let results = halves.flat_map(|(result, length)| results_of_run(result, length));
            self.complete(Ok(Outcome::All(results.collect())));
        };
        Self::call(join).divide(2).try_into().expect("there are two parts")
    }
}

/// The completions of the parts own this, so it is dropped after the last one.
struct Parts {
    /// Only `drop` takes it.
    whole: Option<Completion>,
    count: usize,
    /// Empty while all results are [`Outcome::Done`], as those of sets are.
    results: Mutex<Vec<Result<Outcome>>>,
}

impl Complete for Parts {
    fn complete(&self, place: u64, result: Result<Outcome>) {
        if !matches!(result, Ok(Outcome::Done)) {
            let mut results = self.results.locked();
            results.resize(self.count, Ok(Outcome::Done));
            results[usize::try_from(place).expect("the place is below the count")] = result;
        }
    }

    fn lane(&self) -> Option<&Lane> {
        self.whole.as_ref()?.lane()
    }

    fn has_memory(&self) -> bool {
        self.whole.as_ref().is_none_or(Completion::has_memory)
    }
}

impl Drop for Parts {
    fn drop(&mut self) {
        let results = std::mem::take(&mut *self.results.locked());
        if let Some(whole) = self.whole.take() {
            whole.complete(Ok(if results.is_empty() { Outcome::Done } else { Outcome::All(results) }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    #[test]
    fn a_run_ends_after_its_last_request_and_keeps_each_failure() {
        let (whole, ended) = Completion::awaited();
        let mut parts = whole.divide(3);
        parts.pop().unwrap().complete(Err(Error::OutcomeUnknown));
        parts.remove(0).complete(Ok(Outcome::Done));
        assert!(!ended.has_result());

        drop(parts);
        let results = vec![Ok(Outcome::Done), Err(Error::Closed), Err(Error::OutcomeUnknown)];
        assert_eq!(ended.wait(), Ok(Outcome::All(results)));
    }

    #[test]
    fn a_run_that_was_cut_twice_has_one_result_for_each_request() {
        let (whole, ended) = Completion::awaited();
        let [first, rest] = whole.cut([1, 4]);
        let [second, third] = rest.cut([2, 2]);
        // The error of a Redis command has this form too.
        let nested = Ok(Outcome::All(vec![Ok(Outcome::Number(1))]));

        third.complete(Err(Error::NoSpace));
        second.complete(Ok(Outcome::All(vec![Ok(Outcome::Number(2)), Ok(Outcome::Number(3))])));
        assert!(!ended.has_result());
        first.complete(nested.clone());

        let results =
            [nested, Ok(Outcome::Number(2)), Ok(Outcome::Number(3)), Err(Error::NoSpace), Err(Error::NoSpace)];
        assert_eq!(ended.wait(), Ok(Outcome::All(results.into())));
    }
}
