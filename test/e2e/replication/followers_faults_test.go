package replication

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/failoverdiff"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// longestBacklog limits how long the test blocks a follower's replication with LOCK TABLES. After
// this time, the test releases the lock even if the failover has not happened yet. Otherwise a
// statement on the master that waits for the followers could stall the test.
const longestBacklog = 4 * time.Second

// delayFollowers makes followers lag, as the round's plan specifies. It returns a function that
// lets them catch up.
func (r *followerRound) delayFollowers() (release func()) {
	var blocked drill.Nodes
	switch r.plan.Backlog {
	case failoverdiff.PauseOne:
		r.must(r.followers[0].Pause())
		return func() { r.must(r.followers[0].Resume()) }
	case failoverdiff.LockOne:
		blocked = r.followers[:1]
	case failoverdiff.LockBoth:
		blocked = r.followers
	}
	ctx, cancel := context.WithTimeout(r.ctx, longestBacklog)
	var readers sync.WaitGroup
	for _, n := range blocked {
		db := r.open(n.RO)
		r.eventually("lock a table on a follower", func(attempt context.Context) error {
			conn, err := db.Conn(attempt)
			if err != nil {
				return err
			}
			readers.Go(func() {
				<-ctx.Done()
				conn.Raw(func(any) error { return driver.ErrBadConn }) // closes the connection
			})
			_, err = conn.ExecContext(attempt, "LOCK TABLES control.beat READ")
			return err
		})
	}
	r.write(r.old)
	return func() {
		cancel()
		readers.Wait()
	}
}

// removeMaster takes the master out of service with the fault that the round's plan specifies. It
// returns a function that brings the node back.
func (r *followerRound) removeMaster() (restore func()) {
	n := r.old
	restart := func() {
		r.must(n.KillAll())
		r.must(n.Start())
		r.crashed[n] = false
	}
	switch fault := r.plan.Fault; {
	case fault == failoverdiff.KillServer && !r.crashed[n]:
		// Kill mysqld only once per agent process, because the agent delays the restart after a second crash.
		r.crashed[n] = true
		r.must(n.KillServer())
		return func() {}
	case fault == failoverdiff.FreezeKill:
		r.must(errors.Join(n.Pause(), n.PauseServer()))
		return restart
	case fault == failoverdiff.FreezeThaw:
		r.must(errors.Join(n.Pause(), n.PauseServer()))
		return func() { r.must(n.Heal()) }
	}
	r.must(n.KillAll())
	return restart
}

// beginRepair corrupts a follower's data and starts a consistency check. It returns once the check
// has detected the damage, that is, once the follower has repaired a row or no longer serves reads.
// A failover before that point could make the damaged follower the master.
func (r *followerRound) beginRepair() {
	r.catchUp()
	r.findRoles()
	r.damaged = r.followers[0]
	damage, count := r.plan.Damage()
	fixture.ExecUnlogged(r.t, r.ctx, r.damaged, damage)
	db := r.open(r.damaged.RO)
	var planted int
	r.must(db.QueryRowContext(r.ctx, count).Scan(&planted))
	checking, cancel := context.WithCancel(r.ctx)
	defer cancel()
	go r.Run(checking, "check-consistency", "--addr", r.old.Admin)
	r.eventually("the check does not find the damage", func(ctx context.Context) error {
		var left int
		if err := db.QueryRowContext(ctx, count).Scan(&left); err != nil || left < planted {
			r.t.Logf("node %d shows %d of %d damaged rows; error: %v", r.damaged.ID, left, planted, err)
			return ctx.Err()
		}
		return fmt.Errorf("node %d serves all %d damaged rows", r.damaged.ID, planted)
	})
}

// finishRepair repeats the consistency check until a check compares all members and finds no
// difference.
func (r *followerRound) finishRepair() {
	r.eventually("the damaged member is not repaired", func(ctx context.Context) error {
		if err := r.WaitServing(ctx); err != nil {
			return err
		}
		res, err := fixture.AuditNow(r.t, r.Cluster, ctx)
		if err == nil && (len(res.Nodes) < len(r.Nodes) || len(res.Diverged) > 0) {
			return fmt.Errorf("the check reports %+v", res)
		}
		return err
	})
}
