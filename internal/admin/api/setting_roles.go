package api

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A setting needs AccessAdmin unless it is listed here. List one only if none of its values can reveal
// data, send it elsewhere, delete backups, run SQL, or weaken authentication, encryption or an audit trail.

// operatorSettings are the keys that AccessOperator may change, except for options of mysqld.
var operatorSettings = strings.Fields(`
	audit.enabled audit.interval audit.max_interval audit.max_rate audit.prove_rate audit.rate
	backup.member backup.time
	consensus.lease
	copy.rate
	engine.buffer_pool_size engine.max_connections engine.run_events engine.time_zone
	flow.max_lag flow.max_transaction_rows
	log.keep log.keep_for log.limit
	proxy.balancer_wait proxy.connect_timeout proxy.drain_wait proxy.max_connections proxy.reads
	proxy.refuse_crashing_for proxy.replay_transactions proxy.unready_wait
	read_port.forward read_port.max_staleness
	replication.batched_apply replication.concurrent_alter replication.group_commit replication.max_reader_delay
	slow_log.enabled slow_log.max_size
	switchover.drain switchover.limit switchover.prefer switchover.prefer_zone switchover.return_after
`)

// operatorOptions are the options of mysqld that AccessOperator may change. mysqld accepts abbreviations,
// so only a complete name is safe to compare.
var operatorOptions = strings.Fields(`
	back_log connect_timeout interactive_timeout max_allowed_packet max_prepared_stmt_count max_user_connections
	net_buffer_length net_read_timeout net_retry_count net_write_timeout thread_cache_size thread_stack wait_timeout

	binlog_cache_size binlog_stmt_cache_size bulk_insert_buffer_size connection_memory_limit global_connection_memory_limit
	global_connection_memory_tracking join_buffer_size max_heap_table_size open_files_limit read_buffer_size read_rnd_buffer_size
	schema_definition_cache sort_buffer_size stored_program_cache stored_program_definition_cache table_definition_cache
	table_open_cache table_open_cache_instances temptable_max_mmap temptable_max_ram tmp_table_size

	cte_max_recursion_depth eq_range_index_dive_limit information_schema_stats_expiry lock_wait_timeout long_query_time
	max_execution_time max_join_size max_seeks_for_key max_sp_recursion_depth optimizer_prune_level optimizer_search_depth
	optimizer_switch range_optimizer_max_mem_size

	character_set_server collation_server default_time_zone default_week_format div_precision_increment
	explicit_defaults_for_timestamp group_concat_max_len lc_time_names max_sort_length sql_mode sql_require_primary_key
	transaction_isolation

	innodb_adaptive_flushing innodb_adaptive_hash_index innodb_autoextend_increment innodb_buffer_pool_dump_pct
	innodb_buffer_pool_instances innodb_change_buffer_max_size innodb_change_buffering innodb_ddl_buffer_size innodb_ddl_threads
	innodb_deadlock_detect innodb_flush_neighbors innodb_ft_max_token_size innodb_ft_min_token_size innodb_io_capacity
	innodb_io_capacity_max innodb_lock_wait_timeout innodb_log_buffer_size innodb_lru_scan_depth innodb_max_dirty_pages_pct
	innodb_max_dirty_pages_pct_lwm innodb_max_purge_lag innodb_max_purge_lag_delay innodb_old_blocks_pct innodb_old_blocks_time
	innodb_online_alter_log_max_size innodb_open_files innodb_page_cleaners innodb_parallel_read_threads innodb_purge_batch_size
	innodb_purge_threads innodb_read_ahead_threshold innodb_read_io_threads innodb_redo_log_capacity innodb_sort_buffer_size
	innodb_stats_auto_recalc innodb_stats_persistent_sample_pages innodb_thread_concurrency innodb_write_io_threads
	ngram_token_size replica_parallel_workers
`)

// SettingRole returns the access level that a change of a cluster-wide key needs.
func SettingRole(key string) Access {
	option, isOption := strings.CutPrefix(key, "mysqld.")
	if !isOption {
		option, isOption = strings.CutPrefix(key, "engine.options.")
	}
	if slices.Contains(operatorSettings, key) || (isOption && slices.Contains(operatorOptions, sqltext.CanonicalOption(option))) {
		return AccessOperator
	}
	return AccessAdmin
}

// role returns the highest SettingRole of the request's keys.
func (r *SettingsRequest) role() Access {
	need := AccessOperator
	for _, key := range slices.Concat(slices.Collect(maps.Keys(r.Set)), r.Unset) {
		need = max(need, SettingRole(key))
	}
	return need
}
