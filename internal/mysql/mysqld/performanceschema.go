package mysqld

// PerformanceSchema selects how much the server's Performance Schema collects.
type PerformanceSchema uint8

const (
	// PerformanceSchemaOff disables the Performance Schema.
	PerformanceSchemaOff PerformanceSchema = iota
	// PerformanceSchemaLean applies LeanPerformanceSchemaOptions. It takes about 50 MiB of memory.
	PerformanceSchemaLean
	// PerformanceSchemaFull keeps MySQL's defaults. It takes about 240 MiB of memory.
	PerformanceSchemaFull
)

// LeanPerformanceSchemaOptions are option file lines that keep only statement statistics, the
// progress of ALTER TABLE, and the tables that describe sessions: threads, metadata_locks,
// user_variables_by_thread, variables_by_thread and prepared_statements_instances.
const LeanPerformanceSchemaOptions = `performance_schema_instrument='%=OFF'
performance_schema_instrument='statement/%=ON'
performance_schema_instrument='wait/lock/metadata/sql/mdl=ON'
performance_schema_instrument='stage/sql/copy to tmp table=ON'
performance_schema_instrument='stage/innodb/alter table%=ON'
performance_schema_instrument='thread/sql/replica_worker=ON'
performance_schema_consumer_events_stages_current=ON
performance_schema_digests_size=2000
performance_schema_error_size=0
performance_schema_accounts_size=0
performance_schema_hosts_size=0
performance_schema_users_size=0
performance_schema_events_waits_history_size=0
performance_schema_events_waits_history_long_size=0
performance_schema_events_stages_history_size=0
performance_schema_events_stages_history_long_size=0
performance_schema_events_statements_history_size=0
performance_schema_events_statements_history_long_size=0
performance_schema_events_transactions_history_size=0
performance_schema_events_transactions_history_long_size=0
`
