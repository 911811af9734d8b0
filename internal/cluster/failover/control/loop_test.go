package control

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// fakeEnv fakes all of the loop's dependencies, without processes, disks or networks. It records the
// loop's fast actions and its slow actions in two ordered traces.
type fakeEnv struct {
	mu        sync.Mutex
	fast      []string
	slowTrace []string
	lead      paxos.Leadership
	lease     bool
	changed   chan struct{}
	chosen    paxos.Instance
	epoch     entry.Value
	members   paxos.Members
	exited    func(error)
	ended     func(error)
	drained   bool
	empty     func()                   // to be called when the gate has drained
	hold      map[string]chan struct{} // slow actions that block until the test releases them
	fail      map[string]error
	running   bool
	starts    byte // the server has a new UUID after each start
	replica   bool
	errno     int    // the MySQL error with which the applier stops
	unplaced  bool   // RepositionLog finds no log that continues from the server's position
	lacks     string // GTIDs that are in the log, but that the server never executes
	has       string // GTIDs that the server has executed
	readOnly  bool
	polls     int // the calls of Observe
}

func newFakeEnv() *fakeEnv {
	w := &fakeEnv{chosen: 1, changed: make(chan struct{}), hold: map[string]chan struct{}{}, fail: map[string]error{}, drained: true}
	w.members = paxos.Members{Cluster: "c", List: []paxos.Member{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}, {ID: 3, Role: paxos.Voter}}}
	return w
}

func (w *fakeEnv) did(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fast = append(w.fast, what)
}

// slow records a slow action in the trace. If the test has put the action on hold, slow blocks
// until the test releases the action.
func (w *fakeEnv) slow(ctx context.Context, what string) error {
	w.mu.Lock()
	w.slowTrace = append(w.slowTrace, what)
	hold, err := w.hold[what], w.fail[what]
	w.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// take returns the trace so far and begins a new one.
func (w *fakeEnv) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := strings.Join(w.fast, " ") + " | " + strings.Join(w.slowTrace, " ")
	w.fast, w.slowTrace = nil, nil
	return s
}

func (w *fakeEnv) setLead(l paxos.Leadership, lease bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lead, w.lease = l, lease
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *fakeEnv) elect(round uint64) {
	w.setLead(paxos.Leadership{Leader: 1, Term: paxos.Ballot{Round: round, Node: 1}, Ready: true}, true)
}

func (w *fakeEnv) Propose(data []byte, done func(paxos.Instance, error)) error {
	v, err := entry.Decode(data)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.chosen++
	w.epoch = v
	i := w.chosen
	go done(i, nil)
	return nil
}

func (w *fakeEnv) Leadership() paxos.Leadership { w.mu.Lock(); defer w.mu.Unlock(); return w.lead }
func (w *fakeEnv) LeaseValid() bool             { w.mu.Lock(); defer w.mu.Unlock(); return w.lease }
func (w *fakeEnv) Changed() <-chan struct{}     { w.mu.Lock(); defer w.mu.Unlock(); return w.changed }
func (w *fakeEnv) Members() paxos.Members       { w.mu.Lock(); defer w.mu.Unlock(); return w.members }
func (w *fakeEnv) Chosen() paxos.Instance       { w.mu.Lock(); defer w.mu.Unlock(); return w.chosen }
func (w *fakeEnv) SetCandidacy(able bool, _ time.Duration) {
	w.did(map[bool]string{true: "able", false: "unable"}[able])
}

func (w *fakeEnv) Transfer(to paxos.NodeID) error {
	w.did("transfer")
	w.setLead(paxos.Leadership{Leader: to}, false)
	return nil
}

func (w *fakeEnv) Position() (paxos.Instance, uint64, paxos.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.chosen, w.epoch.Epoch, paxos.NodeID(w.epoch.Node)
}
func (w *fakeEnv) Executed() *gtid.Set {
	w.mu.Lock()
	defer w.mu.Unlock()
	set, err := gtid.ParseSet(w.lacks)
	if err != nil {
		panic(err)
	}
	return set
}
func (w *fakeEnv) Wait(context.Context, paxos.Instance) error { return nil }

func (w *fakeEnv) ServerUUID() gtid.UUID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return gtid.UUID{w.starts}
}
func (w *fakeEnv) Init(ctx context.Context, _ bool) error { return w.slow(ctx, "init") }
func (w *fakeEnv) Start(ctx context.Context, exited func(error)) error {
	err := w.slow(ctx, "start")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exited = exited
	w.running = err == nil
	w.replica = false
	w.starts++
	return err
}
func (w *fakeEnv) exit(reason string) { w.exitWith(errors.New(reason)) }
func (w *fakeEnv) exitWith(cause error) {
	w.mu.Lock()
	f, was := w.exited, w.running
	w.running = false
	w.mu.Unlock()
	if was {
		f(cause)
	}
}
func (w *fakeEnv) Stop(ctx context.Context) error {
	err := w.slow(ctx, "stop")
	w.exit("stopped")
	return err
}
func (w *fakeEnv) Kill(func(error))       { w.did("kill"); go w.exit("signal: killed") }
func (w *fakeEnv) Crashed() time.Duration { return 0 }
func (w *fakeEnv) StartReplica(ctx context.Context) error {
	w.mu.Lock()
	w.replica = true
	w.mu.Unlock()
	return w.slow(ctx, "replica")
}
func (w *fakeEnv) OwnPrepared(context.Context) error { return nil }

func (w *fakeEnv) StopReplica(ctx context.Context) error {
	w.mu.Lock()
	w.replica = false
	w.mu.Unlock()
	return w.slow(ctx, "unreplica")
}
func (w *fakeEnv) MakeWritable(ctx context.Context) error  { return w.slow(ctx, "writable") }
func (w *fakeEnv) MakeReadOnly(ctx context.Context) error  { return w.slow(ctx, "readonly") }
func (w *fakeEnv) Fence(ctx context.Context) error         { return w.slow(ctx, "fence") }
func (w *fakeEnv) EnableEvents(ctx context.Context) error  { return w.slow(ctx, "events") }
func (w *fakeEnv) DisableEvents(ctx context.Context) error { return w.slow(ctx, "unevents") }
func (w *fakeEnv) Observe(context.Context) (Observation, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	set, err := gtid.ParseSet(w.has)
	if err != nil {
		return Observation{}, err
	}
	w.polls++
	o := Observation{Executed: set, ReadOnly: w.readOnly}
	if w.replica {
		o.Replica = decide.ReplicaRunning
	}
	if w.replica && w.errno != 0 {
		o.Replica, o.ReplicaErrno = decide.ReplicaBroken, w.errno
	}
	return o, nil
}

func (w *fakeEnv) ObserveReadOnly(context.Context) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.readOnly, nil
}

// WaitExecuted returns once the server is replicating and has no backlog.
func (w *fakeEnv) WaitExecuted(ctx context.Context, _ *gtid.Set) error {
	for ctx.Err() == nil {
		w.mu.Lock()
		done := w.replica && w.lacks == ""
		w.mu.Unlock()
		if done {
			return nil
		}
		_ = retry.Sleep(ctx, time.Millisecond)
	}
	return ctx.Err()
}

// approach fakes Options.AwaitCatchUp, the wait for a switchover's target to catch up. It returns
// at once, unless the test has told it to block. The call is not added to the list of recorded
// actions.
func (w *fakeEnv) approach(ctx context.Context, _ paxos.NodeID) bool {
	w.mu.Lock()
	hold, err := w.hold["approach"], w.fail["approach"]
	w.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return false
		}
	}
	return err == nil
}

func (w *fakeEnv) FetchCopy(ctx context.Context) (paxos.Instance, error) {
	return 0, w.slow(ctx, "fetch")
}
func (w *fakeEnv) AdoptCopy(ctx context.Context, _ bool) error { return w.slow(ctx, "adopt") }
func (w *fakeEnv) SetAside(ctx context.Context) error          { return w.slow(ctx, "aside") }
func (w *fakeEnv) RepositionLog(ctx context.Context) (bool, error) {
	err := w.slow(ctx, "place")
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.unplaced, err
}
func (w *fakeEnv) Restored() { _ = w.slow(context.Background(), "restored") }

func (w *fakeEnv) Attach(ctx context.Context, _ uint64, ended func(error)) error {
	w.mu.Lock()
	w.ended = ended
	w.mu.Unlock()
	return w.slow(ctx, "attach")
}
func (w *fakeEnv) Detach(ctx context.Context) error { return w.slow(ctx, "detach") }
func (w *fakeEnv) Abandon()                         {}

func (w *fakeEnv) Open(paxos.Ballot)      { w.did("OPEN") }
func (w *fakeEnv) Close(string)           { w.did("CLOSE") }
func (w *fakeEnv) Pause(string)           { w.did("CLOSE") }
func (w *fakeEnv) Drain(done func())      { w.did("drain"); w.empty = done }
func (*fakeEnv) DrainProgress() time.Time { return time.Time{} }
func (w *fakeEnv) Drained() bool          { w.mu.Lock(); defer w.mu.Unlock(); return w.drained }
func (w *fakeEnv) OpenReads()             {}
func (w *fakeEnv) CloseReads(string)      {}
func (w *fakeEnv) RouteTo(r decide.Route) {
	w.did("route:" + r.String())
}

// newTestLoop runs a loop with fake dependencies until the test ends.
func newTestLoop(t *testing.T) (*fakeEnv, *loop) {
	w := newFakeEnv()
	l := newLoop(Options{
		Self: 1, Consensus: w, Journal: w, Server: w, Tail: w, Gate: w, Restorer: w, Peers: peers.NewTable(), Logger: slog.New(slog.DiscardHandler),
		AwaitCatchUp: w.approach, AwaitApplied: func(context.Context, paxos.NodeID, paxos.Instance) error { return nil },
		StartupPosition: func() (paxos.Instance, bool) { return 0, false },
	})
	ctx, cancel := context.WithCancel(context.Background())
	go l.serve(ctx)
	t.Cleanup(func() { cancel(); <-l.done })
	return w, l
}

// settle lets virtual time pass until the loop has nothing left to do.
func settle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

func (l *loop) hear(id paxos.NodeID, a peers.Announcement) {
	a.Boot = time.Now().String()
	l.o.Peers.Put(id, a, time.Now())
}

func expect(t *testing.T, w *fakeEnv, want string) {
	t.Helper()
	settle()
	if got := w.take(); got != want {
		t.Fatalf("the loop did\n  %s\nwant\n  %s", got, want)
	}
}

// A cloned member's data is compared with the master's once the server has applied the backlog that
// it had after the clone. This must happen even under constant load, when the server always lacks
// the newest transactions. Data that is still far behind is not compared.
func TestClonedMemberIsVerifiedUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		w.setLead(paxos.Leadership{Leader: 2}, false)
		settle()
		const before = 20_000
		followed := func(end, executed int) bool {
			const server = "3e11fa47-71ca-11e1-9e33-c80aa9429562:1-"
			w.mu.Lock()
			w.chosen = paxos.Instance(end)
			w.lacks = server + strconv.Itoa(end)
			w.has = server + strconv.Itoa(executed)
			w.mu.Unlock()
			settle()
			return l.last.Load().CaughtUp
		}
		l.post(func() { l.succeeded(decide.KindSetAside) })
		for n := 1; n < before; n += before / 10 {
			if followed(before+n, n) {
				t.Fatalf("executed %d of %d", n, before)
			}
		}
		for n := 2 * before; n < 2*before+10; n++ {
			if followed(n, n-3) {
				return
			}
		}
		t.Error("the data is not compared although it is only three transactions behind")
	})
}

// Only an operator can promote a node with new data, even if it is the only voter.
func TestSoleVoterWithUnverifiedDataNeedsForcedPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		l.post(func() { l.data.distrust() })
		settle()
		w.elect(1)
		settle()
		if s := l.last.Load(); !s.Unverified || s.Serves() {
			t.Errorf("unverified %v, gate %d", s.Unverified, s.View.Gate)
		}
		w.mu.Lock()
		w.members.List = w.members.List[:1]
		w.mu.Unlock()
		settle()
		if s := l.last.Load(); !s.Unverified || s.Serves() {
			t.Fatalf("as the only voter: unverified %v, gate %d", s.Unverified, s.View.Gate)
		}
		if _, err := (&Control{l: l}).Promote(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		settle()
		if s := l.last.Load(); s.Unverified || !s.Serves() {
			t.Errorf("unverified %v, gate %d", s.Unverified, s.View.Gate)
		}
	})
}

// A server gets a new UUID after a crash, and the log entry that begins an epoch must contain that
// UUID. The proxy relies on the UUID to find out whether an interrupted statement was committed.
// With the old UUID, the proxy would miss the commit and execute the statement again.
func TestEpochEntryHasNewServerUUIDAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		w.mu.Lock()
		w.members.List = w.members.List[:1]
		w.mu.Unlock()
		settle()
		w.elect(1)
		settle()
		before := w.ServerUUID()
		w.exit("signal: killed")
		settle()
		uuid := w.ServerUUID()
		w.mu.Lock()
		defer w.mu.Unlock()
		if !l.last.Load().Serves() || uuid == before || w.epoch.ServerUUID != uuid {
			t.Errorf("serves: %v; the server has the UUID %v, and epoch %d names %v", l.last.Load().Serves(), uuid, w.epoch.Epoch, w.epoch.ServerUUID)
		}
	})
}

// During a switchover, the control loop must stop admitting clients as soon as all open
// transactions have ended. It must not wait for its next tick, because clients are waiting.
func TestSwitchoverProceedsAsSoonAsTransactionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		w.elect(1)
		settle()
		l.hear(2, peers.Announcement{Electable: true})
		drained := func(yes bool) { w.mu.Lock(); w.drained = yes; w.mu.Unlock() }
		drained(false)
		go func() {
			_ = (&Control{l}).Switchover(t.Context(), SwitchRequest{To: 2, Limit: switchLimit, Drain: switchLimit})
		}()
		settle()
		time.Sleep(tickMoving / 2)
		synctest.Wait()
		w.take()
		drained(true)
		w.empty()
		synctest.Wait()
		if got := w.take(); !strings.Contains(got, "CLOSE") {
			t.Errorf("the loop did %s", got)
		}
	})
}

func TestBackoffGrowsAndIsCapped(t *testing.T) {
	var ds []time.Duration
	for n := range 20 {
		ds = append(ds, backoff(n))
	}
	if !slices.IsSorted(ds) || ds[1] != 0 || ds[19] != 15*time.Second {
		t.Errorf("got %v", ds)
	}
}
