package control

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/paxos"
)

// Control is the control loop's interface to the rest of the node. Its methods are safe for
// concurrent use. The methods that notify the loop block while the loop's queue is full.
type Control struct{ l *loop }

// New returns a control loop. Call Run to start it.
func New(o Options) *Control { return &Control{newLoop(o)} }

// Run runs the loop until ctx is canceled or the node has stopped.
func (c *Control) Run(ctx context.Context) { c.l.serve(ctx) }

// Done returns a channel that is closed when Run has returned.
func (c *Control) Done() <-chan struct{} { return c.l.done }

// Last returns the latest snapshot, or nil before the first iteration.
func (c *Control) Last() *Snapshot { return c.l.last.Load() }

// Moved returns a channel that signals when this node's state has changed in a way that should be
// announced to the other members.
func (c *Control) Moved() <-chan struct{} { return c.l.moved }

// Wake makes the loop run an iteration immediately.
func (c *Control) Wake() { c.l.post(func() {}) }

// Enforce runs an iteration of the loop, and returns when the loop has acted on the latest results
// of consistency checks; see Options.Findings.
func (c *Control) Enforce(ctx context.Context) error { return c.l.ask(ctx, c.l.iterate) }

// Lacks tells the loop that this node cannot fetch the log entries that it needs next, because all
// other members have trimmed them. The parameter oldest is the first position in the other members'
// logs.
func (c *Control) Lacks(oldest paxos.Instance) { c.l.post(func() { c.l.data.lacks(oldest) }) }

// Refused tells the loop that the server cannot replicate from this node's log, and therefore needs
// a clone. The parameter reason says why.
func (c *Control) Refused(reason string) {
	c.l.post(func() {
		if c.l.server.replicates() {
			c.l.data.need(reason)
		}
	})
}

// RestartServer kills and restarts the server if it is replicating. Otherwise it has no effect. It is for a restart
// that all followers need before they can apply the next transaction, which must not wait for a normal shutdown.
func (c *Control) RestartServer(reason string) {
	c.l.post(func() {
		if c.l.server.replicates() {
			c.l.kill(reason)
		}
	})
}

// RestartServerCleanly begins a normal shutdown of a follower's server, after which the loop starts it again. It
// returns false if the server is not replicating, or another action is in progress.
func (c *Control) RestartServerCleanly(ctx context.Context) bool {
	l, begun := c.l, false
	err := l.ask(ctx, func() {
		stop := decide.StopEngine{}
		begun = l.server.replicates() && !l.lead.view.Self && l.work.busy == "" && decide.Check(l.view(), []decide.Action{stop}) == nil
		if begun {
			l.execute(stop)
		}
	})
	return err == nil && begun
}

// PreferCopy tells the control loop that cloning another member is faster than replaying the log.
// The first argument is the value of Snapshot.Data, a counter that increases whenever the node's
// data is replaced. The call is ignored if the counter has changed since.
func (c *Control) PreferCopy(data int, reason string) {
	c.l.post(func() { c.l.data.prefer(data, reason) })
}

// MarkUnverified marks the data of this node as unverified, so that it will be compared with
// another member's data.
func (c *Control) MarkUnverified() { c.l.post(func() { c.l.data.distrust() }) }

// Verified tells the control loop that this node's data matches the master's. The first argument is
// the generation number of the data that was verified; the number changes whenever the data is
// replaced. The second argument describes the method of verification.
func (c *Control) Verified(data int, how string) { c.l.post(func() { c.l.verified(data, how) }) }

// Refuse tells the control loop that this node's data has failed verification against the master's.
// The parameter data is the value that Snapshot.Data had during the comparison, and where describes
// the difference.
func (c *Control) Refuse(data int, where string, master paxos.NodeID) {
	c.l.post(func() { c.l.refuse(data, where, master) })
}

// Unverifiable tells the loop why the data cannot be compared now. An empty reason means that the
// comparison is running.
func (c *Control) Unverifiable(reason string) { c.l.post(func() { c.l.data.blocked(reason) }) }

// RowsDiffer tells the loop that a consistency check has found this node's rows to differ from the
// other members' rows.
func (c *Control) RowsDiffer(reason string) { c.l.post(func() { c.l.rowsDiffer(reason) }) }

// Skipped tells the loop that the server has skipped a transaction with row changes. The node then
// stops replicating and serving reads, and cannot be promoted. It is rebuilt from a clone, and its
// old data is kept. The report is stored as a Diverged event, which the caller must pass to
// RowsDiffer after a restart. A reused GTID leaves no other evidence.
func (c *Control) Skipped(reason string) { c.l.post(func() { c.l.skipped(reason) }) }
