package mysqld

import (
	"database/sql"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

func TestReducedPerformanceSchemaStillExposesSessionState(t *testing.T) {
	cfg := testConfig(t)
	cfg.Options = map[string]string{"performance_schema_digests_size": "123", "performance_schema_instrument": "wait/io/socket/%=ON"}
	s := startServer(t, cfg)
	client := sql.OpenDB(sqltest.Connector(t, s))
	defer client.Close()
	for _, q := range []string{"SET @probe = 1", "DO GET_LOCK('probe', 0)", "PREPARE probe FROM 'DO 1'"} {
		if _, err := client.ExecContext(t.Context(), q); err != nil {
			t.Fatal(err)
		}
	}
	for _, rows := range []string{
		"user_variables_by_thread JOIN performance_schema.threads USING (thread_id) WHERE variable_name = 'probe' AND instrumented = 'YES'",
		"metadata_locks WHERE object_name = 'probe'",
		"prepared_statements_instances WHERE statement_name = 'probe'",
		"setup_instruments WHERE name = 'wait/io/table/sql/handler' AND enabled = 'NO'",
		"setup_instruments WHERE name = 'stage/sql/copy to tmp table' AND enabled = 'YES'",
		"setup_instruments WHERE name = 'stage/innodb/alter table (merge sort)' AND enabled = 'YES'",
		"setup_threads WHERE name = 'thread/sql/replica_worker' AND enabled = 'YES'",
		"setup_consumers WHERE name = 'events_stages_current' AND enabled = 'YES'",
		// The user's options override LeanPerformanceSchemaOptions.
		"setup_instruments WHERE name = 'wait/io/socket/sql/client_connection' AND enabled = 'YES'",
		"global_variables WHERE variable_name = 'performance_schema_digests_size' AND variable_value = 123",
	} {
		if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM performance_schema."+rows); n != 1 {
			t.Errorf("%s: %d rows, want 1", rows, n)
		}
	}
	// The summary tables of disabled instruments must be empty.
	for _, name := range []string{"table_io_waits_summary_by_index_usage", "table_lock_waits_summary_by_table", "file_summary_by_event_name"} {
		if n := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM performance_schema."+name); n != 0 {
			t.Errorf("%s has %d rows", name, n)
		}
	}
}

func TestFullPerformanceSchemaIsNotTuned(t *testing.T) {
	file := Config{PerformanceSchema: PerformanceSchemaFull}.runOptionFile()
	if strings.Count(file, "performance_schema") != 1 || !strings.Contains(file, "performance_schema=ON") {
		t.Errorf("want only performance_schema=ON in:\n%s", file)
	}
}
