package tables

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// nearLimit is the fraction of its range from which an AUTO_INCREMENT column gets a notice.
	nearLimit = 0.8
	// countersEvery is the minimum interval between two readings of the counters. With many tables, the interval
	// is countersDuty times the duration of a reading, up to maxCountersPause.
	countersEvery    = 30 * time.Second
	countersDuty     = 100
	maxCountersPause = time.Hour
)

// Counters watches the master's AUTO_INCREMENT columns. The zero value is ready to use.
type Counters struct {
	fullest atomic.Pointer[[]api.AutoIncrement] // those near their limit, or else the fullest one; nil if unknown
}

// Run reads the counters until ctx ends. If a reading fails, the previous one stays in effect.
func (c *Counters) Run(ctx context.Context, server *sqladmin.Client, isMaster func() bool, log *slog.Logger) {
	for pause := countersEvery; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		if !isMaster() {
			c.fullest.Store(nil)
		} else if err := c.read(ctx, server); err != nil {
			log.Debug("AUTO_INCREMENT counters not read", telemetry.KeyError, err)
		}
		pause = min(max(countersEvery, countersDuty*time.Since(began)), maxCountersPause)
	}
}

func (c *Counters) read(ctx context.Context, server *sqladmin.Client) error {
	conn, end, err := server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	names, err := list(ctx, conn, "")
	if err != nil {
		return err
	}
	var all []api.AutoIncrement
	for part := range slices.Chunk(names, batchSize) {
		began := time.Now()
		read, err := readBatch(ctx, conn, part, batch.readColumns, batch.keepCounters, batch.readPartitions, batch.readStatistics)
		if err != nil {
			return err
		}
		for _, t := range read {
			if x, ok := c.describe(t); ok {
				all = append(all, x)
			}
		}
		_ = retry.Sleep(ctx, time.Since(began)) // limits the load on the server; if ctx ends, the next statement fails
	}
	slices.SortFunc(all, byUse)
	if i := slices.IndexFunc(all, func(x api.AutoIncrement) bool { return x.Used < nearLimit }); i >= 0 {
		all = first(all, max(i, 1))
	}
	c.fullest.Store(&all)
	return nil
}

// keepCounters removes the tables without an AUTO_INCREMENT column, so that they are not opened.
func (b batch) keepCounters(context.Context) error {
	maps.DeleteFunc(b.byName, func(_ api.TableName, t *inspected) bool { return t.counter == nil })
	return nil
}

// describe returns a table's counter, or its previous reading while the table is locked.
func (c *Counters) describe(t *inspected) (api.AutoIncrement, bool) {
	before := c.list()
	if i := slices.IndexFunc(before, func(x api.AutoIncrement) bool { return x.TableName == t.TableName }); i >= 0 && t.counter.next == nil {
		return before[i], true
	}
	return t.counter.describe(t.TableName)
}

func (c *Counters) list() []api.AutoIncrement {
	if all := c.fullest.Load(); all != nil {
		return *all
	}
	return nil
}

// Highest returns the largest fraction of its range that any column has used. It returns false if it knows of none.
func (c *Counters) Highest() (float64, bool) {
	if all := c.list(); len(all) > 0 {
		return all[0].Used, true
	}
	return 0, false
}

// Notices returns a notice if any column is near its limit.
func (c *Counters) Notices() []api.Problem {
	var columns []string
	for _, x := range c.list() {
		if x.Used >= nearLimit {
			columns = append(columns, fmt.Sprintf("%q (%s, %d%% used)", x.Schema+"."+x.Table+"."+x.Column, x.Type, int(100*x.Used)))
		}
	}
	if len(columns) == 0 {
		return nil
	}
	return []api.Problem{{
		Name: problem.AutoIncrementNearLimit, Reason: "AUTO_INCREMENT columns are running out of values: " + display.List(columns, 3),
		Hint: "inserts fail at 100%; change the column, and those that reference it, to a larger type such as BIGINT; 'phxsql tables' lists all",
	}}
}
