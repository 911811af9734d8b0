package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
)

// writers are applications that write to the source server. When that server becomes read-only,
// they switch to the cluster, as they would behind a load balancer. Each writer stops after its
// first write to the cluster.
type writers struct {
	stop  context.CancelFunc
	done  sync.WaitGroup
	began time.Time
	acked atomic.Int64 // number of transactions that the source server has acknowledged
	slow  atomic.Int64 // the latency of the slowest transaction, in ns
	pause atomic.Int64 // the longest time between a writer's last write on the source and its first in the cluster, in ns
	err   atomic.Pointer[error]
}

// writePace is each writer's delay between two transactions.
const writePace = 10 * time.Millisecond

// startWriters starts n writers for tables with the given number of rows.
func startWriters(ctx context.Context, n, rows int, old *sql.DB, cluster func() (*sql.DB, error)) *writers {
	ctx, stop := context.WithCancel(ctx)
	w := &writers{stop: stop, began: time.Now()}
	for range n {
		w.done.Go(func() {
			if err := w.write(ctx, rows, old, cluster); err != nil && ctx.Err() == nil {
				w.err.Store(&err)
			}
		})
	}
	return w
}

// readOnly is the error number that a read-only server returns for a write.
const readOnly = 1290

func (w *writers) write(ctx context.Context, rows int, old *sql.DB, cluster func() (*sql.DB, error)) error {
	last := time.Now()
	for ctx.Err() == nil {
		began := time.Now()
		err := transaction(ctx, rows, old)
		var refused *mysql.MySQLError
		if errors.As(err, &refused) && refused.Number == readOnly {
			break
		}
		if err != nil {
			return err
		}
		last = time.Now()
		storeMax(&w.slow, last.Sub(began))
		w.acked.Add(1)
		time.Sleep(writePace)
	}
	db, err := cluster()
	if err != nil {
		return err
	}
	defer db.Close()
	for ctx.Err() == nil {
		if _, err := db.ExecContext(ctx, "INSERT INTO shop.arrived VALUES ()"); err == nil {
			storeMax(&w.pause, time.Since(last))
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return ctx.Err()
}

// storeMax atomically stores d in *longest, if d is greater than the current value.
func storeMax(longest *atomic.Int64, d time.Duration) {
	for was := longest.Load(); int64(d) > was && !longest.CompareAndSwap(was, int64(d)); was = longest.Load() {
	}
}

// transaction changes a few random rows of one table.
func transaction(ctx context.Context, rows int, db *sql.DB) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // the rollback is only cleanup
	table := fmt.Sprintf("shop.orders%d", rand.IntN(tables))
	for _, q := range []string{
		"UPDATE " + table + " SET amount = amount + 1 WHERE id = ?", "DELETE FROM " + table + " WHERE id = ?",
		"INSERT INTO " + table + " (customer, created, amount, state, note) VALUES (?, NOW(6), 1, 'new', REPEAT('n', 140))",
	} {
		if _, err := tx.ExecContext(ctx, q, 1+rand.IntN(rows)); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// end waits for the writers and prints their statistics. If cutOver is set, each writer finishes
// with a write to the cluster. Otherwise the writers are stopped.
func (w *writers) end(cutOver bool) error {
	took := time.Since(w.began)
	if !cutOver {
		w.stop()
	}
	w.done.Wait()
	w.stop()
	if err := w.err.Load(); err != nil {
		return *err
	}
	fmt.Printf("           %.0f transactions/s on the source server meanwhile, the slowest in %.2f s",
		float64(w.acked.Load())/took.Seconds(), time.Duration(w.slow.Load()).Seconds())
	if cutOver {
		fmt.Printf("; the longest pause of a writer at the end was %.2f s", time.Duration(w.pause.Load()).Seconds())
	}
	fmt.Println()
	return nil
}
