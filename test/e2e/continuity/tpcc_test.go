package continuity

import (
	"context"
	"database/sql"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/test/bench/tpcc"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var scale = tpcc.Scale{Warehouses: 4, Items: 300, Customers: 9}

func interpolate(c *mysql.Config) { c.InterpolateParams = true }

// startTPCC starts a terminal on each node. The result checks the database after they have stopped.
func (r *run) startTPCC() (check func()) {
	fixture.NoError(r.t, r.Exec(r.running, "CREATE DATABASE tpcc"))
	admin := r.openAdmin("tpcc")
	fixture.NoError(r.t, tpcc.Load(r.running, admin, scale, r.seed))
	initial := r.countTPCC(admin, tpcc.Counts{})
	var sessions records[tpcc.Counts]
	for _, n := range r.Nodes {
		db, err := application{r, classTPCC, 40 * time.Millisecond}.Open(n.RW, "tpcc", interpolate)
		fixture.NoError(r.t, err)
		db.SetMaxIdleConns(0)
		r.clients.Go(func() {
			defer db.Close()
			for seeds := rand.NewPCG(r.seed, uint64(n.ID)); r.running.Err() == nil; pause(r.running, 50*time.Millisecond) {
				result, err := tpcc.Run(r.running, db, scale, 1, seeds.Uint64(), func() bool { return true })
				sessions.add(result.Counts)
				if text := err.Error(); strings.Contains(text, "rows, want 1") || strings.Contains(text, "Duplicate entry") {
					r.violate("TPC-C: %v", err)
				}
			}
		})
	}
	return func() { r.checkTPCC(initial, sessions.all()) }
}

func (r *run) countTPCC(db *sql.DB, initial tpcc.Counts) (c tpcc.Counts) {
	row := db.QueryRow("SELECT (SELECT COUNT(*) FROM orders) - ?, (SELECT COUNT(*) FROM history) - ?", initial.NewOrders, initial.Payments)
	fixture.NoError(r.t, row.Scan(&c.NewOrders, &c.Payments))
	return c
}

func (r *run) checkTPCC(initial tpcc.Counts, sessions []tpcc.Counts) {
	var acknowledged tpcc.Counts
	for _, counts := range sessions {
		acknowledged.Add(counts)
	}
	unknown := 0
	for _, s := range r.spans.all() {
		if s.class == classTPCC && s.committing && s.failure != "" && !strings.Contains(s.failure, "rolled back") {
			unknown++
		}
	}
	db := r.openAdmin("tpcc")
	found := r.countTPCC(db, initial)
	orders, payments := found.NewOrders-acknowledged.NewOrders, found.Payments-acknowledged.Payments
	if orders < 0 || payments < 0 || orders+payments > unknown {
		r.violate("TPC-C has stored %+v, but %+v were acknowledged, and %d are unknown", found, acknowledged, unknown)
	}
	if err := tpcc.Check(context.Background(), db, scale, found); err != nil {
		r.violate("TPC-C: %v", err)
	}
}
