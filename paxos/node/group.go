package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/paxos"
)

// gateWidth is the total weight of the semaphore group.gate, which works like a read-write lock. A
// Propose call that splits its value into chunks acquires the whole weight, so that no other value
// is queued between the chunks.
const gateWidth = 1 << 30

// callSize is the approximate memory use of a proposal, excluding its value.
const callSize = 256

// call holds the state of one Propose call that is in progress.
type call struct {
	size  int64
	done  chan outcome // capacity 1
	state atomic.Int32
}

// The states of a call.
const (
	pending        int32 = iota
	applyRequested       // the proposer was asked to apply the chosen values itself
	canceled             // the caller's context has ended
)

type outcome struct {
	instance paxos.Instance
	result   any
	err      error
	apply    bool // if true, this is not a result: the proposer must apply the chosen values itself, and then wait again
}

var calls = sync.Pool{New: func() any { return &call{done: make(chan outcome, 1)} }}

// chosenCall is a Propose call whose value is chosen but may not be applied yet.
type chosenCall struct {
	instance paxos.Instance
	call     *call
}

// group is one group of a node: its replicated log, and the applier that feeds the state machine.
//
// Three kinds of goroutines use a group. Callers of Propose (proposers) queue values. The event
// loop of package host reports which values are chosen, by calling group.chosen and group.advanced.
// The applier goroutine reads the log in order, applies the values and returns results to the
// proposers. If only one proposer is waiting, that proposer applies its value itself, which saves
// two goroutine switches.
type group struct {
	node        *Node
	opt         Group
	log         *host.Group
	space       *semaphore.Weighted // bytes of proposals in flight
	gate        *semaphore.Weighted // held while queuing: an ordinary value takes weight 1; a chunked value takes gateWidth, so that its chunks stay contiguous
	window      *semaphore.Weighted // bytes of chunks that are not chosen yet
	newlyChosen []chosenCall        // calls whose values were just chosen; used only by the host's event loop

	mu          sync.Mutex
	queue       []chosenCall   // calls that wait for the applier, in instance order; guarded by mu
	target      paxos.Instance // the last instance that the applier may apply; guarded by mu
	applierDone bool           // the applier has ended; guarded by mu
	wake        chan struct{}

	applyMu sync.Mutex   // held while applying
	batch   []chosenCall // guarded by applyMu
	history history      // guarded by applyMu

	ended           atomic.Bool // lock-free copy of applierDone
	applied         atomic.Uint64
	machineAt       atomic.Uint64    // instance of the last value passed to the state machine; group.applied may be higher
	saved           atomic.Uint64    // instance of the newest checkpoint
	appliedAdvanced notify.Broadcast // signaled when the applied instance has advanced

	candidacy atomic.Pointer[candidacy]
}

// candidacy says whether this member may become the leader, and how long it waits for other
// candidates before it campaigns.
type candidacy struct {
	able  bool
	delay time.Duration
}

// applyCandidacy passes this node's current election settings to host.Group.SetCandidacy. It must
// be called again after host.Group.Bootstrap and host.Group.Install, which reset those settings.
func (g *group) applyCandidacy() {
	c := g.candidacy.Load()
	g.log.SetCandidacy(c.able, c.delay)
}

func newGroup(n *Node, o Group) (*group, error) {
	g := &group{
		node: n, opt: o, space: semaphore.NewWeighted(n.opt.MaxInFlight), gate: semaphore.NewWeighted(gateWidth),
		window: semaphore.NewWeighted(chunkWindow), wake: make(chan struct{}, 1),
	}
	g.candidacy.Store(&candidacy{!o.Never, o.Delay})
	var err error
	if g.log, err = n.host.StartObserved(o.ID, n.opt.config(), g.advanced); err != nil {
		return nil, err
	}
	if err := g.checkLog(); err != nil {
		return nil, err
	}
	if o.Machine != nil {
		at := o.Machine.Applied()
		if first := g.log.First(); at+1 < first {
			return nil, fmt.Errorf("replay from instance %d, but the log begins at %d (hint: restore a newer checkpoint): %w", at+1, first, ErrTrimmed)
		}
		g.applied.Store(uint64(at))
		if _, ok := o.Machine.(Checkpointer); ok {
			g.saved.Store(uint64(at))
		}
	} else {
		g.applied.Store(uint64(g.log.Chosen()))
	}
	g.machineAt.Store(g.applied.Load())
	g.history.begin(paxos.Instance(g.applied.Load()), g.log.Chosen(), g.log.Leader().Members)
	g.raise(g.log.Chosen())
	return g, nil
}

// checkLog returns ErrWrongLog if the ID of the local write-ahead log differs from the ID that the
// membership records for this member.
func (g *group) checkLog() error {
	m, ok := g.log.Leader().Members.Find(g.node.opt.ID)
	if ok && m.Log != "" && m.Log != g.node.log.Identity() {
		return fmt.Errorf("member %d joined with log %s, the directory holds %s (hint: a copy of another node's directory?): %w",
			m.ID, m.Log, g.node.log.Identity(), ErrWrongLog)
	}
	return nil
}

// Propose proposes a value and waits until it is chosen and applied locally. It returns the value's
// instance and the result of Apply. ErrNotLeader, ErrTooLarge, ErrOverload, ErrDiskFull, ErrNoGroup
// and ErrClosed mean that the value was not proposed; ErrUnknown means that its outcome is unknown.
// The node retains the value, which must not be modified afterward.
func (n *Node) Propose(ctx context.Context, id paxos.Group, value []byte) (paxos.Instance, any, error) {
	g, err := n.group(id)
	if err != nil {
		return 0, nil, fmt.Errorf("propose: %w", err)
	}
	if len(value) > MaxValue {
		return 0, nil, fmt.Errorf("propose %d bytes, limit %d: %w", len(value), MaxValue, ErrTooLarge)
	}
	o := g.propose(ctx, value)
	if o.err != nil {
		return 0, nil, fmt.Errorf("propose to group %d: %w", id, o.err)
	}
	return o.instance, o.result, nil
}

func (g *group) propose(ctx context.Context, value []byte) outcome {
	if !g.leads() {
		return outcome{err: ErrNotLeader}
	}
	if count := chunkCount(value); count > 0 {
		return g.proposeChunks(ctx, value, count)
	}
	if err := g.gate.Acquire(ctx, 1); err != nil {
		return outcome{err: fmt.Errorf("%w: %w", ErrOverload, err)}
	}
	return g.proposeOne(ctx, value, 1)
}

// proposeOne proposes a value that fits into one instance.
//
// The caller must have acquired the semaphore g.gate with the weight given by the last argument.
// proposeOne releases that weight once the value is queued. g.gate keeps other values from coming
// between the chunks of a large value. Always acquire g.gate before g.space, the semaphore that
// limits pending bytes, so that a holder of g.space never waits for g.gate.
func (g *group) proposeOne(ctx context.Context, value []byte, width int64) outcome {
	size := int64(len(value)) + callSize
	if err := g.space.Acquire(ctx, size); err != nil {
		g.gate.Release(width)
		return outcome{err: fmt.Errorf("%w: %w", ErrOverload, err)}
	}
	c := calls.Get().(*call)
	c.size = size
	c.state.Store(pending)
	err := g.log.TryPropose(value, func(i paxos.Instance, err error) { g.chosen(c, i, err) })
	g.gate.Release(width)
	if err != nil {
		g.space.Release(size)
		return outcome{err: err}
	}
	var o outcome
	select {
	case o = <-c.done:
	case <-ctx.Done():
		if c.state.CompareAndSwap(pending, canceled) {
			return outcome{err: fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())}
		}
		o = <-c.done
	}
	if o.apply {
		g.applyChosen()
		o = <-c.done
	}
	calls.Put(c)
	return o
}

func (g *group) leads() bool { return g.log.Leader().Leader == g.node.opt.ID }

func (g *group) answer(c *call, o outcome) {
	g.space.Release(c.size)
	c.done <- o
}

// chosen records the outcome of a proposal. The host's event loop calls it once for each proposal,
// in order.
func (g *group) chosen(c *call, i paxos.Instance, err error) {
	switch {
	case err != nil:
		g.answer(c, outcome{err: fmt.Errorf("%w: %w", ErrUnknown, err)})
	case g.opt.Machine == nil:
		g.answer(c, outcome{instance: i})
	default:
		g.newlyChosen = append(g.newlyChosen, chosenCall{i, c})
	}
}

// advanced tells the applier goroutine that all instances through i are chosen. It also passes the
// applier the Propose calls that are waiting for those instances (g.newlyChosen). Both steps happen
// under one lock, so that the applier always knows which call is waiting for a value's result.
//
// The event loop of package host calls advanced after it has called g.chosen for those proposals.
func (g *group) advanced(i paxos.Instance) {
	g.mu.Lock()
	g.queue = append(g.queue, g.newlyChosen...)
	g.target = i
	over := g.applierDone
	// If only one Propose call is waiting, ask its goroutine to apply the value itself. Send this
	// request while mu is still held. Otherwise the applier goroutine could complete the call
	// first, and another Propose could reuse the call struct and receive the request by mistake.
	// The send does not block, because the channel's buffer is still empty.
	delegated := len(g.queue) == 1 && len(g.newlyChosen) == 1 && !over && g.queue[0].call.state.CompareAndSwap(pending, applyRequested)
	if delegated {
		g.queue[0].call.done <- outcome{apply: true}
	}
	g.mu.Unlock()
	clear(g.newlyChosen)
	g.newlyChosen = g.newlyChosen[:0]
	switch {
	case over:
		g.abandon(nil)
	case !delegated:
		g.signal()
	}
}

func (g *group) raise(i paxos.Instance) {
	g.mu.Lock()
	g.target = max(g.target, i)
	g.mu.Unlock()
	g.signal()
}

func (g *group) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// apply runs the applier goroutine, which passes chosen values to the state machine.
func (g *group) apply() {
	for {
		select {
		case <-g.node.ctx.Done():
			g.abandon(nil)
			return
		case <-g.wake:
			g.applyChosen()
		}
	}
}

// applyChosen applies all chosen values and answers their proposers.
func (g *group) applyChosen() {
	g.applyMu.Lock()
	defer g.applyMu.Unlock()
	g.applyWaiting()
}

// applyWaiting applies all chosen values and answers their proposers. Unlike applyChosen, it
// requires the caller to hold applyMu.
func (g *group) applyWaiting() {
	g.mu.Lock()
	g.batch, g.queue = g.queue, g.batch[:0]
	target := g.target
	g.mu.Unlock()
	rest, err := g.applyThrough(target, g.batch)
	if err != nil {
		g.abandon(rest)
		if g.node.ctx.Err() == nil {
			g.node.fail(fmt.Errorf("apply group %d: %w", g.opt.ID, err))
		}
		return
	}
	clear(g.batch)
	g.checkpoint()
}

// applyThrough applies all instances up to and including target, and sends the results to the
// Propose calls in waiting. After an error, it returns the calls that have not received a result.
func (g *group) applyThrough(target paxos.Instance, waiting []chosenCall) ([]chosenCall, error) {
	i := paxos.Instance(g.applied.Load())
	for len(waiting) > 0 && waiting[0].instance <= i { // a restored snapshot already includes this instance
		g.answer(waiting[0].call, outcome{err: fmt.Errorf("instance %d was covered by a snapshot: %w", waiting[0].instance, ErrUnknown)})
		waiting = waiting[1:]
	}
	for i < target {
		if g.stopped() {
			return waiting, ErrClosed
		}
		i++
		o := outcome{instance: i}
		if g.opt.Machine != nil {
			e, err := g.log.Read(i)
			if err != nil {
				return waiting, err
			}
			switch e.Kind {
			case paxos.Normal:
				if o, err = g.applyEntry(e); err != nil {
					return waiting, err
				}
			case paxos.Membership:
				g.history.add(i, e.Data)
			}
		} else {
			g.machineAt.Store(uint64(i))
		}
		g.applied.Store(uint64(i))
		if len(waiting) > 0 && waiting[0].instance == i {
			g.answer(waiting[0].call, o)
			waiting = waiting[1:]
		}
	}
	g.appliedAdvanced.Send()
	return waiting, nil
}

// applyEntry applies the value of an entry, or the chunked value that the entry completes.
func (g *group) applyEntry(e paxos.Entry) (outcome, error) {
	value, ok, err := g.assemble(e, paxos.Instance(g.machineAt.Load()))
	if err != nil {
		return outcome{}, err
	}
	if !ok {
		return outcome{err: errVoid}, nil // no value is complete here; a proposer sees this error only if the entry is its last chunk
	}
	result := g.opt.Machine.Apply(e.Instance, value)
	g.machineAt.Store(uint64(e.Instance))
	return outcome{instance: e.Instance, result: result}, nil
}

func (g *group) stopped() bool { return g.ended.Load() || g.node.ctx.Err() != nil }

// abandon marks the applier goroutine as stopped. It fails the given Propose calls, and those in
// g.queue, with ErrUnknown, because their values are chosen but will not be applied on this node.
func (g *group) abandon(rest []chosenCall) {
	g.mu.Lock()
	rest = append(rest, g.queue...)
	g.queue, g.applierDone = nil, true
	g.ended.Store(true)
	g.mu.Unlock()
	for _, t := range rest {
		g.answer(t.call, outcome{err: fmt.Errorf("chosen at instance %d but not applied here: %w: %w", t.instance, ErrUnknown, ErrClosed)})
	}
}
