package runaway

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Crowd names the statement that occupies a server's connections. It ends nothing. The zero value is ready, and is
// safe for concurrent use.
type Crowd struct{ description atomic.Value }

// Description returns a clause about the statement, without its values, or "".
func (c *Crowd) Description() string {
	text, _ := c.description.Load().(string)
	return text
}

// Run examines the sessions each second while full reports true, until ctx is canceled.
func (c *Crowd) Run(ctx context.Context, log *slog.Logger, server *sqladmin.Sessions, full func() bool) {
	for range retry.Every(ctx, time.Second) {
		var sessions map[uint32]*session
		if full() {
			sessions, _ = listSessions(ctx, server, "TRUE") // after an error, fewer sessions are counted
		}
		_ = panics.Confine(log, func() error { // after a panic, the last description stays
			c.description.Store(describeCrowd(sessions))
			return nil
		})
	}
}

// describeCrowd describes the statement that most sessions of one user run, if those are a third of all.
func describeCrowd(sessions map[uint32]*session) string {
	const minSessions, maxLength = 5, 200
	counts := map[string]int{}
	most := ""
	for _, s := range sessions {
		if !s.running || s.text == "" {
			continue
		}
		key := fmt.Sprintf("sessions of user %q are running: %s", s.user, s.statement(logtext.Unproven, maxLength))
		counts[key]++
		if counts[key] > counts[most] {
			most = key
		}
	}
	if counts[most] < max(minSessions, len(sessions)/3) {
		return ""
	}
	return fmt.Sprint(counts[most], " ", most)
}
