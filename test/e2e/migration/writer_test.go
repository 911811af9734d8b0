package migration

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// writer writes through an address like an application, and reconnects when necessary. It counts
// the acknowledged writes.
type writer struct {
	acked atomic.Int64
	last  atomic.Int64 // the time of the last acknowledgement, in Unix milliseconds
	pause atomic.Int64 // the longest time without an acknowledgement
	stop  context.CancelFunc
	done  chan struct{}
}

func startWriter(t *testing.T, addr string) *writer {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	w := &writer{stop: stop, done: make(chan struct{})}
	db, err := sql.Open("mysql", "mover:secret-1@tcp("+addr+")/shop?timeout=10s")
	if err != nil {
		t.Fatal(err)
	}
	w.last.Store(time.Now().UnixMilli())
	go func() {
		defer close(w.done)
		defer db.Close()
		// Limit the write rate. A single server accepts writes faster than three members that share
		// the same cores can apply them.
		for range retry.Every(ctx, 2*time.Millisecond) {
			n := w.acked.Load() + 1
			_, err := db.ExecContext(ctx, "INSERT INTO orders (n, text) VALUES (?, REPEAT('x', 100))", n)
			var refused *mysql.MySQLError
			if err != nil && !(errors.As(err, &refused) && refused.Number == 1062) { // a duplicate key means that the write committed but its response was lost
				continue
			}
			now := time.Now().UnixMilli()
			w.pause.Store(max(w.pause.Load(), now-w.last.Swap(now)))
			w.acked.Store(n)
		}
	}()
	t.Cleanup(func() { stop(); <-w.done })
	return w
}

func (w *writer) end() { w.stop(); <-w.done }

// countOrders returns the number of rows in shop.orders, and the number of distinct values of n.
func countOrders(ctx context.Context, db *sql.DB) (rows, different int64, err error) {
	err = db.QueryRowContext(ctx, "SELECT COUNT(*), COUNT(DISTINCT n) FROM shop.orders").Scan(&rows, &different)
	return rows, different, err
}
