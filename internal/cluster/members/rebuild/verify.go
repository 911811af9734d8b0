package rebuild

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	verifyInterval = 200 * time.Millisecond
	// verifyBackoff is the delay after a failed verification round.
	verifyBackoff = 2 * time.Second
)

// verifier tracks the verification of this node's new data. It is safe for concurrent use.
type verifier struct {
	mu     sync.Mutex
	data   int       // data generation; see State.Data
	began  time.Time // zero if not started
	stored time.Time
	verification
	tables, tablesTotal int // completed and total tables, from the master's latest response
}

// continues reports whether verification has already started for the given data generation; see
// State.Data.
func (p *verifier) continues(data int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.began.IsZero() && p.data == data
}

// begin starts or resumes the verification of a data generation.
func (p *verifier) begin(data int, v verification) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.data = data
	p.began = time.Now().Add(-v.Took)
	p.stored = time.Now()
	p.verification = v
	p.tables, p.tablesTotal = 0, 0
}

func (p *verifier) cursor() *consistency.Cursor {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.From
}

// note adds the result of one comparison step to the progress of the verification. It returns the
// updated progress, and whether that progress is due to be saved to disk.
func (p *verifier) note(ans consistency.VerifyAnswer) (v verification, store bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.From = ans.Next
	p.Rows = p.Rows + ans.Rows
	p.Took = time.Since(p.began)
	p.Skipped = append(p.Skipped, ans.Skipped...)
	p.EstimatedRows = max(p.EstimatedRows, ans.EstimatedRows, int64(p.Rows))
	p.tables = ans.Tables
	p.tablesTotal = ans.TablesTotal
	if store = time.Since(p.stored) >= verificationSaveInterval; store {
		p.stored = time.Now()
	}
	return p.verification, store
}

// done ends the verification, and returns the number of compared rows and the skipped tables.
func (p *verifier) done() (rows uint64, skipped []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began = time.Time{}
	return p.Rows, p.Skipped
}

// abandonIfObsolete ends a running verification if it is obsolete, and reports whether it did. A
// verification is obsolete in two cases:
//   - The data no longer needs verification, for example because the node has become the master.
//   - The data is being replaced, or has been replaced.
func (p *verifier) abandonIfObsolete(n State) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() || (n.Unverified && n.Intact && n.Data == p.data) {
		return false
	}
	p.began = time.Time{}
	return true
}

// status adds the progress of the running verification to the rebuild progress c, and returns the
// result. If no verification is running, it returns c unchanged.
func (p *verifier) status(c *api.RebuildProgress) *api.RebuildProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		return c
	}
	s := api.RebuildProgress{}
	if c != nil {
		s = *c
	}
	s.Phase = copyVerifying
	s.Rate = 0
	s.Rows = p.Rows
	s.RowsTotal = p.EstimatedRows
	s.Tables = p.tables
	s.TablesTotal = p.tablesTotal
	s.Remaining = consistency.TimeLeft(s.Verification(), time.Since(p.began))
	return &s
}

// runVerification verifies new data until ctx ends.
func (s *Rebuilder) runVerification(ctx context.Context) {
	phase := retry.NewPhase()
	t := time.NewTimer(phase.UntilTick(verifyInterval))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		pause := verifyInterval
		n, _ := s.o.Node.State()
		if s.verifier.abandonIfObsolete(n) && !n.Unverified {
			s.verifier.done()
			if err := s.o.Verification.remove(); err != nil {
				s.o.Logger.Warn("progress of the verification not removed", telemetry.KeyError, err)
			}
		}
		if n.Unverified && n.CaughtUp && n.Intact && n.State != api.StateMaster {
			more, err := s.verifyStep(ctx, n.Data)
			s.reportVerifyError(err)
			switch {
			case err != nil:
				pause = verifyBackoff
			case more:
				pause = 0
			}
		}
		t.Reset(phase.UntilTick(pause))
	}
}

// reportVerifyError reports why verification is blocked. A nil error clears the reason.
func (s *Rebuilder) reportVerifyError(err error) {
	reason := ""
	if err != nil {
		s.o.Logger.Debug("new data not verified", telemetry.KeyError, err)
		reason = api.OneLine(err.Error())
	}
	s.o.Node.Unverifiable(reason)
}

// referenceMember returns the member against which new data is verified: the master, or the leader
// while the cluster replicates from an external server. It returns 0 if there is none.
func (s *Rebuilder) referenceMember() paxos.NodeID {
	if master := s.o.Peers.Master(); master != 0 {
		return master
	}
	leader := s.o.Group.Leader().Leader
	if an, up := s.o.Peers.Alive(leader); up && leader != s.o.Self && an.Member.Follow != nil {
		return leader
	}
	return 0
}

// beginVerification starts the verification of a data generation, unless this process has already
// started it. It resumes from the stored position if there is one.
func (s *Rebuilder) beginVerification(ctx context.Context, data int) error {
	if s.verifier.continues(data) {
		return nil
	}
	server, err := s.o.Server.ServerUUID(ctx)
	if err != nil {
		return err
	}
	v := s.o.Verification.read(server)
	if v.From != nil {
		s.o.Logger.Info("verification resumed", telemetry.KeyName, v.From.Table.String(), telemetry.KeyCount, v.Rows)
	}
	s.verifier.begin(data, v)
	return nil
}

// verifyStep verifies the next rows, and reports whether there are more.
func (s *Rebuilder) verifyStep(ctx context.Context, data int) (more bool, err error) {
	master := s.referenceMember()
	if master == 0 {
		return false, errors.New("no master is serving")
	}
	if err := s.beginVerification(ctx, data); err != nil {
		return false, err
	}
	ans, err := s.o.Compare(ctx, master, s.verifier.cursor())
	if err != nil {
		return false, err
	}
	if ans.Next == nil { // the verification has ended, with success or with a difference
		if err := s.o.Verification.remove(); err != nil {
			return false, err
		}
	}
	switch {
	case ans.Differs != "":
		s.verifier.done()
		s.budget.add(costOfRefusal, time.Now())
		s.donors.refused(s.clone.from(), time.Now()) // prefer other donors for a while
		s.clone.set(copyNone, offer{})
		s.o.Node.Refuse(data, ans.Differs, master)
		return false, nil
	case ans.Next != nil:
		if v, store := s.verifier.note(ans); store {
			return true, s.o.Verification.write(v)
		}
		return true, nil
	}
	s.verifier.note(ans)
	rows, skipped := s.verifier.done()
	how := fmt.Sprintf("its %d rows match those of the master, node %d", rows, master)
	if len(skipped) > 0 {
		how += "; " + consistency.Uncompared(skipped)
	}
	s.o.Node.Verified(data, how)
	return false, nil
}
