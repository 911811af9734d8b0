package tpcc

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Counts holds the numbers of acknowledged New-Order and Payment transactions. Check compares them
// with the numbers of rows in the database.
type Counts struct{ NewOrders, Payments int }

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.NewOrders += other.NewOrders
	c.Payments += other.Payments
}

// Result describes a run.
type Result struct {
	Counts
	// Latencies holds the latency of each completed transaction of any type. A latency includes the
	// transaction's retries.
	Latencies []time.Duration
}

// Run executes the transaction mix of clause 5.2.3 on several connections, until the given callback
// returns false. Every connection calls the callback before each transaction, so the callback must
// be safe for concurrent use. No transaction is interrupted, so all outcomes are known.
func Run(ctx context.Context, db *sql.DB, scale Scale, terminals int, seed uint64, more func() bool) (Result, error) {
	results, errs := make([]Result, terminals), make([]error, terminals)
	var wg sync.WaitGroup
	for i := range terminals {
		wg.Go(func() {
			t, err := Connect(ctx, db, scale, seed, i)
			if err != nil {
				errs[i] = err
				return
			}
			defer t.Close()
			for errs[i] == nil && ctx.Err() == nil && more() {
				errs[i] = t.Next(context.WithoutCancel(ctx), &results[i])
			}
		})
	}
	wg.Wait()
	var total Result
	for _, r := range results {
		total.Add(r.Counts)
		total.Latencies = append(total.Latencies, r.Latencies...)
	}
	return total, errors.Join(append(errs, ctx.Err())...)
}

// Terminal is one TPC-C client, which runs transactions on its own connection. After an error, it
// skips the remaining statements of the transaction.
type Terminal struct {
	Scale
	random
	conn *sql.Conn
	err  error
}

// Connect opens a terminal. The seed and the terminal's number determine its transactions.
func Connect(ctx context.Context, db *sql.DB, scale Scale, seed uint64, number int) (*Terminal, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect terminal: %w", err)
	}
	return &Terminal{Scale: scale, random: newRandom(seed, number), conn: conn}, nil
}

// Close returns the terminal's connection to its pool.
func (t *Terminal) Close() { t.conn.Close() }

// errUnusedItem is the deliberate error with which 1% of the New-Order transactions are rolled back
// (clause 2.4.2.3).
var errUnusedItem = errors.New("the item number is not valid")

const (
	errDeadlock = 1213
	maxAttempts = 100
)

// Next runs one transaction of the mix, repeats it after a deadlock, and adds it to result.
func (t *Terminal) Next(ctx context.Context, result *Result) error {
	var body func(ctx context.Context, w int)
	var counts Counts
	switch n := t.IntN(100); {
	case n < 45:
		body, counts = t.newOrder, Counts{NewOrders: 1}
	case n < 88:
		body, counts = t.payment, Counts{Payments: 1}
	case n < 92:
		body = t.orderStatus
	case n < 96:
		body = t.delivery
	default:
		body = t.stockLevel
	}
	began := time.Now()
	err := t.transact(ctx, body)
	for attempt := 1; attempt < maxAttempts && wire.HasCode(err, errDeadlock); attempt++ {
		err = t.transact(ctx, body)
	}
	if err == nil {
		result.Add(counts)
	} else if !errors.Is(err, errUnusedItem) {
		return err
	}
	result.Latencies = append(result.Latencies, time.Since(began))
	return nil
}

func (t *Terminal) transact(ctx context.Context, body func(ctx context.Context, w int)) error {
	t.err = nil
	t.exec(ctx, "START TRANSACTION")
	body(ctx, t.between(1, t.Warehouses))
	t.exec(ctx, "COMMIT")
	if t.err == nil {
		return nil
	}
	if _, err := t.conn.ExecContext(ctx, "ROLLBACK"); err != nil {
		return fmt.Errorf("roll back: %w", err)
	}
	return t.err
}

func (t *Terminal) exec(ctx context.Context, query string, args ...any) {
	if t.err != nil {
		return
	}
	if _, err := t.conn.ExecContext(ctx, query, args...); err != nil {
		t.err = fmt.Errorf("execute %.60q: %w", query, err)
	}
}

// each runs a query, and returns the number of rows. It scans every row into dest, and then calls
// the given callback, unless the callback is nil. If the result has more columns than dest has
// elements, the extra columns are discarded. TPC-C selects such columns only to display them.
func (t *Terminal) each(ctx context.Context, query string, args, dest []any, row func()) (n int) {
	if t.err != nil {
		return 0
	}
	err := func() error {
		rows, err := t.conn.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		columns, err := rows.Columns()
		if err != nil {
			return err
		}
		for len(dest) < len(columns) {
			dest = append(dest, new(sql.RawBytes))
		}
		for ; rows.Next(); n++ {
			if err := rows.Scan(dest...); err != nil {
				return err
			}
			if row != nil {
				row()
			}
		}
		return rows.Err()
	}()
	if err != nil {
		t.err = fmt.Errorf("execute %.60q: %w", query, err)
	}
	return n
}

// one runs a query that must return exactly one row, and scans that row into dest.
func (t *Terminal) one(ctx context.Context, query string, args []any, dest ...any) {
	if n := t.each(ctx, query, args, dest, nil); n != 1 && t.err == nil {
		t.err = fmt.Errorf("execute %.60q with %v: got %d rows, want 1", query, args, n)
	}
}
