//! Fault-injection tests of the operator with a real API server: kills at any call, faulty responses, suspended
//! processes, conflicting changes, and idle periods without any change.
//!
//! `make test` runs the short versions, `make torture-operator` the long ones (`KVS_TORTURE=full`), and `make scale`
//! the scale test (`KVS_TORTURE=scale`). To run tests manually, pass a part of their names:
//!
//! ```text
//! KVS_E2E_STATE=.cluster/test KVS_E2E_TOOLS=~/.cache/aryavarth-kvs/tools nsenter --net=/run/netns/kvs-test \
//!   cargo test -p kvs-e2e --features cluster --test faults -- crash
//! ```
//!
//! The operator is a local process that manages one namespace, behind a proxy if faults are needed. Most tests only check
//! the operator's writes, so no pods run there. `nsenter` lets the operator reach the pods of the other tests.
//!
//! Invariants: no other operator is running at the same time. After any fault, a store reaches the same state as
//! without it.

mod beside;
mod crash;
mod fuzzed;
mod ground;
mod handover;
mod hostile;
mod lifetime;
mod members;
mod mending;
mod scale;
mod silence;
mod upgrade;

use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use kvs_e2e::cluster::{Cluster, Helm, OPERATOR_NAMESPACE};
use kvs_e2e::namespace::Namespace;
use kvs_e2e::runner::{self, Story, Summary};
use kvs_e2e::{Failure, Settings};

/// The maximum number of parallel tests. More would slow each test down without a shorter total duration.
const SIDE_BY_SIDE: usize = 4;
/// The time limit of a test in the long version, which has hundreds of runs. Each wait has its own time limit.
const TORTURE_LIMIT: Duration = Duration::from_secs(6 * 3600);

/// The tests that run in parallel. The longest come first, so that none runs alone at the end.
fn stories() -> Vec<Story> {
    if is_scale() {
        return vec![
            Story::new("a_thousand_stores_cost_one_operator_little", scale::thousand_stores).within(TORTURE_LIMIT),
        ];
    }
    let mut stories = vec![
        Story::new("stores_that_are_well_cost_no_write", silence::nothing_is_written),
        Story::new("an_operator_that_ends_dies_or_stops_is_followed_and_never_are_there_two", handover::handed_over),
        Story::new("an_operator_cut_off_from_its_lease_stops_before_it_is_followed", handover::cut_off),
        Story::new("a_hostile_api_server_changes_nothing_in_the_end", hostile::converges),
        Story::new("an_operator_that_dies_after_each_write_ends_where_it_would_have", crash::after_each_write),
        Story::new(
            "an_operator_that_dies_among_secrets_and_backups_ends_where_it_would_have",
            crash::among_secrets_and_backups,
        ),
        Story::new("specs_of_the_schema_are_judged_alike_and_end_in_a_store_or_a_reason", fuzzed::judged_alike),
        Story::new(
            "an_operator_that_dies_before_each_second_write_ends_where_it_would_have",
            crash::before_each_second,
        ),
        Story::new("an_operator_that_dies_at_one_call_ends_where_it_would_have", crash::at_one_call),
        Story::new("every_field_that_is_ours_is_restored_and_no_other", mending::every_field),
        Story::new("a_field_that_may_not_stand_beside_ours_is_taken_away", beside::taken_away),
    ];
    if is_torture() || std::env::var_os("KVS_E2E_LONG").is_some() {
        let name = "an_operator_killed_while_members_come_and_go_loses_nothing";
        stories.insert(0, Story::new(name, members::come_and_go).within(TORTURE_LIMIT));
    }
    if upgrade::previous().is_some() {
        stories.push(Story::new("the_previous_operator_this_one_and_back_restart_no_pod", upgrade::there_and_back));
    } else {
        eprintln!(
            "left out: the change from the previous operator to this one and back; tests/bin/previous builds what it needs"
        );
    }
    stories
}

/// The test that must run alone. Only in the long version.
fn last_stories() -> Vec<Story> {
    let name = "every_field_of_other_projects_kinds_is_restored";
    if is_torture() { vec![Story::new(name, mending::every_field_of_others)] } else { Vec::new() }
}

fn main() -> ExitCode {
    // Ignore the flags of cargo's test harness.
    let words: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let told = runtime.map_err(Failure::io("starting")).and_then(|runtime| runtime.block_on(tell(&words)));
    match told {
        Ok(summary) => {
            eprintln!("{summary}");
            if summary.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(failure) => {
            eprintln!("kvs-e2e: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Installs the CRDs and roles without an operator, runs the tests, and cleans up.
async fn tell(words: &[String]) -> Result<Summary, Failure> {
    let mut cluster = Cluster::connect(Settings::from_environment()?).await?;
    cluster.prepare().await?;
    let cluster = Rc::new(cluster);
    runner::remember_panics();
    Namespace::create(Rc::clone(&cluster), OPERATOR_NAMESPACE.to_owned()).await?;
    cluster.install_operator_with(Helm::Four, &["--set=replicas=0"]).await?;
    ground::make_class(&cluster).await?;
    let is_wanted = |story: &Story| words.is_empty() || words.iter().any(|word| story.name().contains(word.as_str()));
    let mut summary = Summary::default();
    for (act, side_by_side) in [(stories(), SIDE_BY_SIDE), (last_stories(), 1)] {
        let (wanted, others): (Vec<Story>, Vec<Story>) = act.into_iter().partition(is_wanted);
        summary.left_out += others.len();
        let wanted = wanted.into_iter().map(|story| if is_torture() { story.within(TORTURE_LIMIT) } else { story });
        runner::tell(&cluster, wanted.collect(), side_by_side, &mut summary).await;
    }
    // Deleting a thousand stores takes minutes, and `make scale` deletes the whole cluster anyway.
    if !is_scale() && (summary.failed.is_empty() || !cluster.settings.keep_failed) {
        cluster.purge().await?;
        ground::remove_class(&cluster).await?;
    }
    Ok(summary)
}

/// Whether `make test-long` or `make torture-operator` runs the stories.
fn is_long() -> bool {
    std::env::var_os("KVS_E2E_LONG").is_some() || is_torture()
}

/// Whether to run the longest version.
fn is_torture() -> bool {
    std::env::var("KVS_TORTURE").is_ok_and(|word| word == "full")
}

/// Whether to run only the test with a thousand stores.
fn is_scale() -> bool {
    std::env::var("KVS_TORTURE").is_ok_and(|word| word == "scale")
}
