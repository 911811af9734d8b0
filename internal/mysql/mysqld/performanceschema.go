package mysqld

import "strings"

// PerformanceSchema selects how much the server's Performance Schema collects.
type PerformanceSchema uint8

const (
	// PerformanceSchemaLean applies LeanPerformanceSchemaOptions. It takes about 70 MiB of memory.
	PerformanceSchemaLean PerformanceSchema = iota
	// PerformanceSchemaFull keeps MySQL's defaults. It takes about 240 MiB of memory.
	PerformanceSchemaFull
)

// LeanPerformanceSchemaOptions are option file lines that keep only statement and transaction
// statistics, the progress of ALTER TABLE, and the tables that describe sessions: threads,
// metadata_locks, user_variables_by_thread, variables_by_thread and prepared_statements_instances.
//
// Digests are longer than by default, because the column list of an ORM's query can fill 1,024 bytes. Each thread
// reserves a digest for each level of its statement stack, so that stack is lower than by default.
const LeanPerformanceSchemaOptions = `performance_schema_instrument='%=OFF'
performance_schema_instrument='statement/%=ON'
performance_schema_instrument='wait/lock/metadata/sql/mdl=ON'
performance_schema_instrument='stage/sql/copy to tmp table=ON'
performance_schema_instrument='stage/innodb/alter table%=ON'
performance_schema_instrument='thread/sql/replica_worker=ON'
performance_schema_instrument='transaction=ON'
performance_schema_instrument='idle=ON'
performance_schema_consumer_events_stages_current=ON
performance_schema_digests_size=2000
max_digest_length=8192
performance_schema_max_digest_length=8192
performance_schema_max_statement_stack=4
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

// unusedInstruments lists the kinds of instruments that the lean Performance Schema leaves disabled,
// with the options that reserve memory for their statistics.
var unusedInstruments = []struct {
	prefixes []string
	sizes    string
}{
	{[]string{"wait/io/table/", "wait/lock/table/"}, "table_instances table_handles"},
	{[]string{"wait/io/file/"}, "file_classes"},
	{[]string{"wait/io/socket/"}, "socket_classes"},
	{[]string{"wait/synch/"}, "mutex_classes rwlock_classes cond_classes"},
	{[]string{"memory/"}, "memory_classes"},
}

// leanPerformanceSchema writes the options for a Performance Schema in which most instruments are
// disabled. It also sets the sizes of those instruments' summary tables to zero, so that the tables
// are empty. Otherwise the tables would have rows of zeros, which tools interpret as "never used".
// For example, sys.schema_unused_indexes would list every index. The summary tables of an
// instrument keep their default sizes if the user's performance_schema_instrument option might
// enable that instrument.
func (c Config) leanPerformanceSchema(f *optionFile) {
	f.b.WriteString(LeanPerformanceSchemaOptions)
	for _, kind := range unusedInstruments {
		if !c.mayEnableInstruments(kind.prefixes) {
			for size := range strings.FieldsSeq(kind.sizes) {
				f.set("performance_schema_max_"+size, 0)
			}
		}
	}
}

// mayEnableInstruments reports whether the user's options may enable an instrument whose name has
// one of the prefixes.
func (c Config) mayEnableInstruments(prefixes []string) bool {
	for name, value := range c.Options {
		pattern, state, _ := strings.Cut(strings.ToLower(value), "=")
		if state = strings.TrimSpace(state); canonical(name) != "performance_schema_instrument" || state == "off" || state == "false" || state == "0" {
			continue
		}
		start, _, _ := strings.Cut(strings.TrimSpace(pattern), "%")
		for _, prefix := range prefixes {
			if strings.HasPrefix(prefix, start) || strings.HasPrefix(start, prefix) {
				return true
			}
		}
	}
	return false
}
