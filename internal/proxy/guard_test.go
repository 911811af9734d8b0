package proxy

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// countingGuard admits every command, and counts those whose callback has not been called yet.
type countingGuard struct{ running atomic.Int64 }

func (*countingGuard) Checks(*sqltext.Script, *GuardedSession) bool { return true }

func (g *countingGuard) Admit(_ context.Context, c *GuardedCommand) (done func(), err error) {
	if c.Query == nil {
		return nil, nil
	}
	g.running.Add(1)
	return func() { g.running.Add(-1) }, nil
}

func (g *countingGuard) checkIdle(t *testing.T) {
	t.Helper()
	if n := g.running.Load(); n != 0 {
		t.Errorf("the Guard counts %d running commands, want none", n)
	}
}
