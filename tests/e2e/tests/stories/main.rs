//! The end-to-end tests of Aryavarth KVS on a real Kubernetes cluster.
//!
//! `make test` runs them. To run tests manually on an existing test cluster (see `tests/bin/test`), pass a part of
//! their names:
//!
//! ```text
//! KVS_E2E_STATE=.cluster/test KVS_E2E_TOOLS=~/.cache/aryavarth-kvs/tools \
//!   cargo test -p kvs-e2e --features cluster -- strategy
//! ```
//! Tests marked `long` run with `KVS_E2E_LONG=1` (`make test-long`), or if they are selected by name. `make
//! torture-operator` adds those that wait minutes for nodes (`KVS_TORTURE=full`). `KVS_E2E_KEEP=1` keeps the namespaces
//! of failed tests. The infrastructure is in the library of this crate.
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
use kvs_e2e::{Failure, Settings, is_torture};

/// The maximum number of parallel tests. They mostly wait for pods, and two cores can start about this many at the same
/// time.
const SIDE_BY_SIDE: usize = 7;

/// The test that installs the operator, and runs before all others.
fn installation() -> Vec<Story> {
    vec![
        Story::new("the_chart_installs_the_operator_under_restricted_pod_security", charts::operator_installs)
            .leaves(OPERATOR_NAMESPACE),
    ]
}

/// The tests that run in parallel, the longest first. The short version tests each capability once.
fn parallel_tests() -> Vec<Story> {
    vec![
        Story::new("a_store_gains_and_loses_members_without_a_failed_write", group::members_come_and_go),
        Story::new("a_schedule_makes_backups_and_keeps_the_latest", backup::schedule_makes_and_replaces),
        Story::new("acknowledged_keys_survive_sigkill_and_pod_deletion", durability::acknowledged_keys_survive),
        Story::new("managed_resources_are_repaired_after_manual_changes", repair::broken_children_are_repaired),
        Story::new("a_backup_is_restored_into_a_new_store_or_refused", backup::backup_is_restored),
        Story::new("a_store_with_token_and_tls_is_backed_up", backup::secured_store_is_backed_up).long(),
        Story::new("corrupt_data_is_reported_and_not_served", damage::damage_is_told).long(),
        Story::new("the_doctor_reports_volume_faults_and_a_job_repairs_them", doctor::faults_of_volumes).long(),
        Story::new("the_doctor_reports_faults_in_a_spec", doctor::faults_of_specs),
        Story::new("every_engine_and_strategy_serves", serving::every_engine_and_strategy).long(),
        Story::new("tokens_and_certificates_are_required_and_rotated", access::token_and_tls),
        Story::new("pod_settings_are_applied_and_kept", shape::taken_kept_and_refused).long(),
        Story::new("a_new_store_adopts_the_pvc_of_a_deleted_store", retention::claim_is_adopted),
        Story::new("a_change_of_strategy_rolls_the_pod_and_keeps_the_data", strategy::change_keeps_the_data),
        Story::new("an_expanded_volume_keeps_the_data", growth::volume_grows),
        Story::new("a_pvc_deleted_by_mistake_loses_no_data", mishaps::claim_deleted).long(),
        Story::new("a_full_volume_is_reported_and_can_be_expanded", mishaps::volume_full).long(),
        Story::new("a_broken_configuration_is_reported_and_repaired", mishaps::configuration_spoiled).long(),
        Story::new("a_failing_disk_is_reported_and_its_data_survives", mishaps::disk_fails).long(),
        Story::new("a_volume_of_another_store_is_refused_and_left_unchanged", mishaps::foreign_volume).long(),
        Story::new("a_missing_image_is_reported_and_can_be_rolled_back", mishaps::image_missing).long(),
        Story::new("every_query_and_alert_has_data_in_a_real_prometheus", monitoring::every_query_answers).long(),
        Story::new("an_unschedulable_pod_is_reported", life::no_node_takes_it).long(),
        Story::new("a_storage_class_without_expansion_is_reported", growth::class_that_cannot_grow).long(),
        Story::new("a_hibernated_store_resumes_with_its_data", sleep::store_sleeps_and_wakes),
        Story::new("a_paused_store_is_observed_but_not_changed", sleep::paused_store_is_looked_at).long(),
        Story::new("the_operator_chart_passes_its_helm_test", charts::operator_passes_its_test),
        Story::new("the_store_chart_passes_its_helm_test", charts::store_passes_its_test),
        Story::new("invalid_specs_are_refused_with_a_reason", refusals::refused_in_words),
        Story::new("promtool_accepts_the_metrics", metrics::promtool_agrees),
    ]
}

/// A second group of parallel tests, so that the stores with several members do not all run at the same time.
fn more_parallel_tests() -> Vec<Story> {
    let tests = [
        Story::new("a_group_of_five_hibernates_between_two_changes_of_its_size", group::hibernates_between_scales),
        Story::new("a_group_rotates_its_secrets_and_expands_its_volumes", group::rotates_and_grows),
        Story::new("a_group_that_loses_all_volumes_does_not_start_empty", group::loses_all_volumes),
        Story::new("a_store_hibernates_and_resumes_during_a_paused_rollout", life::paused_rollout_sleeps),
        Story::new("a_volume_that_is_deleted_with_its_store_can_expand", life::volume_that_goes_with_its_store_grows),
        Story::new("a_hibernated_store_can_retain_its_volume", retention::sleeping_store_keeps_its_volume),
        Story::new("the_prometheus_of_make_up_answers_the_printed_queries", monitoring::make_up_answers),
    ];
    tests.map(Story::long).into()
}

/// The tests that drain or disconnect nodes, and so must run alone.
fn node_tests() -> Vec<Story> {
    let mut tests = vec![
        Story::new("a_group_fails_no_request_in_a_rolling_update_and_in_drains", maintenance::no_request_fails).long(),
        Story::new("a_group_serves_kvs_client_when_a_node_is_lost", maintenance::node_is_lost).long(),
    ];
    if is_torture() {
        tests.extend([
            Story::new("a_drained_node_keeps_the_volume_and_the_member_returns", nodes::drained),
            Story::new("a_disconnected_node_is_reported_and_the_member_returns", nodes::cut_off),
        ]);
    }
    tests
}

/// The tests that need the results of all others, and those that uninstall the operator. They run one by one.
fn final_tests() -> Vec<Story> {
    vec![
        Story::new("kinds_of_other_projects_are_discovered", shape::kinds_are_discovered).long(),
        Story::new("no_request_of_the_operator_was_forbidden", rights::suffice),
        Story::new("every_permission_of_the_operator_was_used", rights::are_all_used).long(),
        Story::new("the_doctor_reports_faults_without_an_operator", doctor::faults_without_an_operator).long(),
        Story::new("stores_outlive_helm_uninstall_and_are_adopted_again", retention::stores_outlive_the_operator)
            .long(),
        Story::new("the_manifests_work_without_helm", retention::manifests_serve_without_helm).long(),
        Story::new("helm_4_upgrades_rolls_back_and_takes_over", helm::generation_four).long(),
        Story::new("an_operator_for_one_namespace_needs_only_its_role", namespaced::serves_with_a_role).long(),
        Story::new("the_commands_of_the_documents_work_word_for_word", commands::of_documents).long(),
        Story::new("the_commands_of_the_charts_work_word_for_word", commands::of_charts).long(),
        Story::new("helm_3_upgrades_rolls_back_and_takes_over", helm::generation_three).long(),
    ]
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
    runner::tell(&cluster, installation(), 1, &mut summary).await;
    if summary.failed.is_empty() {
        for (tests, side_by_side) in [
            (parallel_tests(), SIDE_BY_SIDE),
            (more_parallel_tests(), SIDE_BY_SIDE),
            (node_tests(), 1),
            (final_tests(), 1),
        ] {
            runner::tell(&cluster, runner::select(tests, words, &mut summary), side_by_side, &mut summary).await;
        }
    }
    if summary.failed.is_empty() || !cluster.settings.keep_failed {
        cluster.purge().await?;
    }
    Ok(summary)
}
