package order

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

func TestStatementWaitsOnlyForEarlierRivals(t *testing.T) {
	const limit, stall = 3 * time.Second, 2 * time.Second
	at := func(second int64, commutes bool, tables ...statement.Name) []Statement {
		return []Statement{{Ended: time.Unix(second, 0), Tables: tables, Commutes: commutes}}
	}
	for name, c := range map[string]struct {
		rival, own []Statement
		done, want time.Duration
	}{
		"earlier":     {at(1, true, 1), at(2, false, 3, 1), time.Second, time.Second},
		"later":       {at(3, false, 1), at(2, false, 1), time.Second, 0},
		"other table": {at(1, false, 1), at(2, false, 3), time.Second, 0},
		"two inserts": {at(1, true, 1), at(2, true, 1), time.Second, 0},
		"stalled":     {at(1, false, 1), at(2, false, 1), time.Hour, stall},
		"too slow":    {append(at(0, false, 1), at(1, false, 1)...), at(2, false, 1), stall - 1, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, began := New(limit, stall), time.Now()
			own := q.Join("own", c.own)[0]
			if q.Awaits("own") || !q.Awaits("rival") {
				t.Error("the queue awaits the wrong session")
			}
			go func() {
				time.AfterFunc(c.done, q.Join("rival", c.rival)[0].Done)
				q.Start()
			}()
			own.Wait()
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: waited %v, want %v", name, got, c.want)
			}
		})
	}
}
