package proxy

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// LatencyBounds holds the inclusive upper bounds of the buckets of StatementStats.Latency, in seconds.
var LatencyBounds = [...]float64{
	0.0001, 0.00015, 0.0002, 0.0003, 0.0005, 0.0007, 0.001, 0.0015, 0.002, 0.003, 0.005, 0.007, 0.01, 0.015, 0.02, 0.03, 0.05, 0.07,
	0.1, 0.15, 0.2, 0.3, 0.5, 0.7, 1, 1.5, 2, 3, 5, 7, 10, 15, 20, 30, 50, 70, 100,
}

const (
	// maxErrorCodes limits the codes that are counted separately, because SIGNAL can raise any code.
	maxErrorCodes = 200
)

// StatementStats counts the finished statements of the sessions whose state this node tracks. Each statement
// therefore counts on one node, with the duration and the outcome that its client has seen.
type StatementStats struct {
	// Latency counts the statements by duration. The last bucket has no upper bound.
	Latency [len(LatencyBounds) + 1]uint64
	Seconds float64
	// Errors counts the failed statements by error code. Code 0 stands for those beyond maxErrorCodes.
	Errors map[uint16]uint64
}

type statementCounters struct {
	latency      [len(LatencyBounds) + 1]atomic.Uint64
	microseconds atomic.Int64

	mu     sync.Mutex
	errors map[uint16]uint64
}

// count adds a command that executes a statement, or that has failed to prepare one.
func (c *statementCounters) count(e *CommandEvent, answered bool) {
	code := e.Response.Code
	if code == 0 && !answered {
		code = wire.CodeServerLost
	}
	if e.Code != wire.ComQuery && e.Code != wire.ComStmtExecute && (e.Code != wire.ComStmtPrepare || code == 0) {
		return
	}
	bucket, _ := slices.BinarySearch(LatencyBounds[:], e.Took.Seconds())
	c.latency[bucket].Add(1)
	c.microseconds.Add(e.Took.Microseconds())
	if code == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.errors == nil {
		c.errors = map[uint16]uint64{}
	}
	if c.errors[code] == 0 && len(c.errors) >= maxErrorCodes {
		code = 0
	}
	c.errors[code]++
}

func (c *statementCounters) snapshot() StatementStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := StatementStats{Seconds: float64(c.microseconds.Load()) * time.Microsecond.Seconds(), Errors: maps.Clone(c.errors)}
	for i := range s.Latency {
		s.Latency[i] = c.latency[i].Load()
	}
	return s
}
