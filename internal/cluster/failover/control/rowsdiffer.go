package control

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// rowsDiffer records that a consistency check has found unrepairable differences between this
// node's rows and the master's. The finding is ignored if the node's data has just been replaced
// and is not verified yet. Consistency checks skip unverified data, so the finding is about the
// previous data.
func (l *loop) rowsDiffer(reason string) {
	switch {
	case l.clients.gate == decide.GateOpen:
		l.log.Warn("row differences are ignored: the master is authoritative", telemetry.KeyReason, reason)
	case !l.data.unverified && l.data.unrepairable == "":
		l.log.Error("this node's rows differ", telemetry.KeyReason, reason)
		l.data.distrustRows(reason)
	}
}

// skipped handles a report that mysqld has skipped a transaction of the log, by marking the node
// for a rebuild; see Control.Skipped. The report is ignored in two cases. If the server has since
// been made writable, it has applied the whole log, so the report is stale. If an operator has
// accepted the data loss, the report no longer matters.
func (l *loop) skipped(reason string) {
	if l.server.view.Dirty || l.data.accepted || l.data.gap != "" {
		return
	}
	l.log.Error("mysqld has skipped a transaction", telemetry.KeyReason, reason, telemetry.KeyHint, "the node is rebuilt from a clone, and its data is kept")
	// Peer makes eventlog.Log.Divergence find the event after a restart.
	l.report.record(events.Event{Kind: events.Diverged, Peer: l.members.self, Cause: events.CauseDiverged, Reason: reason})
	l.data.skip(reason)
}

// refreshRowsDiffer reads the results of consistency checks. A node whose rows cannot be repaired
// is rebuilt if another member can be the clone donor. Without a donor, the node keeps replicating,
// so that an operator can still force its promotion.
func (l *loop) refreshRowsDiffer() {
	d := &l.data
	if l.authoritative() {
		l.trustData()
	}
	if l.o.Findings != nil {
		d.found(l.o.Findings.Differences(!l.lead.view.Self && slices.ContainsFunc(l.members.peers, func(p decide.Peer) bool { return p.Alive && p.Gate })))
	}
	switch {
	case d.unrepairable == "" || d.accepted:
	case d.cloneReason == "" && l.members.hasHealthyPeer():
		d.differ(d.checkCloneReason())
	case d.cloneReason == d.checkCloneReason() && !d.copied && !l.members.hasHealthyPeer():
		d.postpone()
	}
}

// authoritative reports whether this node's data counts as correct by definition, so that the other
// members are compared with it. That is always true of the master. In a cluster that replicates
// from an external server, it is also true of a leader that an operator has promoted.
func (l *loop) authoritative() bool {
	return l.clients.gate == decide.GateOpen || (l.data.accepted && l.lead.view.Self && l.importWatch.view == decide.ImportReplicating)
}

// trustData marks this node's data as verified and correct. It is called when the data has become
// the reference for the other members; see loop.authoritative.
func (l *loop) trustData() {
	if l.data.accepted {
		l.promoted()
	}
	l.verified(l.data.generation, "an operator has promoted it without verification")
	if l.data.difference() == "" {
		return
	}
	l.log.Warn("this node is the leader although its rows differed: they are now authoritative", telemetry.KeyReason, l.data.difference())
	l.data.trustRows()
	if l.o.Findings != nil {
		l.o.Findings.Authoritative()
	}
}

// difference returns why the data is known to differ from the master's, or "".
func (d *data) difference() string {
	if d.differs {
		return cmp.Or(d.gap, d.unrepairable, d.cloneReason)
	}
	return cmp.Or(d.unrepairable, d.findings)
}

// skip records that the server has skipped a transaction.
func (d *data) skip(reason string) {
	d.applyFailed(reason, 0)
	d.gap = reason
	d.preferred = false
	d.keep = true
}

// found records the differences that are being repaired.
func (d *data) found(findings string) { d.findings = findings }

// distrustRows records a difference that cannot be repaired.
func (d *data) distrustRows(reason string) { d.unrepairable = reason }

// checkCloneReason returns the reason to report when a clone is needed because of an unrepairable
// difference.
func (d *data) checkCloneReason() string { return "a consistency check found that " + d.unrepairable }

// postpone cancels the replacement of the data for now.
func (d *data) postpone() { d.cloneReason, d.differs = "", false }

// trustRows records that the data is considered correct from now on.
func (d *data) trustRows() {
	if d.differs {
		d.postpone()
	}
	d.unrepairable, d.findings = "", ""
}
