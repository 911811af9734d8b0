package applier

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// After EvictPrepared, the applier fails at the XA COMMIT of each transaction that was rolled back.
// Applying it again fails too, and delays the restart of the server.
func TestErrorAtEvictedTransactionIsNotRetried(t *testing.T) {
	admin, err := sqladmin.Open(sqladmin.Config{Socket: t.TempDir() + "/none", Password: func() string { return "" }}, sqladmin.Supervisor{})
	if err != nil {
		t.Fatal(err)
	}
	defer admin.DB().Close()
	s := New(admin)
	s.Batches.Ledger().Sent(0, gtid.GTID{GNO: 1}, time.Now())
	stopped := ReplicaStatus{IO: true, SQLErrno: wire.CodeUnknownXID}
	if s.Batches.remedyFor(t.Context(), stopped) == noRemedy {
		t.Error("without an eviction, the error is final at once")
	}
	s.evicted.Store(true)
	if got := s.Batches.remedyFor(t.Context(), stopped); got != noRemedy {
		t.Errorf("after an eviction, the remedy is %d", got)
	}
}
