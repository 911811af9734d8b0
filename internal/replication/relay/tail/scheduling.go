package tail

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// policyEvery is the interval at which the server's scheduling policy is reconsidered.
	policyEvery = 250 * time.Millisecond
	// These thresholds decide when mysqld runs with the CPU scheduling policy SCHED_BATCH. The
	// policy is enabled when the CPUs are saturated and at least batchWriters sessions write. It is
	// disabled when fewer than normalWriters sessions write, or after idleChecks consecutive checks
	// have found the CPUs not saturated.
	batchWriters  = 32
	normalWriters = 24
	idleChecks    = 4
)

// adaptPolicy gives mysqld the Linux CPU scheduling policy SCHED_BATCH whenever the write load is
// heavy. It runs until ctx is done.
//
// The proxy wakes a mysqld thread by forwarding a statement to it. With the default policy, that
// thread often preempts the proxy at once, although the proxy still has statements of other
// sessions to forward. SCHED_BATCH avoids these context switches. It is not used all the time,
// because short statements would then wait longer for a CPU while long queries run.
func (t *Tail) adaptPolicy(ctx context.Context) {
	var restore func() error // nil while the server has its original scheduling policy
	useOwnPolicy := func() {
		if restore == nil {
			return
		}
		if err := restore(); err != nil {
			t.logger.Warn("cannot restore the scheduling policy of mysqld", telemetry.KeyError, err)
		}
		restore = nil
	}
	defer useOwnPolicy()
	idle := 0
	for range retry.Every(ctx, policyEvery) {
		writers := t.writers.Swap(0)
		idle++
		if writers >= normalWriters && t.o.Saturated() {
			idle = 0
		}
		switch {
		case writers < normalWriters || idle >= idleChecks:
			useOwnPolicy()
		case writers >= batchWriters && restore == nil && idle == 0:
			var err error
			if restore, err = t.o.UseBatchPolicy(); err != nil {
				t.logger.Debug("cannot change the scheduling policy of mysqld", telemetry.KeyError, err)
				return
			}
		}
	}
}
