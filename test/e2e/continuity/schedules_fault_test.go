package continuity

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	// outageMargin narrows the time without a master at both ends. A killed process takes a moment to stop, the log
	// rounds its times, and a node needs a moment to pass on a client's disconnect.
	outageMargin = 30 * time.Millisecond
	// switchoverDelay is how long a switchover waits for DDL. Meanwhile the proxy postpones further DDL, which is the
	// only case in which a command waits there for long while the master executes a KILL.
	switchoverDelay = 700 * time.Millisecond
)

// changeMaster injects the round's fault, while the clients of the cancellations write.
func (r *round) changeMaster() {
	var clients sync.WaitGroup
	defer clients.Wait()
	over := make(chan struct{})
	defer close(over)
	planned := r.fault.name == "switchover"
	if planned && len(r.cancellations) > 0 {
		r.delaySwitchover(&clients)
	}
	for _, c := range r.cancellations {
		clients.Go(func() { c.Play(r.ctx, over) })
	}
	s := &scene{run: r.run, ctx: r.ctx, master: r.nodes[0], follower: r.nodes[1], began: time.Now()}
	fixture.NoError(r.t, r.fault.inject(s))
	injected := time.Now()
	r.observed.NodeLost = s.lost != 0
	testenv.Eventually(r.t, "a recovery phase", func() bool { return len(r.phasesSince(s.began)) > 0 })
	if !planned {
		r.observed.OutageBegan = injected.Add(outageMargin)
		r.observed.OutageEnded = r.phasesSince(s.began)[0].began.Add(-outageMargin)
	}
}

// delaySwitchover starts an ALTER TABLE that waits for a metadata lock, and releases that lock after switchoverDelay.
func (r *round) delaySwitchover(group *sync.WaitGroup) {
	const waiting = "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE info LIKE 'ALTER%' AND state LIKE '%metadata lock'"
	table := r.cancellations[0].schema + ".obstacle"
	db := r.openMaster()
	_, err := db.ExecContext(r.ctx, "CREATE TABLE "+table+" (id INT PRIMARY KEY)")
	fixture.NoError(r.t, err)
	reader, err := db.BeginTx(r.ctx, nil)
	fixture.NoError(r.t, err)
	_, err = reader.ExecContext(r.ctx, "SELECT id FROM "+table)
	fixture.NoError(r.t, err)
	group.Go(func() {
		defer db.Close()
		if _, err := db.ExecContext(r.ctx, "ALTER TABLE "+table+" FORCE"); err != nil {
			r.t.Errorf("the DDL that delays the switchover has failed: %v", err)
		}
	})
	testenv.Eventually(r.t, "DDL that waits for its lock", func() (waits bool) {
		return r.servers[r.nodes[0]].QueryRowContext(r.ctx, waiting).Scan(&waits) == nil && waits
	})
	group.Go(func() {
		pause(r.ctx, switchoverDelay)
		_ = reader.Rollback() // any end of the transaction releases its lock
	})
}
