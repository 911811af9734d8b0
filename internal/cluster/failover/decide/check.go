package decide

import (
	"fmt"

	"github.com/phxsql/phxsql/paxos"
)

// Check returns an error if the actions that Decide returned for a view violate an invariant of
// this package. A violation is a bug, and makes the control loop panic.
func Check(v View, actions []Action) error {
	v.normalize()
	c := checker{v: &v, closed: v.Gate == GateClosed}
	for _, a := range actions {
		if err := c.action(a); err != nil {
			return fmt.Errorf("check %s: %w", a, err)
		}
	}
	return nil
}

type checker struct {
	v      *View
	closed bool // the actions checked so far leave the gate closed
	slow   bool
	killed bool
}

type rule struct {
	holds     bool
	violation string
}

func verify(rules ...rule) error {
	for _, r := range rules {
		if !r.holds {
			return fmt.Errorf("not allowed: %s", r.violation)
		}
	}
	return nil
}

func (c *checker) action(a Action) error {
	if a.Kind().Slow() {
		if c.slow || c.v.Busy != "" || c.killed {
			return fmt.Errorf("not allowed: another slow action is running")
		}
		c.slow = true
	}
	v, e := c.v, c.v.Engine
	running := rule{e.State == EngineRunning, "the server is not running"}
	clean := rule{!e.Dirty, "the server is dirty"}
	readWrite := rule{!v.ReadOnly, "the cluster is read-only"}
	switch a := a.(type) {
	case OpenReads:
		return verify(rule{v.Rebuild.Differs == "" && !v.Rebuild.Unverified, "the data differs or is unverified"})
	case SetCandidacy:
		return verify(rule{!a.Candidacy.Electable || v.Ineligible() == "", "this node is ineligible"})
	case CloseGate:
		c.closed = true
	case OpenGate:
		return c.open()
	case KillEngine:
		c.killed = true
		return verify(rule{c.closed, "the gate is not closed"})
	case HandOver:
		return verify(rule{c.closed, "the gate is not closed"}, rule{v.Lead.Self, "this node is not the leader"},
			rule{a.To != v.Self && a.To != 0, "no other member"}, rule{v.Lead.HandingOver == 0, "already in progress"},
			rule{!e.Dirty || e.State != EngineRunning || c.killed, "the server is dirty and still running"})
	case AttachTail:
		return verify(running, clean, c.mayPromote(), rule{v.Tail == TailOff && !e.Writable, "wrong order"})
	case MakeWritable:
		return verify(running, c.mayPromote(), rule{v.Tail == TailAttached, "no tail"}, readWrite)
	case Fence:
		return verify(running, c.mayPromote(), rule{v.Tail == TailAttached, "no tail"}, rule{v.ReadOnly && !e.Events, "wrong order"})
	case EnableEvents:
		return verify(running, c.mayPromote(), rule{v.Tail == TailAttached && e.Writable, "wrong order"}, readWrite)
	case StartReplica:
		return verify(running, clean, rule{v.Tail == TailOff && !e.Writable, "the server is a master"}, rule{e.Errant == "", "diverged"})
	case StopReplica:
		return verify(running, clean)
	case StopEngine:
		return verify(running, clean)
	case StartEngine:
		return verify(rule{e.State == EngineStopped || (e.State == EngineCrashed && e.Wait <= 0), "wrong state"})
	case FetchCopy:
		return verify(running, clean, rule{c.closed, "the gate is not closed"}, rule{v.Tail == TailOff && e.Replica == ReplicaOff, "the server is in use"},
			rule{v.Rebuild.Need == NeedCopy, "no copy is needed"})
	case AdoptCopy:
		return verify(clean, rule{v.Rebuild.Ready, "there is no copy"}, rule{down(e.State), "the server is not down"})
	case SetAside:
		return verify(clean, rule{v.Rebuild.Need == NeedFresh && !v.Rebuild.Ready, "the data is not damaged"},
			rule{down(e.State), "the server is not down"},
			rule{!v.Lead.Self, "this node is the leader"})
	case RepositionLog:
		return verify(clean, rule{!v.Lead.Self, "this node is the leader"}, rule{v.Rebuild.Need == NeedReposition, "the log needs no repositioning"})
	case DetachTail:
		return verify(clean)
	case ProposeEpoch:
		return verify(rule{v.Lead.Self && v.Lead.Ready, "not the leader"}, rule{a.Number > v.Epoch.Newest, "the epoch number is not new"},
			rule{v.Epoch.State != EpochProposed, "already proposed"})
	}
	return nil
}

// mayPromote returns the precondition that applies to every step of a promotion.
func (c *checker) mayPromote() rule {
	v := c.v
	if v.Ineligible() != "" {
		return rule{false, "this node is ineligible"}
	}
	return rule{v.Member && v.Role == paxos.Voter && v.current() && v.Engine.Applied &&
		v.Engine.Replica == ReplicaOff && v.Engine.Errant == "" && !v.Stopping && v.ImportState == ImportNone,
		"not the leader of the newest epoch with everything executed"}
}

func (c *checker) open() error {
	v := c.v
	err := verify(c.mayPromote(), rule{v.Lead.Lease, "no lease"}, rule{v.Engine.State == EngineRunning, "the server is not running"},
		rule{v.Tail == TailAttached && ((v.ReadOnly && v.Engine.Fenced) || (!v.ReadOnly && v.Engine.Writable)), "wrong order"},
		rule{!c.killed, "the server was killed"},
		rule{v.Lead.HandingOver == 0, "leadership is being transferred"},
		rule{v.Switch == nil || !v.Switch.Accepted, "a switchover is in progress"})
	c.closed = false
	return err
}
