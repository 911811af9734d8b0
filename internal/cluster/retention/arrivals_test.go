package retention

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

func TestEntriesAreOldOnlyAPeriodAfterTheirArrival(t *testing.T) {
	const atStart, period = 1000, 3600 // one entry arrives each second
	var a arrivals
	for second := range 3 * period {
		got := int(a.oldEnough(time.Unix(int64(second), 0), paxos.Instance(atStart+second), period*time.Second))
		if exact := atStart + max(0, second-period); got > exact || got < exact-period/100 || len(a) > arrivalsPerPeriod+2 {
			t.Fatalf("after %d s: position %d, want %d; %d records", second, got, exact, len(a))
		}
	}
}
