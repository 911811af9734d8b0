package failoverdiff

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	mysql "github.com/go-sql-driver/mysql"
)

// Run executes the clients of a plan and records their outcomes.
type Run struct {
	plan    *Plan
	due     chan struct{}
	setDue  func()
	stopped atomic.Bool

	mu      sync.Mutex
	records map[*Scene][]record
	log     []logged
	tally   *Tally
}

// NewRun prepares a run that counts its outcomes in the given Tally. The caller must create the
// plan's schema.
func NewRun(p *Plan, tally *Tally) *Run {
	r := &Run{plan: p, due: make(chan struct{}), records: map[*Scene][]record{}, tally: tally}
	r.setDue = sync.OnceFunc(func() { close(r.due) })
	return r
}

// Due returns a channel that is closed when the caller should inject the fault. That is when the
// Interrupted phase reaches the plan's Moment, or at the latest when that phase ends.
func (r *Run) Due() <-chan struct{} { return r.due }

// Stop ends each session after its current transaction.
func (r *Run) Stop() { r.stopped.Store(true) }

// Execute runs the sessions of a phase concurrently, and waits for them. The sessions are
// distributed over the given connection pools, which must allow multi-statement queries.
func (r *Run) Execute(ctx context.Context, phase Phase, ports []*sql.DB) {
	var all sync.WaitGroup
	n := int(r.plan.Seed % uint64(len(ports)))
	for i, scene := range r.plan.Scenes {
		ended := make(chan struct{}, writers*transactionsPerClient)
		for j, c := range scene.clients[phase] {
			n++
			s := &session{run: r, scene: scene, name: fmt.Sprintf("%s/%d.%d", scene.Name, phase, j), ended: ended, signals: phase == Interrupted && i == 0}
			port := ports[n%len(ports)]
			all.Go(func() { s.execute(ctx, port, c) })
		}
	}
	all.Wait()
	if phase == Interrupted {
		r.setDue()
	}
}

type session struct {
	run   *Run
	scene *Scene
	name  string
	conn  *sql.Conn
	// ended receives a value each time a writer of the scene finishes or skips a transaction.
	ended chan struct{}
	// The field signals is true if this session triggers the fault when it reaches the plan's
	// Moment.
	signals bool
	lost    bool // the session's state is unknown, so it sends no more statements
}

func (s *session) execute(ctx context.Context, port *sql.DB, c client) {
	var err error
	if s.conn, err = port.Conn(ctx); err != nil {
		s.note("connect", err)
		s.lost = true
	} else {
		defer s.conn.Raw(func(any) error { return driver.ErrBadConn }) //nolint:errcheck // The error discards the connection.
		s.lost = s.send(ctx, step{sql: "USE " + s.run.plan.Schema}) != nil
	}
	for i, text := range c.settings {
		if !s.lost && s.send(ctx, step{sql: text}) != nil && i == 0 {
			s.lost = true // Stop the session, because this scene's writers must all use the same time zone.
		}
	}
	for range c.after {
		<-s.ended
	}
	for i, t := range c.script {
		if !s.lost && !s.run.stopped.Load() {
			s.run.add(s.scene, s.transaction(ctx, t))
		}
		if t.ddl != nil {
			s.reached(AfterDDL)
			continue
		}
		s.ended <- struct{}{}
		if i*writers >= s.run.plan.faultAfter {
			s.reached(DuringLoad)
		}
	}
}

func (s *session) reached(m Moment) {
	if s.signals && s.run.plan.Moment == m {
		s.run.setDue()
	}
}

func (s *session) transaction(ctx context.Context, t transaction) record {
	rec, saved := record{outcome: refused, ddl: t.ddl}, 0
	for i, st := range t.steps {
		last := i == len(t.steps)-1
		if last && t.ddl != nil {
			time.AfterFunc(time.Duration(s.run.plan.faultAfter)*2*time.Millisecond, func() { s.reached(DuringDDL) })
		}
		err := s.send(ctx, st)
		if st.change != nil && (err == nil || last) {
			rec.changes = append(rec.changes, st.change)
		}
		switch {
		case last && st.sql != rollback:
			rec.outcome = classify(err)
		case err == nil && st.sql == savepoint:
			saved = len(rec.changes)
		case err == nil && st.sql == rollbackToSavepoint:
			rec.changes = rec.changes[:saved]
		case err != nil && !violatesConstraint(err):
			if t.explicit && !s.lost && s.send(ctx, step{sql: rollback}) != nil {
				s.lost = true
			}
			return rec
		}
	}
	return rec
}

func (s *session) send(ctx context.Context, st step) error {
	err := exec(ctx, s.conn, st)
	if st.prepared {
		st.sql = "/* prepared */ " + st.sql
	}
	s.note(st.sql, err)
	s.lost = s.lost || classify(err) == unknown || code(err) == errShutdown
	return err
}

func exec(ctx context.Context, conn *sql.Conn, st step) error {
	if !st.prepared {
		_, err := conn.ExecContext(ctx, st.sql)
		return err
	}
	stmt, err := conn.PrepareContext(ctx, st.sql)
	if err != nil {
		return err
	}
	defer stmt.Close()
	_, err = stmt.ExecContext(ctx)
	return err
}

// MySQL's error numbers.
const (
	errShutdown     = 1053
	errDuplicate    = 1062
	errSyntax       = 1064
	errUnknown      = 1105
	errDuringCommit = 1180
	errInterrupted  = 1317
	errNoParent     = 1452
	errCheck        = 3819
)

// code returns the MySQL error number of a server error, and 0 for any other error.
func code(err error) uint16 {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number
	}
	return 0
}

// violatesConstraint reports whether err is a constraint violation, which rolls back the statement
// but not the transaction.
func violatesConstraint(err error) bool {
	n := code(err)
	return n == errDuplicate || n == errNoParent || n == errCheck
}

// classify determines a transaction's outcome from the response to its committing statement. It
// follows the rules in docs/reference/client-sessions.md.
func classify(err error) outcome {
	switch n := code(err); {
	case err == nil, n == errUnknown && strings.Contains(err.Error(), "was carried out"):
		return acknowledged
	case n == errShutdown && strings.Contains(err.Error(), "nothing was done"):
		return refused
	case n == 0, n == errShutdown, n == errInterrupted, n == errDuringCommit:
		return unknown
	}
	return refused
}
