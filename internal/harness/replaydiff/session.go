package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
)

// session is a client connection. Its responses decide which of its steps it omits; see record.
type session struct {
	name     string // of the run
	pool     *sql.DB
	conn     *sql.Conn
	socket   net.Conn
	prepared map[int]*sql.Stmt // by step

	running     *event
	deferred    *event   // see variant.deferred
	transaction []*event // the finished statements of the open transaction
	aborted     []int    // the transactions that the client has given up
	unopened    []int    // the nested blocks whose SAVEPOINT has failed
	failed      []int    // the nested blocks in which another statement has failed
	deadlocked  bool     // see position.deadlocked
	reported    int64
	closed      bool
	// warnings replaces the result of SHOW WARNINGS on the stock server; see imitation.saveWarnings.
	warnings *response
}

func logIn(ctx context.Context, connect Connector, c Client, name string) (*session, error) {
	pool, err := connect(c, name)
	if err != nil {
		return nil, err
	}
	var socket net.Conn
	conn, err := pool.Conn(context.WithValue(ctx, socketKey{}, &socket))
	if err != nil {
		pool.Close()
		return nil, fmt.Errorf("log in: %w", err)
	}
	return &session{name: name, pool: pool, conn: conn, socket: socket, prepared: map[int]*sql.Stmt{}}, nil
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
	switch {
	case st.protocol == pingOnly:
		return errorResponse(s.conn.PingContext(ctx))
	case st.protocol == setOption:
		return sendOption(ctx, s.socket, st.sql)
	case st.protocol == prepareOnly:
		statement, err := s.conn.PrepareContext(ctx, named(st.sql, s.name))
		if err != nil {
			return failure(err)
		}
		return errorResponse(statement.Close())
	case st.sql == showWarnings:
		return warningsResponse(s.conn.QueryContext(ctx, showWarnings))
	}
	return s.execute(ctx, st, e)
}

func (s *session) execute(ctx context.Context, st step, e *event) response {
	query := strings.HasPrefix(st.sql, "SELECT") || st.effect == inspection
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
	s.deadlocked = (e.deadlocked() && st.transaction != 0) || (s.deadlocked && e.code != 0)
	if e.id != 0 {
		s.reported = e.id
	}
	if e.code != 0 {
		s.react(st, e.response)
	}
	if st.transaction == 0 || st.ends || e.code == codeDeadlock || slices.Contains(s.aborted, st.transaction) {
		s.transaction = nil
		s.reported = 0
	} else {
		s.transaction = append(s.transaction, e)
	}
}

// react handles an error. Outside a nested block, a client goes on after any error but 1213.
func (s *session) react(st step, r response) {
	switch {
	case st.ignoresError:
	case st.role == opensBlock:
		s.unopened = append(s.unopened, st.block)
	case st.role == inBlock && st.block != 0:
		s.failed = append(s.failed, st.block)
	case st.block != 0, r.code == codeDeadlock:
		s.aborted = append(s.aborted, st.transaction)
	}
}

// omits reports whether the client does not send a step, given the responses to its earlier steps.
func (s *session) omits(st step) bool {
	switch {
	case s.closed, st.transaction != 0 && slices.Contains(s.aborted, st.transaction):
		return true
	case st.afterFailureOf != 0 && !slices.Contains(s.aborted, st.afterFailureOf):
		return true
	case slices.Contains(s.unopened, st.block):
		return true
	case st.role == catchesError:
		return !slices.Contains(s.failed, st.block)
	}
	return st.role == inBlock && slices.Contains(s.failed, st.block)
}

func (s *session) close() {
	s.conn.Close()
	s.pool.Close()
}
