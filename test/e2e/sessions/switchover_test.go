package sessions

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// switchOverDuringCommands makes the second node the master, and calls release when the drain has begun.
// The drain does not wait for transactions that were already open for switchover.drain, so the function keeps it
// going with a transaction of its own.
func switchOverDuringCommands(ctx context.Context, c *drill.Cluster, nodes drill.Nodes, release func(time.Duration)) error {
	db, err := c.Open(nodes[0].RW, "")
	if err != nil {
		return err
	}
	defer db.Close()
	// This transaction makes the wait before the drain take its whole time.
	overdue, err := beginAndRead(ctx, db)
	if err != nil {
		return err
	}
	defer overdue.Rollback()
	waiting, draining := fixture.WatchLog(nodes[0], "waiting for sessions before the drain"), fixture.WatchLog(nodes[0], "drain started")
	running, stop := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer stop()
		_, err := api.Switchover.Call(ctx, c.API(), api.SwitchoverRequest{To: fmt.Sprint(nodes[1].ID)})
		result <- err
	}()
	if err := drill.Eventually(running, waiting); err != nil {
		return errors.Join(<-result, err)
	}
	awaited, err := beginAndRead(ctx, db)
	if err != nil {
		return errors.Join(<-result, err)
	}
	defer awaited.Rollback()
	if err := drill.Eventually(running, draining); err != nil {
		return errors.Join(<-result, err)
	}
	release(300 * time.Millisecond)
	for err == nil && running.Err() == nil { // the end of the drain rolls the transaction back
		_, err = awaited.ExecContext(ctx, "DO SLEEP(0.02)")
	}
	return <-result
}

// checkSecondConnection checks that a transaction can use a new connection through another follower, after
// that follower has learned of the drain.
func checkSecondConnection(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.AwaitServing(t, c)
	nodes, err := masterFirst(ctx, c)
	fixture.NoError(t, err)
	first, err := c.Open(nodes[1].RW, "")
	fixture.NoError(t, err)
	defer first.Close()
	second, err := c.Open(nodes[2].RW, "")
	fixture.NoError(t, err)
	defer second.Close()
	earlier, err := beginAndRead(ctx, first) // delays the drain until the next transaction has begun
	fixture.NoError(t, err)
	waiting := fixture.WatchLog(nodes[0], "waiting for sessions before the drain")
	result := make(chan error, 1)
	go func() {
		_, err := api.Switchover.Call(ctx, c.API(), api.SwitchoverRequest{})
		result <- err
	}()
	testenv.EventuallyNil(t, "the switchover waits", waiting)
	tx, err := beginAndRead(ctx, first)
	fixture.NoError(t, errors.Join(err, earlier.Commit()))
	for draining := false; !draining; {
		_, err := tx.ExecContext(ctx, "DO SLEEP(0.02)")
		fixture.NoError(t, err)
		out, _ := c.Run(ctx, "status", "--addr", nodes[2].Admin)
		draining = strings.Contains(out, string(api.StateDemoting))
	}
	fixture.NoError(t, errors.Join(second.PingContext(ctx), tx.Commit(), <-result))
}

// beginAndRead opens a transaction that a switchover must wait for. An empty one would move.
func beginAndRead(ctx context.Context, db *sql.DB) (*sql.Tx, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		_, err = tx.ExecContext(ctx, "SELECT 1 FROM information_schema.schemata LIMIT 1")
	}
	return tx, err
}
