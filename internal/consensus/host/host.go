// Package host runs replicas in production. It owns their goroutines, their clock and the syncs of
// the log that they share.
//
// A host has one event loop goroutine per group, one syncer and one ticker. The syncer syncs the
// log for all groups, so that they share each fdatasync (group commit). The ticker runs the groups'
// timers. Close stops all of these goroutines.
//
// The input of a group is processed in turns. A turn is one iteration of the event loop, run either
// by the group's goroutine or by the goroutine that delivered the input (see runTurns). Turns
// continue while the syncer waits for the disk: they answer heartbeats, send proposals and collect
// records for the next sync. Each sync therefore covers the records that were queued during the
// previous sync. The syncer never waits for more records.
package host

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// ErrNotLeader is returned for a proposal on a member that is not the leader.
var ErrNotLeader = errors.New("this member is not the leader")

// ErrDiskFull is returned for a proposal while the log disk is full. Proposals that were queued
// earlier wait for free space, and chosen values can still be read.
var ErrDiskFull = errors.New("the value was not proposed, because the log disk is full")

// ErrClosed is returned for operations on a closed host.
var ErrClosed = errors.New("host is closed")

// Log is the part of a wal.Log that a host uses.
type Log interface {
	replica.SyncedLog
	Durable() wal.LSN
}

// Sender sends messages to other members. It must not block.
type Sender interface {
	Send(to paxos.NodeID, group paxos.Group, msgs []paxos.Message)
}

// Options configure a host.
type Options struct {
	Log    Log
	Sender Sender
	Logger *slog.Logger
	// SendLater, if set, is like Sender.Send, but may delay the messages briefly. It must keep their
	// order relative to those of Sender.Send. See Group.Coalesce.
	SendLater func(to paxos.NodeID, group paxos.Group, msgs []paxos.Message)
	// Clock defaults to Boottime.
	Clock func() paxos.Time
	// KeepBytes limits the total size of the recently chosen entries that all groups cache in
	// memory; the default is 16 MiB. The cache serves readers and slightly lagging members. Older
	// entries are read from the log. The limit may be exceeded during one turn of the event loop.
	// paxos.Config may set a lower limit for a single group.
	KeepBytes int64
	// Failed is called once, in its own goroutine, when the log has failed. The process must then
	// exit, because only a new process can determine which records are durable.
	Failed func(error)
	// Guard makes members detect lost state and conflicting histories; see replica.Guard.
	Guard bool

	tickClock func() paxos.Time // the ticker's clock; defaults to Clock
}

const (
	// The ticker sleeps until the next tick of any group is due, but at least minSleep and at most
	// maxSleep.
	minSleep = 2 * time.Millisecond
	maxSleep = time.Second
	// noSpacePause is the pause before the next attempt to sync on a full disk.
	noSpacePause = 250 * time.Millisecond
)

// Host runs the groups of one process.
type Host struct {
	opt    Options
	groups sync.Map // paxos.Group -> *Group
	memory memory

	kick       notify.Wakeup // asks the syncer for a sync
	sending    atomic.Bool   // a group has queued messages together with its request for a sync
	wakeTicker notify.Wakeup // makes the ticker check again which groups are due
	nextWake   atomic.Int64  // when the ticker wakes next
	stop       chan struct{}
	wg         sync.WaitGroup
	once       sync.Once
	failed     atomic.Pointer[error]
	full       atomic.Bool // the disk has no space for the next segment
}

// New starts a host without groups.
func New(opt Options) *Host {
	if opt.Clock == nil {
		opt.Clock = Boottime
	}
	if opt.KeepBytes <= 0 {
		opt.KeepBytes = defaultKeep
	}
	if opt.tickClock == nil {
		opt.tickClock = opt.Clock
	}
	h := &Host{opt: opt, kick: notify.NewWakeup(), wakeTicker: notify.NewWakeup(), stop: make(chan struct{})}
	h.memory.limit = opt.KeepBytes
	h.wg.Add(2)
	go h.syncer()
	go h.ticker()
	return h
}

// Start starts this node's member of a Paxos group, with the state that is stored in the log.
func (h *Host) Start(id paxos.Group, cfg paxos.Config) (*Group, error) {
	return h.StartObserved(id, cfg, nil)
}

// StartObserved is like Start, but invokes a callback whenever Group.Chosen has advanced. The
// callback runs during a turn of the event loop, after the proposers have received their results,
// and must not block.
func (h *Host) StartObserved(id paxos.Group, cfg paxos.Config, advanced func(paxos.Instance)) (*Group, error) {
	damaged, err := h.assess(id)
	if err != nil {
		return nil, err
	}
	r, err := h.open(id, cfg, h.opt.Clock())
	if err != nil {
		return nil, err
	}
	for _, i := range damaged {
		h.opt.Logger.Warn("log entry is damaged; requesting it from other members", "group", id, "instance", i)
		r.Repair(h.opt.Clock(), i)
	}
	g := newGroup(h, id, cfg, r)
	g.advanced = advanced
	if _, taken := h.groups.LoadOrStore(id, g); taken {
		return nil, fmt.Errorf("start group %d: it is already running", id)
	}
	h.memory.groups.Add(1)
	h.wg.Add(1)
	go g.run()
	h.rescheduleTicker(0)
	return g, nil
}

func (h *Host) open(id paxos.Group, cfg paxos.Config, now paxos.Time) (*replica.Replica, error) {
	r, err := replica.Open(h.opt.Log, wal.Group(id), cfg, now)
	if err == nil && h.opt.Guard {
		err = r.Guard(now, cfg.Rand)
	}
	return r, err
}

// HandleMessages receives messages from the transport.
func (h *Host) HandleMessages(_ paxos.NodeID, id paxos.Group, msgs []paxos.Message) {
	if g, ok := h.groups.Load(id); ok {
		g.(*Group).receive(msgs)
	}
}

// Reconnected tells all groups about a new connection from a node. It is called before any message
// from that connection is delivered.
func (h *Host) Reconnected(id paxos.NodeID) { h.notify(func(in *inbox) { in.reconnect(id) }) }

// Refused tells all groups that the given node refuses connections from this node, because the two
// nodes have different chosen values in their logs.
func (h *Host) Refused(id paxos.NodeID) { h.notify(func(in *inbox) { in.refuse(id) }) }

// notify applies the given function to the inbox of every group, and wakes each group.
func (h *Host) notify(add func(*inbox)) {
	h.groups.Range(func(_, v any) bool {
		g := v.(*Group)
		add(&g.inbox)
		g.wake()
		return true
	})
}

// DiskFull reports whether the log disk is full.
func (h *Host) DiskFull() bool { return h.full.Load() }

// Err returns why the log has failed, or nil.
func (h *Host) Err() error {
	if p := h.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// Close stops all goroutines. Proposals that are not known to be chosen fail with
// replica.ErrTermLost.
func (h *Host) Close() {
	h.once.Do(func() { close(h.stop) })
	h.wg.Wait()
}

func (h *Host) syncer() {
	defer h.wg.Done()
	for {
		select {
		case <-h.stop:
			return
		case <-h.kick:
		}
		// Yield, so that the network goroutines send new entries to the other members before the
		// local sync starts. All members then write to their disks in parallel. Without the yield,
		// the syncer would run first, because the Go scheduler prefers the most recently woken
		// goroutine. A follower does not yield, because the leader waits for its sync, and the
		// other goroutines only process entries that are already chosen.
		if h.sending.Swap(false) {
			runtime.Gosched()
		}
		if !h.sync() {
			return
		}
		h.synced()
	}
}

// synced resumes the groups that were waiting for the log sync that has just completed. It runs in
// the syncer goroutine. If only one group was waiting and no further sync is requested, the syncer
// runs that group's event loop itself. Otherwise the syncer wakes the groups' own goroutines, and
// is then free to start the next sync.
func (h *Host) synced() {
	var one *Group
	alone := len(h.kick) == 0
	h.groups.Range(func(_, v any) bool {
		g := v.(*Group)
		switch {
		case !g.awaitsSync.Load():
		case one == nil && alone:
			one = g
		default:
			alone = false
			g.wake()
		}
		return true
	})
	switch {
	case one == nil:
	case alone:
		one.runTurns()
	default:
		one.wake()
	}
}

// sync syncs the log, and keeps retrying while the disk is full. It returns false if the log has
// failed or the host is closed.
func (h *Host) sync() bool {
	for {
		_, err := h.opt.Log.Sync()
		switch {
		case err == nil:
			if h.full.CompareAndSwap(true, false) {
				h.opt.Logger.Info("log disk has free space again")
				h.wakeAll() // process the proposals that were queued while the disk was full
			}
			return true
		case errors.Is(err, wal.ErrNoSpace):
			if h.full.CompareAndSwap(false, true) {
				h.opt.Logger.Error("the log disk is full", "error", err, "hint", "free space on the log disk; no data is lost, and proposals wait")
				h.failBlockedProposers()
			}
			select {
			case <-h.stop:
				return false
			case <-time.After(noSpacePause):
			}
		default:
			h.fail(err)
			return false
		}
	}
}

func (h *Host) fail(err error) {
	if errors.Is(err, wal.ErrClosed) {
		return
	}
	if h.failed.CompareAndSwap(nil, &err) {
		h.opt.Logger.Error("log failed", "error", err)
		if h.opt.Failed != nil {
			go h.opt.Failed(err)
		}
		h.wakeAll() // each group sees the error in its next turn, and stops
	}
}

// failBlockedProposers makes blocked calls of TryPropose fail with ErrDiskFull.
func (h *Host) failBlockedProposers() {
	h.groups.Range(func(_, v any) bool {
		v.(*Group).inbox.recheck()
		return true
	})
}

func (h *Host) wakeAll() {
	h.groups.Range(func(_, g any) bool { g.(*Group).wake(); return true })
}

// ticker sends each group a tick when the group's deadline is reached.
func (h *Host) ticker() {
	defer h.wg.Done()
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		expired := false
		select {
		case <-h.stop:
			return
		case <-t.C:
			expired = true
		case <-h.wakeTicker:
		}
		now := h.opt.tickClock()
		if expired {
			now = max(now, paxos.Time(h.nextWake.Load())) // the timer has expired, so run the due ticks even if the clock is slow
		}
		h.nextWake.Store(math.MaxInt64) // while the groups are being checked, any call of rescheduleTicker must wake the ticker
		next := now.Add(maxSleep)
		h.groups.Range(func(_, v any) bool {
			g := v.(*Group)
			if paxos.Time(g.due.Load()) <= now {
				g.tick()
			}
			if due := paxos.Time(g.due.Load()); due > now {
				next = min(next, due)
			}
			return true
		})
		next = max(next, now.Add(minSleep))
		h.nextWake.Store(int64(next))
		t.Reset(time.Duration(next - now))
	}
}

// rescheduleTicker wakes the ticker if a group's next tick is due before the ticker's planned
// wake-up.
func (h *Host) rescheduleTicker(due paxos.Time) {
	if int64(due) >= h.nextWake.Load() {
		return
	}
	h.wakeTicker.Send()
}

func (h *Host) requestSync(sending bool) {
	if sending {
		h.sending.Store(true)
	}
	h.kick.Send()
}
