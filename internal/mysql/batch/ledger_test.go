package batch

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

var source = gtid.Source{UUID: gtid.UUID{1}}

func span(first, last int64) *gtid.Set {
	set := &gtid.Set{}
	set.AddInterval(source, gtid.Interval{First: first, Last: last})
	return set
}

func reserve(l *Ledger, s Stream, first, last int64) (int, error) {
	return l.Reserve(s, gtid.GTID{Source: source, GNO: last}, span(first, last))
}

// Ledger.Executed must return a GTID set without gaps, even if a batch leaves the ledger while
// Executed queries the server. A gap would suggest that the follower has skipped transactions.
func TestExecutedGTIDSetHasNoGapsDuringConcurrentUpdate(t *testing.T) {
	var l Ledger
	if _, err := reserve(&l, l.Attach(&gtid.Set{}), 1, 10); err != nil {
		t.Fatal(err)
	}
	all, missing, err := l.Executed(func() (*gtid.Set, error) {
		l.Stored(span(1, 10))
		return span(10, 10), nil
	})
	if err != nil || !all.Equal(span(1, 10)) || !missing.Equal(span(1, 9)) {
		t.Errorf("executed %v, missing %v, %v", all, missing, err)
	}
}

// Each batch stores its GTIDs in a row of Table, so that they can be recovered after a crash.
// Another batch may reuse the row only after these GTIDs are in gtid_executed.
func TestBatchRowIsNotReusedUntilItsGTIDsAreInGTIDExecuted(t *testing.T) {
	var l Ledger
	old := l.Attach(&gtid.Set{})
	for i := range int64(slots) {
		if slot, err := reserve(&l, old, 10*i+1, 10*i+10); err != nil || slot != int(i) {
			t.Fatalf("batch %d: row %d, %v", i, slot, err)
		}
	}
	if _, err := reserve(&l, old, 1001, 1010); !errors.Is(err, ErrFull) {
		t.Fatalf("one batch too many: %v", err)
	}
	received := span(10, 10)
	received.Union(span(20, 20))
	current := l.Attach(received)
	if !received.Equal(span(1, 20)) {
		t.Errorf("the replica has received %v", received)
	}
	if _, err := reserve(&l, old, 21, 30); !errors.Is(err, ErrSuspended) {
		t.Errorf("batch of an ended stream: %v", err)
	}
	l.Stored(span(1, 10))
	for i, want := range []int{0, 2} {
		if slot, err := reserve(&l, current, int64(21+10*i), int64(30+10*i)); err != nil || slot != want {
			t.Errorf("row %d, %v; want %d", slot, err, want)
		}
	}
}

// Batching is paused whenever a client reads gtid_executed. Large batches wait for the pause to
// end. Otherwise a client that polls gtid_executed would cause a whole backlog to be applied one
// transaction at a time.
func TestLargeBacklogWaitsForBatchingToResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Ledger
		s := l.Attach(&gtid.Set{})
		expect := func(when string, first, last int64, want error) {
			t.Helper()
			if _, err := reserve(&l, s, first, last); !errors.Is(err, want) {
				t.Fatalf("%s: got %v, want %v", when, err, want)
			}
		}
		expect("before the pause", 1, 256, nil)
		resume := l.Pause()
		for range maxSplit / 256 {
			expect("at the start of the pause", 257, 512, ErrSuspended)
		}
		expect("a small batch", 257, 266, ErrSuspended)
		time.Sleep(2 * maxIdle)
		expect("while the applier has work", 257, 512, ErrPaused)
		l.Stored(span(1, 256))
		expect("after it has run out of work", 257, 512, ErrPaused)

		time.Sleep(maxIdle)
		changed, resumeSecond := l.Changed(), l.Pause()
		<-changed
		expect("during overlapping pauses", 257, 512, ErrSuspended)
		resume()
		changed = l.Changed()
		resumeSecond()
		<-changed
		expect("after the pauses", 257, 512, nil)
	})
}

// Batches of one transaction neither use rows nor delay readers of gtid_executed. After an error,
// batching stays off until the last of them has been executed.
func TestSingleTransactionsAreTrackedOnlyForFailures(t *testing.T) {
	var l Ledger
	s := l.Attach(&gtid.Set{})
	const last = 10 * slots
	for n := range int64(last) {
		if _, err := reserve(&l, s, n+1, n+1); err != nil {
			t.Fatalf("transaction %d: %v", n+1, err)
		}
	}
	if l.Pending() != 0 || !l.InProgress() {
		t.Errorf("%d batches are pending; in progress: %t", l.Pending(), l.InProgress())
	}
	l.Fail()
	l.Stored(span(1, last-1))
	if _, err := reserve(&l, s, last, last); !errors.Is(err, ErrSuspended) {
		t.Errorf("after a failure: %v", err)
	}
	l.Stored(span(1, last))
	if l.Failed() || l.InProgress() {
		t.Errorf("at the end: failed %t, in progress %t", l.Failed(), l.InProgress())
	}
}

// After the relay logs were discarded, the source must not wait for transactions that it has yet to send
// again. They keep their age, or readers that cause such restarts would never be ended.
func TestDelayContinuesWhenTransactionsAreSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Ledger
		s := l.Attach(&gtid.Set{})
		for n := range int64(3) {
			l.Sent(s, gtid.GTID{Source: source, GNO: n + 1}, time.Now())
			time.Sleep(time.Second)
		}
		l.Stored(span(1, 1))
		if l.Delay() != 2*time.Second || !l.Applier().Behind {
			t.Errorf("the delay is %v", l.Delay())
		}
		s = l.Attach(span(1, 1))
		if l.Applier().Behind {
			t.Error("the applier is behind although it has nothing to do")
		}
		l.Sent(s, gtid.GTID{Source: source, GNO: 3}, time.Now())
		if l.Delay() != 2*time.Second {
			t.Errorf("after the restart, the delay is %v", l.Delay())
		}
		l.Stored(span(1, 3))
		if l.Delay() != 0 || l.Unconfirmed() {
			t.Errorf("at the end, the delay is %v", l.Delay())
		}
	})
}
