package source

import (
	"database/sql"
	"testing"
)

// concurrentStatements concurrently commits account management statements, and DDL that checks a
// DEFINER account. A replica must not apply these in parallel. They would deadlock, and the replica
// would stall or leave gaps in its GTID set.
func concurrentStatements(t *testing.T, r *rig, follower *server) {
	for _, q := range []string{"CREATE USER ddl", "CREATE DEFINER = ddl EVENT t.ddl ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 1"} {
		r.master.exec(q)
	}
	statements := [2][2]string{
		{"GRANT SELECT ON t.* TO ddl", "REVOKE SELECT ON t.* FROM ddl"},
		{"ALTER DEFINER = ddl EVENT t.ddl DISABLE", "ALTER DEFINER = ddl EVENT t.ddl ENABLE"},
	}
	r.writers(len(statements), func(db *sql.DB, k int) (err error) {
		for i := 0; i < 200 && err == nil; i++ {
			_, err = db.ExecContext(t.Context(), statements[k][i%2])
		}
		return err
	})
	r.master.exec("DROP EVENT t.ddl")
	r.master.exec("DROP USER ddl")
	r.drain()
	follower.waitFor(r.journal.Executed())
}
