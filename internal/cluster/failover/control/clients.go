package control

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

// clients is the state of the client ports.
type clients struct {
	gate    decide.Gate
	drained bool // the gate is draining, and no transaction is open
	reads   bool
	route   decide.Route
	paused  uint64 // while the gate is closed but client sessions stay connected, the epoch of those sessions; otherwise 0
}

func (c *clients) pause(brief bool, epoch uint64) {
	c.paused = 0
	if brief {
		c.paused = epoch
	}
}

func (c *clients) set(g decide.Gate)      { c.gate, c.drained = g, false }
func (c *clients) openReads(yes bool)     { c.reads = yes }
func (c *clients) routed(to decide.Route) { c.route = to }

// refresh checks whether the drain is complete, that is, whether all client transactions have
// ended.
func (c *clients) refresh(g Gate) { c.drained = c.gate == decide.GateDraining && g.Drained() }

// tailState is the state of the tail, the only semi-sync replica of the local server.
type tailState struct {
	view  decide.Tail
	run   int // generation number of the current tail
	ended int // generation of the last tail that ended unexpectedly
	// failure is the error with which the current tail ended, if any.
	failure string
}

func (r *tailState) begin() { r.run, r.failure = r.run+1, "" }

// attached records that the node's semi-sync connection to its mysqld (the tail) is established. It
// returns false if that connection has already stopped again.
func (r *tailState) attached() bool {
	r.view = decide.TailAttached
	return r.ended != r.run
}

// ends records that a semi-sync connection to mysqld (a tail) has stopped unexpectedly. These
// connections are numbered, and n identifies the one that stopped. The result is true if n is the
// current connection and was fully established.
func (r *tailState) ends(n int, err error) bool {
	if n != r.run {
		return false
	}
	r.ended, r.failure = n, fmt.Sprint(err)
	return r.view == decide.TailAttached
}

// explain returns reason, which says why clients are no longer admitted. If the node's semi-sync
// connection to its mysqld (the tail) has failed, explain appends that connection's error.
func (r *tailState) explain(reason string) string {
	if r.view != decide.TailFailed || r.failure == "" {
		return reason
	}
	return reason + ": " + r.failure
}

func (r *tailState) failed()   { r.view = decide.TailFailed }
func (r *tailState) detached() { r.view = decide.TailOff }

// endPause disconnects the paused client sessions, if there are any. Gate.Pause keeps sessions
// connected when this node's lease expires, in case the node regains the lease. endPause is called
// when the sessions can no longer resume.
func (c *clients) endPause(g Gate, reason string) {
	if c.paused != 0 {
		g.Close(reason)
		c.paused = 0
	}
}
