package determinism

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A table that is always in doubt must leave time for a comparison, and its last doubt must not be lost.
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
