package replicator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

// pauseError ends a stream at a transaction that members cannot apply.
type pauseError struct{ api.FollowPause }

func (e *pauseError) Error() string {
	return "transaction " + e.GTID + " cannot be applied: " + string(e.Reason)
}

// decision is what the operator has decided about the transaction at which the import paused.
type decision struct {
	GTID      string `json:"gtid"`
	Skip      bool   `json:"skip,omitempty"`
	Statement string `json:"statement,omitempty"`
}

// paused returns the reason why the import is paused, or nil if the import is not paused.
func paused(s *journal.Settings) *api.FollowPause {
	if !pausedKey.IsSet(s) {
		return nil
	}
	p, ok := pausedKey.Lookup(s)
	if !ok {
		p.Reason = "a newer release has paused the import"
	}
	return &p
}

func (n *node) paused() *api.FollowPause {
	s, _ := n.o.Journal.Settings()
	return paused(s)
}

func pausedProblem(p *api.FollowPause) *api.Problem {
	return &api.Problem{
		Name: problem.ImportPaused, Reason: string("a transaction of the source cannot be applied: " + p.Reason),
		Hint: remedy.Of(problem.ImportPaused, remedy.English),
	}
}

// pauseAt describes a pause of the import that is caused by the statement q, which the members
// cannot apply. If the cause is not a statement, the caller passes the zero value as q.
func pauseAt(q query, reason string) *api.FollowPause {
	p := &api.FollowPause{Reason: rowdata.Message(reason)}
	if q.event != nil {
		p.Statement = rowdata.Value(q.display())
		p.Schema = q.Schema
		p.Replaceable = q.heading.IsDDL
	}
	return p
}

// pauseAfter returns the description of a pause of the import, for a transaction that entered the
// cluster's log but that the members' servers failed to apply.
func pauseAfter(first journal.Missing, original gtid.GTID, failure applyFailure) api.FollowPause {
	p := pauseAt(firstStatement(first.Events), fmt.Sprintf("error %d: %s", failure.errno, causeOf(failure.message)))
	p.GTID, p.RowsDiffer = original.String(), p.Statement == "" && (failure.errno == wire.CodeRowNotFound || failure.errno == wire.CodeDuplicateEntry)
	p.Committed, _ = binlog.CommitTime(first.Events)
	return *p
}

// firstStatement returns the first statement in events that is not transaction control, or the zero
// value.
func firstStatement(events []byte) query {
	for event := range binlog.LeadingEvents(events) {
		if q, ok := parseQuery(event); ok {
			if h := q.heading; !h.Is("begin", "commit", "rollback", "savepoint") && !(h.Is("xa") && (h.Object == "start" || h.Object == "end")) {
				return q
			}
		}
	}
	return query{}
}

// pause stops replication until the operator decides what to do with the failed transaction. The
// pause is recorded by a change of the replicated settings. The callback, if not nil, can add other
// settings to the same change.
func (n *node) pause(ctx context.Context, p api.FollowPause, with func(*entry.Change) error) error {
	p.Since = time.Now().UTC()
	if p.Committed.IsZero() {
		p.Committed = p.Since
	}
	st, _ := n.state()
	p.AssignedGTID = st.byPosition()
	err := store(ctx, n.o.Change, func(c *entry.Change) error {
		if with != nil {
			if err := with(c); err != nil {
				return err
			}
		}
		return addPause(c, p)
	})
	if err != nil {
		return fmt.Errorf("pause the import: %w", err)
	}
	n.o.Logger.Error("import paused: a transaction of the source cannot be applied", telemetry.KeyGTIDs, p.GTID, telemetry.KeyReason, p.Reason,
		telemetry.KeyHint, remedy.Of(problem.ImportPaused, remedy.English))
	return nil
}

// ResumeFollow continues a paused import. It returns when the transaction that caused the pause has
// been applied, when the import has paused again, or after startTimeout.
func (f *Replicator) ResumeFollow(ctx context.Context, req api.FollowResume) (api.FollowStatus, error) {
	before := f.paused()
	if err := callLeader(ctx, f.node, callResume, req); err != nil {
		return api.FollowStatus{}, err
	}
	if before != nil {
		g, _ := gtid.Parse(before.GTID) // cannot fail, because the leader has accepted this GTID
		_ = await(ctx, startTimeout, func() bool { return f.paused() != nil || f.hasApplied(ctx, g) })
	}
	return f.FollowStatus(ctx)
}

// hasApplied reports whether this node's server has applied a transaction of the source. A
// transaction that was voided, and so applied as an empty one, does not count.
func (n *node) hasApplied(ctx context.Context, g gtid.GTID) bool {
	have, err := n.o.Server.Executed(ctx)
	g, _ = historyOf(n.o.Journal).next(g)
	return err == nil && have.Contains(g)
}

func (f *Replicator) onResume(ctx context.Context, _ paxos.NodeID, req api.FollowResume) (paxos.Instance, error) {
	p := f.paused()
	if req.Action == api.ResumeRetry && req.Statement != "" {
		if err := f.checkResume(p, req); err != nil {
			return 0, err
		}
		_ = await(ctx, readyTimeout, func() bool { return !f.applier.failure.persists() }) // the failure is cleared just after the pause is recorded
		if err := f.applier.execute(ctx, Statement{Schema: p.Schema, Text: req.Statement}); err != nil {
			return 0, api.Refused("statement_failed", "the statement has failed: "+err.Error(), "the import is still paused")
		}
	}
	at, err := f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := ReadState(now)
		if !ok {
			return entry.Change{}, errNotReplicating
		}
		p = paused(now)
		if err := f.checkResume(p, req); err != nil {
			return entry.Change{}, err
		}
		d := decision{GTID: p.GTID, Skip: req.Action == api.ResumeSkip}
		if req.Action == api.ResumeReplace {
			d.Statement = req.Statement
		}
		if d.Skip || req.Statement != "" {
			st.Overridden++
		}
		c := entry.Change{By: req.By}
		pausedKey.Unset(&c, now)
		err := errors.Join(stateKey.Set(&c, st), decisionKey.Set(&c, d))
		return c, err
	})
	if err == nil && req.Action != api.ResumeRetry {
		what := p.Statement
		if what == "" {
			what = rowdata.Value("the rows of transaction " + p.GTID)
		}
		f.skipped(string(what), map[string]string{api.ResumeSkip: "skipped", api.ResumeReplace: "replaced"}[req.Action]+" by the operator")
	}
	return at, err
}

func (f *Replicator) checkResume(p *api.FollowPause, req api.FollowResume) error {
	switch {
	case p == nil:
		return api.Refused("not_paused", "the import is not paused", "see 'phxsql import status'")
	case req.GTID != "" && req.GTID != p.GTID:
		return api.Refused("other_transaction", "the import is paused at "+p.GTID+", not at "+req.GTID, "see 'phxsql import status'")
	case len(journal.Voided(f.o.Journal).String()) > maxVoidedText:
		return errTooManyFailures
	case req.Statement == "":
		return nil
	case req.Action == api.ResumeReplace && !p.Replaceable:
		return api.Refused("not_replaceable", "only a DDL statement can be replaced",
			"to correct a table first, use 'phxsql import retry --run-first STATEMENT'")
	}
	_, why := rewrite.FromExternalSource(p.Schema, req.Statement, sqltext.Mode{})
	if !syntax.HeadingOf(req.Statement, sqltext.Mode{}).IsDDL || why != "" || rewrite.ScriptOf(req.Statement, sqltext.Mode{}).Only() == nil {
		return api.BadRequest("bad_statement", "the statement must be one DDL statement on a database or an object in it", "")
	}
	return nil
}

// skipped tells the operator that a statement of the source was not applied. It logs a warning,
// records a cluster event (events.StatementSkipped), and adds the statement to the import's status.
func (f *Replicator) skipped(statement, why string) {
	if len(statement) > maxSkippedText {
		statement = strings.ToValidUTF8(statement[:maxSkippedText], "") + " [truncated]"
	}
	f.o.Logger.Warn("statement of the source not applied", telemetry.KeyStatement, statement, telemetry.KeyReason, why)
	f.o.Record(events.Event{Kind: events.StatementSkipped, Reason: why + ": " + statement})
	f.mu.Lock()
	defer f.mu.Unlock()
	list := append(f.status.Skipped, rowdata.Value(statement+" ("+why+")"))
	f.status.Skipped = list[max(0, len(list)-maxSkipped):]
}
