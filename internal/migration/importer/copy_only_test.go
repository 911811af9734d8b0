package importer

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// No cut-over follows a copy without replication, so it must read the source as a verified copy does.
func TestCopyWithoutReplicationIsVerified(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	cluster, _ := newCluster(t)
	from, to := openBoth(t, old, cluster)
	rowsRead := func(schema string, verify, copyOnly bool) (n int) {
		run(t, old.db, "CREATE DATABASE "+schema, "CREATE TABLE "+schema+".t (id INT PRIMARY KEY)", "INSERT INTO "+schema+".t VALUES (1), (2), (3)")
		from.Filter.Include = []string{schema}
		o := testOptions(t)
		o.Verify, o.CopyOnly = verify, copyOnly
		if _, err := Copy(testContext(t), from, to, o); err != nil {
			t.Fatal(err)
		}
		const query = "SELECT count_fetch FROM performance_schema.table_io_waits_summary_by_table WHERE object_schema = ?"
		if err := old.db.QueryRow(query, schema).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	plain := rowsRead("plain", false, false)
	verified := rowsRead("verified", true, false)
	if got := rowsRead("copy_only", false, true); got != verified || got <= plain {
		t.Errorf("the copy has read %d rows; a verified copy reads %d, and another %d", got, verified, plain)
	}
}
