package runaway

import (
	"cmp"
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// maxReported is the length in bytes at which a reported statement is truncated.
const maxReported = 700

// The states of an ALTER TABLE with the algorithms INPLACE and COPY.
const (
	stateAltering = "altering table"
	stateCopying  = "copy to tmp table"
)

// session is a client's connection to mysqld. Its amounts are in bytes.
type session struct {
	id                uint32
	user, state, text string
	running           bool
	// thread is the kernel's thread ID, and event identifies the running statement within the session. Both are
	// zero if the Performance Schema does not show the session.
	thread int
	event  uint64
	step   uint64 // like event, for the innermost statement of a stored program

	counter  int64 // the thread's bytes written or page faults, from which estimate is derived
	estimate int64 // the memory or the temporary files that the running statement holds
	stored   int64 // what the running statement has added to tables and logs, or to the buffer pool
	diskUsage
	memoryUsage

	growth  int64     // since the previous sample
	ahead   int64     // the expected growth within reactionTime
	grownAt time.Time // when the statement or its transaction last grew
}

// held returns what the end of the session would release.
func (s *session) held() int64 { return s.estimate + s.tablespaces + s.cache }

func (s *session) usage() int64 { return s.held() + s.commit }

// taken is like usage, but considers what the end of the session would not release.
func (s *session) taken() int64 { return max(s.usage(), s.stored) }

// continues reports whether the session still runs the statement that it ran in an earlier sample.
func (s *session) continues(old *session) bool {
	return old != nil && s.running && old.running && s.event == old.event && (s.event != 0 || s.text == old.text)
}

func (s *session) committing() bool {
	return strings.Contains(s.state, "semi-sync") || strings.Contains(s.state, "handler commit")
}

// statement returns the session's statement in a form that the role viewer may see.
func (s *session) statement(v logtext.Validity, limit int) string {
	return cmp.Or(logtext.Line(s.text, logtext.UnknownMode, v, limit), "its statement had already finished")
}

// listSessions returns the client sessions that meet a condition on the process list.
func listSessions(ctx context.Context, server *sqladmin.Sessions, condition string) (map[uint32]*session, error) {
	sessions := map[uint32]*session{}
	err := server.QueryRows(ctx, "list sessions", `SELECT id, COALESCE(user, ''), command <> 'Sleep', COALESCE(state, ''), COALESCE(LEFT(info, 4000), '')
		FROM information_schema.processlist WHERE `+sqladmin.IsClientSession+" AND "+condition, nil, func(row *sql.Rows) error {
		s := &session{}
		err := row.Scan(&s.id, &s.user, &s.running, &s.state, &s.text)
		sessions[s.id] = s
		return err
	})
	if err != nil || len(sessions) == 0 {
		return sessions, err
	}
	err = server.QueryRows(ctx, "list threads", `SELECT t.processlist_id, COALESCE(t.thread_os_id, 0), e.event_id, COALESCE(e.sql_text, ''),
		e.nesting_event_level > 0
		FROM performance_schema.threads t STRAIGHT_JOIN performance_schema.events_statements_current e ON e.thread_id = t.thread_id
		WHERE t.processlist_id IS NOT NULL AND (t.processlist_command <> 'Sleep' OR t.processlist_time <= 2)`,
		nil, func(row *sql.Rows) error {
			var t session
			var nested bool
			err := row.Scan(&t.id, &t.thread, &t.event, &t.text, &nested)
			switch s := sessions[t.id]; {
			case s == nil:
			case nested:
				s.step = max(s.step, t.event)
			default:
				s.thread, s.event = t.thread, t.event
				s.text = cmp.Or(s.text, t.text)
			}
			return err
		})
	return sessions, err
}
