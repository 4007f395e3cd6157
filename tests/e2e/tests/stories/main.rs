//! The end-to-end tests of Aryavarth KVS on a real Kubernetes cluster.
//!
//! `make test` runs them. To run tests manually on an existing test cluster (see `tests/bin/test`), pass a part of
//! their names:
//!
//! ```text
//! KVS_E2E_STATE=.cluster/test KVS_E2E_TOOLS=~/.cache/aryavarth-kvs/tools \
//!   cargo test -p kvs-e2e --features cluster -- strategy
//! ```
//! `make test-long` runs more tests (`KVS_E2E_LONG=1`), and `make torture-operator` also those that wait minutes for nodes
//! (`KVS_TORTURE=full`). `KVS_E2E_KEEP=1` keeps the namespaces of failed tests. The infrastructure is in the library of
//! this crate.
//!
//! Invariants: the operator is installed once. The tests that need it run in parallel, each in its own namespace. Tests
//! that uninstall it run last.

mod access;
mod backup;
mod charts;
mod commands;
mod damage;
mod doctor;
mod durability;
mod group;
mod growth;
mod helm;
mod life;
mod maintenance;
mod metrics;
mod mishaps;
mod monitoring;
mod namespaced;
mod nodes;
mod refusals;
mod repair;
mod restricted;
mod retention;
mod rights;
mod serving;
mod shape;
mod sleep;
mod strategy;

use std::process::ExitCode;
use std::rc::Rc;

use kvs_e2e::cluster::{Cluster, OPERATOR_NAMESPACE};
use kvs_e2e::runner::{self, Story, Summary};
use kvs_e2e::{Failure, Settings};

/// The maximum number of parallel tests. They mostly wait for pods, and two cores can start about this many at the same
/// time.
const SIDE_BY_SIDE: usize = 7;

/// The test that installs the operator, and runs before all others.
fn first_act() -> Vec<Story> {
    vec![
        Story::new("the_chart_installs_the_operator_under_restricted_pod_security", charts::operator_installs)
            .leaves(OPERATOR_NAMESPACE),
    ]
}

/// The tests that run in parallel, the longest first.
fn second_act() -> Vec<Story> {
    vec![
        Story::new("a_store_gains_and_loses_members_without_a_failed_write", group::members_come_and_go),
        Story::new("every_acknowledged_key_survives_sigkill_and_the_pods_end", durability::acknowledged_keys_survive),
        Story::new("what_kubectl_breaks_is_repaired_and_then_nothing_is_written", repair::broken_children_are_repaired),
        Story::new("a_schedule_makes_backups_and_keeps_the_last", backup::schedule_makes_and_replaces),
        Story::new("a_backup_is_restored_into_a_new_store_or_refused", backup::backup_is_restored),
        Story::new("a_store_with_token_and_tls_is_backed_up", backup::secured_store_is_backed_up),
        Story::new("damage_of_acknowledged_data_is_told_and_not_served", damage::damage_is_told),
        Story::new("the_doctor_names_what_is_wrong_with_a_volume_and_a_job_repairs_it", doctor::faults_of_volumes),
        Story::new("the_doctor_names_what_is_wrong_with_a_spec", doctor::faults_of_specs),
        Story::new("every_engine_and_strategy_serves", serving::every_engine_and_strategy),
        Story::new("tokens_and_certificates_are_asked_for_and_taken_over", access::token_and_tls),
        Story::new("pods_take_their_shape_and_keep_it", shape::taken_kept_and_refused),
        Story::new("a_deleted_store_leaves_its_claim_to_the_next_of_its_name", retention::claim_is_adopted),
        Story::new("a_change_of_strategy_rolls_the_pod_and_keeps_the_data", strategy::change_keeps_the_data),
        Story::new("a_larger_volume_grows_and_keeps_the_data", growth::volume_grows),
        Story::new("a_claim_deleted_by_mistake_takes_no_data_with_it", mishaps::claim_deleted),
        Story::new("a_volume_that_is_full_is_told_and_grows", mishaps::volume_full),
        Story::new("a_configuration_that_was_spoiled_is_named_and_repaired", mishaps::configuration_spoiled),
        Story::new("a_disk_that_fails_is_told_and_the_data_comes_back_with_it", mishaps::disk_fails),
        Story::new("a_volume_of_another_store_is_refused_and_left_as_it_is", mishaps::foreign_volume),
        Story::new("an_image_that_no_node_has_is_told_and_the_former_one_serves_again", mishaps::image_missing),
        Story::new("every_query_and_every_alert_has_an_answer_in_a_real_prometheus", monitoring::every_query_answers),
        Story::new("a_pod_that_no_node_takes_is_told", life::no_node_takes_it),
        Story::new("a_class_that_cannot_grow_is_told_with_what_to_do", growth::class_that_cannot_grow),
        Story::new("a_store_sleeps_and_wakes_with_its_data", sleep::store_sleeps_and_wakes),
        Story::new("a_paused_store_is_only_looked_at", sleep::paused_store_is_looked_at),
        Story::new("the_operators_chart_passes_its_helm_test", charts::operator_passes_its_test),
        Story::new("the_stores_chart_makes_a_store_that_passes_its_helm_test", charts::store_passes_its_test),
        Story::new("what_is_refused_is_refused_in_words", refusals::refused_in_words),
        Story::new("metrics_are_what_prometheus_reads", metrics::promtool_agrees),
    ]
}

/// More parallel tests, for cases that a shorter test already covers in part. Only in the long version.
fn longer_act() -> Vec<Story> {
    if !is_long() {
        return Vec::new();
    }
    vec![
        Story::new("a_group_of_five_hibernates_between_two_changes_of_its_size", group::hibernates_between_scales),
        Story::new("a_group_rotates_its_secrets_and_grows_its_volumes", group::rotates_and_grows),
        Story::new("a_group_that_loses_all_volumes_begins_no_empty_store", group::loses_all_volumes),
        Story::new("a_store_that_sleeps_in_a_paused_rollout_wakes_whole", life::paused_rollout_sleeps),
        Story::new("a_volume_that_goes_with_its_store_grows_first", life::volume_that_goes_with_its_store_grows),
        Story::new("a_store_that_sleeps_keeps_its_volume_when_told_to", retention::sleeping_store_keeps_its_volume),
        Story::new("the_prometheus_of_make_up_answers_the_questions_that_it_prints", monitoring::make_up_answers),
    ]
}

/// Whether `make test-long` or `make torture-operator` runs the stories.
fn is_long() -> bool {
    std::env::var_os("KVS_E2E_LONG").is_some() || is_torture()
}

fn is_torture() -> bool {
    std::env::var("KVS_TORTURE").is_ok_and(|word| word == "full")
}

/// The tests that must run alone. Only in the long versions.
fn long_act() -> Vec<Story> {
    let mut stories = Vec::new();
    if is_long() {
        stories.extend([
            Story::new("a_group_fails_no_request_in_a_rolling_update_and_in_drains", maintenance::no_request_fails),
            Story::new("a_group_serves_kvs_client_when_a_node_is_lost", maintenance::node_is_lost),
        ]);
    }
    if is_torture() {
        stories.extend([
            Story::new("a_drained_node_keeps_the_volume_and_gives_the_member_back", nodes::drained),
            Story::new("a_node_that_is_cut_off_is_told_and_gives_the_member_back", nodes::cut_off),
        ]);
    }
    stories
}

/// The tests that need the results of all others, and those that uninstall the operator.
fn last_act() -> Vec<Story> {
    let mut stories = vec![
        Story::new("kinds_of_other_projects_are_discovered", shape::kinds_are_discovered),
        Story::new("the_operators_rights_sufficed_so_far", rights::suffice),
        Story::new("every_right_of_the_operator_was_used", rights::are_all_used),
        Story::new("the_doctor_names_what_is_wrong_without_an_operator", doctor::faults_without_an_operator),
        Story::new("stores_outlive_helm_uninstall_and_are_adopted_again", retention::stores_outlive_the_operator),
        Story::new("the_manifests_serve_without_helm", retention::manifests_serve_without_helm),
        Story::new("helm_4_upgrades_rolls_back_and_takes_over", helm::generation_four),
        Story::new("an_operator_of_one_namespace_needs_no_more_than_its_role", namespaced::serves_with_a_role),
        Story::new("the_commands_of_the_documents_work_word_for_word", commands::of_documents),
        Story::new("the_commands_of_the_charts_work_word_for_word", commands::of_charts),
    ];
    if is_long() {
        stories.push(Story::new("helm_3_upgrades_rolls_back_and_takes_over", helm::generation_three));
    }
    stories
}

fn main() -> ExitCode {
    // Ignore the flags of cargo's test harness.
    let words: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    // One thread is enough, because the tests mostly wait for the cluster, which needs the CPU time.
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

/// Runs the groups in order and cleans up. If the first group fails, the others are skipped.
async fn tell(words: &[String]) -> Result<Summary, Failure> {
    let mut cluster = Cluster::connect(Settings::from_environment()?).await?;
    cluster.prepare().await?;
    let cluster = Rc::new(cluster);
    runner::remember_panics();
    let mut summary = Summary::default();
    runner::tell(&cluster, first_act(), 1, &mut summary).await;
    if summary.failed.is_empty() {
        runner::tell(&cluster, chosen(second_act(), words, &mut summary), SIDE_BY_SIDE, &mut summary).await;
        runner::tell(&cluster, chosen(longer_act(), words, &mut summary), SIDE_BY_SIDE, &mut summary).await;
        runner::tell(&cluster, chosen(long_act(), words, &mut summary), 1, &mut summary).await;
        runner::tell(&cluster, chosen(last_act(), words, &mut summary), 1, &mut summary).await;
    }
    if summary.failed.is_empty() || !cluster.settings.keep_failed {
        cluster.purge().await?;
    }
    Ok(summary)
}

/// Selects the tests whose name contains one of the words; all of them if there are no words.
fn chosen(act: Vec<Story>, words: &[String], summary: &mut Summary) -> Vec<Story> {
    let is_wanted = |story: &Story| words.is_empty() || words.iter().any(|word| story.name().contains(word.as_str()));
    let (wanted, others): (Vec<Story>, Vec<Story>) = act.into_iter().partition(is_wanted);
    summary.left_out += others.len();
    wanted
}
