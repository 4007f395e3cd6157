//! The contract tests. Each test checks a guarantee that every engine must provide.
//!
//! To add an engine, implement [`Fixture`](fixture::Fixture) and add a line at the end of this file.

mod batches;
mod clearing;
pub(crate) mod collections;
mod concurrency;
mod conditions;
mod databases;
mod feed;
pub(crate) mod field_times;
mod fixture;
mod lifecycle;
mod model;
mod order;
mod pipeline;
pub(crate) mod programs;
mod scan;
mod updates;
mod values;
mod write_rules;

/// Declares a test module for one engine. The module runs each generic test function with that engine's fixture.
macro_rules! tests {
    ($fixture:ty; $($module:ident: $($test:ident),+;)+) => {
        $($(
            #[test]
            fn $test() {
                crate::contract::$module::$test::<$fixture>();
            }
        )+)+
    };
}

/// The tests for every engine.
macro_rules! every_engine {
    ($fixture:ty) => {
        tests! { $fixture;
            field_times:
                a_hash_is_missing_once_its_last_field_has_expired,
                a_field_changes_the_version_when_it_expires_and_not_later;
            values:
                get_returns_the_value_that_was_set,
                a_missing_key_has_no_value,
                the_newest_value_wins,
                removed_key_is_missing_and_can_be_set_again,
                removing_a_missing_key_is_an_error,
                keys_and_values_may_contain_any_byte,
                keys_and_values_may_be_empty,
                similar_keys_are_distinguished,
                show_values_agrees_with_get,
                sizes_up_to_the_limits_are_accepted,
                oversized_keys_and_values_are_refused_and_the_error_names_the_limit;
            batches:
                a_batch_applies_its_changes_in_order,
                batch_may_remove_a_missing_key,
                a_batch_over_a_limit_changes_nothing,
                readers_never_see_a_partial_batch;
            conditions:
                conditional_set_reports_whether_it_stored,
                conditional_set_returns_the_old_value,
                take_removes_the_key_and_returns_its_value,
                pipeline_evaluates_conditions_in_order,
                exactly_one_concurrent_set_if_missing_succeeds,
                every_set_is_taken_at_most_once,
                conditional_operations_enforce_size_limits;
            updates:
                update_result_depends_on_the_current_value,
                no_addition_is_lost,
                transaction_is_atomic,
                concurrent_transactions_preserve_the_total,
                version_condition_detects_a_changed_key,
                expired_key_is_missing_immediately,
                expired_keys_are_removed_in_the_background;
            programs:
                programs_with_undeclared_keys_preserve_the_total,
                panic_in_a_program_changes_nothing_and_releases_its_keys,
                program_over_the_batch_limit_changes_nothing;
            write_rules:
                each_kind_of_write_counts_and_ends_a_watch,
                an_expiry_is_not_counted,
                a_refused_write_is_not_counted_and_ends_no_watch;
            databases:
                each_database_counts_and_scans_its_own_keys,
                key_limit_is_the_same_in_every_database;
            collections:
                scans_list_collections_and_hide_their_pages,
                string_operations_refuse_a_collection,
                no_way_to_remove_a_collection_leaks_a_page,
                a_new_expiry_keeps_the_elements,
                dump_splits_a_large_collection_into_lines;
            feed:
                feed_reports_collections_and_messages_and_on_request_strings;
            clearing:
                count_returns_the_number_of_keys,
                cleared_store_is_empty_and_accepts_writes,
                keys_set_after_clear_are_kept,
                clear_removes_existing_keys_during_concurrent_writes;
            order:
                submits_of_one_thread_take_effect_in_order,
                a_pipeline_reads_its_own_writes,
                pipeline_evaluates_removals_in_order,
                enqueued_operations_complete_in_order;
            concurrency:
                two_removals_of_one_key_never_both_succeed,
                every_set_is_removed_at_most_once,
                clones_share_one_store_across_threads,
                histories_on_few_keys_are_linearizable;
            scan:
                a_scan_finds_every_key_with_its_prefix_once,
                prefix_added_between_pages_finds_the_remaining_keys,
                page_respects_its_limits,
                cursor_round_trips_as_text_and_foreign_cursor_is_refused,
                scan_finds_unchanged_keys_exactly_once_during_concurrent_writes,
                scan_returns_complete_and_current_values;
            lifecycle:
                closed_store_returns_the_closed_error,
                closing_twice_succeeds,
                every_operation_completes_once_during_close,
                flush_completes_all_earlier_operations;
            model:
                random_pipelines_agree_with_a_map;
        }
    };
}

/// Additional tests for persistent engines.
macro_rules! engine_with_disk {
    ($fixture:ty) => {
        tests! { $fixture;
            values:
                show_values_yields_only_durable_values,
                results_wait_until_the_writes_they_depend_on_are_durable;
            lifecycle:
                all_data_survives_reopening,
                dropping_a_store_without_close_keeps_its_data,
                thousands_of_keys_survive_reopening,
                writes_acknowledged_before_close_survive_reopening,
                open_store_cannot_be_opened_again;
            updates:
                expiry_survives_reopening_and_expired_keys_stay_removed;
            programs:
                read_only_program_waits_until_its_reads_are_durable;
            databases:
                databases_survive_reopening;
            collections:
                collections_and_trash_survive_reopening;
            field_times:
                idle_fields_go_after_a_rename_and_a_restart;
            clearing:
                cleared_keys_stay_removed_after_reopening;
            model:
                random_sequences_with_reopening_agree_with_a_map;
        }
    };
}

mod memory {
    every_engine!(crate::contract::fixture::Memory);
}

#[cfg(feature = "sled")]
mod sled {
    every_engine!(crate::contract::fixture::Sled);
    engine_with_disk!(crate::contract::fixture::Sled);
}

mod kvs {
    every_engine!(crate::contract::fixture::Kvs);
    engine_with_disk!(crate::contract::fixture::Kvs);
}

/// The `kvs` engine with small segments, so that it rotates and compacts often.
mod kvs_with_small_segments {
    every_engine!(crate::contract::fixture::KvsSmallSegments);
    engine_with_disk!(crate::contract::fixture::KvsSmallSegments);
}
