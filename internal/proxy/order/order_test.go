package order

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

func TestStatementWaitsOnlyForEarlierRivals(t *testing.T) {
	const waitBudget, joins = 3 * time.Second, time.Second
	at := func(second int64, commutes bool, tables ...statement.Name) []Statement {
		return []Statement{{Ended: time.Unix(second, 0), Tables: tables, Commutes: commutes}}
	}
	for name, c := range map[string]struct {
		rival, own []Statement
		done, want time.Duration
	}{
		"earlier":     {at(1, true, 1), at(2, false, 3, 1), time.Second, joins + time.Second},
		"later":       {at(3, false, 1), at(2, false, 1), time.Second, 0},
		"other table": {at(1, false, 1), at(2, false, 3), time.Second, joins},
		"two inserts": {at(1, true, 1), at(2, true, 1), time.Second, joins},
		"stalled":     {append(at(0, false, 1), at(1, false, 1)...), at(2, false, 1), time.Hour, waitBudget},
	} {
		synctest.Test(t, func(t *testing.T) {
			var q Queue
			rival, own := q.Enter(Claim{Began: c.rival[0].Ended}), q.Enter(Claim{Began: c.own[0].Ended})
			<-rival.Await()
			<-own.Await()
			time.AfterFunc(joins, func() { time.AfterFunc(c.done, rival.Join(c.rival, waitBudget)[0].Done) })
			began := time.Now()
			own.Join(c.own, waitBudget)[0].Wait()
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: waited %v, want %v", name, got, c.want)
			}
		})
	}
}

// claimAll makes claims, of which every tenth has a lock, and returns their numbers in the order in
// which they have ended before the limit. A claim waits for the latency, and needs a shared
// processor for 1 ms.
func claimAll(claims int, latency, limit time.Duration) (ended []int) {
	var q Queue
	var all sync.WaitGroup
	var mu sync.Mutex
	processor := make(chan struct{}, 1)
	began := time.Now()
	for i := range claims {
		ticket := q.Enter(Claim{Locks: i%10 == 9, Began: time.Unix(int64(i+1), 0)})
		admitted := ticket.Await()
		all.Go(func() {
			defer ticket.Leave()
			<-admitted
			start := time.Now()
			time.Sleep(latency)
			for range 4 {
				processor <- struct{}{}
				time.Sleep(time.Millisecond / 4)
				<-processor
			}
			ticket.Restored(time.Since(start))
			mu.Lock()
			defer mu.Unlock()
			if time.Since(began) <= limit {
				ended = append(ended, i)
			}
		})
	}
	all.Wait()
	return ended
}

func TestAsManyClaimsEndAsFit(t *testing.T) {
	for _, c := range []struct {
		claims  int
		latency time.Duration
		want    int // within one second
	}{{900, 0, 900}, {2000, 0, 950}, {10_000, 0, 950}, {2000, 100 * time.Millisecond, 600}} {
		synctest.Test(t, func(t *testing.T) {
			ended := claimAll(c.claims, c.latency, time.Second)
			if len(ended) < c.want {
				t.Errorf("%+v: %d have ended", c, len(ended))
			}
			locks := slices.DeleteFunc(slices.Clone(ended), func(i int) bool { return i%10 != 9 })
			if len(locks) < min(c.claims/10, len(ended)-minWindow) {
				t.Errorf("%+v: only %d of %d have locks", c, len(locks), len(ended))
			}
		})
	}
}

func TestClaimGivesWayBeforeItsNextAttempt(t *testing.T) {
	var q Queue
	claim := Claim{Began: time.Unix(1, 0)}
	var running []*Ticket
	for i := range minWindow {
		running = append(running, q.Enter(claim))
		<-running[i].Await()
	}
	equal := q.Enter(claim).Await()
	if !isClosed(running[0].Await()) || isClosed(equal) {
		t.Error("it has given way to an equal claim")
	}
	lock := q.Enter(Claim{Locks: true}).Await()
	if isClosed(running[0].Await()) || !isClosed(lock) {
		t.Error("it has not given way to a lock")
	}
}
