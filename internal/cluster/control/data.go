package control

import (
	"cmp"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/paxos"
)

// errantFor is how long a server must be seen to hold too much before its data are
// replaced.
const errantFor = 2 * time.Second

// data is what is known of the server's data: whether they can be relied on, and what the node
// needs besides its log.
type data struct {
	view   decide.Restore
	needAt time.Time // since when the need of the view is what it is

	count int // counts data: what is said of older ones is dropped
	// unverified says that the data are new, and were not compared with another member's yet;
	// inherited, that this was so before this node started.
	unverified, inherited bool
	fromLog               bool // the new data were empty, and the log is what fills them
	followed              bool // they have followed the log to its end, so that they can be compared
	// waits says why they are not being compared; empty: they are.
	waits string
	goal  paxos.Instance // what they must have executed to be followed; 0: not known yet

	lost string // why the server needs another member's data
	// preferred says that it does not need them: a copy is only shorter than the log.
	preferred bool
	lack      paxos.Instance // what the other members' logs begin with, if this node needs older ones
	copied    bool           // a complete copy lies beside the data
	judge     paxos.Instance // it follows everything that the copy holds
	errantAt  time.Time      // since when the server holds too much
	differs   bool           // the data are not those of the others
	keep      bool           // what is replaced is worth a look
	wrong     string         // what an audit has found about them; empty: nothing
	findings  string         // the differences that are being repaired; empty: none
	accepted  bool           // see decide.Restore
	gap       string         // describes a transaction that the server has skipped; empty: none
	cause     events.Cause   // of the rebuild in progress; CauseJoined on a new member, CauseDiverged if the log could not be applied
}

// errant notes whether the server holds what the log does not.
func (d *data) errant(yes bool, now time.Time) {
	switch {
	case !yes:
		d.errantAt = time.Time{}
	case d.errantAt.IsZero():
		d.errantAt = now
	}
}

// replaced notes that the server has other data.
func (d *data) replaced() {
	*d = data{count: d.count + 1, unverified: true, fromLog: !d.copied, judge: d.judge, lack: d.lack, keep: d.keep, cause: d.cause}
}

// distrust notes that the data are those of a node on its way into a cluster.
func (d *data) distrust() {
	if !d.unverified {
		d.unverified, d.inherited, d.fromLog, d.followed, d.goal = true, true, true, false, 0
		d.cause = cmp.Or(d.cause, events.CauseJoined)
		d.count++
	}
}

// follow reports that new data can be compared with another member's from now on: the server
// has executed what the log held when that was first asked, and is near its end. Under load it
// always lacks something.
func (d *data) follow(read paxos.Instance, a *applied, near bool) bool {
	if d.goal == 0 {
		d.goal = max(d.judge, read)
	}
	d.followed = a.through >= d.goal && near
	return d.followed
}

// verified notes that the data are good.
func (d *data) verified() { d.unverified, d.followed, d.waits, d.cause = false, false, "", "" }

// refuse notes that the data are not those of the master: they have to be replaced.
func (d *data) refuse(reason string) { d.differs, d.lost, d.followed = true, reason, false }

// differ notes that the data lack something or have too much of it.
func (d *data) differ(reason string) { d.differs, d.lost = true, reason }

// applyFailed is like differ, for data to which the log cannot be applied.
func (d *data) applyFailed(reason string) {
	d.differ(reason)
	d.cause = events.CauseDiverged
}

// need notes why the server cannot go on by the log.
func (d *data) need(reason string) { d.lost = reason }

func (d *data) lacks(oldest paxos.Instance) { d.lack = oldest }

// prefer notes that a copy is shorter than the log.
func (d *data) prefer(count int, reason string) {
	if count == d.count && d.unverified && d.fromLog && !d.followed && d.lost == "" {
		d.lost, d.preferred = reason, true
	}
}

// unprefer goes back to the log, if that is a way at all: there was no copy.
func (d *data) unprefer() bool {
	if !d.preferred {
		return false
	}
	d.lost, d.preferred, d.fromLog = "", false, false
	return true
}

// fetch notes that a copy is fetched; errant says that the server holds what the log does
// not.
func (d *data) fetch(errant bool) { d.keep = errant || d.difference() != "" }

// fetched notes that the copy is complete; everything it holds precedes an instance.
func (d *data) fetched(at paxos.Instance) { d.copied, d.judge = true, max(d.judge, at) }

// blocked says why the data are not being compared; empty: they are.
func (d *data) blocked(reason string) { d.waits = reason }

// show makes the need of the node that of the view.
func (d *data) show(need decide.Need, reason string, now time.Time) {
	if need != d.view.Need || d.needAt.IsZero() {
		d.needAt = now
	}
	d.view = decide.Restore{Lasted: now.Sub(d.needAt), Need: need, Reason: reason, Ready: d.copied, Unproved: d.unverified, Proof: d.waits, Differs: d.difference(), Accepted: d.accepted}
}
