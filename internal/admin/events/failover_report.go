package events

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/paxos"
)

// FailoverReport describes one change of master: which node lost the role and why, which node
// took over, how long each step took, and what was rolled back.
type FailoverReport struct {
	Epoch uint64       `json:"epoch"`
	Old   paxos.NodeID `json:"old,omitempty"` // 0 if there was no previous master
	New   paxos.NodeID `json:"new"`
	// At is when the new master began to serve clients, by its clock.
	At time.Time `json:"at"`
	// Cause and Reason say why the master changed. Reporter is the node that supplied both fields.
	// It is the old master if that node reported the change, either immediately or after
	// restarting. Otherwise it is the new master. OutageStart is the start of the outage by the
	// reporter's clock.
	Cause       Cause        `json:"cause"`
	Reason      string       `json:"why"`
	Reporter    paxos.NodeID `json:"by"`
	OutageStart time.Time    `json:"lost,omitzero"`
	// Problem is the name of the problem behind the cause "unhealthy".
	Problem string `json:"problem,omitempty"`
	// Evidence is what the old master has found out about its failure.
	Evidence *Evidence `json:"evidence,omitempty"`
	// Observed describes how the old master's failure appeared to the new master.
	Observed string `json:"seen,omitempty"`
	// Took is how long clients had no master, which can include several elections. Phases breaks
	// this time down into steps. The phases normally add up to Took, but can add up to less if no
	// member observed the whole outage.
	Took   time.Duration `json:"took_ns"`
	Phases []Phase       `json:"phases,omitempty"`
	// FirstCommit is the time from At until the first client transaction was chosen; 0 if there has
	// been none.
	FirstCommit time.Duration `json:"first_commit_ns,omitempty"`
	// Rollbacks lists the previous master's transactions that nodes rolled back.
	Rollbacks []Rollback `json:"undone,omitempty"`
	// Sessions holds the numbers of migrated and closed client sessions. It is absent if no node
	// has reported these numbers.
	Sessions *SessionOutcomes `json:"sessions,omitempty"`
	// Related are earlier events that led to this change.
	Related []Event `json:"related,omitempty"`
}

// Rollback describes the transactions that one node rolled back, and whether any of them had been
// acknowledged.
type Rollback struct {
	Node        paxos.NodeID `json:"node"`
	Discard     Discard      `json:"discard"`
	Clean       bool         `json:"clean"`
	Description string       `json:"sentence"`
}

// FailoverReports builds a report for each change of master in a list of events, oldest first. It
// also returns the events that belong to no report.
func FailoverReports(list []Event) (reports []FailoverReport, rest []Event) {
	list = slices.Clone(list)
	var promotions []Event
	for _, e := range list {
		if e.Kind == MasterStarted {
			promotions = append(promotions, e)
		}
	}
	slices.SortStableFunc(promotions, func(a, b Event) int { return cmp.Compare(a.Epoch, b.Epoch) })
	used := map[string]bool{}
	for n, r := range promotions {
		var previous Event
		if n > 0 {
			previous = promotions[n-1]
		}
		reports = append(reports, buildReport(r, previous, list, used))
	}
	for _, e := range list {
		if !used[e.ID] {
			rest = append(rest, e)
		}
	}
	return reports, rest
}

// buildReport builds the report for one change of master. The parameters began and previous are the
// MasterStarted events of the new master and of the preceding master. The report includes related
// events from list, from the preceding master's epoch through the new master's epoch. buildReport
// adds the IDs of the included events to the map used.
func buildReport(began, previous Event, list []Event, used map[string]bool) FailoverReport {
	began = correctPreviousMaster(began, previous)
	a := FailoverReport{
		Epoch: began.Epoch, Old: began.Peer, New: began.Node, At: began.At, Took: began.Took, Phases: began.Phases,
		Cause: began.Cause, Reason: began.Reason, Reporter: began.Node, Observed: began.Reason, OutageStart: began.At.Add(-began.Took),
	}
	used[began.ID] = true
	var oldReport Event // the old master's own report of the change: preferably its MasterEnded event, otherwise its MasterRestarted event
	var recovery time.Duration
	for _, e := range list {
		own := e.Epoch == began.Epoch && e.Node == began.Node
		past := e.Epoch >= previous.Epoch && e.Epoch < began.Epoch && e.Epoch > 0
		switch {
		case own && e.Kind == FirstCommit:
			a.FirstCommit = max(e.Took, 1)
			recovery = total(e.Phases)
		case e.Sessions != nil && (e.Epoch == began.Epoch || (past && e.Epoch > previous.Epoch && previous.Epoch > 0)): // such an epoch has never served
			a.Sessions = a.Sessions.plus(*e.Sessions)
		case !past, (e.Kind == MasterEnded || e.Kind == FailureExamined) && resumed(e, list):
			continue
		case e.Node == a.Old && ((e.Kind == MasterEnded && oldReport.Kind != MasterEnded) || (e.Kind == MasterRestarted && oldReport.Kind == "")):
			oldReport = e
			a.Cause = e.Cause
			a.Reason = e.Reason
			a.Reporter = e.Node
			a.Problem = e.Problem
		case e.Node == a.Old && e.Kind == FailureExamined:
			a.Evidence = e.Evidence
		case e.Kind == Discarded && e.Discard != nil:
			a.Rollbacks = append(a.Rollbacks, Rollback{Node: e.Node, Discard: *e.Discard, Clean: e.Discard.Clean(), Description: e.Discard.Description()})
		case e.Kind == SwitchoverRequested || e.Kind == SwitchoverFailed || e.Kind == UnfitForMaster || e.Kind == MasterEnded || e.Kind == MasterRestarted:
			a.Related = append(a.Related, e)
		default:
			continue
		}
		used[e.ID] = true
	}
	if s := a.Sessions; s != nil { // such a transaction was first reported as replayed
		s.Replayed -= min(s.Replayed, s.RolledBack["snapshot"])
	}
	if began.LastEpoch != 0 {
		a.useMeasuredOutage(oldReport)
	} else {
		a.inferOutage(oldReport)
	}
	if recovery > phaseTolerance {
		a.addRecovery(recovery)
	}
	return a
}

// PhaseRecovery is the phase of a FirstCommit event in which clients have waited for the replay of other sessions.
const PhaseRecovery = "recovery"

// addRecovery extends the outage by the recovery phase.
func (a *FailoverReport) addRecovery(took time.Duration) {
	a.At = a.At.Add(took)
	a.Took += took
	a.Phases = slices.Concat(a.Phases, []Phase{{PhaseRecovery, took}})
	a.FirstCommit = max(a.FirstCommit-took, 1)
}

// correctPreviousMaster returns began, the new master's MasterStarted event, with the correct
// previous master in its Peer field. Peer can be wrong if the new master never observed its
// predecessor. Peer then names an earlier master, or a leader that may never have accepted writes.
// The real predecessor is the node that reported the preceding MasterStarted event (the parameter
// previous).
func correctPreviousMaster(began, previous Event) Event {
	if began.LastEpoch >= previous.Epoch || began.Peer == 0 {
		return began
	}
	if began.LastEpoch != 0 { // discard the measured outage, because it wrongly includes time during which an unobserved master was serving
		began.LastEpoch, began.Took = 0, total(began.Phases)
	} else if previous.Epoch+1 == began.Epoch {
		return began
	}
	began.Peer = previous.Node
	return began
}

// resumed reports whether a master resumed serving clients after the given MasterEnded event.
func resumed(ended Event, list []Event) bool {
	return slices.ContainsFunc(list, func(e Event) bool {
		return e.Kind == MasterResumed && e.Node == ended.Node && e.Epoch == ended.Epoch && !e.At.Before(ended.At)
	})
}

// useMeasuredOutage sets the start, the duration and the phases of the outage from the new master's
// own measurement. It ignores the time of the old master's MasterEnded event, because a frozen or
// partitioned master notices only later that it has lost its role.
func (a *FailoverReport) useMeasuredOutage(oldReport Event) {
	if oldReport.Kind == MasterRestarted && oldReport.LastAlive.After(a.OutageStart.Add(aliveInterval)) && oldReport.LastAlive.Before(a.At) {
		a.Took = a.At.Sub(oldReport.LastAlive) // shorten the outage: the old master kept serving while the new master was partitioned from it
	}
	if len(a.Phases) > 0 {
		switch rest, first := a.Took-total(a.Phases), a.Phases[0]; {
		case rest > phaseTolerance:
			a.Phases = slices.Concat([]Phase{{phaseEarlier, rest}}, a.Phases)
		case first.Name == phaseDetected && -rest > first.Took/2:
			a.Phases = a.Phases[1:] // the outage is too short to contain a wait for the lease, so that phase was recorded by mistake; see inferOutage
		}
	}
	// If the phases add up to more than the outage, trim them from the front. The excess occurs
	// when a master that runs an earlier PhxSQL release is re-elected. Those releases start timing
	// the phases when another node's leadership ends, which can be before the outage begins.
	if total(a.Phases) > a.Took+aliveInterval {
		a.Phases = lastPhases(a.Phases, a.Took)
	}
	if oldReport.Kind == MasterEnded && oldReport.Took > 0 {
		a.Took, a.Phases = a.Took+oldReport.Took, slices.Concat([]Phase{{phaseStalled, oldReport.Took}}, a.Phases)
	}
	a.OutageStart = a.At.Add(-a.Took)
}

// inferOutage estimates the outage as the time from the old master's last activity until the new
// master began to serve. The two timestamps come from different machines' clocks. This estimate is
// used if the new master has measured only its own promotion, as happens after a restart or with an
// older release.
func (a *FailoverReport) inferOutage(oldReport Event) {
	switch {
	case oldReport.Kind == MasterEnded && oldReport.At.Before(a.At):
		a.OutageStart = oldReport.At.Add(-oldReport.Took)
	case oldReport.Kind == MasterRestarted && !oldReport.LastAlive.IsZero() && oldReport.LastAlive.Before(a.OutageStart.Add(-aliveInterval)):
		a.OutageStart = oldReport.LastAlive
	}
	gap := a.At.Sub(a.OutageStart)
	if gap > a.Took+aliveInterval && a.Old != 0 {
		a.Took = gap
	}
	// Drop the phase "detected" (the wait for the old lease to expire) if it was recorded by
	// mistake. A transfer of leadership needs no such wait, but the successor records one if the
	// old leader appears unresponsive. The mistake is evident if the outage (gap) is too short to
	// contain the phase.
	if oldReport.Kind == MasterEnded && len(a.Phases) > 0 && a.Phases[0].Name == phaseDetected && gap < a.Took-a.Phases[0].Took/2 {
		a.Took, a.Phases = a.Took-a.Phases[0].Took, a.Phases[1:]
	}
}

// lastPhases trims phases from the front, so that their total duration is d. The phases must add up
// to more than d.
func lastPhases(phases []Phase, d time.Duration) []Phase {
	for len(phases) > 1 && total(phases[1:]) >= d {
		phases = phases[1:]
	}
	return slices.Concat([]Phase{{phases[0].Name, d - total(phases[1:])}}, phases[1:])
}

func total(phases []Phase) (sum time.Duration) {
	for _, p := range phases {
		sum += p.Took
	}
	return sum
}

// The phases that precede the election of the new master.
const (
	phaseStalled  = "stalled"  // the old master's mysqld hung while the node still admitted clients
	phaseEarlier  = "earlier"  // earlier elections and promotions, or the wait for open transactions in a switchover
	phaseDetected = "detected" // the wait until the previous leader's lease expired
)

// phaseTolerance is the largest part of an outage that may belong to no phase. If more time is
// unaccounted for, the report shows that time as an additional phase, phaseEarlier.
const phaseTolerance = 10 * time.Millisecond

// aliveInterval is the precision of Event.LastAlive. It is also the tolerated skew between two
// machines' clocks.
const aliveInterval = 2 * time.Second

// Description returns a text that says whether an acknowledged transaction was rolled back, and
// gives the evidence.
func (d *Discard) Description() string {
	proof := fmt.Sprintf("the log through position %d contains none of them", d.Through)
	if d.EngineKnown {
		proof += "; the server contains none"
	}
	if d.AckKnown {
		proof += "; all are after the last acknowledged position"
	}
	switch {
	case d.Count == 0:
		return fmt.Sprintf("nothing was rolled back: all %d transactions in its binary log are in the log through position %d", d.Chosen, d.Through)
	case d.Clean():
		return "none of them was acknowledged: " + proof
	}
	return fmt.Sprintf("NOT VERIFIED that none of them was acknowledged: "+
		"%d are in the server, %d are before the last acknowledged position; keep the evidence and report it",
		d.InEngine, d.BeforeAck)
}

// Text formats the report on several lines.
func (a *FailoverReport) Text() string {
	var b strings.Builder
	line := func(key, format string, args ...any) {
		fmt.Fprintf(&b, "  %-9s %s\n", key, fmt.Sprintf(format, args...))
	}
	if a.Old == 0 {
		fmt.Fprintf(&b, "epoch %d: node %d became the first master\n", a.Epoch, a.New)
	} else if a.Old == a.New {
		fmt.Fprintf(&b, "epoch %d: node %d became master again\n", a.Epoch, a.New)
	} else {
		fmt.Fprintf(&b, "epoch %d: node %d took over from node %d\n", a.Epoch, a.New, a.Old)
	}
	if a.Old != 0 {
		line("outage", "%s", stamp(a.OutageStart))
		line("cause", "%s: %s (%s)", a.Cause, reasonOrUnknown(a.Reason), reporterText(a))
		a.Evidence.write(line)
	}
	if a.Reporter != a.New && a.Observed != "" {
		line("observed", "node %d: %s", a.New, a.Observed)
	}
	for _, e := range a.Related {
		line("related", "%s", e.Line())
	}
	line("serving", "%s, after %s", stamp(a.At), round(a.Took))
	if len(a.Phases) > 0 {
		line("phases", "%s", phases(a.Phases))
	}
	if a.FirstCommit > 0 {
		line("commit", "the first one %s after that, so none for %s", round(a.FirstCommit), round(a.Took+a.FirstCommit))
	} else {
		line("commit", "none yet")
	}
	if a.Sessions != nil {
		line("sessions", "%v", a.Sessions)
	}
	a.writeRollbacks(line)
	return b.String()
}

func (a *FailoverReport) writeRollbacks(line func(key, format string, args ...any)) {
	for _, u := range a.Rollbacks {
		if u.Discard.Count > 0 {
			line("rollback", "node %d rolled back %s: %s", u.Node, display.Count(u.Discard.Count, "transaction"), u.Discard.GTIDs)
		}
		line("check", "node %d: %s", u.Node, u.Description)
		if u.Discard.Evidence != "" {
			line("evidence", "node %d: %s", u.Node, u.Discard.Evidence)
		}
	}
	switch {
	case len(a.Rollbacks) > 0 || a.Old == 0 || a.Cause == CauseSwitchover:
	case a.Reporter == a.Old:
		line("rollback", "node %d has reported no rollback", a.Old)
	default:
		line("rollback", "node %d has not reported yet: it has not returned, or it wrote nothing", a.Old)
	}
}

func reporterText(a *FailoverReport) string {
	switch {
	case a.Reporter == a.Old && a.Reporter != a.New:
		return fmt.Sprintf("reported by node %d itself", a.Reporter)
	case a.Old == 0 || a.Old == a.New:
		return fmt.Sprintf("reported by node %d", a.Reporter)
	}
	return fmt.Sprintf("as observed by node %d; node %d has not reported yet", a.Reporter, a.Old)
}

// phaseLabels names the phases in the order in which they are shown, as the console does. All other
// phases are short steps of the promotion.
var phaseLabels = []struct{ phase, label string }{
	{phaseStalled, "server stalled"},
	{phaseEarlier, "drain or earlier elections"},
	{phaseDetected, "failure detection"},
	{"elected", "election"},
	{"applied", "applying the log"},
}

func phases(ps []Phase) string {
	var parts []string
	rest := slices.Clone(ps)
	for _, l := range phaseLabels {
		if i := slices.IndexFunc(rest, func(p Phase) bool { return p.Name == l.phase }); i >= 0 {
			parts = append(parts, l.label+" "+round(rest[i].Took))
			rest = slices.Delete(rest, i, i+1)
		}
	}
	if len(rest) > 0 {
		parts = append(parts, "promotion "+round(total(rest)))
	}
	return strings.Join(parts, ", ")
}

// Line formats an event on one line, without its time.
func (e *Event) Line() string {
	kind, cause := string(e.Kind), string(e.Cause)
	if e.Cause == CauseJoined {
		kind, cause = cause, ""
	}
	s := fmt.Sprintf("node %d %s", e.Node, strings.ReplaceAll(kind, "_", " "))
	if e.Epoch != 0 {
		s += fmt.Sprintf(" (epoch %d)", e.Epoch)
	}
	if e.Kind == MasterResumed || (e.Kind == SwitchoverFailed && e.Took > 0) {
		s += " after " + round(e.Took) + " without writes"
	}
	if cause != "" {
		s += ": " + cause
	}
	if e.Reason != "" {
		s += ": " + e.Reason
	}
	if e.Discard != nil {
		s += ": " + e.Discard.Description()
	}
	if e.Sessions != nil {
		s += ": " + e.Sessions.String()
	}
	separator := ": "
	e.Evidence.write(func(key, format string, args ...any) {
		s += separator + key + " " + fmt.Sprintf(format, args...)
		separator = "; "
	})
	if e.Instance == 0 {
		s += " [on that node's disk only]"
	}
	return s
}

func stamp(t time.Time) string { return t.Format("2006-01-02 15:04:05.000") }

func round(d time.Duration) string {
	if d < 10*time.Millisecond {
		return d.Round(10 * time.Microsecond).String()
	}
	return d.Round(time.Millisecond).String()
}

func reasonOrUnknown(s string) string {
	if s == "" {
		return "the reason is unknown"
	}
	return s
}
