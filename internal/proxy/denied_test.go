package proxy

import (
	"errors"
	"fmt"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The proxy rewrites some statements to procedure calls. An account that lacks the privilege must
// get the error of its original statement, not the error of the call.
func TestRewrittenStatementReturnsOriginalPrivilegeError(t *testing.T) {
	n, s := masterNode(t, func(opt *Options) { realMysqld(t).withTracking(t, opt) })
	s.Exec(t, "CREATE USER plain@localhost IDENTIFIED BY 'plain'; GRANT SELECT ON t.* TO plain@localhost")
	defer s.Exec(t, "DROP USER plain@localhost")
	conn, err := openDB(t, n.rw, "plain", func(c *mysql.Config) { c.MultiStatements = true }).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, want := conn.ExecContext(t.Context(), "SET max_error_count = 1, @a = 1") // not rewritten
	if !wire.HasCode(want, 1227) {
		t.Fatal(want)
	}
	// MySQL checks the privilege when it executes a SET statement, not when it prepares one.
	for _, text := range []string{"SET @n = 64", "PREPARE s FROM 'SET max_error_count = ?'"} {
		if _, err := conn.ExecContext(t.Context(), text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	for _, text := range []string{"SET max_error_count = 64", "DO 1; SET internal_tmp_mem_storage_engine=MEMORY", "EXECUTE s USING @n"} {
		if _, err := conn.ExecContext(t.Context(), text); fmt.Sprint(err) != want.Error() {
			t.Errorf("%s: %v", text, err)
		}
		var level, code, message, count string
		err := errors.Join(conn.QueryRowContext(t.Context(), "SHOW WARNINGS").Scan(&level, &code, &message),
			conn.QueryRowContext(t.Context(), "SELECT @@warning_count").Scan(&count))
		if got := fmt.Sprintf("%s %s (42000): %s", level, code, message); err != nil || got != want.Error() || count != "1" {
			t.Errorf("after %s: %s conditions, the first is %s, %v", text, count, got, err)
		}
	}
	if _, err := conn.ExecContext(t.Context(), "SET max_error_count = ?", 64); fmt.Sprint(err) != want.Error() {
		t.Errorf("as a prepared statement: %v", err)
	}
	for text, code := range map[string]uint16{"LOCK INSTANCE FOR BACKUP": 1227, "CALL mysql.phxsql_set_max_error_count(1)": 1370} {
		if _, err := conn.ExecContext(t.Context(), text); !wire.HasCode(err, code) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
