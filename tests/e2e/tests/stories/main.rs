//! The end-to-end tests of Aryavarth KVS on a real Kubernetes cluster. A run installs the operator and the CRDs. Before
//! and after the run, it deletes the operator, the CRDs and all test namespaces.
//!
//! `make test-all` runs them. To run tests manually on an existing test cluster (see `tests/bin/test-with-tools`), pass a part of
//! their names:
//!
//! ```text
//! KVS_E2E_STATE=.cluster/test KVS_E2E_TOOLS=~/.cache/aryavarth-kvs/tools \
//!   cargo test -p kvs-e2e --features cluster -- strategy
//! ```
//! Tests marked `long` run with `KVS_E2E_LONG=1` (`make test-long`), or if they are selected by name.
//! `make torture-operator` adds the slow node-failure tests (`KVS_TORTURE=full`). `KVS_E2E_KEEP=1` keeps the namespaces
//! of failed tests. The infrastructure is in the library of this crate.
//!
//! Invariants: the operator is installed once. The tests that need it run in parallel, each in its own namespace. Tests
//! that uninstall it run last.

mod access;
mod azure;
mod backup;
mod backup_policies;
mod buckets;
mod charts;
mod commands;
mod company;
mod corruption;
mod dead_node;
mod defaults;
mod doctor;
mod durability;
mod encryption;
mod expansion;
mod fitting_in;
mod gitops;
mod going_back;
mod group;
mod group_faults;
mod helm;
mod hibernation;
mod incidents;
mod lifecycle;
mod lost_parts;
mod maintenance;
mod metrics;
mod monitoring;
mod moving;
mod namespaced;
mod new_volumes;
mod nodes;
mod old_template;
mod overrides;
mod permissions;
mod placement;
mod production;
mod repair;
mod restricted;
mod retention;
mod rollout;
mod rotation;
mod s3_server;
mod serving;
mod shards;
mod standby;
mod strategy;
mod validation;
mod webhook;

use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use kvs_e2e::cluster::{Cluster, OPERATOR_NAMESPACE};
use kvs_e2e::runner::{self, Summary, Test};
use kvs_e2e::{Failure, Settings, is_torture};

/// The maximum number of parallel tests. The tests mostly wait for pods, and two cores can start about this many pods
/// at once.
const PARALLELISM: usize = 7;
/// The same for tests that mostly run three or five members each.
const GROUP_PARALLELISM: usize = 3;
/// The time limit for a test that runs all commands of a long document. Such a test starts about ten pods, one after
/// the other.
const PAGE_LIMIT: Duration = Duration::from_secs(600);

/// The test that installs the operator, and runs before all others.
fn installation() -> Vec<Test> {
    vec![
        Test::new("the_chart_installs_the_operator_under_restricted_pod_security", charts::operator_installs)
            .creates_namespace(OPERATOR_NAMESPACE),
    ]
}

/// The tests that run in parallel, the longest first. The short version tests each capability once.
fn parallel_tests() -> Vec<Test> {
    vec![
        Test::new("a_store_gains_and_loses_members_without_a_failed_write", group::scales_without_failed_writes),
        Test::new(
            "shards_are_added_removed_and_restored_without_a_failed_write",
            shards::grows_shrinks_and_is_restored,
        )
        .with_limit(PAGE_LIMIT),
        Test::new("going_back_undoes_a_flush_under_a_queue", going_back::flush_is_undone).with_limit(PAGE_LIMIT),
        Test::new("going_back_to_a_backup_survives_an_interruption", going_back::backup_is_restored_in_place)
            .with_limit(PAGE_LIMIT)
            .long(),
        Test::new("a_group_that_lost_its_majority_is_diagnosed_and_recovered", group_faults::majority_is_lost),
        Test::new("a_rollout_stops_at_a_sidecar_that_exits_late", rollout::stops_at_a_late_exit),
        Test::new("a_deleted_namespace_returns_from_its_manifests_and_a_bucket", buckets::namespace_is_rebuilt),
        Test::new("a_schedule_makes_backups_and_keeps_the_latest", backup::schedule_creates_and_replaces),
        Test::new("acknowledged_keys_survive_sigkill_and_pod_deletion", durability::acknowledged_keys_survive),
        Test::new("managed_resources_are_repaired_after_manual_changes", repair::managed_resources_are_repaired),
        Test::new("a_backup_is_restored_into_a_new_store_or_refused", backup::backup_is_restored),
        Test::new("a_store_with_token_and_tls_is_backed_up", backup::secured_store_is_backed_up).long(),
        Test::new("corrupt_data_is_reported_and_not_served", corruption::is_reported).long(),
        Test::new("the_doctor_reports_volume_faults_and_a_job_repairs_them", doctor::reports_volume_faults).long(),
        Test::new("the_doctor_reports_faults_in_a_spec", doctor::reports_spec_faults),
        Test::new("every_engine_and_strategy_serves", serving::every_engine_and_strategy).long(),
        Test::new("tokens_and_certificates_are_required_and_rotated", access::token_and_tls),
        Test::new("pod_settings_are_applied_and_kept", overrides::are_applied_or_rejected).long(),
        Test::new("a_new_store_adopts_the_pvc_of_a_deleted_store", retention::pvc_is_adopted),
        Test::new("a_change_of_strategy_rolls_the_pod_and_keeps_the_data", strategy::change_keeps_the_data),
        Test::new("an_expanded_volume_keeps_the_data", expansion::volume_is_expanded),
        Test::new("a_pvc_deleted_by_mistake_loses_no_data", incidents::pvc_deleted).long(),
        Test::new("a_full_volume_is_reported_and_can_be_expanded", incidents::volume_full).long(),
        Test::new("a_broken_configuration_is_reported_and_repaired", incidents::configuration_broken).long(),
        Test::new("a_failing_disk_is_reported_and_its_data_survives", incidents::disk_fails).long(),
        Test::new("a_volume_of_another_store_is_refused_and_left_unchanged", incidents::foreign_volume).long(),
        Test::new("a_missing_image_is_reported_and_can_be_rolled_back", incidents::image_missing).long(),
        Test::new("every_query_and_alert_has_data_in_a_real_prometheus", monitoring::every_query_has_data).long(),
        Test::new("an_unschedulable_pod_is_reported", lifecycle::unschedulable_pod_is_reported).long(),
        Test::new("an_almost_full_volume_grows_by_itself", expansion::volume_grows_by_itself).long(),
        Test::new("a_deleted_shard_returns_with_its_data", shards::deleted_shard_returns).long(),
        Test::new("one_shard_serves_cluster_clients", shards::one_shard),
        Test::new("a_generated_token_is_available_before_it_is_required", access::generated_token).long(),
        Test::new("a_storage_class_without_expansion_is_reported", expansion::unsupported_by_storage_class).long(),
        Test::new("by_default_a_store_has_a_token_with_kubectl", defaults::token_with_kubectl),
        Test::new("by_default_a_store_has_a_token_with_server_side_apply", defaults::token_with_server_side_apply)
            .long(),
        Test::new("by_default_a_store_has_a_token_with_helm_3", defaults::token_with_helm_3).long(),
        Test::new("by_default_a_store_has_a_token_with_helm_4", defaults::token_with_helm_4).long(),
        Test::new("by_default_a_single_server_refuses_an_empty_volume", defaults::lost_volume_is_reported).long(),
        Test::new("a_deleted_pod_returns_with_its_old_template", old_template::pod_returns)
            .with_limit(PAGE_LIMIT)
            .long(),
        Test::new("a_hibernated_store_resumes_with_its_data", hibernation::store_resumes_with_its_data),
        Test::new("a_paused_store_is_observed_but_not_changed", hibernation::paused_store_is_only_observed).long(),
        Test::new("the_operator_chart_passes_its_helm_test", charts::operator_passes_its_test),
        Test::new("the_store_chart_passes_its_helm_test", charts::store_passes_its_test),
        Test::new("invalid_specs_are_refused_with_a_reason", validation::invalid_specs_are_rejected),
        Test::new("promtool_accepts_the_metrics", metrics::pass_promtool),
    ]
}

/// A second group of parallel tests, so that the stores with several members do not all run at the same time.
fn more_parallel_tests() -> Vec<Test> {
    let tests = [
        Test::new(
            "fitting_in_a_group_with_the_longest_names_moves_to_another_namespace",
            fitting_in::group_moves_to_another_namespace,
        )
        .with_limit(PAGE_LIMIT),
        Test::new("fitting_in_helm_waits_tests_and_hibernates", fitting_in::helm_waits_tests_and_hibernates),
        Test::new("fitting_in_aliases_and_prefixes", fitting_in::aliases_and_prefixes_name_the_right_objects),
        Test::new("going_back_after_an_outage_of_the_bucket", going_back::flush_is_undone_after_an_outage)
            .with_limit(PAGE_LIMIT),
        Test::new("going_back_after_the_keys_of_the_bucket_have_changed", going_back::changed_keys_are_used)
            .with_limit(PAGE_LIMIT),
        Test::new("going_back_with_shards_and_a_move", going_back::flush_of_shards_is_undone).with_limit(PAGE_LIMIT),
        Test::new("going_back_with_shards_from_a_volume", going_back::shards_are_restored_from_a_volume)
            .with_limit(PAGE_LIMIT),
        Test::new("going_back_with_some_keys", going_back::some_keys_return).with_limit(PAGE_LIMIT),
        Test::new("going_back_after_a_deleted_namespace", going_back::deleted_namespace_returns).with_limit(PAGE_LIMIT),
        Test::new("going_back_with_the_commands_of_the_documents", commands::of_archives).with_limit(PAGE_LIMIT),
        Test::new("gitops_waits_for_an_unclear_archive", gitops::unclear_archive).with_limit(PAGE_LIMIT),
        Test::new("gitops_keeps_a_copied_manifest_waiting", gitops::copy_waits).with_limit(PAGE_LIMIT),
        Test::new("encryption_begins_without_a_failed_connection", encryption::begins_under_load)
            .with_limit(PAGE_LIMIT),
        Test::new("gitops_brings_back_all_shards", gitops::shards_return).with_limit(PAGE_LIMIT),
        Test::new("a_standby_gets_the_store_and_gives_it_back", standby::there_and_back).with_limit(PAGE_LIMIT),
        Test::new("a_standby_replaces_a_lost_store", standby::region_is_lost).with_limit(PAGE_LIMIT),
        Test::new("a_standby_gets_a_large_store", standby::large_store).with_limit(3 * PAGE_LIMIT),
        Test::new("the_job_of_the_documents_moves_from_redis", moving::job_follows_redis),
        Test::new("new_volumes_keep_the_mark_of_a_restore", new_volumes::keep_the_mark_of_a_restore)
            .with_limit(PAGE_LIMIT),
        Test::new("new_volumes_reach_all_shards", new_volumes::are_replaced_in_all_shards).with_limit(PAGE_LIMIT),
        Test::new("a_lost_shard_is_forfeited", shards::lost_shard_is_forfeited),
        Test::new("a_rollout_that_has_stopped_fails_no_connection", rollout::stays_stopped).with_limit(PAGE_LIMIT),
        Test::new("a_rollout_waits_longer_after_a_kill_for_memory", rollout::outlasts_a_kill).with_limit(PAGE_LIMIT),
        Test::new("a_rollout_stops_at_the_first_shard", rollout::stops_at_the_first_shard),
        Test::new("a_rollout_keeps_the_configuration_of_old_pods", rollout::keeps_the_configuration),
        Test::new("a_rollout_is_reverted_one_voter_at_a_time", rollout::reverts_one_voter_at_a_time)
            .with_limit(PAGE_LIMIT),
        Test::new("a_rollout_stops_at_an_eviction", rollout::stops_at_an_eviction).with_limit(PAGE_LIMIT),
        Test::new("a_rollout_of_a_low_memory_limit_is_refused", rollout::refuses_a_low_memory_limit),
        Test::new("a_webhook_that_is_away_only_causes_a_warning", webhook::only_warns),
        Test::new("a_lost_pod_does_not_get_a_wrong_image", group_faults::pod_is_lost_beside_a_wrong_image),
        Test::new("a_group_without_dns_is_diagnosed_and_repaired", group_faults::dns_is_broken),
        Test::new("a_revert_ends_a_rollout_whose_pod_never_started", group_faults::pod_never_starts),
        Test::new("the_secret_of_the_members_is_kept_or_renewed", group_faults::secret_is_kept_or_renewed),
        Test::new("a_restored_store_returns_on_its_own_volumes", group_faults::restored_store_returns),
        Test::new("five_members_are_evicted_one_at_a_time", placement::evictions_are_limited),
        Test::new("a_group_of_five_hibernates_between_two_changes_of_its_size", group::hibernates_between_scales),
        Test::new("a_group_rotates_its_secrets_and_expands_its_volumes", group::rotates_secrets_and_expands),
        Test::new("lost_parts_a_group_returns_without_its_first_pvc", lost_parts::group_returns).with_limit(PAGE_LIMIT),
        Test::new("a_token_rotation_fails_no_request", rotation::fails_no_request).with_limit(2 * PAGE_LIMIT),
        Test::new("lost_parts_a_single_server_refuses_to_start_empty", lost_parts::single_server_refuses),
        Test::new("lost_parts_a_namespace_returns_on_retained_volumes", lost_parts::namespace_returns)
            .with_limit(PAGE_LIMIT),
        Test::new("a_group_that_loses_all_volumes_does_not_start_empty", group::loses_all_volumes),
        Test::new(
            "a_store_hibernates_and_resumes_during_a_paused_rollout",
            lifecycle::hibernates_during_paused_rollout,
        ),
        Test::new("a_volume_that_is_deleted_with_its_store_can_expand", lifecycle::volume_with_delete_policy_expands),
        Test::new("a_hibernated_store_can_retain_its_volume", retention::hibernated_store_keeps_its_volume),
        Test::new("the_queries_that_make_up_prints_have_data", monitoring::printed_queries_have_data),
        Test::new("azure_holds_backups_and_archives", azure::holds_backups_and_archives).with_limit(PAGE_LIMIT),
        Test::new("each_failure_of_a_bucket_is_named", buckets::failures_are_named),
        Test::new("one_name_in_two_namespaces_shares_a_bucket", buckets::stores_of_one_name_share_a_bucket).long(),
        Test::new("a_drill_verifies_a_bucket_and_cleans_up", buckets::drill_verifies_and_cleans_up),
        Test::new("a_backup_job_meets_a_quota_and_releases_its_pvc", backup_policies::quota_is_met),
        Test::new("a_backup_job_ends_beside_a_sidecar", backup_policies::sidecar_is_ended),
        Test::new("the_commands_of_the_backup_page_work", commands::of_backups).with_limit(PAGE_LIMIT),
        Test::new("the_commands_of_the_core_choose_engine_and_pool", commands::of_the_core),
        Test::new("the_commands_of_the_operations_page_work", commands::of_operations),
        Test::new("the_commands_of_the_high_availability_page_work", commands::of_high_availability)
            .with_limit(PAGE_LIMIT),
    ];
    tests.map(Test::long).into()
}

/// The tests that drain, taint or disconnect nodes, and so must run alone.
fn node_tests() -> Vec<Test> {
    let mut tests = vec![
        Test::new("a_group_fails_no_request_in_a_rolling_update_and_in_drains", maintenance::no_request_fails).long(),
        Test::new("a_group_serves_kvs_client_when_a_node_is_lost", maintenance::node_is_lost).long(),
        Test::new("members_are_spread_and_a_shared_majority_is_reported", placement::members_are_spread).long(),
        Test::new("going_back_survives_the_loss_of_a_node", going_back::node_is_away).with_limit(PAGE_LIMIT).long(),
        Test::new("new_volumes_lose_no_write", new_volumes::are_replaced_under_load).with_limit(2 * PAGE_LIMIT).long(),
        Test::new("gitops_brings_back_a_store_in_a_company", gitops::in_a_company).with_limit(2 * PAGE_LIMIT).long(),
        Test::new("the_archive_survives_a_dead_node", dead_node::archive_resumes).with_limit(PAGE_LIMIT).long(),
        Test::new("a_deleted_pod_on_a_dead_node_stays_diagnosed", group_faults::node_dies).long(),
    ];
    if is_torture() {
        tests.extend([
            Test::new("a_drained_node_keeps_the_volume_and_the_member_returns", nodes::drained),
            Test::new("a_disconnected_node_is_reported_and_the_member_returns", nodes::cut_off),
        ]);
    }
    tests
}

/// The tests that run last, one by one. They either depend on the results of all other tests, or uninstall the
/// operator.
fn final_tests() -> Vec<Test> {
    vec![
        Test::new("crds_of_other_projects_are_discovered", overrides::kinds_are_discovered).long(),
        Test::new("no_request_of_the_operator_was_forbidden", permissions::are_sufficient),
        Test::new("every_permission_of_the_operator_was_used", permissions::are_all_used).long(),
        Test::new("the_doctor_reports_faults_without_an_operator", doctor::reports_operator_faults).long(),
        Test::new("the_commands_of_the_troubleshooting_pages_work", commands::of_troubleshooting)
            .with_limit(PAGE_LIMIT)
            .long(),
        Test::new("stores_outlive_helm_uninstall_and_are_adopted_again", retention::stores_outlive_the_operator).long(),
        Test::new("the_manifests_work_without_helm", retention::manifests_serve_without_helm).long(),
        Test::new("helm_4_upgrades_rolls_back_and_adopts_the_crds", helm::with_helm_4).long(),
        Test::new("an_operator_for_one_namespace_needs_only_its_role", namespaced::serves_with_a_role).long(),
        Test::new("the_commands_of_the_documents_work_word_for_word", commands::of_documents)
            .with_limit(2 * PAGE_LIMIT)
            .long(),
        Test::new("the_commands_of_the_charts_work_word_for_word", commands::of_charts).long(),
        Test::new("helm_3_upgrades_rolls_back_and_adopts_the_crds", helm::with_helm_3).long(),
        // This test leaves the cluster with two nodes.
        Test::new("new_volumes_replace_those_of_a_deleted_node", new_volumes::node_is_deleted)
            .with_limit(PAGE_LIMIT)
            .long(),
    ]
}

fn main() -> ExitCode {
    // Ignore the flags of cargo's test harness.
    let filters: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with('-')).collect();
    // One thread is enough, because the tests mostly wait for the cluster, which needs the CPU time.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(Failure::io("starting")).and_then(|runtime| runtime.block_on(run(&filters)));
    match result {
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
async fn run(filters: &[String]) -> Result<Summary, Failure> {
    let groups = [
        (parallel_tests(), PARALLELISM),
        (more_parallel_tests(), GROUP_PARALLELISM),
        (node_tests(), 1),
        (final_tests(), 1),
    ];
    runner::check_filters(&groups, filters)?;
    let mut cluster = Cluster::connect(Settings::from_environment()?).await?;
    cluster.prepare().await?;
    let cluster = Rc::new(cluster);
    runner::capture_panic_locations();
    let mut summary = Summary::default();
    runner::run(&cluster, installation(), 1, &mut summary).await;
    if summary.failed.is_empty() {
        for (tests, parallelism) in groups {
            runner::run(&cluster, runner::select(tests, filters, &mut summary), parallelism, &mut summary).await;
        }
    }
    if summary.failed.is_empty() || !cluster.settings.keep_failed {
        cluster.purge().await?;
    }
    Ok(summary)
}
