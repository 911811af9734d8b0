package host

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
)

// TestSyncsPerCommit counts the syncs that reach the file system of each member. The clock is
// simulated, so a timer can fire only in the steps that let time pass.
func TestSyncsPerCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		net := newNetwork(longLease)
		net.clock = func() paxos.Time { return paxos.Time(time.Hour + time.Since(start)) }
		var syncs [3]atomic.Int64
		_, nodes := startOn(t, net, func(id int) (vfs.FS, string) { return countSyncs(&syncs[id-1]), "/log" })
		lead := waitLeader(t, nodes...)
		idle := func() { <-time.After(longLease) }
		commit := func() {
			if propose(t, lead, 0, 1) != 1 {
				t.Fatal("the value was not chosen")
			}
		}
		check := func(step string, want int64, do func()) {
			t.Helper()
			for i := range syncs {
				syncs[i].Store(0)
			}
			do()
			synctest.Wait()
			for i := range syncs {
				if got := syncs[i].Load(); got != want {
					t.Errorf("%s: member %d has synced %d times, want %d (the leader is member %d); if that is intended, "+
						"update cost_test.go and docs/internals/performance-design.md", step, i+1, got, want, slices.Index(nodes, lead)+1)
				}
			}
		}
		idle()
		check("heartbeats and lease renewals", 0, idle)
		check("a commit", 1, commit)
		check("a short pause", 0, func() { <-time.After(time.Second / 2) })
		check("the next commit, whose sync also records that the previous one is chosen", 1, commit)
		check("a long pause, in which the last commit is recorded as chosen", 1, idle)
		check("a further pause", 0, idle)
	})
}

// countSyncs returns a file system in memory that counts the syncs of files and directories. A sync
// takes simulated time, so all members begin theirs before the value is chosen. Otherwise a member's
// late sync could also cover the record of that, and save the next one.
func countSyncs(count *atomic.Int64) vfs.FS {
	return &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			count.Add(1)
			<-time.After(time.Millisecond)
		}
		return vfs.Fault{}
	}}
}
