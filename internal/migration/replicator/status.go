package replicator

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// progress is this node's view of replication from the source. It is safe for concurrent use.
type progress struct {
	mu               sync.Mutex
	status           api.FollowStatus // status of the current stream, or of the last stream if none is open
	known            *gtid.Set        // the source's executed GTID set at the last poll
	knownAt          time.Time        // the time of that poll
	unreachableSince time.Time        // when the source became unreachable for this leader; zero if it is reachable
	permanent        bool             // true after an error that reconnecting cannot fix; unreachableSince is then reset only when events arrive
}

// failedCutoverRetention is how long a failed cut-over is reported as a problem.
const failedCutoverRetention = 10 * time.Minute

// Status returns this node's view of the import, or nil if the cluster does not replicate from a
// source.
func (f *Replicator) Status() *api.FollowStatus {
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
	if !f.unreachableSince.IsZero() {
		s.Lag += api.Seconds(time.Since(f.unreachableSince))
	}
	if p != nil {
		s.Connected, s.Lag = false, pausedLag(p)
	}
	if p != nil && leads {
		s.Problem = pausedProblem(p)
	}
	s.Skipped, s.Notices = slices.Clone(s.Skipped), append(f.mirror.notices(), f.reporter.notices()...)
	s.State, s.Source = api.FollowRunning, st.Addr()
	if st.Finishing {
		s.State = api.FollowFinishing
	}
	if s.Problem == nil && st.Refused != "" && time.Since(st.Since) < failedCutoverRetention {
		s.Problem = &api.Problem{Name: problem.NotTakenOver, Reason: st.Refused, Hint: st.Hint}
	}
	if s.Compared = f.comparison.compared(st); s.Problem == nil && s.Compared != nil && len(s.Compared.Differences) > 0 {
		s.Problem = &api.Problem{Name: problem.RowsDiffer, Reason: "rows differ from the source: " + s.Compared.Differences[0].Summary, Hint: recopyHint}
	}
	if f.known != nil {
		s.SourceGTIDs = f.known.String()
	}
	return &s
}

// withPause returns s with the current pause of the import, which the caller has read from the
// cluster's log; p is nil if the import is not paused. It is needed when s comes from another
// member's announcement. An announcement can be outdated, and it omits the details of a pause to
// stay small.
func withPause(s api.FollowStatus, p *api.FollowPause) api.FollowStatus {
	s.Paused = p
	if p != nil {
		s.Connected = false
		s.Lag = pausedLag(p)
		s.Problem = pausedProblem(p)
	} else if s.Problem != nil && s.Problem.Name == problem.ImportPaused {
		s.Problem = nil
	}
	return s
}

// pausedLag returns the age of the transaction at which the import is paused. It is positive even if
// the clock of the source or of the leader is ahead of this node's.
func pausedLag(p *api.FollowPause) api.Seconds {
	return api.Seconds(max(time.Since(p.Committed), time.Since(p.Since), time.Millisecond))
}

// setIdle records that this node is not reading from the source. Unless importActive is true, it
// also clears the status.
func (p *progress) setIdle(importActive bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Connected = false
	p.status.Problem = nil
	p.unreachableSince = time.Time{}
	if !importActive {
		p.status = api.FollowStatus{}
		p.known = nil
		p.knownAt = time.Time{}
	}
}

// setSourceInfo records the source's version and UUID.
func (p *progress) setSourceInfo(a sourceInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Version, p.status.UUID = a.version, a.uuid
}

// setConnected records that the binary log stream has started.
func (p *progress) setConnected() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status.Connected = true
	p.status.Problem = nil
	p.status.Transactions = 0
	if !p.permanent {
		p.unreachableSince = time.Time{}
	}
}

// unreachableFor returns how long this node has been unable to reach the source.
func (p *progress) unreachableFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unreachableSince.IsZero() {
		return 0
	}
	return time.Since(p.unreachableSince)
}

// recordPosition records the position and lag of a stream.
func (p *progress) recordPosition(r *stream) {
	end, txns, _ := r.feed.progress()
	lag, idle := r.age()
	file, position := r.reached()
	working := r.lagWithin(math.MaxInt64)
	p.mu.Lock()
	defer p.mu.Unlock()
	if working {
		p.unreachableSince, p.permanent = time.Time{}, false
	}
	s := &p.status
	if txns == 0 {
		end.file, end.position = file, position
	}
	if end.file != "" {
		s.File, s.Position = end.file, end.position
	}
	s.Transactions = uint64(txns)
	s.Lag = api.Seconds(lag)
	if idle {
		s.Lag = 0
	}
}

// setError records why replication from the source has stopped.
func (p *progress) setError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := cmp.Or(trustHint(err), hint.Of(err), remedy.Of(problem.NotFollowed, remedy.English))
	if errors.Is(err, errDiverged) {
		next = divergedHint
	} else if isPermanent(err) {
		next = "run 'phxsql import abort', then the same 'phxsql import' again"
	}
	p.permanent = isPermanent(err)
	if p.unreachableSince.IsZero() {
		p.unreachableSince = time.Now()
	}
	p.status.Connected, p.status.Problem = false, &api.Problem{Name: problem.NotFollowed, Reason: err.Error(), Hint: next}
}

// pollSource returns the end of the source's binary log, and records the source's executed GTID
// set. If the source later becomes unreachable, that set shows which transactions the cluster
// lacks.
func (p *progress) pollSource(ctx context.Context, src *source) (binlogEnd, error) {
	e, err := src.end(ctx)
	if err != nil {
		return e, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known, p.knownAt = e.executed, time.Now()
	return e, nil
}
