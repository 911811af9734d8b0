package applier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func TestWaitSendsOnlyUnconfirmedGTIDs(t *testing.T) {
	testenv.NotShort(t)
	s := startServer(t, sqltest.Config{})
	source := func(i int) gtid.Source { return gtid.Source{UUID: gtid.UUID{1, byte(i), byte(i >> 8)}} }
	set := &gtid.Set{}
	for i := range 1500 {
		set.Add(gtid.GTID{Source: source(i), GNO: 1})
	}
	sqltest.Exec(t, s, "SET GLOBAL gtid_purged = '+"+set.String()+"'")
	if err := s.AwaitSet(sqltest.Context(t), set.Clone()); err != nil {
		t.Fatal(err)
	}
	next := gtid.GTID{Source: source(7), GNO: 2}
	set.Add(next)
	brief, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := s.AwaitSet(brief, set.Clone()); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the server lacks a GTID: %v", err)
	}
	sqltest.Exec(t, s, "SET GLOBAL gtid_purged = '+"+next.String()+"'")
	const received = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Bytes_received'"
	before := sqltest.Scan[int](t, s, received)
	err := s.AwaitSet(sqltest.Context(t), set)
	if sent := sqltest.Scan[int](t, s, received) - before; err != nil || sent > len(set.String())/10 {
		t.Errorf("sent %d bytes for one new GTID: %v", sent, err)
	}
}
