package replicator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// This file holds the decisions about the course of a cut-over or an abort; finish_judge.go holds
// those about the differences between the source and the cluster. Both are free of I/O, clocks and
// goroutines: the callers gather the facts, and carry out the result.

// fencing describes the source's read-only mode before a cut-over.
type fencing struct {
	// readOnly is true if writes have already stopped: either super_read_only is on, or read_only is
	// on and even the import's account lacks the privilege to change it, as on a hosted service.
	readOnly     bool
	hadReadOnly  bool // the current value of read_only
	hadPersisted bool // super_read_only = ON is persisted

	asksForLocks bool          // the operator must stop writers that read_only does not apply to
	notices      []api.Problem // about such writers that the operator has accepted
}

// judgeStopped decides whether writes have stopped on a source that the cut-over cannot make
// read-only itself. The writers are those that read_only does not stop. Each must be accepted,
// except for a local root account, which every server has.
func (f *fencing) judgeStopped(service hosting.Service, writers []acl.Writer, req api.FollowFinish) error {
	const what = "writers that read_only does not stop, and whose writes after the cut-over never reach the cluster"
	var all, refused, names []string
	for _, w := range writers {
		all = append(all, w.Text)
		if !w.LocalRoot && !req.Force && !slices.Contains(req.Accept, w.Name) && !slices.Contains(req.Accept, problem.ReadOnlyExempt) {
			refused, names = append(refused, w.Text), append(names, w.Name)
		}
	}
	f.asksForLocks = len(refused) > 0
	f.readOnly = f.hadReadOnly && !f.asksForLocks
	var reason, do []string
	if !f.hadReadOnly {
		reason = append(reason, "the source still accepts writes, and the import's account may not make it read-only")
		do = append(do, makeReadOnlyHint(service))
	}
	if f.asksForLocks {
		reason = append(reason, notice("", what, refused, "").Reason)
		list := strings.Join(names[:min(len(names), maxNamed)], ",")
		do = append(do, importer.StopExemptHint(service)+"; or accept those that will not write: --accept "+list)
	}
	if !req.AwaitReadOnly {
		do = append(do, "then repeat the command within 10 minutes")
	}
	switch {
	case !f.hadReadOnly:
		return api.Refused(problem.NotTakenOver, strings.Join(reason, "; "), strings.Join(do, "; "))
	case f.asksForLocks:
		return api.Refused(problem.ReadOnlyExempt, strings.Join(reason, "; "), strings.Join(do, "; "))
	case len(all) > 0:
		f.notices = []api.Problem{notice(problem.ReadOnlyExempt, what, all, remedy.Of(problem.ReadOnlyExempt, remedy.English))}
	}
	return nil
}

func makeReadOnlyHint(service hosting.Service) string {
	if service != hosting.None {
		return service.SetReadOnly()
	}
	return "grant the account SYSTEM_VARIABLES_ADMIN (SUPER on 5.7), or make the source read-only first: with the read_only parameter " +
		"of a hosted service, or 'phxsql read-only on' for a PhxSQL cluster"
}

// judgeReadiness refuses a cut-over unless replication runs and is nearly current. The status and
// the pause may be nil. The last argument is false if a wait for replication has failed.
func judgeReadiness(now *api.FollowStatus, p *api.FollowPause, caughtUp bool) error {
	switch {
	case p != nil:
		return errPaused(p)
	case now != nil && !now.Connected && now.Problem != nil:
		return api.Refused("not_connected", "the leader is not connected to the source: "+now.Problem.Reason,
			strings.TrimSuffix(now.Problem.Hint, ".")+"; if the source is lost, use --accept data_loss")
	case now == nil || !now.Connected:
		return api.Refused("not_connected", "the leader is not connected to the source",
			"see 'phxsql import status'; if the source is lost, use --accept data_loss")
	case !caughtUp || time.Duration(now.Lag) > maxLag || now.Unapplied > maxUnapplied:
		return api.Refused("behind", fmt.Sprintf("the replication lag is %v, with %d transactions to apply", time.Duration(now.Lag).Round(time.Second),
			now.Unapplied),
			"repeat the command when 'phxsql import status' shows a small lag")
	}
	return nil
}

func errPaused(p *api.FollowPause) error {
	return api.Refused(problem.ImportPaused, "the import is paused at a transaction that cannot be applied: "+string(p.Reason),
		remedy.Of(problem.ImportPaused, remedy.English))
}

// isRepeated reports whether a request asks for no more than the cut-over that is in progress.
func (st State) isRepeated(req api.FollowFinish) bool {
	return st.Finishing && (st.Force || !req.Force)
}

// mayHaveFenced reports whether a cut-over may have made the source read-only, and has not undone
// that.
func (st State) mayHaveFenced() bool { return st.Release || (st.Finishing && !st.ReadOnly) }

// beginCutover records that a cut-over begins at the given time, and whether the source was
// read-only before it. If an earlier attempt may have made the source read-only, the values that
// the earlier attempt recorded are kept.
func (st *State) beginCutover(req api.FollowFinish, found fencing, notices []api.Problem, now time.Time) {
	if !st.mayHaveFenced() {
		st.ReadOnly = found.readOnly
		st.HadReadOnly = found.hadReadOnly
		st.HadPersisted = found.hadPersisted
	}
	st.Finishing = true
	st.Force = req.Force
	st.Accept = req.Accept
	st.Since = now
	st.Release = false
	st.Refused = ""
	st.Hint = ""
	st.Notices = notices
}

// failCutover records that the cut-over in progress has failed.
func (st *State) failCutover(why error) {
	st.Release = !st.ReadOnly || st.Locks
	st.Finishing = false
	st.Force = false
	st.Refused = why.Error()
	st.Hint = hint.Of(why)
}

// stillReadOnly completes the hint of a failed cut-over if the operator has stopped the source's writes.
const stillReadOnly = "the source is still read-only, and the next attempt may compare all rows again: let it accept writes until then"

// refusal returns the error for the operator after failCutover or beginAbort.
func (st State) refusal() error {
	if st.Refused == errRecopying.Error() {
		return errRecopying
	}
	remedies := st.Hint
	if st.ReadOnly && st.HadReadOnly && !st.Aborting {
		remedies = strings.TrimPrefix(remedies+"; "+stillReadOnly, "; ")
	}
	return api.Refused(problem.NotTakenOver, st.Refused, remedies)
}

// beginAbort records that an abort begins at the given time. It cancels a cut-over in progress.
func (st *State) beginAbort(now time.Time) {
	st.Release = st.mayHaveFenced() || st.Locks
	st.Aborting = true
	st.Finishing = false
	st.Force = false
	st.Since = now
	st.Refused = "the import was aborted"
	st.Hint = ""
}

// abortProblem returns what the operator must correct after an import has been aborted in this
// state, or nil.
func (st State) abortProblem() *api.Problem {
	if !st.Release {
		return nil
	}
	p := &api.Problem{
		Name: problem.SourceReadOnly, Reason: "the source was unreachable, and may still be read-only from the interrupted cut-over",
		Hint: "run 'SET GLOBAL read_only = OFF' on " + st.Addr() + ", and on MySQL 8.0 or later 'RESET PERSIST IF EXISTS super_read_only'",
	}
	if st.Locks {
		p.Hint += "; run ALTER USER ... ACCOUNT UNLOCK there for the accounts that 'phxsql config history' lists under " + string(lockedKey)
	}
	return p
}

// isResumable reports whether a cut-over that has run for the given time stays in progress after an
// error. Otherwise it fails.
func isResumable(err error, elapsed time.Duration) bool {
	if errors.Is(err, errStateChanged) || errors.As(err, new(*pauseError)) {
		return true // the next call of leaderStep, on this leader or its successor, handles the error
	}
	return isUnreachable(err) && elapsed < cutoverTimeout // the cut-over continues after reconnecting
}

// isUnreachable reports whether an error means that the source did not answer.
func isUnreachable(err error) bool {
	return !wire.IsServerError(err) && !errors.As(err, new(*api.Error)) && !errors.Is(err, context.DeadlineExceeded) &&
		!errors.Is(err, errNotChosen) && !errors.Is(err, errLogReset)
}

// judgeUnreachable decides about a cut-over that has run for the given time, and cannot reach the
// source because of an error. The cut-over proceeds without the source, fails with the refusal, or,
// if neither is returned, keeps trying.
func judgeUnreachable(st State, elapsed time.Duration, why error) (proceed bool, refusal error) {
	if st.Force {
		// If the source was reachable when the cut-over began, this may be a short partition.
		return st.ReadOnly || elapsed >= cutoverTimeout, nil
	}
	if st.Finishing && elapsed > cutoverTimeout {
		return false, hint.Add(fmt.Errorf("the source is unreachable: %w", why), "if it is lost, use 'phxsql import finish --accept data_loss'")
	}
	return false, nil
}

// isLateWrite reports whether a transaction, as far as it has been read, prevents the cut-over if
// the source has committed it after it became read-only. Writes to tables that are not imported,
// such as a hosted service's heartbeat table, and DDL on them do not. Neither does a
// statement such as FLUSH STATUS, which MySQL logs even on a read-only server.
func (t *transaction) isLateWrite() bool {
	if t.changes > 0 || t.refused != nil {
		return true
	}
	// An account statement has no BEGIN, and does not count as a change.
	return t.complete && !t.open && !t.harmless
}

// supersedeOutcome takes the result of source.supersede, and returns an error if the cut-over must
// fail. Only a successful supersede request proves that the primary cluster stays read-only. Seeing
// super_read_only there is no proof, because a master also sets it temporarily, for example while
// its log volume is full. A failed request causes only a notice if the cut-over is forced.
func supersedeOutcome(err error, force bool) ([]api.Problem, error) {
	switch {
	case err == nil:
		return nil, nil
	case force:
		return []api.Problem{{
			Name: problem.SourceNotTold, Reason: "the former primary cluster has not recorded the cut-over: " + err.Error(),
			Hint: remedy.Of(problem.SourceNotTold, remedy.English),
		}}, nil
	}
	return nil, hint.Add(fmt.Errorf("record the cut-over in the primary cluster: %w", err), "run 'phxsql read-only on' there, then repeat the command")
}

// forcedNotices returns the warnings about a cut-over that has not stopped the source's writes.
// The last argument is when the source last reported its GTID set, or zero if that is unknown.
func forcedNotices(st State, answered time.Time) []api.Problem {
	notices := []api.Problem{{
		Name:   problem.SourceWritable,
		Reason: "the source was not made read-only; while it runs, and when it returns, it accepts writes that never reach the cluster",
		Hint:   remedy.Of(problem.SourceWritable, remedy.English),
	}}
	if st.Primary {
		notices[0].Reason = "if the former primary cluster still runs, it accepts writes that never reach this cluster, until this cluster reaches it"
	}
	if st.byPosition() {
		// If the source has no GTIDs, the result of the cut-over already says that everything after
		// a given binary log position may be missing. No further warning is needed.
		return notices
	}
	when := "it last answered"
	if !answered.IsZero() {
		when = answered.UTC().Format(time.DateTime) + " UTC"
	}
	return append(notices, api.Problem{
		Name: problem.LossUnknown, Reason: "transactions that the source committed after " + when + " may be missing too, and cannot be named",
		Hint: remedy.Of(problem.LossUnknown, remedy.English),
	})
}

// missingFrom returns the transactions of the source that are known to exist, and that the cluster
// does not have. The set known may also hold GTIDs that the cluster has assigned itself: the aliases
// of voided transactions, and those with the UUID own; see State.Own.
func missingFrom(have, known, voided *gtid.Set, own string) *gtid.Set {
	missing := known.Clone()
	missing.Subtract(have)
	for source := range voided.Sources() {
		missing.Subtract(renamed(missing, aliasOf(source), aliasOf(source)))
	}
	if uuid, err := gtid.ParseUUID(own); err == nil {
		missing.Subtract(renamed(missing, gtid.Source{UUID: uuid}, gtid.Source{UUID: uuid}))
	}
	return missing
}
