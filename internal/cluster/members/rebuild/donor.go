package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// callOffer is the peer call that asks a member whether it can be a donor.
var callOffer = peers.Declare[peers.Nothing, offer]("copy_offer")

// offer describes a node's availability as a donor.
type offer struct {
	Node     paxos.NodeID `json:"node"`
	Refusal  string       `json:"refusal,omitempty"` // why the node cannot be a donor; if this is set, the fields after Lacks may be empty
	Lacks    bool         `json:"lacks,omitempty"`   // the node needs a clone itself
	Master   bool         `json:"master"`            // the node is the master, or is about to become the master
	Behind   uint64       `json:"behind"`
	Bytes    int64        `json:"bytes"`
	Rate     int64        `json:"rate"` // maximum transfer rate, in bytes per second
	Version  string       `json:"version"`
	Admin    string       `json:"admin"`
	Password string       `json:"password"` // password of the clone account
}

// onOffer reports whether this node can be a donor.
//
// A new leader can be a donor while it waits for the log entry that begins its epoch to be chosen.
// This prevents a deadlock. The recipient votes in elections, but accepts no log entries until it
// has the clone. If the quorum needs the recipient, the leader therefore cannot become the master
// before the clone is complete.
func (s *Rebuilder) onOffer(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (offer, error) {
	n, _ := s.o.Node.State()
	o := offer{Node: s.o.Self, Version: s.o.Version(), Admin: s.o.Admin}
	leads := n.State == api.StateMaster || (n.State == api.StatePromoting && n.AwaitsEpoch)
	switch {
	case !n.Intact:
		o.Refusal, o.Lacks = "its own data is being replaced", true
	case n.State != api.StateFollower && !leads:
		o.Refusal = "it is " + string(n.State)
	case s.account.streams.Load() > 0: // MySQL serves one clone at a time
		o.Refusal = "it is the donor for another member"
	case s.o.Node.Altering(ctx):
		o.Refusal = "it is applying an ALTER TABLE"
	default:
		var err error
		if o.Bytes, err = s.o.Server.Data.Size(); err != nil {
			return o, err
		}
		o.Rate = s.pacer.limited()
		o.Master = leads
		o.Behind = n.Behind
		o.Password = s.o.Server.Clones.Password()
	}
	return o, nil
}

// donors tracks the failed clones from each donor, and the current search for a donor. It is safe
// for concurrent use.
type donors struct {
	mu    sync.Mutex
	tried map[paxos.NodeID]donorFailures
	since time.Time // start of the current search
	last  time.Time // latest attempt of the current search
}

// donorFailures holds the number of recent failed clones from one donor, and the time of the last
// failure.
type donorFailures struct {
	times int
	at    time.Time
}

const (
	// failureExpiry is how long a donor has lower priority after a failed clone.
	failureExpiry = 2 * time.Minute
	// maxDonorFailures is the number of failed clones from one follower after which the master
	// becomes the preferred donor.
	maxDonorFailures = 3
	// masterAfter is how long to wait for an unavailable follower before cloning the master.
	masterAfter = 30 * time.Second
	// searchExpiry is the time without an attempt after which a search for a donor counts as ended.
	// It is longer than the pause between two attempts of the same search.
	searchExpiry = time.Minute
	// donorTimeout is how long a donor can be unresponsive before the clone is aborted.
	donorTimeout      = 15 * time.Second
	donorPingInterval = 2 * time.Second
	// donorWait is how long to wait for a donor before reporting why no donor is available.
	// donorPollInterval is the interval between attempts.
	donorWait         = 10 * time.Second
	donorPollInterval = 500 * time.Millisecond
)

// failed and refused count failures against a donor. Call failed if a clone did not complete; this
// counts as one failure. Call refused if a clone completed but failed verification; this counts as
// maxDonorFailures failures, so that other donors are preferred for a while.
func (d *donors) failed(id paxos.NodeID, now time.Time)  { d.count(id, 1, now) }
func (d *donors) refused(id paxos.NodeID, now time.Time) { d.count(id, maxDonorFailures, now) }

func (d *donors) count(id paxos.NodeID, times int, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.tried == nil {
		d.tried = map[paxos.NodeID]donorFailures{}
	}
	d.tried[id] = donorFailures{d.recentFailures(id, now) + times, now}
}

// recentFailures returns the number of recent failed clones from a member. The caller holds mu.
func (d *donors) recentFailures(id paxos.NodeID, now time.Time) int {
	if t := d.tried[id]; now.Sub(t.at) < failureExpiry {
		return t.times
	}
	return 0
}

// endSearch ends the search for a donor. The failure counts are retained, because a completed clone
// can still fail verification.
func (d *donors) endSearch() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.since = time.Time{}
}

// search records an attempt to find a donor. It returns the number of recent failures per donor,
// and how long the search has lasted.
func (d *donors) search(now time.Time) (failed map[paxos.NodeID]int, waited time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since.IsZero() || now.Sub(d.last) > searchExpiry {
		d.since = now
	}
	d.last = now
	failed = map[paxos.NodeID]int{}
	for id := range d.tried {
		failed[id] = d.recentFailures(id, now)
	}
	return failed, now.Sub(d.since)
}

// awaitDonor waits for an available donor. A busy donor usually becomes available soon, when its
// current clone completes.
func (s *Rebuilder) awaitDonor(ctx context.Context) (offer, error) {
	o, err := s.findDonor(ctx)
	if err == nil {
		return o, nil
	}
	wait, cancel := context.WithTimeout(ctx, donorWait)
	defer cancel()
	for range retry.Every(wait, donorPollInterval) {
		if o, err = s.findDonor(ctx); err == nil {
			return o, nil
		}
	}
	return o, err
}

// findDonor selects an available donor.
func (s *Rebuilder) findDonor(ctx context.Context) (offer, error) {
	now := time.Now()
	failures, waited := s.donors.search(now)
	offers, failed := callOffer.AskOthers(ctx, s.o.Peers, peers.Nothing{})
	o, err := chooseDonor(offers, s.o.Version(), failures)
	if err != nil {
		return o, errors.Join(append([]error{err}, failed...)...)
	}
	if id := s.pendingDonor(o, offers, failures); o.Master && id != 0 && waited < masterAfter {
		return o, hint.Add(fmt.Errorf("only the master is available as a donor now, and member %d may be soon", id), "retried automatically")
	}
	return o, nil
}

// pendingDonor returns a follower that may soon be available as a donor, as an alternative to
// cloning the master. The follower must be up, have data, and run the master's MySQL series. It
// must not need a rebuild itself, or have reached maxDonorFailures. The result is zero if there is
// no such follower.
func (s *Rebuilder) pendingDonor(master offer, offers []offer, failures map[paxos.NodeID]int) paxos.NodeID {
	for _, m := range s.o.Group.Leader().Members.List {
		if m.ID == s.o.Self || m.ID == master.Node || m.Role == paxos.Witness || failures[m.ID] >= maxDonorFailures {
			continue
		}
		if slices.ContainsFunc(offers, func(o offer) bool { return o.Node == m.ID && o.Lacks }) {
			continue // do not wait for a node that also needs a clone: the two nodes would wait for each other, and only the master would have the data
		}
		an, alive := s.o.Peers.Alive(m.ID)
		if alive && an.Member.Rebuild == nil && install.Series(an.Member.Engine.Version) == install.Series(master.Version) {
			return m.ID
		}
	}
	return 0
}

// chooseDonor selects the best offer. It prefers the follower with the fewest failed clones, and
// then the follower with the least lag. It chooses the master only if no follower is available, or
// if all followers have failed repeatedly.
func chooseDonor(offers []offer, version string, failures map[paxos.NodeID]int) (offer, error) {
	var best offer
	var why []string
	for _, o := range offers {
		if o.Refusal == "" && install.Series(o.Version) != install.Series(version) {
			o.Refusal = "it has MySQL " + o.Version + ", this node " + version
		}
		switch {
		case o.Refusal != "":
			why = append(why, fmt.Sprintf("node %d: %s", o.Node, o.Refusal))
		case best.Node == 0 || o.before(best, failures):
			best = o
		}
	}
	if best.Node != 0 {
		return best, nil
	}
	next := "retried automatically; at least one other member must be healthy"
	if !slices.ContainsFunc(offers, func(o offer) bool { return !o.Lacks && !install.NewerSeries(version, o.Version) }) &&
		slices.ContainsFunc(offers, func(o offer) bool { return o.Master }) {
		next = "return this member to the master's series with 'phxsql engine upgrade --put-back NAME'"
	}
	return best, hint.Add(fmt.Errorf("no member is available as a donor: %s", strings.Join(why, "; ")), next)
}

// before reports whether o is a better offer than b.
func (o offer) before(b offer, failures map[paxos.NodeID]int) bool {
	mine, other := failures[o.Node], failures[b.Node]
	switch out := mine >= maxDonorFailures; {
	case out != (other >= maxDonorFailures):
		return !out
	case o.Master != b.Master:
		return b.Master
	case mine != other:
		return mine < other
	}
	return o.Behind < b.Behind
}

// watchDonor aborts a clone when its donor is down, because MySQL would keep trying to resume the
// clone for minutes. If only the connection is lost, watchDonor lets MySQL resume the clone.
func (s *Rebuilder) watchDonor(ctx context.Context, id paxos.NodeID, giveUp context.CancelCauseFunc) {
	heard := time.Now()
	for range retry.Every(ctx, donorPingInterval) {
		ask, cancel := context.WithTimeout(ctx, donorPingInterval)
		err := s.o.Peers.Ping(ask, id)
		cancel()
		if err == nil {
			heard = time.Now()
		} else if time.Since(heard) > donorTimeout {
			giveUp(fmt.Errorf("member %d no longer responds: %w", id, err))
			return
		}
	}
}
