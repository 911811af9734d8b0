package control

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// The applied position advances even if the server always lacks the newest transactions. If the
// server is far behind, the position is never overestimated, and the number of samples is bounded.
func TestAppliedPositionAdvancesUnderLoad(t *testing.T) {
	upTo := func(n int) *gtid.Set {
		if n == 0 {
			return &gtid.Set{}
		}
		set, err := gtid.ParseSet(fmt.Sprintf("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-%d", n))
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	var a appliedTracker
	observe := func(end, executed int) {
		t.Helper()
		a.note(logSample{through: paxos.Instance(end), all: upTo(end)}, upTo(executed))
		if int(a.through) > executed {
			t.Fatalf("applied through %d, executed %d", a.through, executed)
		}
		if len(a.samples) > maxSamples {
			t.Fatalf("%d samples", len(a.samples))
		}
	}
	end := 0
	for ; end < 1000; end++ {
		observe(end, max(0, end-10))
	}
	if a.through != 989 {
		t.Errorf("it lacks ten transactions; applied through %d of %d", a.through, end)
	}
	for ; end < 6000; end++ { // the server is stalled
		observe(end, 990)
	}
	const coarse = 5000 / (maxSamples / 2) * 2
	for done := 990; done <= 5990; done += 5 {
		observe(end, done)
		if int(a.through) < done-coarse {
			t.Fatalf("executed %d, applied through %d", done, a.through)
		}
		end++
	}
	observe(end, end)
	if int(a.through) != end || len(a.samples) > 0 {
		t.Errorf("it lacks nothing; applied through %d of %d, %d samples", a.through, end, len(a.samples))
	}
}

// A server that is 8 seconds behind reports a lag of about 8 seconds, whether the master writes 1
// or 100,000 transactions per second.
func TestLagIsMeasuredCorrectlyAtAnyWriteRate(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, rate := range []int{1, 100_000} { // transactions per observation
		set := func(n int) *gtid.Set {
			s, err := gtid.ParseSet(fmt.Sprintf("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-%d", n))
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		var a appliedTracker
		const back = 8 // the server lags by this many observations
		first := now.Add(time.Second)
		for n := 1; n < 10*maxSamples; n++ {
			at := now.Add(time.Duration(n) * time.Second)
			executed := set(max(1, rate*(n-back)+rate/2))
			if n <= back { // the server has not even applied the initial log
				executed = set(1)
			}
			a.note(logSample{paxos.Instance(n), set(1 + rate*n), at}, executed)
			got := a.lag(at)
			if n < back && got < time.Hour {
				t.Fatalf("the initial log is not applied, but the lag is %v", got)
			}
			if n > back+1 && (got < back*time.Second || got > (back+2)*time.Second) {
				t.Fatalf("%d observations of %d transactions since %v: %v behind", n, rate, first, got)
			}
		}
		end := now.Add(time.Hour)
		a.note(logSample{1 << 20, set(1), end}, set(1))
		if a.lag(end.Add(time.Minute)) != 0 {
			t.Error("it has executed everything and is behind")
		}
	}
}
