package replicator

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

func TestGenericCoordinatorErrorDoesNotHideWorkerError(t *testing.T) {
	const generic, specific = "Coordinator stopped because there were error(s) in the worker(s).", "Can't find record in 't'"
	var f applyFailure
	for i, step := range []struct {
		errno         int
		message, want string
	}{{1032, generic, generic}, {1032, specific, specific}, {1032, generic, specific}, {1062, generic, generic}} {
		f.setError(step.errno, step.message)
		if f.errno != step.errno || f.message != step.want {
			t.Errorf("step %d: error %d, %q", i+1, f.errno, f.message)
		}
	}
}

// loopback delivers every call to the registered handler, unless the link is broken.
type loopback struct {
	peers.Transport
	handler transport.CallHandler
	broken  bool
}

func (l *loopback) Handle(_ string, h transport.CallHandler) { l.handler = h }

func (*loopback) Status() transport.Status { return transport.Status{} }

func (l *loopback) Call(ctx context.Context, _ paxos.NodeID, _ string, payload []byte) ([]byte, error) {
	if l.broken {
		return nil, errors.New("connection reset")
	}
	return l.handler(ctx, 1, payload)
}

func TestLeaderWaitsForMemberThatMayHaveAppliedFailedTransaction(t *testing.T) {
	for name, c := range map[string]struct{ down, broken, witness, rebuilds, waits bool }{
		"call fails":          {broken: true, waits: true},
		"server restarts":     {waits: true},
		"member is rebuilt":   {rebuilds: true},
		"member is down":      {down: true, broken: true},
		"member is a witness": {witness: true, broken: true},
	} {
		p := peers.New(peers.Options{Self: 1, Transport: &loopback{broken: c.broken}})
		other := &applier{node: &node{Options{Replicates: func() bool { return false }, KeepsData: func() bool { return !c.rebuilds }}}}
		callFailure.Handle(p, other.onFailure)
		members := []paxos.Member{{ID: 1}, {ID: 2}}
		if c.witness {
			members[1].Role = paxos.Witness
		}
		if !c.down {
			p.Put(2, peers.Announcement{}, time.Now().Add(time.Hour))
		}
		leader := &applier{node: &node{Options{Self: 1, Peers: p, Members: func() []paxos.Member { return members }}}}
		for failingFor, want := range map[time.Duration]bool{persistsAfter: c.waits, unknownTimeout: false} {
			got, absent := leader.askMembers(t.Context(), gtid.GTID{GNO: 1}, failingFor)
			if got != (verdict{Pending: want}) || (len(absent) > 0) != (c.waits || c.down) {
				t.Errorf("%s, after %v: %+v, absent: %v", name, failingFor, got, absent)
			}
		}
	}
}
