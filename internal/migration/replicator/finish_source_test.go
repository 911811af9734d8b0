package replicator

import (
	"context"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Unless the primary cluster has recorded the cut-over, it might become writable again. The
// cut-over must then fail, except if it is forced.
func TestCutoverFailsUnlessPrimaryClusterRecordsIt(t *testing.T) {
	refused := &mysql.MySQLError{Number: 1105, Message: "phxsql: the cluster is not in read-only mode"}
	unknown := &mysql.MySQLError{Number: wire.CodeUnknownVariable}
	for _, c := range []struct {
		answer  error
		force   bool
		notices int
		want    error
	}{
		{answer: nil},
		{answer: refused, want: refused},
		{answer: context.DeadlineExceeded, want: context.DeadlineExceeded},
		{answer: refused, force: true, notices: 1},
		{answer: unknown, want: unknown},
	} {
		if notices, err := supersedeOutcome(c.answer, c.force); !errors.Is(err, c.want) || len(notices) != c.notices {
			t.Errorf("%v, force %t: got %v, %v", c.answer, c.force, notices, err)
		}
	}
}
