package host

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func inMemory(int) (vfs.FS, string) { return vfs.NewMem(), "/log" }

func startInMemory(t *testing.T) (*network, []*node) { return startThree(t, inMemory) }

// TestReadIndexCoversAcknowledgedValues alternates proposals with calls of ReadIndex on all
// members. Each call must return at least the instance of the last acknowledged proposal.
func TestReadIndexCoversAcknowledgedValues(t *testing.T) {
	t.Parallel()
	_, nodes := startInMemory(t)
	lead := waitLeader(t, nodes...)
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	for range 50 {
		chosen := make(chan paxos.Instance, 1)
		if err := lead.group.Propose([]byte("v"), func(i paxos.Instance, err error) {
			if err != nil {
				t.Errorf("a value was lost: %v", err)
			}
			chosen <- i
		}); err != nil {
			t.Fatal(err)
		}
		floor := <-chosen
		var wg sync.WaitGroup
		for _, n := range nodes {
			for range 3 {
				wg.Add(1)
				go func() {
					defer wg.Done()
					i, err := n.group.ReadIndex(ctx)
					if err != nil {
						t.Errorf("read index: %v", err)
						return
					}
					if i < floor {
						t.Errorf("read index %d, but %d was acknowledged before", i, floor)
					}
					if err := n.group.WaitChosen(ctx, i); err != nil {
						t.Errorf("wait for %d: %v", i, err)
					}
				}()
			}
		}
		wg.Wait()
	}
}

// TestReadIndexWaitsForALeader partitions the leader. After its lease expires, the old leader must
// not return a read index. The new leader must return a read index.
func TestReadIndexWaitsForALeader(t *testing.T) {
	t.Parallel()
	net, nodes := startOn(t, newNetwork(shortLease), inMemory)
	lead := waitLeader(t, nodes...)
	net.mu.Lock()
	for id, h := range net.hosts {
		if h == lead.host {
			net.cut[id] = true
		}
	}
	net.mu.Unlock()
	var others []*node
	for _, n := range nodes {
		if n != lead {
			others = append(others, n)
		}
	}
	next := waitLeader(t, others...)
	if i, err := next.group.ReadIndex(t.Context()); err != nil || i == 0 {
		t.Fatalf("read index of the new leader: %d, %v", i, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if i, err := lead.group.ReadIndex(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("read index of the cut leader: %d, %v", i, err)
	}
}

// grantAll acts as member 2 and grants every request of the candidate until stop is set.
func grantAll(h *Host, out chanSender, stop *atomic.Bool) {
	for m := range out {
		if m.To != 2 || stop.Load() {
			continue
		}
		a := paxos.Message{From: 2, To: m.From, Ballot: m.Ballot, First: m.First, Sent: m.Sent}
		switch m.Kind {
		case paxos.MsgPreVote:
			a.Kind = paxos.MsgPreVoteResp
		case paxos.MsgPrepare:
			a.Kind = paxos.MsgPromise
		case paxos.MsgAccept:
			a.Kind = paxos.MsgAccepted
			a.First += paxos.Instance(len(m.Entries))
			a.Received, a.Through = a.First-1, a.First-1
		default:
			continue
		}
		h.HandleMessages(2, 0, []paxos.Message{a})
	}
}

// TestReadIndexRechecksLeaseExpiry tests a race. Just after the event loop has read the clock, the
// test makes the lease expire and requests a read index. The request must not be served under the
// expired lease.
func TestReadIndexRechecksLeaseExpiry(t *testing.T) {
	l, err := wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "/log", Inline: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := bootstrap(l, 1, voters(3)); err != nil {
		t.Fatal(err)
	}
	var now atomic.Int64
	now.Store(int64(time.Hour))
	var once atomic.Pointer[func()]
	plain := func() paxos.Time { return paxos.Time(now.Load()) }
	clock := func() paxos.Time { // the clock that the event loop reads
		at := paxos.Time(now.Load())
		if f := once.Swap(nil); f != nil {
			(*f)()
		}
		return at
	}
	out := make(chanSender, 1000)
	h := New(Options{Log: l, Sender: out, Logger: slog.New(slog.DiscardHandler), Clock: clock, tickClock: plain})
	g, err := h.Start(0, paxos.Defaults(1, func(int64) int64 { return 0 }))
	if err != nil {
		t.Fatal(err)
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() { grantAll(h, out, &stop) })
	defer func() { h.Close(); close(out); wg.Wait() }()
	g.SetCandidacy(true, 0)
	// Advance the clock until the member is the leader and serves a read. One clock step may not be
	// enough. The member may have postponed its election, if its timer fired before SetCandidacy
	// took effect. Its lease may also expire before the read is served.
	answer := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		_, err := g.ReadIndex(ctx)
		answer <- err
	}()
	for first := true; first; {
		select {
		case err := <-answer:
			if err != nil {
				t.Fatalf("no leader: %+v, %v", g.Leader(), err)
			}
			first = false
		case <-time.After(time.Millisecond):
			now.Add(int64(10 * time.Millisecond))
		}
	}
	stop.Store(true)

	ctx, cancel := context.WithCancel(t.Context())
	late := func() {
		now.Add(int64(time.Minute))
		go func() {
			_, err := g.ReadIndex(ctx)
			answer <- err
		}()
		for waiting := 0; waiting == 0; runtime.Gosched() {
			g.reads.mu.Lock()
			waiting = len(g.reads.waiting)
			g.reads.mu.Unlock()
		}
	}
	once.Store(&late)
	for once.Load() != nil { // wait until the event loop has read the clock
		g.runTurns()
	}
	if _, err := g.Status(ctx); err != nil { // Status returns only after a later turn of the event loop
		t.Fatal(err)
	}
	cancel()
	if err := <-answer; !errors.Is(err, context.Canceled) {
		t.Fatalf("a leader answers a read after its lease: %v", err)
	}
}
