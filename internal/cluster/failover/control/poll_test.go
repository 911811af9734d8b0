package control

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/paxos"
)

// startIdleFollower returns a follower that has applied a log with the given number of UUIDs.
func startIdleFollower(t *testing.T, uuids int) (*fakeEnv, *loop) {
	var entries []string
	for n := range uuids {
		entries = append(entries, fmt.Sprintf("%08x-71ca-11e1-9e33-c80aa9429562:1", n))
	}
	w, l := newTestLoop(t)
	w.set("lacks", strings.Join(entries, ","))
	w.set("has", strings.Join(entries, ","))
	w.setLead(paxos.Leadership{Leader: 2}, false)
	l.post(func() { l.caughtUp = true })
	settle()
	return w, l
}

// pollsAfter makes a change, and counts the full polls of the following seconds.
func (w *fakeEnv) pollsAfter(change func(), seconds int) int {
	w.mu.Lock()
	change()
	w.polls = 0
	w.mu.Unlock()
	for range seconds {
		settle()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.polls
}

func TestIdleServerPrintsLargeGTIDSetLessOften(t *testing.T) {
	const seconds = 12
	for uuids, want := range map[int]int{3: 24, 255: 24, 1500: 4} {
		synctest.Test(t, func(t *testing.T) {
			w, l := startIdleFollower(t, uuids)
			if got := w.pollsAfter(func() {}, seconds); got > want || got < want*3/4 {
				t.Errorf("%d UUIDs: %d full polls in %d s, want %d", uuids, got, seconds, want)
			}
			if v := l.last.Load().View; len(v.Health) > 0 || v.Engine.Replica != decide.ReplicaRunning {
				t.Errorf("%d UUIDs: problems %v, replication %v", uuids, v.Health, v.Engine.Replica)
			}
		})
	}
}

func TestChangeEndsReuseOfObservation(t *testing.T) {
	for name, change := range map[string]func(*fakeEnv, *loop){
		"log entry":      func(w *fakeEnv, _ *loop) { w.chosen++ },
		"read-only mode": func(w *fakeEnv, _ *loop) { w.readOnly = true },
		"action":         func(_ *fakeEnv, l *loop) { go l.post(func() { l.work.steps += 2 }) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w, l := startIdleFollower(t, 1500)
			for range 4 { // at different times since the last full poll
				if w.pollsAfter(func() { change(w, l) }, 1) == 0 {
					t.Fatalf("%s: no full poll within a second", name)
				}
				w.pollsAfter(func() { w.readOnly = false }, 1)
			}
		})
	}
}

func TestErrantTransactionIsFoundInLargeGTIDSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const errant = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1"
		w, l := startIdleFollower(t, 1500)
		w.mu.Lock()
		w.hold["aside"] = make(chan struct{}) // keep the node from replacing its data
		w.mu.Unlock()
		w.pollsAfter(func() { w.has += "," + errant }, 4)
		if got := l.last.Load().View.Engine.Errant; got != errant {
			t.Errorf("errant transactions: %q, want %q", got, errant)
		}
	})
}
