// Package runaway ends a client's statement before it exhausts the node's disk space or memory. A change
// of master would not help, because the statement would do the same on the next node.
//
// A Guard watches the free amount of one resource. Only while that amount falls does it examine the
// sessions, to learn which of them grow. It never ends replication, a commit, a session that uses little, or the
// agent's own work, except for the conversion of a table to encryption.
package runaway

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// fastestGrowth, in bytes per second, determines the pause between two measurements of the free amount.
	fastestGrowth = 2 << 30
	minPause      = 20 * time.Millisecond
	maxPause      = time.Second
	// reliefTime is how long a shortage may be attributed to a statement; see Guard.Relieving.
	reliefTime = 5 * time.Second
	// releaseTimeout is how long a session has to leave its connection before that is killed.
	releaseTimeout = 500 * time.Millisecond
	// settleTime is how long mysqld has to free what an ended statement held.
	settleTime = time.Second
	// repeatAfter is the least time between two events about the same statement and user, so that a client that
	// retries does not displace the cluster's history.
	repeatAfter = 5 * time.Minute
)

// Clients ends statements with an error that explains why; see proxy.Proxy.
type Clients interface {
	InterruptStatement(connection uint32, code uint16, message string) bool
	RefuseCommit(connection uint32, code uint16, message string) bool
	ReleaseConnection(ctx context.Context, connection uint32, code uint16, message string) bool
}

// Options connects a Guard to its node.
type Options struct {
	Server  *sqladmin.Sessions
	PID     func() int // of mysqld; 0 if it is not running
	Clients Clients
	Record  func(events.Event)
	Logger  *slog.Logger
	// Reclaim, if not nil, ends background work before any statement is ended. It reports whether there was any.
	Reclaim func() bool
	// Warn, if not nil, receives the connection whose statement is about to exhaust the resource, and 0 when that
	// is over. It must not block.
	Warn func(connection uint32)
}

// resource is something that statements can exhaust.
type resource interface {
	// free returns the available bytes. The level, whose origin is arbitrary, falls by at least as much as the
	// usage of the sessions grows.
	free(ctx context.Context, pid int) (free, level int64, known bool)
	// measure fills in the usage of the sessions in now. The sample before is empty for a new server process.
	measure(ctx context.Context, before, now *sample) error
}

// Guard protects one resource. It is safe for concurrent use.
type Guard struct {
	o        Options
	resource resource
	limits   limits
	name     string // of the resource, in messages
	code     uint16 // the client's error

	reclaimedAt time.Time // when Options.Reclaim last had an effect; used only by Run

	mu         sync.Mutex
	ending     map[uint32]bool      // the connections whose statements are being ended
	reported   map[string]time.Time // by user and statement
	grownAt    time.Time            // when a session with considerable usage last grew
	sufficedAt time.Time            // when the reserve was last free
	endedAt    time.Time            // when a statement was last ended
	culprit    uint32               // see sample.culprit; as of grownAt
	threat     uint32               // the last argument of Options.Warn
}

// Culprit returns the connection whose statement was about to exhaust the resource a moment ago, or 0. After an
// OOM kill, that is evidence against the statement.
func (g *Guard) Culprit() uint32 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.grownAt) > 2*reliefTime {
		return 0
	}
	return g.culprit
}

// Relieving reports whether a current or very recent shortage is probably due to a statement, and so ends
// without a change of master. A shortage that has lasted for reliefTime does not count.
func (g *Guard) Relieving() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.grownAt) < reliefTime && time.Since(g.sufficedAt) < reliefTime
}

// Run guards the resource until ctx is canceled. It blocks while a disk stalls.
func (g *Guard) Run(ctx context.Context) {
	if g.limits.reserve == 0 {
		return
	}
	g.ending, g.reported = map[uint32]bool{}, map[string]time.Time{}
	var last sample
	var peak int64 // the highest level since the last sample
	phase := retry.NewPhase()
	for pause := minPause; retry.Sleep(ctx, pause) == nil; {
		pause = phase.UntilTick(maxPause)
		pid := g.o.PID()
		if pid == 0 {
			g.mu.Lock()
			g.warn(0)
			g.mu.Unlock()
			continue
		}
		free, level, known := g.resource.free(ctx, pid)
		if !known {
			continue
		}
		if free >= g.limits.reserve {
			g.mu.Lock()
			g.sufficedAt = time.Now()
			g.mu.Unlock()
		} else {
			g.reclaim()
		}
		peak = max(peak, level)
		margin := g.limits.margin(free, &last)
		if peak-level >= max(margin/g.limits.samples, 1<<20) || (last.growing(g.limits) && time.Since(last.at) >= maxPause) {
			if err := g.examine(ctx, pid, &last); err != nil {
				g.o.Logger.Debug("usage of sessions not measured", telemetry.KeyError, err)
				pause = maxPause / 10
				continue
			}
			peak = last.level
		}
		if margin < fastestGrowth {
			pause = max(minPause, time.Duration(margin)*time.Second/fastestGrowth)
		}
	}
}

// examine replaces the last sample, and begins to end the statements that must not continue.
func (g *Guard) examine(ctx context.Context, pid int, last *sample) error {
	if last.pid != pid {
		*last = sample{}
	}
	pending := g.pendingRelief() // first, because the sample may miss a release that completes meanwhile
	now, err := g.sample(ctx, pid, last)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noteGrowth(last, now)
	*last = *now
	if (g.limits.threat(now, pending) != 0 || g.limits.victim(now, pending) != nil) && g.reclaim() {
		pending.settling = true
	}
	for s := g.limits.victim(now, pending); s != nil; s = g.limits.victim(now, pending) {
		pending.ending[s.id] = true
		g.ending[s.id] = true
		g.report(s, now.free)
		go func() {
			if err := g.end(ctx, pid, s, g.cause(s, now)); err != nil && ctx.Err() == nil {
				g.o.Logger.Warn("statement not ended", telemetry.KeyConn, s.id, telemetry.KeyError, err)
			}
			g.mu.Lock()
			defer g.mu.Unlock()
			delete(g.ending, s.id)
			g.endedAt = time.Now()
			if g.threat == s.id {
				g.warn(0)
			}
		}()
	}
	g.warn(g.limits.threat(now, relief{ending: g.ending}))
	return nil
}

func (g *Guard) reclaim() bool {
	if g.o.Reclaim == nil || !g.o.Reclaim() {
		return false
	}
	g.reclaimedAt = time.Now()
	return true
}

// warn passes on a change of the threat. The caller holds mu.
func (g *Guard) warn(threat uint32) {
	if g.o.Warn != nil && threat != g.threat {
		g.threat = threat
		g.o.Warn(threat)
	}
}

func (g *Guard) pendingRelief() relief {
	g.mu.Lock()
	defer g.mu.Unlock()
	ended := g.sufficedAt.Before(g.endedAt) && time.Since(g.endedAt) < settleTime
	return relief{ending: maps.Clone(g.ending), settling: ended || time.Since(g.reclaimedAt) < settleTime}
}

// cause returns the part of a client's error that explains why its statement is ended.
func (g *Guard) cause(s *session, now *sample) string {
	needs := "it uses about " + display.Size(s.taken())
	advice := "see 'phxsql why'"
	if s.binlog > 0 {
		needs = fmt.Sprintf("it has %s of binary log events so far, and its commit needs %s more", display.Size(s.binlog), display.Size(s.commit))
		advice = "change the rows in smaller batches, or add space; " + advice
	}
	return fmt.Sprintf("because the server is running out of %s: %s; %s are free, and %s are reserved (hint: %s)",
		g.name, needs, display.Size(max(now.free, 0)), display.Size(g.limits.reserve+now.promised()-s.commit), advice)
}

// noteGrowth updates the culprit. A connection's later statements do not inherit the blame. The caller holds mu.
func (g *Guard) noteGrowth(before, now *sample) {
	if now.growing(g.limits) {
		g.grownAt, g.culprit = now.at, now.culprit()
	} else if s := now.sessions[g.culprit]; s == nil || !s.continues(before.sessions[g.culprit]) {
		g.culprit = 0
	}
}

// sample measures the usage of all sessions that are active or have just been.
func (g *Guard) sample(ctx context.Context, pid int, before *sample) (*sample, error) {
	sessions, err := listSessions(ctx, g.o.Server, "(command <> 'Sleep' OR time <= 2)")
	if err != nil {
		return nil, err
	}
	free, level, known := g.resource.free(ctx, pid)
	if !known {
		return nil, fmt.Errorf("measure the free %s", g.name)
	}
	now := &sample{at: time.Now(), pid: pid, free: free, level: level, sessions: sessions}
	if err := g.resource.measure(ctx, before, now); err != nil {
		return nil, err
	}
	now.compare(before)
	return now, nil
}

// end interrupts a session's statement, and waits until it has ended. If the connection then still holds
// much of the resource, end closes it. A large transaction cannot commit from the start, because an interruption
// can fall between two of its statements.
func (g *Guard) end(ctx context.Context, pid int, victim *session, cause string) error {
	if victim.cache+victim.commit > 0 && !g.o.Clients.RefuseCommit(victim.id, g.code, "the transaction is refused, "+cause) {
		return g.o.Server.End(ctx, uint64(victim.id))
	}
	if victim.running && !g.o.Clients.InterruptStatement(victim.id, g.code, "the statement was ended, "+cause) {
		if err := g.o.Server.Interrupt(ctx, victim.id); err != nil {
			return err
		}
	}
	after, err := g.awaitEnd(ctx, pid, victim)
	if err != nil || after == nil {
		return err
	}
	err = g.resource.measure(ctx, &sample{}, &sample{pid: pid, sessions: map[uint32]*session{after.id: after}})
	if err != nil || after.usage() < max(g.limits.least, victim.usage()/4) || after.committing() {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if !g.o.Clients.ReleaseConnection(limited, victim.id, g.code, "the session was ended, "+cause) {
		err = g.o.Server.End(ctx, uint64(victim.id))
	}
	return err
}

// awaitEnd returns the session once its statement has ended, which can include a long rollback. It returns nil
// if the session has ended too.
func (g *Guard) awaitEnd(ctx context.Context, pid int, victim *session) (*session, error) {
	backoff := retry.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	for g.o.PID() == pid {
		sessions, err := listSessions(ctx, g.o.Server, fmt.Sprint("id = ", victim.id))
		s := sessions[victim.id]
		if err != nil || s == nil || !s.continues(victim) {
			return s, err
		}
		if err := retry.Sleep(ctx, backoff.Next()); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// report records that a session's statement is ended. The caller holds mu.
func (g *Guard) report(s *session, free int64) {
	statement := "(unknown text)"
	_ = panics.Confine(g.o.Logger, func() error { // the statement is ended in any case
		statement = s.statement(logtext.Aborted, maxReported)
		return nil
	})
	reason := fmt.Sprintf("connection %d of user %q needed about %s of %s, and %s were left: %s",
		s.id, s.user, display.Size(s.taken()), g.name, display.Size(max(free, 0)), statement)
	g.o.Logger.Warn("runaway statement ended", telemetry.KeyConn, s.id, telemetry.KeyUser, s.user, telemetry.KeyReason, reason)
	for key, at := range g.reported {
		if time.Since(at) > repeatAfter {
			delete(g.reported, key)
		}
	}
	if key := s.user + " " + statement; g.reported[key].IsZero() {
		g.reported[key] = time.Now()
		g.o.Record(events.Event{Kind: events.StatementEnded, Reason: reason})
	}
}
