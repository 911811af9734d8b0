package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// renderStatus writes the status as text. The notes are printed after the headline.
func renderStatus(w io.Writer, st api.Status, notes ...string) {
	fmt.Fprintln(w, headline(st))
	for _, line := range notes {
		fmt.Fprintln(w, line)
	}
	fmt.Fprintln(w)
	t := newTable(w)
	fmt.Fprintln(t, "ID\tNAME\tROLE\tSTATE\tEPOCH\tLEASE\tCOMMITTED\tAPPLIED\tLAG\tENGINE\tREAD-WRITE\tREAD-ONLY")
	for _, m := range st.Members {
		fmt.Fprintln(t, strings.Join(row(st, m), "\t"))
	}
	_ = t.Flush() // only a write error is possible, and the command is about to exit
	renderPlacement(w, st)
	renderReadShares(w, st)
	renderVersions(w, st)
	renderFailover(w, st)
	renderLogExtent(w, st)
	renderReadOnly(w, st)
	renderRunningOperations(w, st)
	renderEncryptionLine(w, st)
	for _, m := range st.Members {
		if m.Rebuild != nil && m.Alive {
			fmt.Fprintf(w, "\n%s: %s\n", m.DisplayName(), rebuildProgressText(*m.Rebuild))
		}
		if m.Audit != nil && m.Alive {
			fmt.Fprintf(w, "\n%s: consistency check, %s\n", m.DisplayName(), auditProgressText(*m.Audit))
		}
	}
	for _, m := range st.Members {
		if f := m.Follow; f != nil && f.Connected && m.Alive {
			fmt.Fprintf(w, "\nthe cluster replicates from %s, %s behind: "+
				"no member is the master, and the read-write ports forward to the source; see phxsql import status\n",
				f.Source, shortTime(time.Duration(f.Lag)))
		}
	}
	for _, m := range st.Members {
		if m.Flow != nil && m.Flow.Rate > 0 && m.Alive {
			fmt.Fprintf(w, "\n%s is throttling commits (%s/s): %s, see flow.max_lag\n", m.DisplayName(), display.Size(m.Flow.Rate), flowReason(*m.Flow))
		}
	}
	for _, m := range st.Members {
		if m.ID == st.Self && len(m.Log.RetainedFor)+len(m.Log.RetainedForReaders) > 0 {
			fmt.Fprintf(w, "\n%s retains its log (%s) for %s\n", m.DisplayName(), display.Size(m.Log.Bytes), retainedForText(st, m.Log))
		}
	}
	for _, m := range st.Members {
		if r := m.Repaired; r != nil && m.Alive && st.Time.Sub(r.At) < 24*time.Hour {
			fmt.Fprintf(w, "\n%s has repaired %d rows that differed from the master, most recently in %s: see phxsql why\n", m.DisplayName(), r.Rows, r.Table)
		}
	}
	for _, m := range st.Members {
		if m.Backup != nil && m.Alive {
			fmt.Fprintf(w, "\n%s\n", backupLine(st, *m.Backup))
			break // print only one line: while the backup task moves to another member, both members can report it
		}
	}
	renderMemberNotices(w, st)
	renderProblems(w, st)
}

// renderReadShares prints the percentage of the splitting ports' recent reads that each member has
// served. It prints nothing if there were no such reads.
func renderReadShares(w io.Writer, st api.Status) {
	var shares []string
	var total uint64
	for _, s := range st.ReadShares {
		shares, total = append(shares, fmt.Sprintf("%s %.0f%%", st.NameOf(s.ID), 100*s.Share)), total+s.Reads
	}
	if total > 0 {
		fmt.Fprintf(w, "\nreads on the splitting ports in the last minute: %d, served by %s\n", total, strings.Join(shares, ", "))
		renderMasterReadReasons(w, st.MasterReads[:min(len(st.MasterReads), reasonsInStatus)])
		if len(st.MasterReads) > 0 {
			fmt.Fprintln(w, "  'phxsql top' shows the statements.")
		}
	}
}

func renderMemberNotices(w io.Writer, st api.Status) {
	heading := "\nNotices:\n"
	for _, m := range st.Members {
		for _, n := range m.Notices {
			fmt.Fprint(w, heading)
			renderProblem(w, m.DisplayName(), n)
			heading = ""
		}
	}
}

// renderLogExtent prints the time span that the responding node's replicated log covers, and the
// size of that log.
func renderLogExtent(w io.Writer, st api.Status) {
	for _, m := range st.Members {
		if l := m.Log; m.ID == st.Self && !l.Since.IsZero() {
			fmt.Fprintf(w, "\nthe log of %s covers the last %s (%s of at most %s)\n", m.DisplayName(),
				shortTime(max(0, st.Time.Sub(l.Since))), display.Size(l.Bytes), display.Size(l.Limit))
		}
	}
}

// renderVersions prints the members' PhxSQL versions.
func renderVersions(w io.Writer, st api.Status) {
	var versions []string
	members := map[string][]string{}
	for _, m := range st.Members {
		if !m.Alive {
			continue
		}
		if members[m.Version] == nil {
			versions = append(versions, m.Version)
		}
		members[m.Version] = append(members[m.Version], m.DisplayName())
	}
	if strings.Join(versions, "") == "" {
		return
	}
	for i, v := range versions {
		versions[i] = cmp.Or(v, "unknown") + " on " + strings.Join(members[v], ", ")
	}
	fmt.Fprintf(w, "\nPhxSQL version: %s\n", strings.Join(versions, "; "))
	if st.ClusterVersion != 0 && st.ClusterVersion < release.Current {
		fmt.Fprintf(w, "Cluster version: %d; the upgrade is complete when all members are running the new release\n", st.ClusterVersion)
	}
}

// flowReason describes why commits are throttled.
func flowReason(f api.Flow) string {
	if f.For != 0 {
		return fmt.Sprintf("node %d is catching up after receiving new data", f.For)
	}
	return fmt.Sprintf("the most up-to-date follower is %s behind", shortTime(time.Duration(f.Lag)))
}

// retainedForText lists the binary log readers and members that keep a node from purging its
// replicated log, such as "the reader cdc, member 2 (14 transactions behind)".
func retainedForText(st api.Status, l api.Log) string {
	var list []string
	for _, name := range l.RetainedForReaders {
		list = append(list, "the reader "+tableCell(name))
	}
	for _, id := range l.RetainedFor {
		text := fmt.Sprintf("member %d", id)
		for _, m := range st.Members {
			switch {
			case m.ID != id:
			case !m.Alive:
				text += " (" + lastContactText(m) + ")"
			case m.Rebuild != nil:
				text += " (loading its data)"
			case m.LagTransactions > 0:
				text += fmt.Sprintf(" (%d transactions behind)", m.LagTransactions)
			}
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

func headline(st api.Status) string {
	self := st.NameOf(st.Self)
	if st.Cluster == "" {
		return self + " does not belong to a cluster yet"
	}
	if slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.ID == st.Self && m.State == api.StateRemoved }) {
		return fmt.Sprintf("cluster %s: %s has been removed, and does not know the state of the cluster", st.Cluster, self)
	}
	who := "no master"
	if master, ok := st.CurrentMaster(); ok {
		who = "master " + master.DisplayName()
	}
	if c := st.Partition; c != nil {
		since := ""
		if !c.Since.IsZero() {
			since = " for " + shortTime(st.Time.Sub(c.Since))
		}
		if c.Leader != 0 {
			return fmt.Sprintf("cluster %s: %s has had no contact with %s%s, although the others follow it", st.Cluster, self, st.NameOf(c.Leader), since)
		}
		return fmt.Sprintf("cluster %s: %s cannot reach a quorum%s, and does not know the master", st.Cluster, self, since)
	}
	return fmt.Sprintf("cluster %s: %s (reported by %s)", st.Cluster, who, self)
}

func row(st api.Status, m api.MemberStatus) []string {
	cells := []string{
		strconv.FormatUint(uint64(m.ID), 10), m.DisplayName(), orDash(m.Role), string(m.State), number(m.Epoch), lease(m),
		number(uint64(m.Log.Chosen)), number(uint64(m.Log.Applied)), lag(m), engineCell(m), orDash(m.RWAddr), orDash(m.ROAddr),
	}
	if (st.Partition != nil || m.State == api.StateRemoved) && m.Lease.Holder == 0 && cells[8] == "0" {
		cells[8] = "unknown" // the unreachable members may have committed more
	}
	if !m.Alive || (m.Master && !st.IsMaster(m)) { // the member's last reported status is stale
		cells[3] = lastContactText(m)
		for _, i := range []int{4, 5, 6, 7, 8, 9} {
			cells[i] = "-"
		}
	}
	return cells
}

func lastContactText(m api.MemberStatus) string {
	if m.Heard < 0 {
		return "no contact yet"
	}
	return "no contact for " + shortTime(time.Duration(m.Heard))
}

func lease(m api.MemberStatus) string {
	if m.Lease.Holder != m.ID || m.Lease.Remaining <= 0 {
		return "-"
	}
	return shortTime(time.Duration(m.Lease.Remaining))
}

func lag(m api.MemberStatus) string {
	if m.EngineStalled() {
		return "-"
	}
	if m.LagTransactions == 0 && m.LagSeconds <= 0 {
		return "0"
	}
	s := fmt.Sprintf("%d trx", m.LagTransactions)
	if m.LagSeconds > 0 {
		s += " " + shortTime(time.Duration(m.LagSeconds))
	}
	return s
}

func engineCell(m api.MemberStatus) string {
	state := m.Engine.State
	if m.Role == "witness" {
		return orDash(state)
	}
	if m.EngineStalled() {
		state = "hung"
	}
	return orDash(strings.TrimSpace(state + " " + m.Engine.Version))
}

func number(n uint64) string {
	if n == 0 {
		return "-"
	}
	return strconv.FormatUint(n, 10)
}

// rebuildProgressText describes the progress of a member that is loading its data.
func rebuildProgressText(c api.RebuildProgress) string {
	if c.Phase == "proving" {
		return "verifying its new data against the master: " + comparedText(c.Verification())
	}
	if c.Phase == "executing" {
		s := fmt.Sprintf("loading its data by applying the log: %s of about %s", display.Size(c.Bytes), display.Size(c.Total))
		if c.Rate > 0 {
			s += ", " + display.Size(c.Rate) + "/s"
		}
		return s + timeLeft(c) + whyText(c)
	}
	if c.Phase != "copying" {
		return fmt.Sprintf("has cloned member %d (%s), and is applying the rest of the log", c.Donor, display.Size(c.Bytes))
	}
	return fmt.Sprintf("cloning member %d: %s of about %s, %s/s",
		c.Donor, display.Size(c.Bytes), display.Size(c.Total), display.Size(c.Rate)) + timeLeft(c) + whyText(c)
}

func whyText(c api.RebuildProgress) string {
	if c.Reason == "" {
		return ""
	}
	return " (" + c.Reason + ")"
}

func timeLeft(c api.RebuildProgress) string {
	if c.Remaining <= 0 {
		return ""
	}
	return ", " + shortTime(time.Duration(c.Remaining)) + " left"
}

func renderProblems(w io.Writer, st api.Status) {
	if st.Healthy() {
		return
	}
	fmt.Fprintln(w, "\nProblems:")
	linked := map[string]bool{}
	render := func(who string, p api.Problem) {
		if impliedByPartition(st, p) {
			return
		}
		renderProblem(w, who, p)
		if !linked[p.Name] {
			fmt.Fprintf(w, "    manual: %s\n", remedy.Link(p.Name, remedy.English, reportingVersion(st)))
		}
		linked[p.Name] = true
	}
	for _, p := range st.Problems {
		render("cluster", p)
	}
	for _, m := range st.Members {
		for _, p := range m.Problems {
			render(m.DisplayName(), p)
		}
		if len(m.Problems) == 0 && !m.State.Steady() {
			fmt.Fprintf(w, "  %s is not in service: its state is %s\n", m.DisplayName(), m.State)
		}
	}
}

// reportingVersion returns the PhxSQL version of the node that has responded, or "" if it is unknown.
func reportingVersion(st api.Status) string {
	for _, m := range st.Members {
		if m.ID == st.Self {
			return m.Version
		}
	}
	return ""
}

// impliedByPartition reports whether a problem arises only because the responding node is
// partitioned from the other members. The partition itself is reported separately.
func impliedByPartition(st api.Status, p api.Problem) bool {
	return st.Partition != nil && (p.Name == problem.NoMaster || p.Name == problem.NoLeader)
}

// renderProblem prints a problem with its hint. Without a hint, as from an older node, it prints the general remedy.
func renderProblem(w io.Writer, who string, p api.Problem) {
	reason, next := hint.Cut(p.Reason) // the reason may include the hint of a wrapped error
	fmt.Fprintf(w, "  %s: %s: %s\n", who, p.Name, display.ErrorText(reason))
	fmt.Fprintf(w, "    hint: %s\n", remedy.Advice(p.Name, joinHints(next, p), remedy.English))
}

// joinHints puts another hint before that of a problem. A general remedy consists of full sentences.
func joinHints(first string, p api.Problem) string {
	switch {
	case first == "" || first == p.Hint:
		return p.Hint
	case p.Hint == "":
		return first
	case p.Hint == remedy.Of(p.Name, remedy.English):
		return first + ". " + p.Hint
	}
	return first + "; " + p.Hint
}
