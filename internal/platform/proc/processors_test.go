package proc

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// An idle process is limited to one processor until AdaptGOMAXPROCS returns.
func TestIdleProcessUsesOneProcessor(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { AdaptGOMAXPROCS(ctx); close(ended) }()
		time.Sleep((idleSamples + 1) * sampleInterval)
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

// A burst of load raises GOMAXPROCS immediately. GOMAXPROCS returns to 1 only after a sustained
// idle period. An intermediate load changes nothing.
func TestGOMAXPROCSFollowsLoadWithHysteresis(t *testing.T) {
	var l load
	at := func(used float64, samples int, one bool) {
		t.Helper()
		for i := range samples {
			l.observe(used)
			if i < samples-1 && l.one == one && samples == idleSamples {
				t.Fatalf("changed after %d samples at %v", i+1, used)
			}
		}
		if l.one != one {
			t.Fatalf("one processor is enough after %d samples at %v: %v", samples, used, l.one)
		}
	}
	at(0.01, idleSamples, true)
	at((idleLoad+busyLoad)/2, 100, true)
	at(busyLoad, 1, false)
	at((idleLoad+busyLoad)/2, 100, false)
	at(0.01, idleSamples-1, false)
	at(idleLoad, 1, false) // resets the count of consecutive idle samples
	at(0.01, idleSamples, true)
	at(1.9, 1, false)
}
