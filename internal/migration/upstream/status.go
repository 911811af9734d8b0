package upstream

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// progress is what this node has seen of the server. It is safe for concurrent use.
type progress struct {
	mu        sync.Mutex
	status    api.FollowStatus // of the present reading; of the last one while there is none
	known     *gtid.Set        // what the server had when it was last asked
	awaySince time.Time        // since when this node, which is to read, does not reach it; zero: it does
}

// refusedFor is how long it is a problem that the cluster has not taken over.
const refusedFor = 10 * time.Minute

// Status is what this node knows of the following; nil if the cluster follows nobody.
func (f *Follower) Status() *api.FollowStatus {
	st, ok := f.state()
	if !ok {
		return nil
	}
	p, applying := f.paused(), f.o.Lag()
	_, leads := f.o.Leads()
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.status
	s.Leading, s.Unapplied = leads, f.o.Behind()
	s.Lag += api.Seconds(applying)
	if !f.awaySince.IsZero() {
		s.Lag += api.Seconds(time.Since(f.awaySince))
	}
	if p != nil {
		s.Connected, s.Lag = false, api.Seconds(max(time.Since(p.Committed), time.Since(p.Since)))
	}
	if p != nil && leads {
		s.Problem = pausedProblem(p)
	}
	s.Skipped, s.Notices = slices.Clone(s.Skipped), f.mirror.notices()
	s.State, s.Source = api.FollowRuns, st.Addr()
	if st.Finishing {
		s.State = api.FollowFinishing
	}
	if s.Problem == nil && st.Refused != "" && time.Since(st.Since) < refusedFor {
		s.Problem = &api.Problem{Name: "not_taken_over", Reason: st.Refused, Hint: st.Hint}
	}
	if s.Compared = f.comparison.compared(st); s.Problem == nil && s.Compared != nil && len(s.Compared.Differences) > 0 {
		s.Problem = &api.Problem{Name: "rows_differ", Reason: "rows differ from the source: " + s.Compared.Differences[0].Summary, Hint: copyAgain}
	}
	if f.known != nil {
		s.SourceGTIDs = f.known.String()
	}
	return &s
}

// rest notes that this node does not read. Followed says that another one does.
func (p *progress) rest(followed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Connected, p.status.Problem, p.awaySince = false, nil, time.Time{}
	if !followed {
		p.status, p.known = api.FollowStatus{}, nil
	}
}

// met notes what the server says of itself.
func (p *progress) met(a about) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Version, p.status.UUID = a.version, a.uuid
}

// begun notes that the server's binary log is read.
func (p *progress) begun() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Connected, p.status.Problem, p.status.Transactions, p.awaySince = true, nil, 0, time.Time{}
}

// away is for how long this node has not reached the server.
func (p *progress) away() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.awaySince.IsZero() {
		return 0
	}
	return time.Since(p.awaySince)
}

// show notes how far a reading is.
func (p *progress) show(r *reading) {
	end, txns, _ := r.f.progress()
	lag, idle := r.age()
	file, position := r.reached()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.status
	if txns == 0 {
		end.file, end.position = file, position
	}
	if end.file != "" {
		s.File, s.Position = end.file, end.position
	}
	s.Transactions = uint64(txns)
	if s.Lag = api.Seconds(lag); idle {
		s.Lag = 0
	}
}

// trouble notes why the server is not read.
func (p *progress) trouble(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := api.HintOf(err)
	if next == "" {
		next = "the connection is retried automatically; every member must be able to reach the source"
	}
	if errors.Is(err, errDiverged) {
		next = divergedHint
	} else if lasting(err) {
		next = "run 'phxsql import abort', then the same 'phxsql import' again"
	}
	if p.awaySince.IsZero() {
		p.awaySince = time.Now()
	}
	p.status.Connected, p.status.Problem = false, &api.Problem{Name: "not_followed", Reason: err.Error(), Hint: next}
}

// ask remembers what the source has: if it is lost, that tells what is missing here.
func (p *progress) ask(ctx context.Context, src *source) error {
	e, err := src.end(ctx)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known = e.executed
	return nil
}
