package consistency

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// During a consistency check, the master sends a checkpoint of its progress to all members, and
// each member stores the checkpoint on disk. After a change of master, the check resumes from the
// newest checkpoint. Losing a checkpoint is harmless: some rows are just compared again.

const (
	checkpointEvery = 5 * time.Second
	// checkpointAge is the maximum age of a checkpoint. An older checkpoint is ignored.
	checkpointAge = 24 * time.Hour
	// checkpointSkipped limits how many reasons for skipped tables a checkpoint stores.
	checkpointSkipped = 20
	// resumeAfter is how long a new master waits before it resumes an interrupted check. resumeRetry
	// is how long the master waits after a failed attempt.
	resumeAfter, resumeRetry = 5 * time.Second, time.Minute
)

var (
	callStore      = peers.Declare[checkpoint, peers.Nothing]("audit_store_checkpoint")
	callCheckpoint = peers.Declare[peers.Nothing, checkpoint]("audit_checkpoint")
)

// checkpoint is the state of a check between two steps.
type checkpoint struct {
	At     time.Time            `json:"at"`
	From   *Cursor              `json:"from,omitempty"` // where to resume; nil if the check has finished
	Result api.AuditResult      `json:"result"`
	Rounds int                  `json:"rounds"`
	Nodes  map[paxos.NodeID]int `json:"nodes"`
}

// checkpointFile holds a member's latest checkpoint. It is safe for concurrent use.
type checkpointFile struct {
	mu   sync.Mutex
	path string
	keys *keystore.Store
}

func (f *checkpointFile) store(_ context.Context, _ paxos.NodeID, c checkpoint) (peers.Nothing, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return peers.Nothing{}, f.keys.Save(f.path, c)
}

func (f *checkpointFile) load(context.Context, paxos.NodeID, peers.Nothing) (c checkpoint, err error) {
	c, _, err = keystore.Load[checkpoint](f.keys, f.path)
	return c, err
}

// exchange calls a checkpoint RPC on all reachable members that store data, and returns their
// answers.
func exchange[Req, Res any](ctx context.Context, a *Checker, method peers.Method[Req, Res], req Req) []Res {
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	answers, failures := peers.Split(method.CallEach(ctx, a.o.Peers, append(a.reachable(), a.o.Self), req))
	for _, failure := range failures {
		a.o.Logger.Debug("audit checkpoint not exchanged", telemetry.KeyError, failure)
	}
	return answers
}

// newestCheckpoint returns the newest checkpoint that a reachable member has stored.
func (a *Checker) newestCheckpoint(ctx context.Context) (newest checkpoint) {
	for _, c := range exchange(ctx, a, callCheckpoint, peers.Nothing{}) {
		if c.At.After(newest.At) {
			newest = c
		}
	}
	return newest
}

// interrupted returns the checkpoint of the latest consistency check, or nil if that check cannot
// be resumed.
func (a *Checker) interrupted(ctx context.Context) *checkpoint {
	if c := a.newestCheckpoint(ctx); c.From != nil && time.Since(c.At) < checkpointAge {
		return &c
	}
	return nil
}

// checkpoint returns the table and key at which an interrupted check can resume, and whether it is
// safe to store this checkpoint.
//
// Storing is unsafe if the check has found a member that needs a rebuild or a further repair, and
// has not reported that member yet. A resumed check would start after the differing rows, and would
// never report the member.
func (p *checkRun) checkpoint() (checkpoint, bool) {
	c := checkpoint{At: time.Now(), Rounds: p.rounds, Nodes: p.nodes, Result: api.AuditResult{
		Rows: p.res.Rows, Incomplete: p.res.Incomplete, Skipped: p.res.Skipped[:min(len(p.res.Skipped), checkpointSkipped)],
		Took: api.Seconds(time.Since(p.began)),
	}}
	if p.next < len(p.tables) {
		c.From = &Cursor{Table: p.tables[p.next], Key: p.from.Key, After: p.from.After}
	}
	unreported := func(v *Verdict) bool { return v.Failed != "" || len(v.deferred) > 0 }
	return c, !slices.ContainsFunc(slices.Collect(maps.Values(p.found)), unreported)
}

// resume makes the check continue at the table and key in a checkpoint. Accounts and object
// definitions are compared again regardless of the checkpoint.
func (p *checkRun) resume(c *checkpoint) {
	ruleChunks := p.ruleChunks
	p.seek(*c.From)
	p.ruleChunks = ruleChunks
	p.rounds = c.Rounds
	p.began = p.began.Add(-time.Duration(c.Result.Took))
	p.res.Rows = c.Result.Rows
	p.res.Incomplete = c.Result.Incomplete || len(c.Result.Skipped) > 0
	p.res.Skipped = c.Result.Skipped
	maps.Copy(p.nodes, c.Nodes)
}

// progress returns the progress of the check. The argument total is the estimated number of rows in
// all tables.
func (p *checkRun) progress(total int64) *api.AuditProgress {
	s := &api.AuditProgress{Rows: p.res.Rows, RowsTotal: max(uint64(total), p.res.Rows), Tables: p.next, TablesTotal: len(p.tables)}
	if p.next < len(p.tables) {
		s.Table = p.tables[p.next].String()
	}
	s.Remaining = TimeLeft(*s, time.Since(p.began))
	return s
}

// tableRows is the overhead of comparing one table. It counts as much as reading this many rows.
const tableRows = 1000

// TimeLeft estimates the remaining time of a comparison from its progress so far. It returns 0 if
// it cannot estimate the time: at the start, or once more rows have been compared than were
// expected.
func TimeLeft(p api.AuditProgress, elapsed time.Duration) api.Seconds {
	done := float64(p.Rows) + tableRows*float64(p.Tables)
	if done == 0 || (p.Rows > 0 && p.Rows >= p.RowsTotal) {
		return 0
	}
	left := float64(p.RowsTotal-p.Rows) + tableRows*float64(p.TablesTotal-p.Tables)
	return api.Seconds(float64(elapsed) / done * left)
}

// Progress describes the check that this node is running; nil if there is none.
func (a *Checker) Progress() *api.AuditProgress { return a.progress.Load() }
