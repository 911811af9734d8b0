package incident

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/paxos"
)

// With memory.oom.group, the kernel kills a node together with its mysqld, so the node cannot examine the crash.
// It therefore names the statement to the other members beforehand, and they blame the statement if they lose the
// node before it has withdrawn the warning. A file would be read only after a restart, when a client's retries can
// already have reached every member.

// callMemoryWarning replaces the caller's previous warning.
var callMemoryWarning = peers.Declare[warning, peers.Nothing]("memory_warning")

const (
	// warningAge is when a warning expires, in case its withdrawal is lost.
	warningAge = 30 * time.Second
	// lossPoll is the interval at which the connection to a member is checked while its warning is in effect.
	lossPoll = 10 * time.Millisecond
)

// warning names a statement that is about to exhaust the sender's memory. The zero value is a withdrawal.
type warning struct {
	Suspect     events.Suspect      `json:"suspect,omitzero"`
	Pattern     fingerprint.Pattern `json:"pattern,omitempty"`
	User        string              `json:"user,omitempty"`
	Connections []uint32            `json:"connections,omitempty"` // see suspects.connections
}

// receivedWarning is a member's latest warning.
type receivedWarning struct {
	warning
	member  paxos.NodeID
	at      time.Time
	decided chan struct{} // closed when any rule against the statement is in effect
}

// Warn implements runaway.Options.Warn. Its calls must not overlap.
func (x *Examiner) Warn(connection uint32) {
	select {
	case <-x.threats: // outdated
	default:
	}
	x.threats <- connection
}

// SendWarnings passes the arguments of Warn to the other members, until ctx is canceled.
func (x *Examiner) SendWarnings(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case connection := <-x.threats:
			w := x.warningAbout(connection)
			others := slices.DeleteFunc(x.reached(), func(id paxos.NodeID) bool { return id == x.o.Self })
			limited, cancel := context.WithTimeout(ctx, askTimeout)
			callMemoryWarning.CallEach(limited, x.o.Peers, others, w) // a member that misses it blames nothing
			cancel()
		}
	}
}

// reached returns this node, and those that are connected to it.
func (x *Examiner) reached() []paxos.NodeID {
	return slices.DeleteFunc(x.o.Peers.Nodes(), func(id paxos.NodeID) bool { return !x.o.Peers.Reaches(id) })
}

func (x *Examiner) warningAbout(connection uint32) warning {
	if connection == 0 {
		return warning{}
	}
	s := x.suspects(proof{connection: connection, text: fmt.Sprintf("it was about to exhaust the memory of node %d when that node was lost", x.o.Self)}, 0)
	if len(s.connections) == 0 {
		return warning{}
	}
	return warning{Suspect: s.list[0], Pattern: s.cause.pattern, User: s.cause.user, Connections: s.connections}
}

func (x *Examiner) onWarning(_ context.Context, from paxos.NodeID, w warning) (peers.Nothing, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.warnings, from)
	if len(w.Connections) > 0 {
		received := &receivedWarning{warning: w, member: from, at: time.Now(), decided: make(chan struct{})}
		x.warnings[from] = received
		go x.watch(received)
	}
	return peers.Nothing{}, nil
}

// warningOf returns a member's warning if that is in effect, or nil.
func (x *Examiner) warningOf(member paxos.NodeID) *receivedWarning {
	x.mu.Lock()
	defer x.mu.Unlock()
	if w := x.warnings[member]; w != nil && time.Since(w.at) < warningAge {
		return w
	}
	return nil
}

// watch blames the statement if its member is lost while the warning is in effect.
func (x *Examiner) watch(w *receivedWarning) {
	for range retry.Every(context.Background(), lossPoll) {
		if x.warningOf(w.member) != w {
			return
		}
		if !x.o.Peers.ConnectedSince(w.member, w.at) {
			x.blame(w)
			return
		}
	}
}

// blame counts the loss of a member against the statement. Of the remaining members, the first records the event.
func (x *Examiner) blame(w *receivedWarning) {
	defer close(w.decided)
	if !slices.ContainsFunc(x.reached(), func(id paxos.NodeID) bool { return id < x.o.Self && id != w.member }) {
		x.o.Record(events.Event{Kind: events.FailureExamined, Peer: w.member, Evidence: &events.Evidence{Suspects: []events.Suspect{w.Suspect}}})
	}
	x.refuseIfRepeated(cause{member: w.member, pattern: w.Pattern, user: w.User})
}
