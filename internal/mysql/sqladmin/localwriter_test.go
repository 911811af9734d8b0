package sqladmin

import (
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The agent clears super_read_only on a follower in order to write to that server alone. A client
// with CONNECTION_ADMIN can then write too. The client's write must never be acknowledged, because
// no other node would get it.
func TestClientWriteDuringLocalWriteIsNeverAcknowledged(t *testing.T) {
	t.Parallel()
	for statement, harmless := range map[string]bool{
		"INSERT INTO d.t VALUES (1)": false, "CREATE TABLE d.u (a INT)": false,
		"FLUSH STATUS": true,
		"XA START 'x'; INSERT INTO d.t VALUES (1); XA END 'x'; XA PREPARE 'x'": false,
	} {
		t.Run(statement, func(t *testing.T) {
			t.Parallel()
			ctx, s := sqltest.Context(t), startServer(t, sqltest.Config{})
			sqltest.SetWritable(t, s, true)
			for _, q := range []string{"CREATE DATABASE d", "CREATE TABLE d.t (a INT PRIMARY KEY)"} {
				sqltest.Exec(t, s, q)
			}
			if err := errors.Join(s.Binlog.SetReadOnly(ctx, true), s.Binlog.DisableSemiSync(ctx)); err != nil {
				t.Fatal(err)
			}
			before := sqltest.Executed(t, s)
			client, end, err := s.Session(ctx)
			if err != nil {
				t.Fatal(err)
			}
			defer end()
			result := make(chan error, 1)
			err = s.WriteLocally(ctx, func(conn *sql.Conn) error {
				if !s.WritesLocally() {
					t.Error("the proxy is not told to refuse writes")
				}
				go func() { result <- table.Exec(ctx, client, strings.Split(statement, "; ")...) }()
				testenv.Eventually(t, "the commit waits or ends", func() bool { return len(result) > 0 || waiting(t, s) == 1 })
				return ExecOn(ctx, conn, "write", "INSERT INTO d.t VALUES (2)")
			})
			if answer := <-result; (answer == nil) != harmless || (err == nil) != harmless || s.WritesLocally() {
				t.Fatalf("the client got %v, and the agent %v", answer, err)
			}
			if harmless {
				sqltest.Exec(t, s, "FLUSH STATUS") // commits no longer wait
				return
			}
			sqltest.Start(t, s)
			if got := sqltest.Executed(t, s); got != before || sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t WHERE a = 1") != 0 {
				t.Errorf("the write has survived: gtid_executed is %s, was %s", got, before)
			}
		})
	}
}
