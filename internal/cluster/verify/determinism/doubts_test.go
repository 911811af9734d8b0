package determinism

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestSwitchoverEndsPauseOfDoubtedTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int64
		m := New(Options{Suspect: func(tables []table.Name) { requests.Add(int64(len(tables))) }})
		for range 2 {
			m.suspect([]table.Name{{Schema: "d", Name: "t"}})
		}
		m.EndPauses()
		if got := requests.Load(); got != 2 {
			t.Errorf("got %d requests, want 2", got)
		}
		<-time.After(time.Minute)
	})
}

// A table that is always in doubt must leave time for a comparison, and its last doubt must not be
// lost.
func TestComparisonsOfDoubtedTableAreSpacedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, requests := time.Now(), make(chan time.Duration, 100)
		m := New(Options{Suspect: func([]table.Name) { requests <- time.Since(began) / time.Second }})
		for ticks := time.Tick(300 * time.Millisecond); time.Since(began) < 10*time.Second; <-ticks {
			m.suspect([]table.Name{{Schema: "d", Name: "t"}})
		}
		<-time.After(time.Minute)
		var got []time.Duration
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if want := []time.Duration{0, 1, 3, 7, 15}; !slices.Equal(got, want) {
			t.Errorf("comparisons were requested after %d seconds, want %d", got, want)
		}
	})
}
