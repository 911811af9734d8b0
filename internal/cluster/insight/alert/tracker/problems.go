package tracker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

const (
	// lasting is how long a problem must be present to be reported, and known to be absent to be resolved.
	lasting = 30 * time.Second
	// restartGrace replaces lasting for a member that is unreachable after an orderly shutdown.
	restartGrace = 2 * time.Minute
	// flicker is the longest absence that does not end an occurrence.
	flicker = 3 * time.Second
	// A problem that has occurred recurrences times within recurrenceWindow is reported however short it is, and is
	// resolved only after recurringQuiet.
	recurrences      = 3
	recurrenceWindow = 10 * time.Minute
	recurringQuiet   = 5 * time.Minute
	// plannedAftermath is how long after a switchover or an orderly shutdown short problems count as its effects.
	plannedAftermath = time.Minute
	// maxGap is the longest time between observations that counts as continuous. After it, this process was suspended.
	maxGap = 10 * time.Second
)

// immediate lists the problems that a running node notices within seconds, even without mysqld and without a master.
var immediate = []string{
	problem.NoMaster, problem.CutOff, problem.NoLeader, problem.NoLease, problem.Paused,
	problem.Unreachable, problem.WrongSecret, problem.WrongCluster, problem.WrongKey, problem.WrongLog, problem.NameUnresolved,
	problem.LogStalled, problem.DataStalled, problem.LogDiskFull, problem.DataDiskFull, problem.DataDiskFails, problem.DiskLow,
}

func concernsBackups(name string) bool { return strings.HasPrefix(name, "backup_") }

// checkTime returns how long after their start the components may need to find a problem that is not immediate.
// A component that can need longer says so; see api.MemberStatus.Unchecked.
func checkTime(name string) time.Duration {
	if concernsBackups(name) {
		return time.Minute
	}
	return 30 * time.Second
}

// tenure is the time since which the same process has held a role. The zero value is a vacant role.
type tenure struct {
	holder string
	since  time.Time
}

func (t tenure) heldBy(holder string, now time.Time) tenure {
	if holder == t.holder {
		return t
	}
	return tenure{holder, now}
}

func (t tenure) length(now time.Time) time.Duration {
	if t.holder == "" {
		return -1
	}
	return now.Sub(t.since)
}

// observedMember is what is known about a member, by its name.
type observedMember struct {
	agent, server tenure
	// heard is false if this process has had no announcement from the member. The other fields are then unknown.
	heard, inMaintenance, stopping bool
}

// occurrence is the recent past of one problem.
type occurrence struct {
	api.Problem
	first, last time.Time   // of the latest occurrence
	began       time.Time   // first, by the cluster's clock
	counted     bool        // the latest occurrence is in starts
	starts      []time.Time // of the latest occurrences within recurrenceWindow
}

// problems follows the status over time. It tells "absent" from "not checked": a component that is down, or has
// just started or taken over, reports no problem although it may have one.
type problems struct {
	now, clusterTime          time.Time
	observer, master, backups tenure
	members                   map[string]observedMember
	seen                      map[api.AlertProblem]*occurrence // until recurrenceWindow after their end
	plannedUntil              time.Time
	// unchecked has when a member last could not rule out a problem. Without a member, a key concerns all members.
	unchecked map[api.AlertProblem]time.Time
}

func (p *problems) observe(o *Observation) {
	if p.seen == nil || o.Now.Sub(p.now) > maxGap {
		*p = problems{seen: map[api.AlertProblem]*occurrence{}, unchecked: map[api.AlertProblem]time.Time{}, observer: tenure{"self", o.Now}}
	}
	p.now, p.clusterTime = o.Now, o.Status.Time
	p.observeMembers(o)
	p.observeUnchecked(o)
	p.master = p.master.heldBy(termOf(&o.Status), o.Now)
	p.backups = p.backups.heldBy(backupWriter(o), o.Now)
	for key, found := range current(&o.Status) {
		p.note(key, found)
	}
	maps.DeleteFunc(p.seen, func(_ api.AlertProblem, c *occurrence) bool { return o.Now.Sub(c.last) > recurrenceWindow })
}

func (p *problems) observeMembers(o *Observation) {
	members := map[string]observedMember{}
	for _, m := range o.Status.Members {
		var agent, server string
		if m.Alive {
			agent = "process " + m.Boot
		}
		if m.Alive && (m.Engine.State == "running" || m.Engine.State == "none") && !m.EngineStalled() {
			server = fmt.Sprint(agent, m.Engine.PID)
		}
		before, peer := p.members[m.DisplayName()], o.Peers[m.ID]
		members[m.DisplayName()] = observedMember{
			agent: before.agent.heldBy(agent, o.Now), server: before.server.heldBy(server, o.Now),
			heard: m.Heard >= 0, inMaintenance: m.Maintenance != nil, stopping: peer.Stopping,
		}
		if m.Alive && (peer.Stopping || peer.SwitchingOver) {
			p.plannedUntil = o.Now.Add(plannedAftermath)
		}
	}
	p.members = members
}

func (p *problems) observeUnchecked(o *Observation) {
	for _, m := range o.Status.Members {
		writes := m.Alive && m.Backup != nil
		for _, name := range m.Unchecked {
			p.unchecked[api.AlertProblem{Name: name, Member: m.DisplayName()}] = o.Now
			if writes && concernsBackups(name) {
				p.unchecked[api.AlertProblem{Name: name}] = o.Now
			}
		}
	}
	maps.DeleteFunc(p.unchecked, func(_ api.AlertProblem, at time.Time) bool { return o.Now.Sub(at) > recurrenceWindow })
}

// termOf identifies the master, or the leader of a standby cluster. It returns "" if there is none.
func termOf(st *api.Status) string {
	leader := leaderOf(st)
	if leader == 0 || st.Partition != nil || slices.ContainsFunc(st.Problems, func(p api.Problem) bool { return p.Name == problem.NoMaster }) {
		return ""
	}
	master, _ := st.CurrentMaster()
	return fmt.Sprint(leader, master.Epoch)
}

// backupWriter identifies the process that writes the backups and has examined their target, or returns "".
func backupWriter(o *Observation) string {
	if !o.BackupsOn {
		return "none is needed"
	}
	for _, m := range o.Status.Members {
		if m.Alive && m.Backup != nil && !m.Backup.Unexamined {
			return fmt.Sprint(m.ID, m.Boot)
		}
	}
	return ""
}

// current returns the problems that a status proves to be present. An unreachable member's list begins with its last
// announcement, which proves nothing. It ends with why the member cannot be reached, and whether it is left out.
func current(st *api.Status) map[api.AlertProblem]api.Problem {
	found := map[api.AlertProblem]api.Problem{}
	for _, p := range slices.Backward(st.Problems) {
		found[api.AlertProblem{Name: p.Name}] = p
	}
	for _, m := range st.Members {
		for _, p := range slices.Backward(m.Problems) {
			found[api.AlertProblem{Name: p.Name, Member: m.DisplayName()}] = p
			if !m.Alive && p.Name != problem.MemberLeftOut {
				break
			}
		}
	}
	return found
}

func (p *problems) note(key api.AlertProblem, found api.Problem) {
	c := p.seen[key]
	if c == nil {
		c = &occurrence{}
		p.seen[key] = c
	}
	if p.now.Sub(c.last) > flicker {
		c.first, c.began = p.now, p.clusterTime.Truncate(time.Second)
		c.counted = false
	}
	c.Problem, c.last = found, p.now
	// A single observation can be a transition. The absence of a master is reported by the failover's event.
	if c.counted || c.first.Equal(p.now) || key.Name == problem.NoMaster || key.Name == problem.NoLeader {
		return
	}
	c.counted = true
	if !p.planned(key, false) && p.now.After(p.plannedUntil) {
		c.starts = append(slices.DeleteFunc(c.starts, func(at time.Time) bool { return p.now.Sub(at) > recurrenceWindow }), p.now)
	}
}

func (p *problems) present(key api.AlertProblem) bool {
	c := p.seen[key]
	return c != nil && c.last.Equal(p.now)
}

func (p *problems) lasts(key api.AlertProblem) bool {
	limit := lasting
	if key.Name == problem.Unreachable && p.members[key.Member].stopping {
		limit = restartGrace
	}
	return p.present(key) && p.now.Sub(p.seen[key].first) >= limit
}

func (p *problems) recurs(key api.AlertProblem) bool {
	c := p.seen[key]
	return c != nil && len(c.starts) >= recurrences && p.now.Sub(c.last) < recurringQuiet
}

// planned reports whether an operator has asked for a problem. It returns assumed if that is unknown.
func (p *problems) planned(key api.AlertProblem, assumed bool) bool {
	m := p.members[key.Member]
	switch {
	case key.Name == problem.Paused:
		return true
	case key.Name != problem.Unreachable && key.Name != problem.ReplicationLags:
		return false
	default:
		return m.inMaintenance || (!m.heard && assumed)
	}
}

// checkedFor returns for how long a problem would have been found. The result is negative if it is not checked now.
func (p *problems) checkedFor(key api.AlertProblem) time.Duration {
	checked := p.observer.length(p.now)
	m, isMember := p.members[key.Member]
	switch {
	case key.Member != "" && !isMember: // its problems have left with it
		return checked
	case slices.Contains(immediate, key.Name) && isMember:
		return m.agent.length(p.now)
	case slices.Contains(immediate, key.Name):
		return checked
	}
	checked = min(checked, p.master.length(p.now))
	if isMember {
		checked = min(checked, m.server.length(p.now))
	}
	if concernsBackups(key.Name) {
		checked = min(checked, p.backups.length(p.now))
	}
	checked -= checkTime(key.Name)
	for _, concerned := range []api.AlertProblem{key, {Name: key.Name}} {
		if at, ok := p.unchecked[concerned]; ok {
			checked = min(checked, p.now.Sub(at))
		}
	}
	return checked
}

// absent reports whether one observation proves that a problem is not present.
func (p *problems) absent(key api.AlertProblem) bool {
	return slices.Contains(immediate, key.Name) && !p.present(key) && p.checkedFor(key) >= 0
}

// gone reports whether a problem has been absent for long enough to be resolved.
func (p *problems) gone(e Entry) bool {
	if e.Name == problem.BackupLost && p.clusterTime.Sub(e.Since) < api.BackupLostFor { // no later check can find the loss again
		return false
	}
	needed, quiet := lasting, p.checkedFor(e.AlertProblem)
	if e.Recurring {
		needed = recurringQuiet
	}
	if c := p.seen[e.AlertProblem]; c != nil {
		quiet = min(quiet, p.now.Sub(c.last))
	}
	return quiet >= needed && !p.moves(e.AlertProblem)
}

// moves reports whether a problem may be about to be reported for another member, which has taken over the duty.
// Its end then waits for that message, so that there is no all-clear between the two.
func (p *problems) moves(key api.AlertProblem) bool {
	if slices.Contains(immediate, key.Name) {
		return false
	}
	for other := range p.seen {
		related := other.Name == key.Name || (concernsBackups(other.Name) && concernsBackups(key.Name))
		if related && p.present(other) && !p.lasts(other) {
			return true
		}
	}
	return false
}

// update returns the entries of a record after the latest observation.
func (p *problems) update(r Record) []Entry {
	var list []Entry
	for _, e := range r.Problems {
		list = append(list, p.updateEntry(e))
	}
	for _, key := range slices.SortedFunc(maps.Keys(p.seen), compareKeys) {
		if _, known := r.find(key); !known && len(list) < maxEntries && (p.lasts(key) || p.recurs(key)) {
			list = append(list, p.updateEntry(Entry{AlertProblem: key, State: Opening, Since: p.seen[key].began}))
		}
	}
	return sortEntries(list)
}

func (p *problems) updateEntry(e Entry) Entry {
	e.Recurring = e.Recurring || p.recurs(e.AlertProblem)
	switch {
	case p.present(e.AlertProblem):
		planned := p.planned(e.AlertProblem, e.Planned)
		if e.State == Closing || planned != e.Planned {
			e.State, e.Planned = Opening, planned
		}
	case p.gone(e):
		e.State = Closing
	}
	return e
}
