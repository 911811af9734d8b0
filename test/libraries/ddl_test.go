package libraries

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// ddlStatement matches the description of a DDL statement, which can begin with comments.
var ddlStatement = regexp.MustCompile(`^(--.*)?\b(CREATE|ALTER|DROP) (TABLE|(UNIQUE )?INDEX) `)

// interruptible reports whether the master can be killed while it runs the paused command.
func (p pause) interruptible() bool { return ddlStatement.MatchString(p.text()) }

// blockDDL calls a function that sends a number of DDL statements, and returns when all of them wait in the master's
// mysqld. They wait until it is killed.
func blockDDL(t *testing.T, master *drill.Node, statements int, send func()) {
	holder, err := fixture.OpenSocket(t, master).Conn(t.Context())
	fixture.NoError(t, err)
	t.Cleanup(func() { holder.Close() })
	_, err = holder.ExecContext(t.Context(), "LOCK INSTANCE FOR BACKUP")
	fixture.NoError(t, err)
	send()
	testenv.EventuallyNil(t, "the DDL statements", func() error {
		const query = "SELECT COUNT(*) FROM performance_schema.processlist WHERE state = 'Waiting for backup lock' AND db LIKE 'migration%'"
		var waiting int
		fixture.NoError(t, holder.QueryRowContext(t.Context(), query).Scan(&waiting))
		if waiting < statements {
			return fmt.Errorf("%d of %d wait", waiting, statements)
		}
		return nil
	})
}
