package sessions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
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
	overdue, err := db.BeginTx(ctx, nil)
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
	awaited, err := db.BeginTx(ctx, nil)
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
