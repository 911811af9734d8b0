package control

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// If a follower's server stays stalled after its full disk has regained free space, the server is
// restarted once. A server without a backlog is not restarted.
func TestServerStalledByFullDiskIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		c := &canaries{}
		l.post(func() { l.o.HealthChecks = c })
		w.setLead(paxos.Leadership{Leader: 2}, false)
		settle()
		w.take()
		full := func(full bool) {
			c.found.Store(nil)
			if full {
				c.found.Store(&decide.Problem{Name: problem.DataDiskFull, Severe: true})
			}
		}
		lack := func(set string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.lacks = set
		}
		full(true)
		expect(t, w, "unable | ")
		full(false)
		time.Sleep(2 * resumeTimeout)
		if got := w.take(); strings.Contains(got, "kill") {
			t.Errorf("killed without a backlog: %s", got)
		}
		full(true)
		lack("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-500")
		time.Sleep(2 * resumeTimeout)
		if got := w.take(); strings.Contains(got, "kill") {
			t.Errorf("killed while the disk is full: %s", got)
		}
		full(false)
		time.Sleep(2 * resumeTimeout)
		if got := w.take(); !strings.HasSuffix(got, "start replica") || strings.Count(got, "kill") != 1 {
			t.Errorf("with free space again: %s", got)
		}
		time.Sleep(diskFullWindow)
		if got := w.take(); strings.Contains(got, "kill") {
			t.Errorf("killed a second time: %s", got)
		}
	})
}
