package rehearsal

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
)

// Pair is a baseline and a candidate.
type Pair interface {
	// Snapshots opens a session on each server. The data must include everything that was committed before
	// the call.
	Snapshots(ctx context.Context) (*Round, error)
}

// Round holds two sessions that see the same data.
type Round struct {
	Baseline, Candidate Side
	// Close closes both sessions, which are not fit for another round.
	Close func()
}

// Side is one server during a round. Its account needs SELECT, SHOW VIEW and PROCESS. Writes are prepared but
// never executed; without the privileges for a write, the server checks only its syntax.
type Side struct {
	// Conn has logged in with Conn.Handshake, and has run START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY
	// at REPEATABLE READ. The comparison sets its deadlines.
	Conn *client.Conn
	// Monitor opens other sessions of the same account. They watch for lock waits, and interrupt Conn.
	Monitor *sql.DB
}

// Limits bounds the work of a Comparison. A zero field selects the default.
type Limits struct {
	// Duty is the greatest share of the time during which a round runs. The default is 0.25.
	Duty float64
	// Time, Rows and Bytes limit one execution. A larger result is not compared, and is read only up to
	// discardFactor times the limit. The defaults are 5 seconds, 100,000 rows and 64 MiB.
	Time  time.Duration
	Rows  int
	Bytes int
}

const (
	// A round begins no check after roundLength, and has at most roundSamples. The next one follows after at
	// least minRest.
	roundLength  = 2 * time.Second
	roundSamples = 500
	minRest      = 100 * time.Millisecond
	// Beyond maxStatements, or maxKeptBytes of statements and samples, executions are only counted.
	maxStatements = 20_000
	maxKeptBytes  = 64 << 20
)

// Comparison checks samples on a Pair, and remembers the outcomes. Its methods are safe for concurrent use, but
// only one Run may be active.
type Comparison struct {
	limits    Limits
	restUntil time.Time    // used only by Run
	catalog   namedSources // used only by Run

	mu         sync.Mutex
	statements map[statementKey]*rehearsed
	unknown    map[string]uint64 // executions that belong to no entry of statements, by reason
	keptBytes  int
	versions   both[string]
	variables  []api.RehearsalVariable // nil until they have been read; only Run writes it
}

type statementKey struct{ digest, schema string }

// both holds a value for each server.
type both[T any] struct{ baseline, candidate T }

// NewComparison returns a Comparison without samples.
func NewComparison(l Limits) *Comparison {
	l.Duty = cmp.Or(l.Duty, 0.25)
	l.Time = cmp.Or(l.Time, 5*time.Second)
	l.Rows = cmp.Or(l.Rows, 100_000)
	l.Bytes = cmp.Or(l.Bytes, 64<<20)
	return &Comparison{limits: l, statements: map[statementKey]*rehearsed{}, unknown: map[string]uint64{}}
}

// Add counts executions, and queues their samples as far as the limits allow.
func (c *Comparison) Add(list []proxy.Sampled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, in := range list {
		s := c.statementOf(in)
		if s == nil {
			c.unknown[whyLimit] += countSkipped(c.unknown, in)
			continue
		}
		executions := countSkipped(s.skipped, in)
		s.executions += executions
		if executions > uint64(len(in.Samples))+in.Repeats {
			s.addGap(gapOfOtherValues)
		}
		for _, sample := range in.Samples {
			// Half of the memory is reserved for the first sample of each statement.
			room := c.keptBytes < maxKeptBytes/2 || (s.accepted == 0 && c.keptBytes < maxKeptBytes)
			switch {
			case room && s.accept(sample, now):
				c.keptBytes += sampleSize(sample)
			case !slices.Contains(s.values, valuesOf(sample)):
				s.addGap(gapOfOtherValues)
			}
		}
	}
}

// countSkipped adds the skipped executions to counts, and returns the number of the others.
func countSkipped(counts map[string]uint64, in proxy.Sampled) uint64 {
	rest := in.Count
	for reason, n := range in.Skipped {
		counts[reason] += n
		rest -= min(n, rest)
	}
	return rest
}

// statementOf returns nil if the statement is not known, or if there is no room for it.
func (c *Comparison) statementOf(in proxy.Sampled) *rehearsed {
	key := statementKey{in.Digest, in.Schema}
	s := c.statements[key]
	if s == nil && in.Digest != "" && len(c.statements) < maxStatements && c.keptBytes < maxKeptBytes {
		s = newRehearsed(key, in.Statement)
		c.statements[key] = s
		c.keptBytes += len(s.text)
	}
	return s
}

func sampleSize(s proxy.Sample) int {
	const overhead = 64
	n := overhead + len(s.Text)
	for _, setting := range s.Settings {
		n += len(setting)
	}
	for _, p := range s.Params {
		n += overhead + len(p.Value)
	}
	return n
}

// Pending reports whether Run has work. Without further calls of Add, it becomes false after a limited number of
// rounds.
func (c *Comparison) Pending() bool { return c.queued() > 0 }

// queued returns the number of samples whose check has not ended.
func (c *Comparison) queued() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.statements {
		n += len(s.queue)
	}
	return n
}

// Run waits as long as Limits.Duty requires, and then runs one round of a few seconds. It takes new statements
// first. An error ends only that round.
func (c *Comparison) Run(ctx context.Context, pair Pair) error {
	if err := retry.Sleep(ctx, time.Until(c.restUntil)); err != nil {
		return err
	}
	// The samples are chosen before the snapshots, which therefore have the tables that the samples use.
	batch := c.nextBatch()
	if len(batch) == 0 {
		return nil
	}
	round, err := pair.Snapshots(ctx)
	if err != nil {
		return err
	}
	defer round.Close()
	start := time.Now()
	r := newRoundRun(ctx, round, c.limits, &c.catalog)
	checks, err := r.run(batch)
	variables := c.variables
	if variables == nil && err == nil {
		variables, err = r.differentVariables()
	}
	busy := time.Since(start)
	c.restUntil = time.Now().Add(max(minRest, time.Duration(float64(busy)*(1/c.limits.Duty-1))))

	c.mu.Lock()
	defer c.mu.Unlock()
	c.variables = variables
	if len(checks) > 0 {
		c.versions = both[string]{r.baseline.version, r.candidate.version}
	}
	for _, check := range checks {
		c.keptBytes += check.of.record(check, r.changes)
	}
	return err
}

// nextBatch returns the oldest sample of each statement, and then the next ones. Statements without an outcome
// come first, and among equals, those that have had the fewest checks.
func (c *Comparison) nextBatch() (batch []*queuedSample) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var waiting []*rehearsed
	for _, s := range c.statements {
		if len(s.queue) > 0 {
			waiting = append(waiting, s)
		}
	}
	slices.SortFunc(waiting, func(a, b *rehearsed) int {
		return cmp.Or(cmp.Compare(a.samples, b.samples), cmp.Compare(a.queue[0].attempts, b.queue[0].attempts), cmp.Compare(b.executions, a.executions))
	})
	for i := range initialSamples {
		for _, s := range waiting {
			// While a difference is being confirmed, other samples would only show it again.
			if i < len(s.queue) && len(batch) < roundSamples && (i == 0 || len(s.queue[0].suspected) == 0) {
				batch = append(batch, s.queue[i])
			}
		}
	}
	return batch
}
