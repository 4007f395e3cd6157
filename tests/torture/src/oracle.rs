//! `Oracle`: determines from a workload's reports which values each key may have after a crash.
//!
//! Invariants:
//! - A key has the value of an operation that no acknowledged operation has replaced.
//! - An operation replaces all operations that were acknowledged before it began. Of two overlapping operations, either
//!   may be the last.
//! - An unacknowledged operation may or may not have taken effect.
//! - A value that was read, or found after opening, counts as acknowledged, because it must not disappear.
//! - A batch takes effect completely or not at all.

use std::collections::{HashMap, HashSet};

use crate::report::{Change, Report, value_of};

/// The possible effect of an operation on one key.
#[derive(Debug, Clone)]
struct Entry {
    /// The run and the number of the operation; `None` for a value that was found after opening.
    operation: Option<(u64, u64)>,
    value: Option<String>,
    began: u64,
    acknowledged: Option<u64>,
}

/// The allowed states of all keys, derived from the reports of all workloads.
#[derive(Debug, Clone)]
pub struct Oracle {
    /// A logical clock that ticks once per report. It timestamps the start and acknowledgement of each operation.
    clock: u64,
    run: u64,
    keys: Vec<Vec<Entry>>,
    /// For each key, the value that the workload reported after it last opened the store.
    found: Vec<Option<Option<String>>>,
    /// The batches that began after the workload last reported all values, by run and operation number. Each has its
    /// start time and its changes.
    batches: HashMap<(u64, u64), (u64, Vec<Change>)>,
    /// For each unacknowledged operation, the keys that it changes.
    in_progress: HashMap<(u64, u64), Vec<usize>>,
    /// The key, run and operation number of every set that was not refused.
    written: HashSet<(usize, u64, u64)>,
    /// The number of acknowledged writes in all runs.
    pub acknowledged: u64,
}

impl Oracle {
    /// The oracle for a new directory.
    #[must_use]
    pub fn new(keys: usize) -> Self {
        let missing = Entry { operation: None, value: None, began: 0, acknowledged: Some(0) };
        Self {
            clock: 0,
            run: 0,
            keys: vec![vec![missing]; keys],
            found: vec![None; keys],
            batches: HashMap::new(),
            in_progress: HashMap::new(),
            written: HashSet::new(),
            acknowledged: 0,
        }
    }

    /// Starts a new run. Call this before passing the run's reports to the oracle.
    pub fn begin(&mut self, run: u64) {
        self.run = run;
        self.found.fill(None);
    }

    /// Processes one report.
    ///
    /// # Errors
    /// If a value was lost, reappeared, or was never written.
    pub fn check_report(&mut self, report: &Report) -> Result<(), String> {
        self.clock += 1;
        match report {
            Report::Value(key, value) => self.check_found(*key, value),
            // If the store is reopened within a run, all values are reported again.
            Report::Dumped => self.finish_dump(),
            Report::Intent(number, changes) => {
                self.begin_operation(*number, changes);
                Ok(())
            }
            Report::Done(number) => {
                self.acknowledged += 1;
                self.acknowledge((self.run, *number));
                Ok(())
            }
            Report::Refused(number, _) => {
                let operation = (self.run, *number);
                for key in self.in_progress.remove(&operation).unwrap_or_default() {
                    self.keys[key].retain(|entry| entry.operation != Some(operation));
                    self.written.remove(&(key, self.run, *number));
                }
                self.batches.remove(&operation);
                Ok(())
            }
            Report::Read(key, value) => self.check_read(*key, value),
            Report::Failed(..) | Report::Opened(_) | Report::Phase(_) | Report::Trouble(_) | Report::End(_) => Ok(()),
        }
    }

    fn begin_operation(&mut self, number: u64, changes: &[Change]) {
        let operation = (self.run, number);
        for change in changes {
            let value = matches!(change, Change::Set(_)).then(|| value_of(self.run, number));
            self.written.extend(value.is_some().then_some((change.key(), self.run, number)));
            self.keys[change.key()].push(Entry {
                operation: Some(operation),
                value,
                began: self.clock,
                acknowledged: None,
            });
        }
        self.in_progress.insert(operation, changes.iter().map(|change| change.key()).collect());
        if changes.len() > 1 {
            self.batches.insert(operation, (self.clock, changes.to_vec()));
        }
    }

    fn acknowledge(&mut self, operation: (u64, u64)) {
        let clock = self.clock;
        for key in self.in_progress.remove(&operation).unwrap_or_default() {
            let entries = self.keys[key].iter_mut().filter(|entry| entry.operation == Some(operation));
            entries.for_each(|entry| entry.acknowledged = entry.acknowledged.or(Some(clock)));
            self.forget_replaced(key);
        }
    }

    /// Drops replaced operations, so that checking a key with many writes stays fast.
    fn forget_replaced(&mut self, key: usize) {
        let latest = self.keys[key].iter().filter(|entry| entry.acknowledged.is_some()).map(|entry| entry.began).max();
        let latest = latest.unwrap_or(0);
        self.keys[key].retain(|entry| entry.acknowledged.is_none_or(|at| at >= latest));
    }

    /// Checks the result of a read, and marks the value as acknowledged.
    fn check_read(&mut self, key: usize, value: &str) -> Result<(), String> {
        let clock = self.clock;
        let found = self.keys[key].iter_mut().find(|entry| entry.value.as_deref() == Some(value));
        if let Some(entry) = found {
            entry.acknowledged = entry.acknowledged.or(Some(clock));
            self.forget_replaced(key);
            return Ok(());
        }
        // A concurrent write may have replaced the value before the read was reported. So accept any value that was
        // written to this key.
        let was_written = |run, number| self.written.contains(&(key, run, number)) && value_of(run, number) == value;
        let mut parts = value.splitn(3, '.').map(str::parse::<u64>);
        match (parts.next(), parts.next()) {
            (Some(Ok(run)), Some(Ok(number))) if was_written(run, number) => Ok(()),
            _ => Err(format!("key {key} was read as {value:?}, which was never written to this key")),
        }
    }

    /// Checks a value that was found after opening.
    fn check_found(&mut self, key: usize, value: &Option<String>) -> Result<(), String> {
        self.found[key] = Some(value.clone());
        if self.keys[key].iter().any(|entry| entry.value == *value && !self.is_replaced(key, entry)) {
            return Ok(());
        }
        Err(format!("key {key} is {value:?}; it may be: {}", self.allowed(key)))
    }

    fn is_replaced(&self, key: usize, entry: &Entry) -> bool {
        let Some(acknowledged) = entry.acknowledged else { return false };
        self.keys[key].iter().any(|other| other.acknowledged.is_some() && other.began > acknowledged)
    }

    fn allowed(&self, key: usize) -> String {
        let allowed = self.keys[key].iter().filter(|entry| !self.is_replaced(key, entry));
        let words: Vec<String> = allowed
            .map(|entry| {
                let how = if entry.acknowledged.is_some() { "acknowledged" } else { "in progress" };
                format!("{:?} ({how})", entry.value.as_deref().map(|value| &value[..value.len().min(24)]))
            })
            .collect();
        words.join(", ")
    }

    /// Runs after the workload has reported the values of all keys. Checks that batches are atomic, and adopts the
    /// values as the new state.
    fn finish_dump(&mut self) -> Result<(), String> {
        for (operation, (began, changes)) in &self.batches {
            let value = value_of(operation.0, operation.1);
            let is_applied =
                changes.iter().any(|change| self.found[change.key()].as_ref() == Some(&Some(value.clone())));
            if !is_applied {
                continue;
            }
            for change in changes {
                let key = change.key();
                let found = self.found[key].as_ref().ok_or_else(|| format!("key {key} was not reported"))?;
                let wanted = matches!(change, Change::Set(_)).then(|| value.clone());
                let later = |entry: &Entry| entry.acknowledged.is_none_or(|at| at >= *began) && entry.value == *found;
                if *found != wanted && !self.keys[key].iter().any(later) {
                    return Err(format!(
                        "key {key} is {found:?}: batch {operation:?} was applied to other keys, but not to this one"
                    ));
                }
            }
        }
        for (key, found) in self.found.iter_mut().enumerate() {
            let value = found.take().ok_or_else(|| format!("key {key} was not reported"))?;
            self.keys[key] = vec![Entry { operation: None, value, began: 0, acknowledged: Some(0) }];
        }
        self.batches.clear();
        self.in_progress.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]
    use super::*;

    /// Passes reports, separated by `;`, to a new oracle. `=n` stands for the value of operation n in the first run.
    fn replay(lines: &str) -> Result<(), String> {
        let mut oracle = Oracle::new(2);
        oracle.begin(1);
        for line in lines.split(';') {
            let line = match line.trim().split_once('=') {
                Some((before, number)) => format!("{before}{}", value_of(1, number.parse().unwrap())),
                None => line.trim().to_owned(),
            };
            let report = Report::parse(&line).unwrap_or_else(|| panic!("{line}"));
            oracle.check_report(&report)?;
        }
        Ok(())
    }

    #[test]
    fn acknowledged_write_must_survive() {
        replay("intent 1 s0; done 1; value 0 =1").unwrap();
        replay("intent 1 s0; done 1; value 0 -").unwrap_err();
        replay("intent 1 s0; done 1; intent 2 s0; done 2; value 0 =1").unwrap_err();
    }

    #[test]
    fn unacknowledged_write_may_survive() {
        replay("intent 1 s0; value 0 =1").unwrap();
        replay("intent 1 s0; value 0 -").unwrap();
        replay("intent 1 s0; done 1; intent 2 s0; value 0 =1").unwrap();
        replay("intent 1 s0; refused 1 no-space; value 0 =1").unwrap_err();
        replay("intent 1 s0; value 0 =7").unwrap_err();
    }

    #[test]
    fn removed_key_must_not_reappear() {
        replay("intent 1 s0; done 1; intent 2 r0; done 2; value 0 -").unwrap();
        replay("intent 1 s0; done 1; intent 2 r0; done 2; value 0 =1").unwrap_err();
        replay("intent 1 s0; done 1; intent 2 r0; value 0 =1").unwrap();
    }

    #[test]
    fn either_of_two_overlapping_writes_may_win() {
        for last in ["=1", "=2"] {
            replay(&format!("intent 1 s0; intent 2 s0; done 2; done 1; value 0 {last}")).unwrap();
        }
        replay("intent 1 s0; intent 2 s0; done 2; done 1; intent 3 s0; done 3; value 0 =2").unwrap_err();
    }

    #[test]
    fn value_that_was_read_must_survive() {
        replay("intent 1 s0; read 0 =1; value 0 -").unwrap_err();
        replay("intent 1 s0; read 0 =1; value 0 =1").unwrap();
        replay("intent 1 s0; value 0 =1; value 1 -; dumped; value 0 -").unwrap_err();
        replay("read 0 nonsense").unwrap_err();
    }

    #[test]
    fn read_must_return_a_value_that_was_written_to_its_key() {
        replay("intent 1 s0; done 1; intent 2 s0; done 2; read 0 =1").unwrap();
        replay("intent 1 s0; done 1; read 1 =1").unwrap_err();
        replay("intent 1 s0; refused 1 no-space; read 0 =1").unwrap_err();
    }

    #[test]
    fn batch_must_be_atomic() {
        let begin = "intent 1 s0; done 1; intent 2 s1; done 2; intent 3 s0 s1;";
        replay(&format!("{begin} value 0 =3; value 1 =3; dumped")).unwrap();
        replay(&format!("{begin} value 0 =1; value 1 =2; dumped")).unwrap();
        replay(&format!("{begin} value 0 =3; value 1 =2; dumped")).unwrap_err();
        replay(&format!("{begin} intent 4 s1; value 0 =3; value 1 =4; dumped")).unwrap();
    }
}
