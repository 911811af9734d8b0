package replicator

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// errDiverged means that the primary cluster no longer has transactions that this standby cluster
// replicated from it.
var errDiverged = errors.New("the history of the primary cluster differs from this standby's; its disks were probably reverted")

const divergedHint = "both clusters keep their data: promote this one with 'phxsql import finish --accept data_loss', or recreate it and import again"

const (
	// sourceLagLimit is how long a standby cluster waits for a lagging member of the primary
	// cluster. Such a member has not yet executed a transaction that the standby has already
	// received from another member.
	sourceLagLimit = 3 * time.Second
	// resendTimeout is how long the primary cluster may take to send one transaction again.
	resendTimeout = time.Minute
)

// checkContinuity verifies that the primary cluster still has the last transaction that this
// cluster replicated from it. Comparing GTIDs is not enough: if the primary's disks were reverted,
// the primary reuses GTIDs for new transactions. checkContinuity therefore reads the transaction a
// second time, and requires the commit time to match to the microsecond.
func (f *Replicator) checkContinuity(ctx context.Context, st State, creds login, src *source) error {
	if st.byPosition() {
		return nil
	}
	had := historyOf(f.o.Journal)
	last, want, err := journal.LastCommit(ctx, f.o.Journal, st.From, func(g gtid.GTID) bool {
		return g.UUID.String() != st.Own && !had.voided.Contains(g) && had.original(g) == g
	})
	if err != nil || last.GNO == 0 {
		return err
	}
	executed, err := src.executedWith(ctx, last)
	if err != nil {
		return err
	}
	present, only := executed.Contains(last), &gtid.Set{}
	only.Add(last)
	executed.Subtract(only)
	r := &stream{}
	if err := f.request(ctx, r, creds, dumpStart{executed: executed}); err != nil {
		return err
	}
	defer r.conn.Close() //nolint:errcheck // the connection was only used for reading
	defer context.AfterFunc(ctx, func() { _ = r.conn.Close() })()
	err = r.expect(last, want, present)
	if errors.Is(err, ErrPurged) {
		f.o.Logger.Info("the source has purged the last replicated transaction, so its history is not verified", telemetry.KeyGTIDs, last.String())
		return nil
	}
	return err
}

// executedWith returns the source's gtid_executed. If that set lacks g, executedWith first waits up
// to sourceLagLimit for the source to execute g.
func (s *source) executedWith(ctx context.Context, g gtid.GTID) (*gtid.Set, error) {
	for began := time.Now(); ; {
		e, err := s.end(ctx)
		if err != nil || e.executed.Contains(g) || time.Since(began) > sourceLagLimit {
			return e.executed, err
		}
		if err := retry.Sleep(ctx, checkInterval); err != nil {
			return nil, err
		}
	}
}

// expect detects a primary cluster that has reused a GTID for a different transaction. It verifies
// that a binary log dump begins with transaction g, and that g has the given commit time. The
// parameter present is true if the source's gtid_executed contains g. The check is skipped if the
// source is a plain MySQL server, because a plain server and its replicas record different commit
// times for the same transaction.
func (r *stream) expect(g gtid.GTID, committed time.Time, present bool) error {
	_ = r.conn.SetDeadline(time.Now().Add(resendTimeout))
	for {
		h, head, err := r.events.header()
		if err != nil {
			return err
		}
		if h.Type == binlog.GTID || h.Type == binlog.GTIDTagged {
			r.events.txn = &transaction{}
			if err := r.events.begin(h, head); err != nil {
				return err
			}
			return r.events.txn.matches(g, committed)
		}
		if _, err := r.event(h, head, false); err != nil {
			return err
		}
		switch {
		case h.Type != binlog.FormatDescription:
		case !r.events.trusted:
			return nil
		case !present:
			return fmt.Errorf("%w: it lacks transaction %v", errDiverged, g)
		}
	}
}

func (t *transaction) matches(g gtid.GTID, committed time.Time) error {
	const form = "2006-01-02 15:04:05.000000 UTC"
	switch {
	case t.tx.GTID != g:
		return fmt.Errorf("verify the source's history: it sent %v instead of %v", t.tx.GTID, g)
	case !t.at.Equal(committed):
		return fmt.Errorf("%w: its transaction %v was committed at %s, but this cluster's at %s",
			errDiverged, g, t.at.UTC().Format(form), committed.UTC().Format(form))
	}
	return nil
}
