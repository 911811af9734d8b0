package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
)

// session is a client connection. After error 1213 it omits the rest of its transaction, as an application does.
type session struct {
	name     string // of the run
	pool     *sql.DB
	conn     *sql.Conn
	prepared map[int]*sql.Stmt // by step

	running     *event
	transaction []*event // the finished statements of the open transaction
	aborted     []int    // the transactions that got error 1213
	deadlocked  bool     // the last response was a deadlock
	reported    int64
	closed      bool
}

func named(text, name string) string { return strings.ReplaceAll(text, "$", name) }

func (s *session) exec(ctx context.Context, statements ...string) error {
	for _, text := range statements {
		if _, err := s.conn.ExecContext(ctx, named(text, s.name)); err != nil {
			return fmt.Errorf("execute %s: %w", text, err)
		}
	}
	return nil
}

// prepare prepares a step if its protocol does that at the login.
func (s *session) prepare(ctx context.Context, index int, st step) (err error) {
	switch st.protocol {
	case preparedAtLogin:
		s.prepared[index], err = s.conn.PrepareContext(ctx, named(st.sql, s.name))
	case preparedWithSQL:
		err = s.exec(ctx, fmt.Sprintf("PREPARE s%d FROM %q", index, st.text(nil)))
	}
	return err
}

// send executes the step of an event.
func (s *session) send(ctx context.Context, st step, e *event) response {
	query := strings.HasPrefix(st.sql, "SELECT")
	if st.protocol == plainText || st.protocol == preparedWithSQL {
		text := named(st.text(e.reported), s.name)
		if st.protocol == preparedWithSQL {
			text = fmt.Sprint("EXECUTE s", e.step)
		}
		if query {
			return rowsResponse(s.conn.QueryContext(ctx, text))
		}
		return okResponse(s.conn.ExecContext(ctx, text))
	}
	statement := s.prepared[e.step]
	if statement == nil {
		var err error
		if statement, err = s.conn.PrepareContext(ctx, named(st.sql, s.name)); err != nil {
			refusal := failure(err)
			refusal.unprepared = true
			return refusal
		}
		defer statement.Close()
	}
	if query {
		return rowsResponse(statement.QueryContext(ctx, st.arguments(e.reported)...))
	}
	return okResponse(statement.ExecContext(ctx, st.arguments(e.reported)...))
}

// record updates the session's state after a response.
func (s *session) record(st step, e *event) {
	s.closed = e.closed()
	s.deadlocked = e.deadlocked() && st.transaction != 0
	if e.id != 0 {
		s.reported = e.id
	}
	if e.code == codeDeadlock {
		s.aborted = append(s.aborted, st.transaction)
	}
	if st.transaction == 0 || st.ends || e.code == codeDeadlock {
		s.transaction = nil
		s.reported = 0
	} else {
		s.transaction = append(s.transaction, e)
	}
}

func (s *session) omits(st step) bool {
	return s.closed || (st.transaction != 0 && slices.Contains(s.aborted, st.transaction))
}

func (s *session) close() {
	s.conn.Close()
	s.pool.Close()
}
