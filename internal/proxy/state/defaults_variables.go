package state

import (
	"slices"
	"strings"
)

// defaultVariables lists the variables with global and session scope whose defaults a session keeps, in the order
// of their assignment. A server need not have all of them. The list omits:
//
//   - the variables of reportSettings and enableTrackers, and those that follow the default schema;
//   - deprecated variables, because reading them raises a warning;
//   - external_table_*, because a cluster has no external tables;
//   - variables that no client can set, and that only tune the server or its logs.
var defaultVariables = slices.Concat(essentialVariables, tuningVariables)

// essentialVariables determine what a statement stores or returns, or whether it is valid. A session cannot use a
// server that refuses its value.
var essentialVariables = strings.Fields(`
	auto_increment_increment auto_increment_offset block_encryption_mode character_set_filesystem character_set_results
	character_set_server collation_server cte_max_recursion_depth default_collation_for_utf8mb4 default_storage_engine
	default_table_encryption default_tmp_storage_engine default_week_format div_precision_increment
	enable_cascade_triggers explicit_defaults_for_timestamp foreign_key_checks generated_random_password_length
	group_concat_max_len innodb_ft_enable_stopword innodb_ft_user_stopword_table innodb_strict_mode innodb_table_locks
	lc_messages lc_time_names max_allowed_packet max_execution_time max_join_size max_points_in_geometry max_sort_length
	max_sp_recursion_depth old_alter_table print_identified_with_as_hex restrict_fk_on_non_standard_key
	session_track_gtids session_track_state_change show_create_table_verbosity
	show_gipk_in_create_table_and_information_schema sql_auto_is_null sql_big_selects sql_buffer_result
	sql_generate_invisible_primary_key sql_notes sql_quote_show_create sql_require_primary_key sql_safe_updates
	sql_select_limit sql_warnings time_zone transaction_isolation transaction_read_only unique_checks
	updatable_views_with_limit windowing_use_high_precision xa_detach_on_prepare
`)

// tuningVariables take the default of a server that refuses the session's value.
var tuningVariables = strings.Fields(`
	big_tables enable_secondary_engine_statistics end_markers_in_json eq_range_index_dive_limit explain_format
	explain_json_format_version
	group_replication_consistency information_schema_stats_expiry innodb_ddl_buffer_size innodb_ddl_threads
	innodb_lock_wait_timeout innodb_parallel_read_threads interactive_timeout internal_tmp_mem_storage_engine
	join_buffer_size keep_files_on_create lock_wait_timeout long_query_time max_error_count max_heap_table_size
	max_seeks_for_key myisam_sort_buffer_size myisam_stats_method net_read_timeout net_retry_count net_write_timeout
	optimizer_max_subgraph_pairs optimizer_prune_level optimizer_search_depth optimizer_switch optimizer_trace
	optimizer_trace_features optimizer_trace_limit optimizer_trace_max_mem_size optimizer_trace_offset
	parser_max_mem_size query_alloc_block_size range_alloc_block_size range_optimizer_max_mem_size rbr_exec_mode
	read_buffer_size read_rnd_buffer_size secondary_engine_cost_threshold select_into_disk_sync
	set_operations_buffer_size sort_buffer_size tmp_table_size transaction_alloc_block_size wait_timeout
`)

// booleanVariables are 1 or 0 in an expression, but ON or OFF in the reports of the session trackers.
var booleanVariables = strings.Fields(`
	big_tables default_table_encryption enable_cascade_triggers enable_secondary_engine_statistics end_markers_in_json
	explicit_defaults_for_timestamp foreign_key_checks innodb_ft_enable_stopword innodb_strict_mode innodb_table_locks
	keep_files_on_create old_alter_table print_identified_with_as_hex restrict_fk_on_non_standard_key
	select_into_disk_sync session_track_state_change show_create_table_verbosity
	show_gipk_in_create_table_and_information_schema sql_auto_is_null sql_big_selects sql_buffer_result
	sql_generate_invisible_primary_key sql_notes sql_quote_show_create sql_require_primary_key sql_safe_updates
	sql_warnings transaction_read_only unique_checks windowing_use_high_precision xa_detach_on_prepare
`)

// nullableVariables can be NULL, which is recorded as "".
var nullableVariables = strings.Fields(`
	character_set_results innodb_ft_user_stopword_table
`)
