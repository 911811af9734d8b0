package virtualip

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	renewEvery   = 250 * time.Millisecond
	inspectEvery = 500 * time.Millisecond // how often a member checks that it can hold the address
	// firstAnnouncements and announceEvery control how often the holder announces the virtual IP
	// address, by gratuitous ARP or an IPv6 neighbor advertisement. An announcement can be lost, so
	// a new holder sends one at every lease renewal until it has sent firstAnnouncements of them.
	// Later, it announces the address at the interval announceEvery, and each time also probes
	// whether another machine has the address.
	firstAnnouncements = 8
	announceEvery      = 10 * time.Second
	// failureBackoff is how long a member waits before it asks for the lease again, after it has
	// failed to add or announce the address.
	failureBackoff = 10 * time.Second
	// unroutedLimit is how long the holder keeps the address if it cannot reach the master, but
	// another member can.
	unroutedLimit = 3 * time.Second
	// impairedLimit is how long the holder keeps the address while another member serves clients better.
	impairedLimit = 2 * time.Second
	// crowdedMemory is how long after a move from a crowded holder the next holder keeps the address if it
	// is crowded too; see Health.Crowded.
	crowdedMemory = 2 * time.Minute
	// idleLimit applies if the holder of the virtual IP address is also the leader. Once no client
	// has used the address for this long, the leader passes the address to a follower.
	idleLimit = 5 * time.Second
)

// Interface is the network interface on which this machine can have the address; see
// hostaddr.Address. Values are comparable.
type Interface interface {
	Add(lifetime time.Duration) error
	Remove() error
	Announce() error
	Probe() (owner net.HardwareAddr, err error)
	InUse() bool
}

// Options configures a Keeper. Address, View and Call are called from several goroutines.
type Options struct {
	Self paxos.NodeID
	Boot string // distinguishes this process from earlier processes of the same node
	// Address returns the configured address, or the zero value if there is none.
	Address func() netip.Addr
	View    func() View
	// Call invokes Method on another member.
	Call func(ctx context.Context, to paxos.NodeID, r Request) (Response, error)
	// Find returns the interface for an address, or the reason why this machine cannot have it.
	Find func(netip.Addr) (Interface, error)
	// Listen makes the client ports accept connections to an address, until stop is called.
	Listen func(context.Context, netip.Addr) (stop func(), err error)
	// Disconnect ends the client sessions on an address.
	Disconnect func(netip.Addr)
	// Acquired is called when this node has added the address. The parameter previous is the
	// previous holder, or zero if none is known.
	Acquired func(address netip.Addr, previous paxos.NodeID)
	Logger   *slog.Logger
}

// Keeper manages the virtual IP address on one member. It is safe for concurrent use.
type Keeper struct {
	o       Options
	wake    notify.Wakeup
	leaving chan chan struct{} // Leave sends a channel, which Run closes when the address is given up
	left    chan struct{}      // closed when Run has given the address up
	calls   sync.WaitGroup

	// Only Run uses these fields.
	address        netip.Addr
	link           Interface // nil while this node cannot hold the address
	stopListening  func()    // nil unless the client ports are listening on the address
	nextInspect    time.Time
	notBefore      time.Time // the earliest time at which this node asks for the lease again
	seq            uint64
	term           *term // nil unless this node has the lease
	sessionsRemain bool  // this node has removed the address, and sessions on it may remain

	mu          sync.Mutex
	voter       voter
	eligibility Response // whether this node could hold the address; sent in its responses
	responses   map[paxos.NodeID]response
	faults      faults
}

// term is the state of a member that has the lease.
type term struct {
	link          Interface
	expires       time.Time // when the address expires, unless a majority renews the lease
	holding       bool      // the address has been added
	announcements int
	nextProbe     time.Time
	// These fields record since when a reason to give up the address has existed. Each is zero
	// while its condition does not hold.
	//   - unrouted: this node cannot reach the master, but another member can.
	//   - impaired: another member serves clients better.
	//   - idle: this node is the leader, and no client is connected to the address.
	unrouted, impaired, idle time.Time
	nextUseCheck             time.Time
}

// New returns the Keeper of a node. Register Vote as the handler of Method, then call Run.
func New(o Options) *Keeper {
	return &Keeper{
		o: o, wake: notify.NewWakeup(), leaving: make(chan chan struct{}), left: make(chan struct{}), responses: map[paxos.NodeID]response{},
		voter: voter{until: time.Now().Add(o.View().grant()), latest: map[paxos.NodeID]Request{}},
	}
}

// Wake makes the Keeper read the configured address again. It does not block.
func (k *Keeper) Wake() { k.wake.Send() }

// Run manages the address until ctx is canceled. It then gives the address up.
func (k *Keeper) Run(ctx context.Context) {
	defer k.calls.Wait()
	defer close(k.left)
	defer k.configure(context.WithoutCancel(ctx), netip.Addr{}, "the node is stopping")
	for {
		select {
		case <-time.After(time.Until(k.step(ctx))):
		case <-k.wake:
		case done := <-k.leaving:
			if k.term != nil {
				k.resign(ctx, k.o.View(), "the node is leaving")
			}
			close(done)
		case <-ctx.Done():
			return
		}
	}
}

// Leave returns when this node has given up the address. The node continues to vote, and does not ask for the
// address while View.Stopping is set.
func (k *Keeper) Leave() {
	done := make(chan struct{})
	select {
	case <-k.left:
	case k.leaving <- done:
		<-done
	}
}

// Held returns the address if this node holds it, and whether another member could take it over.
func (k *Keeper) Held() (address netip.Addr, movable bool) {
	if st := k.Status(); st == nil || st.Holder != k.o.Self {
		return netip.Addr{}, false
	}
	next, _ := k.successor(k.o.View())
	return k.o.Address(), next != 0
}

// step acquires, renews or gives up the lease as needed, and returns the time of the next step.
func (k *Keeper) step(ctx context.Context) time.Time {
	if address := k.o.Address(); address != k.address {
		k.configure(ctx, address, "the setting has changed")
	}
	now := time.Now()
	if !k.address.IsValid() {
		return now.Add(time.Second)
	}
	v, next := k.o.View(), now.Add(renewEvery)
	k.inspect(ctx, v, now)
	if k.sessionsRemain && k.lastHolder() != k.o.Self {
		k.disconnect()
	}
	if k.term != nil {
		if reason := k.reasonToResign(v, now); reason != "" {
			k.resign(ctx, v, reason)
		} else if k.ask(ctx, v, Request{For: v.grant(), Holding: k.term.holding}) {
			k.hold(ctx, v, now)
		}
		return next
	}
	switch turn := k.turn(v); {
	case k.link == nil || v.Stopping || turn.After(next):
		return next
	case turn.After(now):
		return turn
	case !k.campaign(ctx, v):
		return k.notBefore
	}
	k.term = &term{link: k.link}
	k.hold(ctx, v, now)
	return now // renew at once, because the renewal tells the other members who holds the address
}

// configure switches to a newly configured virtual IP address. The zero value means that none is
// configured. If this node holds the previous address, it first gives that address up and logs the
// given reason.
func (k *Keeper) configure(ctx context.Context, address netip.Addr, reason string) {
	if k.term != nil {
		k.resign(ctx, k.o.View(), reason)
	}
	if k.sessionsRemain {
		k.disconnect()
	}
	if k.stopListening != nil {
		k.stopListening()
	}
	now := time.Now()
	k.address = address
	k.link = nil
	k.stopListening = nil
	k.nextInspect = now
	k.notBefore = now.Add(renewEvery) // wait, because other members see the new setting slightly later
	k.mu.Lock()
	defer k.mu.Unlock()
	k.eligibility, k.faults = Response{}, faults{configured: now}
}

// inspect checks whether this node can hold the address.
func (k *Keeper) inspect(ctx context.Context, v View, now time.Time) {
	if m, ok := v.Members.Find(k.o.Self); !ok || m.Role == paxos.Witness {
		k.link = nil
		k.setUnable(nil)
	} else if !now.Before(k.nextInspect) {
		link, err := k.o.Find(k.address)
		if err == nil && k.stopListening == nil {
			k.stopListening, err = k.o.Listen(ctx, k.address)
		}
		k.link, k.nextInspect = link, now.Add(inspectEvery)
		if err != nil {
			k.link = nil
		}
		k.setUnable(err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.eligibility = Response{Eligible: k.link != nil && !v.Stopping, Routed: v.Routed, Impairment: v.Health.Suspected}
}

// reasonToResign returns why this node should give up the lease, or "". Moving the address
// disconnects the client sessions that use it. The holder therefore resigns only if it cannot serve
// those sessions, or if there are no sessions.
func (k *Keeper) reasonToResign(v View, now time.Time) string {
	t := k.term
	_, other := k.successor(v)
	t.unrouted = since(t.unrouted, now, !v.Routed && other.Routed)
	t.impaired = since(t.impaired, now, !k.wouldFollow(v, now) && other.Routed && other.Impairment < v.Health.Confirmed)
	if v.Leader != k.o.Self || !other.Routed || other.Impairment > v.Health.Confirmed || !t.holding {
		t.idle = time.Time{}
	} else if !now.Before(t.nextUseCheck) {
		t.nextUseCheck = now.Add(renewEvery)
		if t.link.InUse() {
			t.idle, t.nextUseCheck = time.Time{}, now.Add(idleLimit) // check less often, because InUse reads all of the machine's connections
		} else if t.idle.IsZero() {
			t.idle = now
		}
	}
	switch {
	case k.link != t.link:
		return "the node cannot use it on its interface any more"
	case now.After(t.expires):
		return "no majority has renewed the lease"
	case !t.unrouted.IsZero() && now.Sub(t.unrouted) >= unroutedLimit:
		return "the node cannot reach the master"
	case !t.impaired.IsZero() && now.Sub(t.impaired) >= impairedLimit:
		return "new clients cannot connect through this node, but through another"
	case !t.idle.IsZero() && now.Sub(t.idle) >= idleLimit:
		return "it is unused, and sessions on a follower survive the loss of the master"
	}
	return ""
}

// since returns the time from which a condition has been true, given the previous result. It returns zero
// if the condition is false.
func since(previous, now time.Time, condition bool) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case previous.IsZero():
		return now
	}
	return previous
}

// hold adds the virtual IP address to this machine, or renews it, after a majority has granted the
// lease. The parameter asked is the time at which this node requested the lease; the lease duration
// is measured from that time.
func (k *Keeper) hold(ctx context.Context, v View, asked time.Time) {
	t := k.term
	t.expires = asked.Add(v.lifetime())
	var err error
	if t.holding {
		err = k.renew(v)
	} else {
		err = k.acquire(v)
	}
	if err != nil {
		k.link, k.nextInspect = nil, time.Now().Add(failureBackoff)
		k.setUnable(err)
		k.resign(ctx, v, err.Error())
	}
}

// acquire adds the address to the interface, unless another machine already has the address. In
// that case, this node keeps the lease and retries later. Passing the lease on would not help,
// because any other member would find the same conflict.
func (k *Keeper) acquire(v View) error {
	t := k.term
	if time.Now().Before(t.nextProbe) {
		return nil
	}
	owner, err := t.link.Probe()
	if err != nil {
		return err
	}
	if lasting := k.setOwner(owner, conflictGrace); lasting {
		t.nextProbe = time.Now().Add(time.Second)
	}
	if owner != nil || time.Now().After(t.expires) {
		return nil
	}
	t.holding = true
	t.nextProbe = time.Now().Add(announceEvery)
	k.sessionsRemain = false
	if err := k.renew(v); err != nil {
		return err
	}
	previous := k.lastHolder()
	k.o.Logger.Info("virtual IP acquired", telemetry.KeyAddr, k.address.String(), telemetry.KeyName, fmt.Sprint(t.link), telemetry.KeyFrom, uint64(previous))
	k.o.Acquired(k.address, previous)
	return nil
}

// renew adds the virtual IP address to the network interface again, with a new lifetime. This also
// restores the address if a network manager has removed it.
func (k *Keeper) renew(v View) error {
	t, now := k.term, time.Now()
	if now.After(t.expires) {
		return nil // this process was paused, and another member may have the lease by now
	}
	if err := t.link.Add(v.lifetime()); err != nil {
		return err
	}
	periodic := !now.Before(t.nextProbe)
	if t.announcements >= firstAnnouncements && !periodic {
		return nil
	}
	t.announcements++
	err := t.link.Announce()
	if err == nil && periodic {
		var owner net.HardwareAddr
		if owner, err = t.link.Probe(); err == nil {
			k.setOwner(owner, 0)
		}
	}
	if periodic {
		t.nextProbe = now.Add(announceEvery)
	}
	if err != nil && t.announcements > 1 { // tolerate the error: the first announcement succeeded, and resigning would disconnect the clients
		k.o.Logger.Warn("virtual IP not announced", telemetry.KeyAddr, k.address.String(), telemetry.KeyError, err)
		return nil
	}
	return err
}

// resign gives up the virtual IP address: it removes the address, disconnects the client sessions
// that use it, and releases the lease.
//
// If the reason is that the lease has expired, resign removes the address but keeps the sessions,
// because this node may get the address back. The sessions are disconnected later if another member
// acquires the address.
func (k *Keeper) resign(ctx context.Context, v View, reason string) {
	t := k.term
	k.term = nil
	k.setOwner(nil, 0)
	interrupted := k.link != nil && time.Now().After(t.expires) && k.o.Address() == k.address
	if t.holding {
		if !interrupted {
			k.disconnect() // the clients can be notified only while the machine has the address
		}
		k.sessionsRemain = true // new clients can still connect until the address is removed, so disconnect again later
		if err := t.link.Remove(); err != nil {
			k.o.Logger.Warn("virtual IP not removed; it expires instead", telemetry.KeyAddr, k.address.String(), telemetry.KeyError, err)
		}
		k.o.Logger.Info("virtual IP released", telemetry.KeyAddr, k.address.String(), telemetry.KeyReason, reason)
	}
	if interrupted {
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.voter.holder == k.o.Self {
			k.voter.heldUntil = time.Now()
		}
		return // do not release the votes: if this node regains the lease first, its sessions survive
	}
	next, _ := k.successor(v)
	k.ask(ctx, v, Request{Successor: next, Crowded: v.Health.Crowded})
}

// disconnect ends the sessions on the address.
func (k *Keeper) disconnect() {
	k.sessionsRemain = false
	k.o.Disconnect(k.address)
}

// lastHolder returns the last member that had the address, as far as this node knows.
func (k *Keeper) lastHolder() paxos.NodeID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.voter.holder
}
