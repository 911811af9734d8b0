package agent

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func TestStalledApplierIsCheckedPeriodically(t *testing.T) {
	set := func(text string) *gtid.Set {
		s, err := gtid.ParseSet(text)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	const server = "3e11fa47-71ca-11e1-9e33-c80aa9429562"
	one, two := server+":1", server+":1-2"
	const period = time.Second
	var h applierStall
	begin := time.Unix(1000, 0)
	for _, c := range []struct {
		after    time.Duration
		executed string
		want     bool
	}{
		{0, one, false},
		{period - 1, one, false},
		{period, one, true},
		{2*period - 1, one, false},
		{2 * period, one, true},
		{3 * period, two, false}, // the applier makes progress
		{4*period - 1, two, false},
		{4 * period, two, true},
	} {
		if got := h.due(set(c.executed), begin.Add(c.after), period); got != c.want {
			t.Errorf("after %v: %v", c.after, got)
		}
	}
}
