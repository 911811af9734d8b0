package consistency

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// repairPieces is how many pieces one round repairs: replication stands still meanwhile.
	repairPieces = 20
	// repairTries is how many rounds in a row may bring no piece further.
	repairTries = 4
	// smallerBy is into how many pieces one is cut that is too large for a repair.
	smallerBy = 16
)

// repair has the members take the master's rows in the pieces of verdicts, and notes in
// these what came of it.
func (p *pass) repair(ctx context.Context, verdicts []Verdict) error {
	by := map[paxos.NodeID]*Verdict{}
	var todo []Piece
	for i := range verdicts {
		v := &verdicts[i]
		by[v.Node] = v
		for _, piece := range v.Where {
			switch {
			case piece.Rule != "":
				v.fail(piece, "accounts, grants, definitions and indexes cannot be repaired individually")
			case piece.Large:
				v.fail(piece, tooLarge+", so its rows cannot be repaired individually")
			case !slices.ContainsFunc(todo, piece.is):
				todo = append(todo, piece)
			}
		}
	}
	for idle := 0; len(todo) > 0; {
		batch := todo[:min(len(todo), repairPieces)]
		results, err := p.roundWithRetries(ctx, Round{Repair: true, Pieces: batch})
		if err != nil {
			return err
		}
		again, why, err := p.repaired(ctx, batch, results, by)
		if err != nil {
			return err
		}
		if idle++; len(again) != len(batch) || slices.ContainsFunc(again, func(a Piece) bool { return !slices.ContainsFunc(batch, a.is) }) {
			idle = 0
		}
		if idle == repairTries || idle > 0 && p.impatient {
			p.postpone(batch, results, by, why)
			again, idle = nil, 0
		}
		todo = append(todo[len(batch):], again...)
		if idle > 0 {
			if err := retry.Sleep(ctx, passPause); err != nil {
				return err
			}
		}
	}
	return nil
}

// postpone notes the members that have not repaired their chunks of a batch in the last round.
func (p *pass) postpone(batch []Piece, results []Result, by map[paxos.NodeID]*Verdict, why string) {
	for node, v := range by {
		at := slices.IndexFunc(results, func(r Result) bool { return r.Node == node })
		for i, piece := range batch {
			if at < 0 && v.differsIn(piece.Table) || at >= 0 && results[at].Repaired[i].Later != "" {
				v.deferred = append(v.deferred, piece.Table)
				p.last.exclude(node, why)
			}
		}
	}
}

func (v *Verdict) differsIn(t Table) bool {
	return slices.ContainsFunc(v.Where, func(p Piece) bool { return p.Table == t })
}

func (p Piece) is(o Piece) bool {
	return p.Table == o.Table && p.Rule == o.Rule && text(p.After) == text(o.After) && text(p.Through) == text(o.Through)
}

// repaired notes the results of a round that repairs, and returns the pieces that need
// another one, with the reason of one.
func (p *pass) repaired(ctx context.Context, batch []Piece, results []Result, by map[paxos.NodeID]*Verdict) (again []Piece, why string, err error) {
	differ := Judge(len(batch), results, p.a.o.Self)
	for i, piece := range batch {
		later, large := false, false
		for _, r := range results {
			v, done := by[r.Node], r.Repaired[i]
			if v == nil {
				if done.Rows == 0 && done.Failed == "" && !done.Large { // it is not known to differ
					continue
				}
				if v = p.found[r.Node]; v == nil { // it differed at neither look, and does now
					v = &Verdict{Node: r.Node, Where: []Piece{piece}, Place: piece.String(), Right: []paxos.NodeID{p.a.o.Self}}
					p.found[r.Node] = v
				}
				by[r.Node] = v
			}
			wrong := slices.ContainsFunc(differ, func(d Difference) bool { return d.Piece == i && slices.Contains(d.Wrong, r.Node) })
			if wrong && done == (Repaired{}) {
				continue // its release takes no rows from the master: it is repaired when it is upgraded
			}
			v.Repaired, v.answered, v.Kept = v.Repaired+done.Rows, true, cmp.Or(r.Kept, v.Kept)
			later, large = later || done.Later != "", large || done.Large
			if done.Later != "" {
				why = fmt.Sprintf("%v on node %d: %s", piece.Table, r.Node, done.Later)
			}
			if done.Failed != "" {
				v.fail(piece, done.Failed)
			}
		}
		for node, v := range by {
			if v.Failed == "" && v.differsIn(piece.Table) && !slices.ContainsFunc(results, func(r Result) bool { return r.Node == node }) {
				later, why = true, fmt.Sprintf("%v on node %d: it did not take part in the repair", piece.Table, node)
			}
		}
		if !later {
			continue
		}
		parts := []Piece{piece}
		if large {
			if parts, err = p.split(ctx, piece); err != nil {
				return nil, "", err
			}
			if len(parts) == 0 {
				for _, r := range results {
					if r.Repaired[i].Large {
						by[r.Node].fail(piece, errLarge.Error())
					}
				}
			}
		}
		again = append(again, parts...)
	}
	return again, why, nil
}

// split divides a chunk. It returns the chunk itself if the table is locked.
func (p *pass) split(ctx context.Context, piece Piece) (parts []Piece, err error) {
	err = p.session.read(ctx, piece.Table, func() (err error) {
		parts, err = split(ctx, p.session, piece, smallerBy)
		return err
	})
	if errors.Is(err, errLocked) {
		return []Piece{piece}, nil
	}
	return parts, err
}

func (v *Verdict) fail(p Piece, why string) {
	if v.Failed == "" {
		v.Failed, v.failedAt = p.Table.String()+": "+why, time.Now()
	}
}

// add notes what the same pass has found later about the same member.
func (v *Verdict) add(o Verdict) {
	v.Where, v.Outvoted, v.Repaired = append(v.Where, o.Where...), v.Outvoted || o.Outvoted, v.Repaired+o.Repaired
	v.deferred, v.Kept = append(v.deferred, o.deferred...), cmp.Or(o.Kept, v.Kept)
	if v.Failed == "" {
		v.Failed, v.failedAt = o.Failed, o.failedAt
	}
}

// repair does this member's part in a round that repairs. Its server stands still.
func (a *Auditor) repair(ctx context.Context, r *Round, set *gtid.Set) (res Result, err error) {
	began := time.Now()
	if err := stand(ctx, a.o.Server, set); err != nil {
		return res, fmt.Errorf("repair rows: %w", err)
	}
	if err := a.stands(ctx, set); err != nil {
		return res, fmt.Errorf("repair rows: %w", err)
	}
	if time.Since(began) > repairFor { // running out of time would count as a chunk that is too large
		return allLater(r.Pieces, "it was catching up"), nil
	}
	until := time.Now().Add(repairFor)
	err = a.o.Server.Repair(ctx, func(s *sql.Conn, promise func([]string) error) error {
		for _, q := range []string{Settings, RepairSettings} {
			if _, err := s.ExecContext(ctx, q); err != nil {
				return fmt.Errorf("prepare repair: %w", err)
			}
		}
		begin := func(t Table) error {
			return a.Eligibility.withdraw(ctx, finding{Table: t, Reason: "its repair has begun"})
		}
		res, err = Repair(ctx, s, r.Pieces, remote{a, r}, until, Safeguards{Begin: begin, Keep: a.Eligibility.overwritten.keep, Promise: promise})
		res.Kept = a.Eligibility.overwritten.file()
		return err
	})
	if errors.Is(err, mysqld.ErrNotNow) && res.Sums == nil {
		return allLater(r.Pieces, err.Error()), nil
	}
	if errors.Is(err, errLong) {
		err = nil
	}
	for i, done := range res.Repaired {
		if done.Rows > 0 {
			total := api.Repaired{Rows: done.Rows, Table: r.Pieces[i].Table.String(), At: time.Now().UTC()}
			if before := a.repaired.Load(); before != nil {
				total.Rows += before.Rows
			}
			a.repaired.Store(&total)
			a.o.Logger.Info("rows taken from the master", telemetry.KeyName, r.Pieces[i].Table.String(), telemetry.KeyCount, done.Rows, telemetry.KeyFile, res.Kept)
		}
	}
	return res, err
}

// allLater is the result of a member that cannot repair anything now.
func allLater(pieces []Piece, why string) Result {
	res := Result{Sums: slices.Repeat([]Sum{{Unknown: why}}, len(pieces)), Repaired: map[int]Repaired{}}
	for i := range pieces {
		res.Repaired[i] = Repaired{Later: why}
	}
	return res
}

// verdicts tells whose rows differ, or did. The members hear of it from the log.
func (p *pass) verdicts() {
	for _, v := range p.found {
		p.report(v)
	}
}

func (p *pass) report(v *Verdict) {
	differ := map[string]bool{}
	e := &events.Audit{Round: p.n, Rows: v.Repaired, Table: v.Where[0].Table.String(), Range: rowdata.Value(v.Place), Nodes: v.Right, Kept: v.Kept}
	for _, w := range v.Where {
		if t := w.Table.String(); !differ[t] {
			differ[t] = true
			e.Differ = append(e.Differ, t)
		}
	}
	p.tell(v, e)
}

// tell puts a verdict into the history. A member acts on one that names it as different: it
// needs other data.
func (p *pass) tell(v *Verdict, e *events.Audit) {
	ev := events.Event{Kind: events.Repaired, Peer: v.Node, Cause: events.CauseDiverged, Audit: e}
	log, hint := p.a.o.Logger.Warn, ""
	switch {
	case v.Failed != "":
		ev.Kind = events.Diverged
		ev.Reason = fmt.Sprintf("rows of node %d differ from the master's, and it cannot take these: %s, %s; %s", v.Node, e.Table, e.Range, v.Failed)
		log, hint = p.a.o.Logger.Error, "the member is rebuilt, and its data is kept; see 'phxsql why'"
	case v.Repaired == 0 && v.answered && len(v.deferred) == 0:
		return // it differed for a moment
	case v.Repaired == 0:
		log("rows differ", telemetry.KeyMember, uint64(v.Node), telemetry.KeyReason, e.Table+", "+v.Place+": not repaired yet", telemetry.KeyHint, "the repair is retried automatically")
		p.res.Diverged = append(p.res.Diverged, api.AuditDivergence{Node: v.Node, Undecided: true, Tables: e.Differ, Where: string(e.Range)})
		return
	default:
		ev.Reason = fmt.Sprintf("node %d has repaired %d rows that differed from the master, in %s", v.Node, v.Repaired, strings.Join(e.Differ, ", "))
	}
	if v.Kept != "" {
		ev.Reason += "; its previous rows are in " + v.Kept
	}
	if v.Outvoted {
		ev.Reason += "; the followers agreed with each other, but DDL explains the difference or an operator has accepted the master's rows"
	}
	log("rows differ", telemetry.KeyMember, uint64(v.Node), telemetry.KeyReason, ev.Reason, telemetry.KeyHint, hint)
	p.a.o.Record(ev)
	p.res.Diverged = append(p.res.Diverged, api.AuditDivergence{Node: v.Node, Tables: e.Differ, Where: string(e.Range), Repaired: v.Repaired, Failed: v.Failed, Kept: v.Kept})
}
