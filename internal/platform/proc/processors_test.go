package proc

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// TestAnIdleProcessHasOneProcessor until it ends.
func TestAnIdleProcessHasOneProcessor(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { Adapt(ctx); close(ended) }()
		time.Sleep((calmLooks + 1) * lookEvery)
		synctest.Wait()
		if n := runtime.GOMAXPROCS(0); n != 1 {
			t.Errorf("%d processors after a while without work", n)
		}
		cancel()
		<-ended
	})
	if n := runtime.GOMAXPROCS(0); n != all {
		t.Errorf("%d processors at the end, %d before", n, all)
	}
}

// TestFewChanges: a burst gets all processors at once, and one is taken for enough only after a while
// without bursts. In between, everything stays as it is.
func TestFewChanges(t *testing.T) {
	var l load
	at := func(used float64, looks int, one bool) {
		t.Helper()
		for i := range looks {
			if l.look(used); i < looks-1 && l.one == one && looks == calmLooks {
				t.Fatalf("changed after %d looks at %v", i+1, used)
			}
		}
		if l.one != one {
			t.Fatalf("one processor is enough after %d looks at %v: %v", looks, used, l.one)
		}
	}
	at(0.01, calmLooks, true)
	at((calm+busy)/2, 100, true)
	at(busy, 1, false)
	at((calm+busy)/2, 100, false)
	at(0.01, calmLooks-1, false)
	at(calm, 1, false) // begins anew
	at(0.01, calmLooks, true)
	at(1.9, 1, false)
}
