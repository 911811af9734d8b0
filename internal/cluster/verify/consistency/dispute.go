package consistency

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// A table is disputed if followers match each other but not the master, and no DDL explains the
// difference. Either side may be right, so no member is repaired or rebuilt for that table until an
// operator has decided. The master records the disputed table on its disk. If another member
// becomes the master, the followers' rows count as correct, and the old master is repaired.

// Problem returns a problem if this member is the master and has disputed tables. A table is
// disputed if followers match each other, but not the master.
func (e *Eligibility) Problem() (api.Problem, bool) {
	list := e.findings.where(disputed)
	if len(list) == 0 {
		return api.Problem{}, false
	}
	return api.Problem{
		Name: problem.MasterOutvoted, Hint: api.OutvotedHint(list[0].String()),
		Reason: "followers agree with each other but not with the master, and no DDL explains it, so nothing is repaired in " + summary(list),
	}, true
}

// resolveDisputes runs on a former master that still has disputed tables: tables in which the
// followers matched each other, but not this member. Once another member is the master, the
// followers' rows count as correct. resolveDisputes then records that this member's rows differ in
// those tables, and takes this member out of service to be repaired.
func (e *Eligibility) resolveDisputes(ctx context.Context) {
	list := e.findings.where(disputed)
	if len(list) == 0 {
		return
	}
	if master := e.a.o.Peers.Master(); master == 0 || master == e.a.o.Self {
		return
	}
	if err := e.withdraw(ctx, list...); err != nil {
		e.a.o.Logger.Warn("differing tables not stored", telemetry.KeyError, err)
	}
}

func (e *Eligibility) disputes(t Table) bool {
	return len(e.findings.where(func(f finding) bool { return f.Disputed && f.Table == t })) > 0
}

// accepts reports whether the operator who started this consistency check has declared the master's
// rows of table t correct; see api.AuditRequest.AcceptMaster.
func (p *checkRun) accepts(t Table) bool {
	return slices.Contains(p.accept, t.String()) || slices.Contains(p.accept, api.AllTables)
}

// explained reports whether a difference in table t is attributed to the followers, even if they
// match each other. The master's rows then count as correct. This is the case, for example, if the
// operator has accepted the master's rows, or if recent DDL accounts for the difference.
func (p *checkRun) explained(t Table) bool {
	return p.afterStatement || p.accepts(t) || p.a.altered.explains(t) || slices.Contains(p.explainedTables, t) || slices.Contains(p.explainedTables, allTables)
}

// undisputed returns the differences that may be repaired. The arguments first and second are the
// differences that two successive comparisons of the same chunks found; the result is a subset of
// second.
//
// A table is excluded if it is disputed: followers match each other in that table, but not the
// master. The method records each new dispute, and makes the check skip the rest of that table.
func (p *checkRun) undisputed(chunks []Chunk, first, second []Difference) ([]Difference, error) {
	stopped := map[Table]bool{}
	for _, d := range second {
		chunk := chunks[d.Chunk]
		i := slices.IndexFunc(first, func(f Difference) bool { return f.Chunk == d.Chunk })
		if i < 0 || stopped[chunk.Table] {
			continue
		}
		if first[i].Outvoted && !d.Outvoted {
			d = first[i] // use the first comparison, because a follower has missed the second
		}
		if p.a.Eligibility.disputes(chunk.Table) || (d.Outvoted && !p.explained(chunk.Table)) {
			stopped[chunk.Table] = true
			p.dispute(chunk, &d)
		}
	}
	if t, within := p.current(); within && stopped[t] {
		p.next, p.from = p.next+1, Cursor{}
	}
	for t := range stopped {
		if p.verifying != 0 || p.rechecks != 0 {
			return nil, fmt.Errorf("repair %v: followers agree against the master, and an operator must decide; see master_outvoted in 'phxsql status'", t)
		}
	}
	return slices.DeleteFunc(slices.Clone(second), func(d Difference) bool { return stopped[chunks[d.Chunk].Table] }), nil
}

// dispute reports a table in which followers match each other, but not the master.
func (p *checkRun) dispute(chunk Chunk, d *Difference) {
	a := p.a
	name := chunk.Table.String()
	place := d.Place(chunk)
	for _, node := range d.Wrong {
		p.res.Diverged = append(p.res.Diverged, api.AuditDivergence{Node: node, Undecided: true, Outvoted: true, Tables: []string{name}, Where: place})
	}
	a.altered.forget(chunk.Table) // a switchover is one way to resolve the dispute, so it must not wait for this table
	if !a.Eligibility.findings.add(finding{Table: chunk.Table, Disputed: true, Reason: fmt.Sprintf("nodes %v agreed against node %d", d.Wrong, a.o.Self)}) {
		return
	}
	a.Eligibility.saveFindings()
	reason := fmt.Sprintf("nodes %v agree with each other but not with the master in %s, and no DDL explains it; nothing was repaired", d.Wrong, name)
	a.o.Logger.Error("master is outvoted", telemetry.KeyReason, reason, telemetry.KeyHint, api.OutvotedHint(name))
	a.o.Record(events.Event{
		Kind: events.Outvoted, Cause: events.CauseDiverged, Reason: reason + "; " + api.OutvotedHint(name),
		Audit: &events.Audit{Round: p.n, Table: name, Differ: []string{name}, Nodes: d.Wrong},
	})
}

// acceptDisputed clears the disputed state of the tables for which the operator has declared the
// master's rows correct.
func (p *checkRun) acceptDisputed() {
	if list := p.a.Eligibility.findings.remove(func(f finding) bool { return f.Disputed && p.accepts(f.Table) }); len(list) > 0 {
		p.a.o.Record(events.Event{Kind: events.MasterAccepted, Reason: "an operator has accepted the master's rows in " + summary(list)})
	}
}

// dropResolved runs after a check of all tables. If the check has found a table equal on all
// members, the table no longer counts as disputed.
func (p *checkRun) dropResolved() {
	for _, node := range p.a.withData() {
		if p.nodes[node] < p.rounds {
			return
		}
	}
	p.a.Eligibility.findings.remove(func(f finding) bool {
		return f.Disputed &&
			!slices.ContainsFunc(p.res.Diverged, func(d api.AuditDivergence) bool { return slices.Contains(d.Tables, f.String()) }) &&
			!omits(p.res.Skipped, f.Table)
	})
}
