package replicator

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// This file sends a standby cluster's reports to its primary; see package standbys.

const (
	// reportInterval is the time between two reports, or attempts at one. It bounds how long a
	// former primary accepts writes once the promoted cluster can reach it.
	reportInterval = 500 * time.Millisecond
	// finalReportWait is how long an abort waits for its report to be delivered.
	finalReportWait = 2 * time.Second
)

// finalReportKey holds the last report of an import that has ended, until the primary has it or
// another import starts.
const finalReportKey journal.Key[finalReport] = "follow.report"

type finalReport struct {
	State                           // has the primary's addresses and the account
	Event binlogserver.StandbyEvent `json:"event"`
}

// addFinalReport adds the report to the change that ends an import, if the source is a cluster.
func addFinalReport(c *entry.Change, st State, event binlogserver.StandbyEvent) error {
	if !st.Primary {
		return nil
	}
	st.GTIDs = ""
	st.Protected = nil
	st.Notices = nil
	st.Settings = nil
	return finalReportKey.Set(c, finalReport{st, event})
}

// report sends a report to a source that is a cluster. A cluster of an earlier release does not
// track its standbys, and so needs no final report.
func (n *node) report(ctx context.Context, src *source, event binlogserver.StandbyEvent) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := src.db.ExecContext(ctx, binlogserver.StandbyReport{Cluster: n.o.Cluster(), Event: event}.Statement())
	if err == nil || (wire.HasCode(err, wire.CodeUnknownVariable) && event != binlogserver.StandbyReplicates) {
		return nil
	}
	return fmt.Errorf("report to the primary cluster: %w", err)
}

// reporter sends the reports from the leader.
type reporter struct {
	*node
	account sourceAccount
	refusal atomic.Pointer[string] // why the primary does not accept the regular report, or nil

	src     *source // kept open between regular reports; may be nil
	sentFor string  // the State.Own of the import that src belongs to
}

// run sends reports until ctx ends.
func (r *reporter) run(ctx context.Context) {
	defer r.disconnect()
	for ctx.Err() == nil {
		s, changed := r.o.Journal.Settings()
		var again <-chan time.Time
		if st, _ := ReadState(s); st.Primary || finalReportKey.IsSet(s) {
			again = time.After(reportInterval)
		}
		if err := r.step(ctx, s); err != nil {
			r.o.Logger.Debug("primary cluster not told", telemetry.KeyError, err)
			r.account.addrOffset.Add(1)
			if wire.HasCode(err, wire.CodeAccessDenied) { // frequent attempts could block the account
				again = time.After(permanentErrorDelay)
			}
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (r *reporter) step(ctx context.Context, s *journal.Settings) error {
	st, _ := ReadState(s)
	// A fork stays unknown to the primary, so that its promotion does not stop the writes there.
	if _, leads := r.o.Leads(); leads && st.Primary && !st.Finishing && !st.Aborting && !r.o.Inherited(st.From) {
		return r.sendRegular(ctx, st)
	}
	r.disconnect()
	r.refusal.Store(nil)
	if final, pending := finalReportKey.Lookup(s); pending && r.o.Peers.Master() == r.o.Self {
		return r.sendFinal(ctx, final, s)
	}
	return nil
}

func (r *reporter) disconnect() {
	if r.src != nil {
		r.src.close()
		r.src = nil
	}
}

func (r *reporter) sendRegular(ctx context.Context, st State) error {
	if r.src == nil || r.sentFor != st.Own {
		r.disconnect()
		creds, err := r.account.login(st)
		if err != nil {
			return err
		}
		if r.src, err = openSource(creds); err != nil {
			return err
		}
		r.sentFor = st.Own
	}
	err := r.report(ctx, r.src, binlogserver.StandbyReplicates)
	switch {
	case err == nil:
		r.refusal.Store(nil)
	case wire.HasCode(err, wire.CodeUnknownVariable):
		r.refusal.Store(new("it runs an earlier release"))
	case wire.HasCode(err, wire.CodePrivilegeNeeded):
		r.refusal.Store(new("the account " + st.User + " lacks RELOAD there"))
	case wire.HasCode(err, wire.CodeUnknown, wire.CodeSyntax):
		r.refusal.Store(new(err.Error()))
		r.disconnect()
	default:
		r.disconnect()
	}
	return err
}

// sendFinal delivers the final report, and removes it from the settings.
func (r *reporter) sendFinal(ctx context.Context, final finalReport, read *journal.Settings) error {
	edit := func(build func(*entry.Change) error) error {
		_, err := r.o.Change(ctx, func(now *journal.Settings) (c entry.Change, err error) {
			if finalReportKey.ChangedAt(now) == finalReportKey.ChangedAt(read) {
				c.By = systemAuthor
				err = build(&c)
			}
			return c, err
		})
		return err
	}
	if r.o.Secret.Outdated(passwordLabel, final.Password) { // the old cluster secret is eventually removed
		password, err := r.o.Secret.Open(passwordLabel, final.Password)
		if err == nil {
			final.Password, err = r.o.Secret.Seal(passwordLabel, password)
		}
		if err != nil {
			return err
		}
		return edit(func(c *entry.Change) error { return finalReportKey.Set(c, final) })
	}
	if err := r.account.withSource(final.State, func(src *source) error { return r.report(ctx, src, final.Event) }); err != nil {
		return err
	}
	r.o.Logger.Info("primary cluster told", telemetry.KeyAddr, final.Addr(), telemetry.KeyReason, final.Event)
	return edit(func(c *entry.Change) error {
		finalReportKey.Unset(c, read)
		return nil
	})
}

// awaitFinal waits briefly for the final report to be delivered.
func (r *reporter) awaitFinal(ctx context.Context) {
	_ = await(ctx, finalReportWait, func() bool { // after a timeout, the master keeps trying
		now, _ := r.o.Journal.Settings()
		return !finalReportKey.IsSet(now)
	})
}

// notices warns if the primary does not know of this standby.
func (r *reporter) notices() []api.Problem {
	why := r.refusal.Load()
	if why == nil {
		return nil
	}
	return []api.Problem{{
		Name: problem.StandbyUnknown, Reason: "the primary cluster would keep accepting writes after a forced promotion: " + *why,
		Hint: remedy.Of(problem.StandbyUnknown, remedy.English),
	}}
}
