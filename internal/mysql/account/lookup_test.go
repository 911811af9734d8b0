package account

import (
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestRowsReadForOneUserDoNotDependOnAccounts(t *testing.T) {
	testenv.NotShort(t)
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE USER app IDENTIFIED BY 'First-12345', app@'10.%' IDENTIFIED BY 'Second-12345', ''@'11.%' IDENTIFIED BY 'Third-12345'")
	ctx := sqltest.Context(t)
	conn, end, err := s.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	reads := func() (n int) {
		_, _ = conn.ExecContext(ctx, "FLUSH LOCAL STATUS")
		accounts, err := Credentials(ctx, conn, "app")
		hashes, other := PasswordHashes(ctx, conn, "app")
		if err != nil || other != nil || len(accounts) != 3 || len(hashes) != 2 || len(hashes["app"]) != 2 {
			t.Fatalf("%v, %q: %v, %v", accounts, hashes, err, other)
		}
		const query = "SELECT SUM(variable_value) FROM performance_schema.session_status WHERE variable_name LIKE 'Handler_read%'"
		if err := conn.QueryRowContext(ctx, query).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	create := func(first, end int) {
		var names []string
		for i := first; i < end; i++ {
			names = append(names, fmt.Sprintf("u%d", i))
		}
		sqltest.Exec(t, s, "CREATE USER "+strings.Join(names, ", "))
	}
	create(0, 100)
	few := reads()
	create(100, 1000)
	if many := reads(); many > few {
		t.Errorf("%d rows with 100 accounts, and %d with 1,000", few, many)
	}
}
