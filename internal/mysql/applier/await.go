package applier

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// confirmedSet is a GTID set that a server process is known to have executed.
type confirmedSet struct {
	pid int
	set *gtid.Set
}

// AwaitSet is like Replica.AwaitExecuted, but sends the server only the GTIDs that it has not confirmed in an earlier
// call. Its cost therefore does not depend on the size of the set. The caller must not change the set afterward.
func (s *Controls) AwaitSet(ctx context.Context, set *gtid.Set) error {
	for {
		pid, missing := s.Life.PID(), set
		if c := s.confirmed.Load(); c != nil && c.pid == pid && pid != 0 {
			missing = set.Minus(c.set)
		}
		if missing.Empty() {
			return nil
		}
		if err := s.Replica.AwaitExecuted(ctx, missing.String()); err != nil {
			return err
		}
		if s.Life.PID() == pid { // a new process may have lost transactions
			s.confirmed.Store(&confirmedSet{pid, set})
			return nil
		}
	}
}
