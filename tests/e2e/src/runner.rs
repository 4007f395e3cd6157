//! The test runner: runs a group of tests in parallel, and reports the results. It creates a namespace for each test.
//! Afterwards it deletes the namespace, unless other tests share it, or the test failed and `KVS_E2E_KEEP` is set.
//!
//! Invariants: a failure or panic of one test does not stop the others. A failure is printed at once with its
//! diagnostics, and its cause is repeated at the end.

use std::any::Any;
use std::cell::RefCell;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::diagnosis;
use crate::failure::Failure;
use crate::namespace::Namespace;
use crate::settings::is_long;

/// The default time limit of a test: more than twice the duration of any test on the slowest known machine.
const TEST_LIMIT: Duration = Duration::from_secs(360);

/// The time limit for collecting diagnostics.
const DIAGNOSIS_LIMIT: Duration = Duration::from_secs(60);

/// The result of a test.
pub type TestResult = Result<(), Failure>;

/// A test on a real cluster.
pub struct Test {
    name: &'static str,
    /// If set, the test creates this namespace for other tests, and the namespace outlives the test. Otherwise the test
    /// gets its own namespace, which is deleted afterwards.
    shared_namespace: Option<&'static str>,
    /// The time limit.
    limit: Duration,
    /// Whether `make test-all` skips this test. `make test-long` runs it.
    is_long: bool,
    run: Box<dyn Fn(Namespace) -> LocalBoxFuture<'static, TestResult>>,
}

impl Test {
    /// Creates a test. The name states the expected behaviour.
    pub fn new<F>(name: &'static str, run: impl Fn(Namespace) -> F + 'static) -> Self
    where
        F: Future<Output = TestResult> + 'static,
    {
        let run = Box::new(move |namespace| run(namespace).boxed_local());
        Self { name, shared_namespace: None, limit: TEST_LIMIT, is_long: false, run }
    }

    /// Makes this test create a namespace that other tests need.
    #[must_use]
    pub fn creates_namespace(self, namespace: &'static str) -> Self {
        Self { shared_namespace: Some(namespace), ..self }
    }

    /// Sets the time limit.
    #[must_use]
    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Marks this test as long: `make test-all` skips it, and `make test-long` runs it.
    #[must_use]
    pub fn long(self) -> Self {
        Self { is_long: true, ..self }
    }
}

/// A failed test.
#[derive(Debug)]
pub struct Failed {
    /// The name of the test.
    pub test: &'static str,
    /// The expected and the observed behaviour.
    pub cause: String,
}

/// The results of all tests. They are printed in the format of cargo's test harness, for tools that count tests.
#[derive(Debug, Default)]
pub struct Summary {
    /// The number of successful tests.
    pub passed: usize,
    /// The failed tests with their causes.
    pub failed: Vec<Failed>,
    /// The tests that passed only on their second attempt, each with the cause of its first failure.
    pub repeated: Vec<Failed>,
    /// The number of tests that were not selected.
    pub filtered_out: usize,
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { passed, failed, repeated, filtered_out } = self;
        for Failed { test, cause } in repeated {
            writeln!(formatter, "passed at the second attempt: {test}; first attempt: {cause}")?;
        }
        for Failed { test, cause } in failed {
            writeln!(formatter, "{test}: {cause}\ntest {test} ... FAILED")?;
        }
        let verdict = if failed.is_empty() { "ok" } else { "FAILED" };
        let failed = failed.len();
        write!(
            formatter,
            "test result: {verdict}. {passed} passed; {failed} failed; 0 ignored; 0 measured; {filtered_out} filtered out"
        )
    }
}

/// Checks the filters against the groups of tests.
///
/// # Errors
/// A filter selects no test.
pub fn check_filters(groups: &[(Vec<Test>, usize)], filters: &[String]) -> Result<(), Failure> {
    let selects = |filter: &str| groups.iter().flat_map(|(tests, _)| tests).any(|test| test.name.contains(filter));
    let unmatched = filters.iter().find(|filter| !selects(filter));
    unmatched.map_or(Ok(()), |filter| Err(Failure::Setup(format!("no test matches {filter}"))))
}

/// Selects the tests whose names contain one of the filters. Without filters, a long run selects all tests, and a short
/// run selects the tests that are not marked `long`.
pub fn select(tests: Vec<Test>, filters: &[String], summary: &mut Summary) -> Vec<Test> {
    let (selected, others): (Vec<_>, Vec<_>) = tests.into_iter().partition(|test| match filters {
        [] => !test.is_long || is_long(),
        _ => filters.iter().any(|filter| test.name.contains(filter.as_str())),
    });
    summary.filtered_out += others.len();
    selected
}

/// Runs the tests, at most `parallelism` at a time. If the settings allow a second attempt, each failed test is retried
/// alone after the other tests have finished.
pub async fn run(cluster: &Rc<Cluster>, tests: Vec<Test>, parallelism: usize, summary: &mut Summary) {
    let results = stream::iter(&tests).map(|test| async move { (test, run_one(cluster, test).await) });
    let results: Vec<_> = results.buffer_unordered(parallelism).collect().await;
    for (test, result) in results {
        let Err(failed) = result else {
            summary.passed += 1;
            continue;
        };
        if !cluster.settings.second_attempt || test.shared_namespace.is_some() {
            summary.failed.push(failed);
            continue;
        }
        match run_one(cluster, test).await {
            Ok(()) => {
                summary.passed += 1;
                summary.repeated.push(failed);
            }
            Err(failed) => summary.failed.push(failed),
        }
    }
}

async fn run_one(cluster: &Rc<Cluster>, test: &Test) -> Result<(), Failed> {
    let begin = Instant::now();
    let name = test.name;
    let keep_failed = cluster.settings.keep_failed;
    let namespace = match test.shared_namespace {
        None => Namespace::unique(Rc::clone(cluster), name).await,
        Some(shared_namespace) => Namespace::create(Rc::clone(cluster), shared_namespace.to_owned()).await,
    };
    let namespace = match namespace {
        Ok(namespace) => namespace,
        Err(failure) => {
            eprintln!("FAIL          {name}: {failure}");
            return Err(Failed { test: name, cause: failure.to_string() });
        }
    };
    let result = timeout(test.limit, AssertUnwindSafe((test.run)(namespace.clone())).catch_unwind()).await;
    let cause = match result {
        Ok(Ok(Ok(()))) => None,
        Ok(Ok(Err(failure))) => Some(failure.to_string()),
        Ok(Err(panic)) => Some(panic_message(panic.as_ref())),
        Err(_elapsed) => Some(format!("the test did not finish within {} s", test.limit.as_secs())),
    };
    let seconds = begin.elapsed().as_secs_f32();
    if let Some(cause) = &cause {
        // Print everything with one write, so that the lines of parallel tests do not mix.
        let diagnosis = timeout(DIAGNOSIS_LIMIT, diagnosis::of_namespace(&namespace)).await;
        let diagnosis = diagnosis.unwrap_or_else(|_elapsed| "-- the diagnosis took too long\n".to_owned());
        eprintln!("FAIL {seconds:6.1} s  {name}: {cause}\n{diagnosis}---- end of {name}");
    } else {
        eprintln!("ok   {seconds:6.1} s  {name}");
    }
    if test.shared_namespace.is_none()
        && (cause.is_none() || !keep_failed)
        && let Err(failure) = namespace.delete().await
    {
        eprintln!("warning: {failure}");
    }
    cause.map_or(Ok(()), |cause| Err(Failed { test: name, cause }))
}

thread_local! {
    /// The location of the last panic. All tests share one thread.
    static LAST_PANIC_LOCATION: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Stores the location of a panic instead of printing it, because the runner prints it with the test's result.
pub fn capture_panic_locations() {
    std::panic::set_hook(Box::new(|panic| {
        let location =
            panic.location().map(|location| format!("{}:{}", location.file(), location.line())).unwrap_or_default();
        LAST_PANIC_LOCATION.with_borrow_mut(|last| *last = location);
    }));
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let message = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    let location = LAST_PANIC_LOCATION.with_borrow(Clone::clone);
    format!("{location}: {}", message.unwrap_or("a panic without a message"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_the_format_of_cargo_test() {
        let failed = |test, cause: &str| vec![Failed { test, cause: cause.to_owned() }];
        let summary = Summary {
            passed: 3,
            failed: failed("it_rains", "wet"),
            repeated: failed("it_is_dry", "late"),
            filtered_out: 2,
        };
        assert_eq!(
            summary.to_string(),
            "passed at the second attempt: it_is_dry; first attempt: late\nit_rains: wet\ntest it_rains ... FAILED\ntest result: FAILED. 3 passed; 1 failed; 0 ignored; 0 measured; 2 filtered out"
        );
    }
}
