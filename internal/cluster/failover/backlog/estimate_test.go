package backlog

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func statement(number int64, onMaster time.Duration) *transaction {
	return &transaction{gtid: gtid.GTID{GNO: number}, cause: api.CauseStatement,
		long: true, op: api.Operation{Kind: "ALTER TABLE", OnMaster: api.Seconds(onMaster)}}
}

// A simulated applier executes small transactions, a long statement, and more small transactions.
// The statement's duration on the master is deliberately misleading. Once progress has been
// measured, the estimate must match the applier's real remaining time.
func TestEstimateMatchesSimulatedApplier(t *testing.T) {
	for seed := range uint64(100) {
		dice := rand.New(rand.NewPCG(seed, 0))
		rate := 200 + dice.Uint64N(5000)
		before := 3 + dice.Uint64N(50)
		long := 3 + dice.Uint64N(200)
		after := dice.Uint64N(50)
		alter := statement(1, time.Duration(dice.IntN(500))*time.Second)
		var e estimator
		for now := range before + long + after {
			o := observation{at: time.Unix(int64(now), 0), scanned: true}
			switch {
			case now < before:
				o.executed, o.queued = now*rate, []*transaction{alter}
			case now < before+long:
				o.executed = before * rate
				o.current = alter
				o.completed = (now - before) * 1000
				o.total = long * 1000
			default:
				o.executed = (now-long)*rate + 1
			}
			o.pending = (before+after)*rate + 1 - o.executed
			got, want := e.estimate(o).Remaining, time.Duration(before+long+after-now)*time.Second
			if now >= before+2 && (!got.Complete || (time.Duration(got.Seconds)-want).Abs() > time.Millisecond) {
				t.Fatalf("seed %d, second %d: estimated %v, want %v", seed, now, got, want)
			}
		}
	}
}

func TestBacklogIsEstimatedWithoutReportedProgress(t *testing.T) {
	alter := statement(1, 20*time.Second)
	for name, k := range map[string]struct {
		observation
		after time.Duration
		want  string
	}{
		"time on the master": {observation{pending: 1, current: alter, scanned: true}, 5 * time.Second, "statement: about 15s"},
		"begun early": {observation{pending: 1, current: alter, scanned: true, began: time.Time{}.Add(-18 * time.Second)},
			0, "statement: about 2.0s"},
		"overdue":      {observation{pending: 1, current: alter, scanned: true}, time.Minute, "statement: unknown"},
		"wrong total":  {observation{pending: 1, current: alter, scanned: true, completed: 9, total: 5}, time.Minute, "statement: unknown"},
		"no rate":      {observation{pending: 5000, current: alter, scanned: true}, 0, "statement: unknown, at least 20s"},
		"log not read": {observation{pending: 1}, 0, "transactions: unknown"},
		"longer one queued": {observation{pending: 2, current: statement(2, 3*time.Second), queued: []*transaction{alter}, scanned: true},
			0, "statement: about 23s"},
		"lock at the end": {observation{pending: 1, current: alter, scanned: true, completed: 1,
			total: 1, lock: "a lock", lockDelay: known(2 * time.Second)}, time.Hour, "lock: about 2.0s"},
		"lock": {observation{pending: 1, current: alter, scanned: true, lock: "a lock", lockDelay: known(2 * time.Second)},
			time.Hour, "lock: about 22s"},
	} {
		var e estimator
		e.estimate(k.observation)
		k.at = k.at.Add(k.after)
		if b := e.estimate(k.observation); string(b.Cause)+": "+b.Remaining.String() != k.want {
			t.Errorf("%s: got %s: %v, want %s", name, b.Cause, b.Remaining, k.want)
		}
	}
}

// In a large table without a key, a transaction that changes one row is small, but takes seconds to
// apply. Such transactions must be estimated from the measured apply rate.
func TestEstimateForSlowTransactionsUsesMeasuredRate(t *testing.T) {
	var e estimator
	var b *api.Backlog
	for now := range int64(21) {
		done := uint64(now / 2)
		b = e.estimate(observation{
			at: time.Unix(now, 0), executed: done, pending: 60 - done, scanned: true,
			current: &transaction{gtid: gtid.GTID{GNO: now/2 + 1}, op: api.Operation{Kind: "UPDATE", Table: "d.t"}},
		})
	}
	if want := "has 50 transactions to apply at 0.5 per second: UPDATE (table d.t); time left: about 1m40s"; b.String() != want {
		t.Errorf("got  %s\nwant %s", b, want)
	}
}
