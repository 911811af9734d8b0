package host

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// maxQueued limits the bytes of proposals waiting for the core to accept them. At the limit,
// Propose blocks.
const maxQueued = 32 << 20

// maxValue is the size of the largest value that may be proposed. The value and its entry header
// must fit in one log record, because a failed append would stop the host.
var maxValue = min(paxos.MaxEntryData, wal.MaxPayload-len(paxos.AppendEntryHeader(nil, &paxos.Entry{})))

// Group is a running member of one group. Its methods may be called from any goroutine, but a
// replica.Done callback must not call Propose, Close or anything that blocks.
type Group struct {
	host *Host
	id   paxos.Group
	cfg  paxos.Config
	rep  *replica.Replica // guarded by turnMu

	signal     notify.Wakeup
	turnMu     sync.Mutex   // held during each turn (one iteration of the event loop)
	stopped    bool         // the group runs no more turns; guarded by turnMu
	kept       int64        // bytes of cached entries that this group counts against Host.memory; guarded by turnMu
	batch      []proposal   // proposals of the current turn; guarded by turnMu
	hasWork    atomic.Bool  // input has arrived since the event loop last began a turn
	awaitsSync atomic.Bool  // some messages cannot be sent until the log is synced
	due        atomic.Int64 // time of the next tick

	inbox  inbox
	recent recent
	reads  reads

	coalescer coalescer

	view     atomic.Pointer[View]
	lease    atomic.Int64 // when this member's own lease ends; 0 if it has no lease
	barred   atomic.Int64 // when this member may take part in elections again; see paxos.Core.BarredUntil
	chosen   atomic.Uint64
	received received

	chosenAdvanced notify.Broadcast
	viewChanged    notify.Broadcast
	entryRepaired  notify.Broadcast

	advanced func(paxos.Instance) // if not nil, called whenever the newest chosen instance advances
}

// View is the leadership and the membership of a group, as this member knows them.
type View struct {
	paxos.Leadership
	Members   paxos.Members
	Integrity replica.Integrity
}

// Progress is a leader's view of one member.
type Progress = paxos.Progress

// Status is a View with details, for operators.
type Status struct {
	View
	Chosen          paxos.Instance
	LeaderChosen    paxos.Instance // newest instance that a leader has announced as chosen
	OldestAvailable paxos.Instance // if this member needs a snapshot: the oldest instance that other members still have; otherwise 0
	Promised        paxos.Ballot
	Lease           time.Duration // remaining time of this member's own lease
	LeaseDuration   time.Duration // duration of the leases that this member grants
	First           paxos.Instance
	Progress        []Progress // set only on a leader
}

func newGroup(h *Host, id paxos.Group, cfg paxos.Config, r *replica.Replica) *Group {
	g := &Group{
		host: h, id: id, cfg: cfg, rep: r, signal: notify.NewWakeup(), reads: reads{token: randomToken()},
	}
	g.inbox.init(h.DiskFull)
	g.view.Store(&View{Members: r.Core().Members(), Integrity: r.Integrity()})
	g.barred.Store(int64(r.Core().BarredUntil()))
	g.chosen.Store(uint64(r.Core().Chosen()))
	return g
}

func (g *Group) tick() {
	g.inbox.tick()
	g.runTurns()
}

func (g *Group) receive(msgs []paxos.Message) {
	g.inbox.receive(msgs)
	g.runTurns()
}

func (g *Group) command(ev paxos.Event) {
	g.inbox.add(ev)
	g.wake()
}

// Propose queues a value and runs a turn of the event loop in the calling goroutine, so that the
// value is sent without waking another goroutine. Propose blocks while maxQueued bytes are queued,
// even if the cause is a full disk. The group retains the data slice, which must not be modified.
//
// If Propose returns an error, the done callback is not called. Otherwise the callback is called
// once, in proposal order, during a turn of the event loop, possibly before Propose returns. The
// caller must therefore not hold a lock that any Done callback of this group acquires.
func (g *Group) Propose(data []byte, done func(paxos.Instance, error)) error {
	return g.propose(proposal{data, done}, true)
}

// TryPropose is like Propose, but fails with ErrDiskFull instead of blocking while the disk is
// full.
func (g *Group) TryPropose(data []byte, done func(paxos.Instance, error)) error {
	return g.propose(proposal{data, done}, false)
}

func (g *Group) propose(p proposal, waitForDisk bool) error {
	if len(p.data) > maxValue {
		return fmt.Errorf("propose %d bytes: the limit is %d; split the value", len(p.data), maxValue)
	}
	if err := g.inbox.propose(p, waitForDisk); err != nil {
		return err
	}
	// Yield to other goroutines that are ready to propose. The next turn of the event loop then
	// batches all their values, without waiting for a batch to fill.
	runtime.Gosched()
	g.runTurns()
	return nil
}

// ProposeMembers proposes ms as the new membership. The first argument is the expected current
// membership, as in a compare-and-swap. The change waits until all earlier proposals are chosen,
// and is dropped if the membership then differs from the expected one.
func (g *Group) ProposeMembers(was, ms paxos.Members) error {
	if err := ms.Check(); err != nil {
		return fmt.Errorf("propose membership: %w", err)
	}
	if !g.Leader().Ready {
		return ErrNotLeader
	}
	g.command(paxos.Event{Kind: paxos.EventMembers, Members: &ms, Was: &was})
	return nil
}

// Transfer transfers leadership to the given member. If the member ID is 0, Transfer picks the
// member with the most up-to-date log.
func (g *Group) Transfer(to paxos.NodeID) error {
	if g.Leader().Leader != g.cfg.Self {
		return ErrNotLeader
	}
	g.command(paxos.Event{Kind: paxos.EventTransfer, To: to})
	return nil
}

// SetCandidacy sets whether this member may lead, and how long it waits for other candidates before
// it campaigns.
func (g *Group) SetCandidacy(able bool, delay time.Duration) {
	g.command(paxos.Event{Kind: paxos.EventCandidacy, Able: able, Delay: delay})
}

// SetLease sets the duration of the leases that this member grants to the leader. The new duration
// lasts until the process exits. To change the duration for the whole group, call SetLease on every
// member. It is safe for the members to use different durations temporarily, because each member
// tells the leader how long its own grant lasts. All members must run a release that sends this
// duration (see paxos.Config.Lease).
func (g *Group) SetLease(d time.Duration) error {
	if err := g.cfg.CheckLease(d); err != nil {
		return fmt.Errorf("set lease of group %d: %w", g.id, err)
	}
	g.command(paxos.Event{Kind: paxos.EventLease, Lease: d})
	return nil
}

// turn runs one iteration of the event loop: it processes the pending input and executes the
// effects.
func (g *Group) turn() error {
	if err := g.host.Err(); err != nil {
		return err // the log has failed: fail all waiting callers
	}
	in, more := g.inbox.take()
	if more {
		g.hasWork.Store(true)
	}
	// Read the clock after taking the messages from the inbox. Otherwise a message could arrive
	// after the clock was read. The lease granted for that message would then start too early, and
	// could expire while the leader still relies on it.
	now := g.host.opt.Clock()
	g.rep.Synced(now, g.host.opt.Log.Durable())
	g.stepInbox(now, &in)
	g.stepReads(now)
	more = g.stepProposals(now)
	out, err := g.rep.Flush(now)
	if err != nil {
		return err
	}
	g.publish(&out)
	if len(out.Chosen) > 0 && out.Leadership.Leader == g.cfg.Self && !g.rep.AwaitsSync() {
		g.coalescer.noteRound(now)
	}
	// Send the messages before syncing, so that the other members write to their disks in parallel
	// with this member.
	g.deliver(now, out.Messages)
	if out.Sync {
		g.awaitsSync.Store(true) // set the flag first, so that it is visible when the sync completes
		g.host.requestSync(len(out.Messages) > 0)
	}
	for i := range out.Answers {
		out.Answers[i].Deliver()
	}
	if g.reads.answer(out.Reads) {
		g.hasWork.Store(true)
	}
	g.noteRepaired(out.Repaired)
	if g.advanced != nil && len(out.Chosen) > 0 {
		g.advanced(g.Chosen())
	}
	if more && g.rep.CanPropose() {
		g.hasWork.Store(true)
	}
	g.awaitsSync.Store(g.rep.AwaitsSync())
	due := g.rep.Deadline()
	g.due.Store(int64(due))
	g.host.rescheduleTicker(due)
	g.inbox.reuse(in.msgs)
	return nil
}

func (g *Group) stepInbox(now paxos.Time, in *input) {
	for _, id := range in.reconnected {
		g.rep.Reconnected(id)
	}
	for _, id := range in.refused {
		g.rep.Refused(id)
	}
	for i := range in.urgent {
		g.rep.Step(now, paxos.Event{Kind: paxos.EventMessage, Message: &in.urgent[i]})
	}
	for i := range in.msgs {
		g.rep.Step(now, paxos.Event{Kind: paxos.EventMessage, Message: &in.msgs[i]})
	}
	for _, ev := range in.events {
		g.rep.Step(now, ev)
	}
	if in.ticked {
		g.rep.Step(now, paxos.Event{Kind: paxos.EventTick})
	}
	for _, inspect := range in.inspections {
		inspect(g.rep.Core())
	}
}

// inspect runs a function on the Paxos core during a turn of the event loop.
func (g *Group) inspect(f func(*paxos.Core)) {
	g.inbox.inspect(f)
	g.wake()
}

// runInTurn runs a function on the Paxos core during a turn of the event loop, and returns its
// result.
func runInTurn[T any](ctx context.Context, g *Group, what string, f func(*paxos.Core) T) (result T, err error) {
	got := make(chan T, 1)
	g.inspect(func(c *paxos.Core) { got <- f(c) })
	select {
	case result = <-got:
		return result, nil
	case <-ctx.Done():
		return result, fmt.Errorf("%s group %d: %w", what, g.id, ctx.Err())
	case <-g.host.stop:
		return result, ErrClosed
	}
}

// maxTurn and maxTurnBytes limit the number and total size of the proposals in one flush.
// maxTurnBytes also limits the received entries that one turn of the event loop processes, so that
// leases can be renewed between turns.
const (
	maxTurn      = 256
	maxTurnBytes = 4 << 20
)

// stepProposals passes one batch of queued proposals to the Paxos core, stopping early if the core
// cannot take more. It returns true if the core took the whole batch and more proposals are queued.
//
// While the disk is full, stepProposals passes nothing, because the log would have to buffer the
// records in memory. The proposals stay in the queue, and Propose blocks once the queue is full.
func (g *Group) stepProposals(now paxos.Time) bool {
	if g.host.DiskFull() || !g.rep.CanPropose() {
		return false
	}
	batch, more := g.inbox.takeProposals(g.batch[:0])
	for i := range batch {
		if !g.rep.CanPropose() {
			g.inbox.putBack(batch[i:])
			more = false
			break
		}
		g.rep.Propose(now, batch[i].data, batch[i].done)
	}
	clear(batch)
	g.batch = batch
	return more
}

// publish makes the leadership, the lease and the chosen entries in out visible to other
// goroutines. It must run before out.Messages are sent, because they may include a MsgHandover.
// That message tells another member that this member has given up its lease, so LeaseValid must
// return false before the message is sent.
func (g *Group) publish(out *replica.Output) {
	g.lease.Store(int64(out.Lease))
	g.barred.Store(int64(g.rep.Core().BarredUntil())) // fetch the core each time, because Install replaces it
	// Once View.Ready is true, callers assume that Group.Chosen includes all entries of earlier
	// leaders. For a new leader, therefore, first publish the View with Ready false, then advance
	// Chosen, and only then set Ready.
	early := out.Leadership
	if old := g.view.Load(); !old.Ready || old.Term != early.Term {
		early.Ready = false
	}
	g.publishView(early, out.Members, out.Integrity)
	g.updateCache(out.Chosen)
	if n := len(out.Chosen); n > 0 {
		g.chosen.Store(uint64(out.Chosen[n-1].Instance))
		g.chosenAdvanced.Send()
	}
	g.received.advance(g.rep.Core())
	g.publishView(out.Leadership, nil, nil)
}

// publishView updates the View that Group.Leader returns, if anything has changed. A nil argument
// keeps the current value. If the term has changed, publishView fails all queued proposals with
// replica.ErrTermLost.
func (g *Group) publishView(l paxos.Leadership, members *paxos.Members, integrity *replica.Integrity) {
	old := g.view.Load()
	if old.Leadership == l && members == nil && integrity == nil {
		return
	}
	v := &View{Leadership: l, Members: *cmp.Or(members, &old.Members), Integrity: *cmp.Or(integrity, &old.Integrity)}
	g.view.Store(v)
	for _, p := range g.inbox.setLeader(v.Leader == g.cfg.Self, old.Term != v.Term) {
		p.done(0, replica.ErrTermLost)
	}
	g.viewChanged.Send()
}

// deliver sends messages. Consecutive messages to the same member are sent as one batch.
func (g *Group) deliver(now paxos.Time, msgs []paxos.Message) {
	coalesces := g.host.opt.SendLater != nil && g.coalescer.active(now)
	if coalesces {
		g.coalescer.choose(g.Leader().Members, g.rep.Core().Progress())
	}
	for len(msgs) > 0 {
		to := msgs[0].To
		n := 1
		for n < len(msgs) && msgs[n].To == to {
			n++
		}
		if coalesces && g.coalescer.mayDelay(to, msgs[:n]) {
			g.host.opt.SendLater(to, g.id, msgs[:n:n])
		} else {
			g.host.opt.Sender.Send(to, g.id, msgs[:n:n])
		}
		msgs = msgs[n:]
	}
}

// shutdown stops the group and fails all proposals. The caller must hold turnMu.
func (g *Group) shutdown() {
	g.stopped = true
	g.lease.Store(0)
	for _, p := range g.inbox.close() {
		p.done(0, replica.ErrTermLost)
	}
	for _, t := range g.rep.Abandon() {
		t.Deliver()
	}
}

// Chosen returns the newest chosen instance. All entries up to that instance can be read.
func (g *Group) Chosen() paxos.Instance { return paxos.Instance(g.chosen.Load()) }

// WaitChosen waits until instance i is chosen.
func (g *Group) WaitChosen(ctx context.Context, i paxos.Instance) error {
	for g.Chosen() < i {
		advanced := g.chosenAdvanced.Wait()
		if g.Chosen() >= i {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		case <-g.host.stop:
			return ErrClosed
		}
	}
	return nil
}

// Read returns a chosen entry, whose data must not be changed. If the entry is damaged in the local
// log, Read fetches it from another member, which may take seconds.
func (g *Group) Read(i paxos.Instance) (paxos.Entry, error) {
	if i > g.Chosen() {
		return paxos.Entry{}, fmt.Errorf("read instance %d: not chosen yet", i)
	}
	if e, ok := g.recent.get(i); ok {
		return e, nil
	}
	return g.readLog(i)
}

// First is the oldest instance in the log.
func (g *Group) First() paxos.Instance {
	first, _ := g.host.opt.Log.Bounds(wal.Group(g.id))
	return paxos.Instance(max(first, 1))
}

// Leader returns the group's leadership and membership, as this member currently knows them.
func (g *Group) Leader() View { return *g.view.Load() }

// Changed returns a channel that is closed at the next change of the view.
func (g *Group) Changed() <-chan struct{} { return g.viewChanged.Wait() }

// LeaseValid reports whether this member is the leader and holds a valid lease, so that no other
// member can be the leader right now.
func (g *Group) LeaseValid() bool {
	end := g.lease.Load()
	return end != 0 && int64(g.host.opt.Clock()) < end
}

// LeaseRemaining returns how long this member's lease will last if the other members do not renew
// it.
func (g *Group) LeaseRemaining() time.Duration {
	return max(0, time.Duration(paxos.Time(g.lease.Load())-g.host.opt.Clock()))
}

// ElectableIn returns the time remaining until this member may take part in elections after a
// restart.
func (g *Group) ElectableIn() time.Duration {
	return max(0, time.Duration(paxos.Time(g.barred.Load())-g.host.opt.Clock()))
}

// Status returns a consistent snapshot of the group's state.
func (g *Group) Status(ctx context.Context) (Status, error) {
	return runInTurn(ctx, g, "read status of", func(c *paxos.Core) Status {
		return Status{
			// Build the View from the Paxos core. The View that Group.Leader returns does not yet
			// include the changes made in this turn of the event loop.
			View:   View{Leadership: c.Leadership(), Members: c.Members(), Integrity: g.rep.Integrity()},
			Chosen: c.Chosen(), LeaderChosen: c.Heard(), OldestAvailable: c.Lacking(), Promised: c.Promised(),
			Lease: g.LeaseRemaining(), LeaseDuration: c.LeaseLength(), First: g.First(), Progress: c.Progress(),
		}
	})
}
