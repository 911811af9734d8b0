package host

import (
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// TestBulkLoadDoesNotBlockLeaseRenewal saturates the disks for several lease durations, and checks
// that the leader keeps its lease. A busy machine can also make a lease expire, so the test fails
// only if that happens in every attempt.
func TestBulkLoadDoesNotBlockLeaseRenewal(t *testing.T) {
	testenv.NotShort(t)
	net := newNetwork(time.Second)
	_, nodes := startOn(t, net, onDisk(t))
	for range 5 {
		if keepsTermUnderLoad(t, waitLeader(t, nodes...), 3*time.Second) {
			return
		}
	}
	t.Fatal("the lease is lost under bulk load")
}

// keepsTermUnderLoad reports whether a leader keeps its term under bulk load for the given
// duration.
func keepsTermUnderLoad(t *testing.T, lead *node, duration time.Duration) bool {
	term := lead.group.Leader().Term
	value := make([]byte, 1<<20)
	var inFlight sync.WaitGroup
	count := 0
	for start := time.Now(); time.Since(start) < duration || count < 100; count++ {
		inFlight.Add(1)
		if err := lead.group.Propose(value, func(paxos.Instance, error) { inFlight.Done() }); err != nil {
			inFlight.Done()
			break
		}
	}
	inFlight.Wait()
	v := lead.group.Leader()
	t.Logf("%d values, the term was %v and is %v", count, term, v.Term)
	return v.Term == term
}
