package activity

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/paxos"
)

// A list of sessions is cached for one second, plus 2 ms per session, because listing more sessions
// costs the server more work.
const minReuse, reusePerSession = time.Second, 2 * time.Millisecond

// sessionCache lists the sessions of this node's server. It caches the list, so that the load on
// the server does not grow with the number of callers.
type sessionCache struct {
	self   paxos.NodeID
	server *diagnostics.Queries
	local  func(context.Context) sessions.Local

	mu    sync.Mutex
	all   api.ActiveSessions
	until time.Time
	seen  map[string]fingerprint.Pattern // the statements that lists have shown running, by digest
}

func (c *sessionCache) list(ctx context.Context, _ paxos.NodeID, q api.SessionQuery) (api.ActiveSessions, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server != nil && time.Now().After(c.until) {
		all, err := c.read(ctx)
		if err != nil {
			return all, err
		}
		c.all, c.until = all, time.Now().Add(minReuse+time.Duration(all.Total)*reusePerSession)
	}
	res, filter := c.all, strings.ToLower(q.Filter)
	res.Sessions = nil
	for _, s := range c.all.Sessions {
		if len(res.Sessions) < q.Limit && strings.Contains(strings.ToLower(s.User+"\n"+s.Schema+"\n"+s.Client), filter) {
			res.Sessions = append(res.Sessions, s)
		}
	}
	return res, nil
}

func (c *sessionCache) read(ctx context.Context) (res api.ActiveSessions, err error) {
	local := c.local(ctx)
	processes, err := c.server.Processes(ctx)
	if err != nil {
		return res, err
	}
	locks, err := c.server.Contention(ctx, processes)
	if err != nil {
		return res, err
	}
	if locks.Unattributed {
		res.Incomplete = []string{fmt.Sprintf(
			"member %d: more than %d transactions wait for row locks, so their blockers are not looked up; "+
				"the oldest other transactions are listed first", c.self, diagnostics.MaxRowWaits)}
	}
	if locks.Approximate {
		res.Incomplete = []string{fmt.Sprintf(
			"member %d: MySQL cannot list transactions while one runs a statement with a 4-byte character, "+
				"so idle transactions and some row lock waits are missing", c.self)}
	}
	behind := locks.Behind()
	connection := func(id uint32) sessions.Connection {
		return cmp.Or(local.Clients[id], sessions.Connection{Server: c.self, ID: id})
	}
	res.Sessions = make([]api.ActiveSession, 0, len(local.Clients))
	ids := map[string]uint32{} // the connection ID on this server, by the name of the session
	for id, p := range processes {
		_, isClient := local.Clients[id]
		conn, w := connection(id), locks.Waits[id]
		if !conn.Listed(p) {
			continue
		}
		s := api.ActiveSession{Session: conn.Describe(p), Internal: !isClient, Lock: w.Lock, Object: w.Object, BlockedBy: w.Blockers}
		s.Blocks = len(behind[id])
		ids[s.Name()] = id
		for _, blocker := range w.Blockers {
			s.Blockers = append(s.Blockers, connection(blocker).Describe(sqladmin.Process{}).Name())
		}
		if age, ok := locks.Transactions[id]; ok {
			s.Transaction, s.Suspect = &age, locks.Unattributed && s.Lock == ""
		}
		if s.Internal {
			s.Statement, s.Summary = "", "" // the node's own statements can hold passwords
		}
		if isClient || s.Blocks > 0 || s.Lock != "" {
			res.Sessions = append(res.Sessions, s)
		}
	}
	for _, s := range local.Detached {
		res.Sessions = append(res.Sessions, api.ActiveSession{Session: s})
	}
	count(&res)
	slices.SortFunc(res.Sessions, byImportance)
	return res, c.addStatements(ctx, res.Sessions[:min(len(res.Sessions), api.MaxActiveSessions)], ids)
}

func count(res *api.ActiveSessions) {
	for _, s := range res.Sessions {
		if s.Internal {
			continue
		}
		if s.RunsOn == 0 { // otherwise the master counts the session
			res.Total++
		}
		if s.Lock != "" {
			res.Waiting++
		} else if running(s) {
			res.Running++
		}
	}
}

// addStatements adds the current statement to the sessions that are not idle. The map has their connection
// IDs on this server.
func (c *sessionCache) addStatements(ctx context.Context, list []api.ActiveSession, connections map[string]uint32) error {
	var ids []uint32
	for _, s := range list {
		if class(s) != classIdle && !s.Internal {
			ids = append(ids, connections[s.Name()])
		}
	}
	current, err := c.server.CurrentStatements(ctx, ids)
	for i := range list {
		s, now := &list[i], current[connections[list[i].Name()]]
		s.Normalized = strings.ToValidUTF8(display.Prefix(now.Normalized, maxText), "")
		s.NormalizedSummary = logtext.Summary(now.Normalized)
		if len(now.Text) > len(s.Statement) {
			s.Statement, s.Summary = rowdata.Value(now.Text), rowdata.Value(logtext.Summary(now.Text))
		}
		if now.Estimated > 0 {
			s.Progress = new(min(1, float64(now.Completed)/float64(now.Estimated)))
		}
	}
	if err != nil {
		return err
	}
	return c.addDigests(ctx, list, connections, current)
}

// mergeSessions leaves one entry for each session whose query runs on a follower. It has the follower's
// statement, and the master's transaction and locks.
func mergeSessions(all []api.ActiveSession) []api.ActiveSession {
	slices.SortFunc(all, func(a, b api.ActiveSession) int { return sessions.Compare(a.Session, b.Session) })
	merged := all[:0]
	for _, s := range all {
		if len(merged) == 0 || !sessions.Same(merged[len(merged)-1].Session, s.Session) {
			merged = append(merged, s)
			continue
		}
		first := &merged[len(merged)-1]
		first.Transaction = s.Transaction
		first.Blocks += s.Blocks
		first.Suspect = first.Suspect || s.Suspect
	}
	return merged
}

// running reports whether a session is executing a statement. Binary log readers do not count,
// because their command never finishes.
func running(s api.ActiveSession) bool {
	return s.Command != "Sleep" && !strings.HasPrefix(s.Command, "Binlog Dump")
}

// The classes by which sessions are sorted, the most important class first.
const (
	classHolder = iota
	classQueuedBlocker
	classAltering
	classWaiting
	classRunning
	classTransaction
	classIdle
)

func class(s api.ActiveSession) int {
	switch {
	case s.Blocks > 0 && s.Lock == "", s.Suspect:
		return classHolder
	case s.Blocks > 0:
		return classQueuedBlocker
	case s.Lock != "":
		return classWaiting
	case s.Progress != nil:
		return classAltering
	case running(s):
		return classRunning
	case s.Transaction != nil:
		return classTransaction
	}
	return classIdle
}

func byImportance(a, b api.ActiveSession) int {
	age := func(s api.ActiveSession) int64 {
		if s.Transaction != nil && class(s) != classRunning {
			return max(*s.Transaction, s.Seconds)
		}
		return s.Seconds
	}
	return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(b.Blocks, a.Blocks),
		cmp.Compare(age(b), age(a)), cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID))
}
