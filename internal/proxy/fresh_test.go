package proxy

import (
	"context"
	"sync/atomic"
	"testing"
)

// A query that reads gtid_executed waits until the follower has added the GTIDs of all applied
// batches to that set. A call of WAIT_FOR_EXECUTED_GTID_SET() does not wait in the proxy. Instead,
// the proxy makes the follower add each batch's GTIDs without delay.
func TestGTIDQueriesMakeFollowerUpdateGTIDExecuted(t *testing.T) {
	var settled, hurried atomic.Int32
	done := make(chan struct{}, 2)
	n, server := masterNode(t, func(opt *Options) {
		realMysqld(t).withTracking(t, opt)
		opt.AwaitCompleteGTIDSet = func(context.Context) error { settled.Add(1); return nil }
		opt.PublishGTIDsEagerly = func() func() { hurried.Add(1); return func() { done <- struct{}{} } }
	})
	server.flushAuthCache(t)
	db := openDB(t, n.ro, "sha2", nil)
	for _, c := range []struct {
		query            string
		settled, hurried int32
	}{
		{"SELECT WAIT_FOR_EXECUTED_GTID_SET('', 1)", 0, 1},
		{"SELECT @@GLOBAL.gtid_executed", 1, 0},
		{"SELECT WAIT_FOR_EXECUTED_GTID_SET('', 1), @@GLOBAL.gtid_executed", 1, 1},
	} {
		if _, err := db.ExecContext(t.Context(), c.query); err != nil {
			t.Fatalf("%s: %v", c.query, err)
		}
		if s, h := settled.Swap(0), hurried.Swap(0); s != c.settled || h != c.hurried {
			t.Fatalf("%s: settled %d times and hurried %d times, want %d and %d", c.query, s, h, c.settled, c.hurried)
		}
		for range c.hurried {
			<-done // the wait must end while the session is still open
		}
	}
}
