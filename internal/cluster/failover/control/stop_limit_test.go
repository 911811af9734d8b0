package control

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

func TestStopDeadlineDoesNotInterruptServerShutdown(t *testing.T) {
	var p requests
	now := time.Now()
	p.stop(now.Add(5 * time.Second))
	for kind, want := range map[decide.Kind]time.Duration{decide.KindStopEngine: actionTimeouts[decide.KindStopEngine],
		decide.KindStopReplica: 5 * time.Second} {
		if got := p.timeout(kind, now); got != want {
			t.Errorf("%s may take %v, want %v", kind, got, want)
		}
	}
}
