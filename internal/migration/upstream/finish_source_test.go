package upstream

import (
	"context"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A primary cluster that does not record the cut-over may be read-only only temporarily.
func TestCutoverFailsUnlessPrimaryClusterRecordsIt(t *testing.T) {
	refused := &mysql.MySQLError{Number: 1105, Message: "phxsql: the cluster is not in read-only mode"}
	earlierRelease := &mysql.MySQLError{Number: wire.CodeUnknownVariable}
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
		{answer: earlierRelease, notices: 1},
	} {
		if notices, err := supersedeOutcome(c.answer, c.force); !errors.Is(err, c.want) || len(notices) != c.notices {
			t.Errorf("%v, force %t: got %v, %v", c.answer, c.force, notices, err)
		}
	}
}
