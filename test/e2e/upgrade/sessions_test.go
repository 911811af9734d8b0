package upgrade

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// In a cluster that mixes two releases, busy sessions must keep their state across switchovers,
// whichever release the master runs.
func TestSessionsDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	c, install := startPrevious(t)
	ctx := fixture.Timeout(t, 5*time.Minute)
	old, upgraded := fixture.Master(t, c, ctx), fixture.SomeFollower(t, c)
	err := c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (node INT NOT NULL, n INT, PRIMARY KEY (node, n))")
	if err := errors.Join(err, install(), upgraded.Stop(ctx), upgraded.Start(), c.WaitHealthy(ctx)); err != nil {
		t.Fatal(err)
	}
	var stopped atomic.Bool
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stopped.Store(true)
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, "shop")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		db.SetMaxOpenConns(1)
		if _, err := db.Exec(fmt.Sprint("SET @node = ", n.ID)); err != nil {
			t.Fatal(err)
		}
		writers.Go(func() { // a lost session would insert NULL for @node, and a repeated statement would insert a duplicate
			for i := 0; !stopped.Load(); i++ {
				if _, err := db.Exec("INSERT INTO t VALUES (@node, ?)", i); err != nil {
					t.Errorf("node %d: %v", n.ID, err)
					return
				}
			}
		})
	}
	for _, to := range []*drill.Node{upgraded, old, upgraded, old} {
		_, err := c.Run(ctx, "switchover", "--to", fmt.Sprint(to.ID))
		fixture.NoError(t, errors.Join(err, c.WaitServing(ctx)))
	}
}
