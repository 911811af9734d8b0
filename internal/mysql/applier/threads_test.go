package applier

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

func TestIdleServerHasNoAppliersOrLockHolders(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	if list, err := s.Replica.Appliers(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("Appliers: %v, %v", list, err)
	}
	if holder, err := s.Replica.LockHolder(t.Context(), 1); err != nil || holder.Session != 0 {
		t.Errorf("LockHolder: %v, %v", holder, err)
	}
}
