package control

import (
	"cmp"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/paxos"
)

// errantGrace is how long a server must have errant transactions before its data is replaced.
const errantGrace = 2 * time.Second

// maxFallbacks is the number of failed clones after which a node that can replay the log tries no other. The last
// attempt can have the master as its donor.
const maxFallbacks = 4

// data is the state of the server's data: whether it can be trusted, and what kind of rebuild the
// node needs.
type data struct {
	view   decide.Rebuild
	needAt time.Time // when view.Need last changed

	generation int // incremented whenever the data is replaced; reports about older generations are ignored
	// unverified is set if the data is new and has not been compared with another member's yet.
	// inherited is set if the data was already unverified when this node started.
	unverified, inherited bool
	fromLog               bool // the new data started empty and is filled by replaying the log
	followed              bool // the data has caught up with the log, so it can be compared
	// verifyBlocker is why the data cannot be compared; empty while the comparison is running.
	verifyBlocker string
	goal          paxos.Instance // the log position that the server must apply to count as caught up; 0 if not known yet

	cloneReason string // why the server needs a clone of another member
	// preferred is set if a clone was chosen because it is faster, although replaying the log would
	// also work.
	preferred    bool
	fallbacks    int            // how often such a clone has failed
	peersFirst   paxos.Instance // the first position in the other members' logs; set if this node needs entries before that position
	copied       bool           // a complete clone is ready, next to the data directory
	cloneEnd     paxos.Instance // a log position after all transactions in the clone
	errantAt     time.Time      // when the server's errant transactions were first seen
	differs      bool           // the data differs from the other members' data
	keep         bool           // whether to keep the replaced data for inspection
	unrepairable string         // an unrepairable difference that a consistency check has found, or empty
	findings     string         // the differences that are being repaired, or empty
	accepted     bool           // an operator has chosen this node as the next master; see decide.Rebuild
	gap          string         // describes a transaction that the server has skipped, or is empty
	cause        events.Cause   // cause of the rebuild in progress: CauseJoined on a new member, or CauseDiverged if the log could not be applied
	applied      paxos.Instance // with CauseDiverged, the log position that was applied before the failure; 0 if unknown
}

// errant records whether the server has errant transactions.
func (d *data) errant(yes bool, now time.Time) {
	switch {
	case !yes:
		d.errantAt = time.Time{}
	case d.errantAt.IsZero():
		d.errantAt = now
	}
}

// replaced resets the state after the server's data has been replaced.
func (d *data) replaced() {
	*d = data{generation: d.generation + 1, unverified: true, fromLog: !d.copied, cloneEnd: d.cloneEnd, peersFirst: d.peersFirst, keep: d.keep, cause: d.cause,
		applied: d.applied}
}

// distrust marks existing data as unverified, for example when the node joins.
func (d *data) distrust() {
	if !d.unverified {
		d.unverified = true
		d.inherited = true
		d.fromLog = true
		d.followed = false
		d.goal = 0
		d.cause = cmp.Or(d.cause, events.CauseJoined)
		d.generation++
	}
}

// follow reports whether a server with new data, for example from a clone, has caught up enough to
// be compared with another member. There are two conditions. The server must have applied
// everything that was in the log at the first call of this method. Its current lag must also be
// low, which the parameter near indicates. Zero lag is not required, because a server under load
// never catches up completely.
func (d *data) follow(read paxos.Instance, a *appliedTracker, near bool) bool {
	if d.goal == 0 {
		d.goal = max(d.cloneEnd, read)
	}
	d.followed = a.through >= d.goal && near
	return d.followed
}

// verified records that the data has passed verification.
func (d *data) verified() {
	d.unverified = false
	d.followed = false
	d.verifyBlocker = ""
	d.cause = ""
	d.applied = 0
}

// refuse records that the data has failed verification and must be replaced.
func (d *data) refuse(reason string) {
	d.differs = true
	d.cloneReason = reason
	d.followed = false
}

// differ records that the data has missing or extra rows, and must be replaced with a clone.
func (d *data) differ(reason string) { d.differs, d.cloneReason = true, reason }

// applyFailed records that the log cannot be applied to the data, which must be replaced with a
// clone.
func (d *data) applyFailed(reason string, applied paxos.Instance) {
	d.differ(reason)
	d.cause, d.applied = events.CauseDiverged, cmp.Or(d.applied, applied)
}

// need records that the node needs a clone, and why its server cannot catch up from the log.
func (d *data) need(reason string) { d.cloneReason = reason }

func (d *data) lacks(oldest paxos.Instance) { d.peersFirst = oldest }

// prefer records that cloning is faster than replaying the log. The parameter count is the value
// that d.generation had when this was determined. The call is ignored if the data has been replaced
// since, or too many clones have failed.
func (d *data) prefer(count int, reason string) {
	if count == d.generation && d.unverified && d.fromLog && !d.followed && d.cloneReason == "" && d.fallbacks < maxFallbacks {
		d.cloneReason, d.preferred = reason, true
	}
}

// fallBackToLog switches back to replaying the log after a failed clone. It returns false if only a
// clone can rebuild the data.
func (d *data) fallBackToLog() bool {
	if !d.preferred {
		return false
	}
	d.cloneReason = ""
	d.preferred = false
	d.fallbacks++
	return true
}

// fetch records that a clone is starting. The old data will be kept for inspection if it is known
// to differ, or if the server has errant transactions.
func (d *data) fetch(errant bool) { d.keep = errant || d.difference() != "" }

// fetched records that the clone is complete. All transactions in the clone precede the given log
// position.
func (d *data) fetched(at paxos.Instance) { d.copied, d.cloneEnd = true, max(d.cloneEnd, at) }

// blocked records why this node's data cannot currently be verified against another member's. An
// empty reason means that the verification is running.
func (d *data) blocked(reason string) { d.verifyBlocker = reason }

// updateView updates the rebuild state that is passed to decide.Decide, given the kind of rebuild
// that the node now needs.
func (d *data) updateView(need decide.Need, reason string, now time.Time) {
	if need != d.view.Need || d.needAt.IsZero() {
		d.needAt = now
	}
	d.view = decide.Rebuild{Lasted: now.Sub(d.needAt), Need: need, Reason: reason, Ready: d.copied,
		Unverified: d.unverified, VerifyBlocker: d.verifyBlocker, Differs: d.difference(), Accepted: d.accepted}
}
