package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"
)

const (
	// A run asks the server for lock waits while a response is missing, at intervals between these two.
	firstPoll, lastPoll = 4 * time.Millisecond, 100 * time.Millisecond
	// hangLimit ends a run whose statement neither returns nor waits for a lock.
	hangLimit = time.Minute
)

// Connector returns a new pool for a client, with the given default schema.
type Connector func(c Client, schema string) (*sql.DB, error)

// Run is an execution of a schedule in a schema of its own. It sends a statement only when all earlier ones have
// returned or wait for a lock, and postpones the steps of a waiting session. It is not safe for concurrent use.
type Run struct {
	Result
	name     string
	server   *sql.DB // the mysqld that executes the statements
	sessions []*session
	sent     []bool   // by step
	waiting  []string // the result of waiters when the run last settled
	cycle    cycle
	clock    int
	arrivals chan arrival
	// execute runs in a goroutine of its own, which ends with the response or with the context.
	execute func(context.Context, *session, *event) response
	// dispatch starts a statement.
	dispatch func(context.Context, *event) error
}

type arrival struct {
	response
	session *session
	at      time.Time
}

// NewRun returns a run with a name that no other run on the server has. The caller calls Create, Login, RunToFault,
// Finish and Close, in that order, and then Drop.
func NewRun(s *Schedule, name string) *Run {
	r := &Run{Result: Result{schedule: s}, name: name, sent: make([]bool, len(s.steps)), arrivals: make(chan arrival, len(s.sessions))}
	r.execute = r.send
	r.dispatch = func(ctx context.Context, e *event) error {
		r.start(ctx, e)
		return nil
	}
	return r
}

// Create creates the schema and its objects.
func (r *Run) Create(ctx context.Context, db *sql.DB) error {
	return createSchema(ctx, db, r.name, r.schedule.setup)
}

// Drop drops the schemas of the run or the cancellation with the given name.
func Drop(ctx context.Context, db *sql.DB, name string) error {
	for _, schema := range []string{name, named(secondSchema, name)} {
		if _, err := db.ExecContext(ctx, "DROP DATABASE IF EXISTS "+schema); err != nil {
			return fmt.Errorf("drop %s: %w", schema, err)
		}
	}
	return nil
}

func createSchema(ctx context.Context, db *sql.DB, name string, setup []string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	defer conn.Close()
	s := session{name: name, conn: conn}
	first := []string{"SET sql_mode = 'TRADITIONAL'", "CREATE DATABASE $", "USE $"}
	return s.exec(ctx, slices.Concat(first, setup, []string{"USE information_schema"})...)
}

// Login opens the sessions, each of which first executes the given statements.
func (r *Run) Login(ctx context.Context, connect Connector, first ...string) error {
	for i, plan := range r.schedule.sessions {
		s, err := logIn(ctx, connect, plan.Client, r.name)
		if err != nil {
			return err
		}
		r.sessions = append(r.sessions, s)
		if err := s.exec(ctx, slices.Concat(first, plan.settings)...); err != nil {
			return err
		}
		for index, st := range r.schedule.steps {
			if st.session != i {
				continue
			}
			if err := s.prepare(ctx, index, st); err != nil {
				return fmt.Errorf("prepare %s: %w", st.sql, err)
			}
		}
	}
	return nil
}

// RunToFault executes the steps before the fault. The pool connects directly to the master's mysqld.
// The context must last until Finish has returned, because statements can remain waiting.
func (r *Run) RunToFault(ctx context.Context, server *sql.DB) error {
	r.server = server
	if err := r.advance(ctx, r.schedule.fault); err != nil {
		return err
	}
	r.clock++
	r.fault = r.clock
	for _, s := range r.sessions {
		sent := func(condition func(step) bool) bool {
			return slices.ContainsFunc(s.transaction, func(e *event) bool { return condition(r.schedule.steps[e.step]) })
		}
		r.atFault = append(r.atFault, position{
			open: len(s.transaction) > 0, waiting: s.running != nil, deadlocked: s.deadlocked,
			wrote:    sent(func(st step) bool { return st.effect == write }),
			empty:    !sent(func(st step) bool { return !st.leavesEmpty() }),
			snapshot: sent(step.mayTakeSnapshot),
			locked:   slices.ContainsFunc(s.transaction, func(e *event) bool { return e.code == 0 && r.schedule.steps[e.step].locksRows() }),
		})
	}
	return nil
}

// Finish executes the remaining steps, and reads the final rows. The pool connects directly to the new master's
// mysqld. A failure becomes part of the result.
func (r *Run) Finish(ctx context.Context, server *sql.DB) {
	r.server = server
	if r.failure = r.advance(ctx, len(r.schedule.steps)); r.failure != nil {
		return
	}
	if len(r.running()) > 0 {
		r.failure = fmt.Errorf("finish %s: a statement waits for a lock that no session should hold", r.name)
		return
	}
	r.rows, r.failure = r.dump(ctx)
}

// Close closes the sessions. If a statement is still running, its session is closed when its context ends.
func (r *Run) Close() {
	for _, s := range r.sessions {
		if s.running != nil {
			go s.close()
		} else {
			s.close()
		}
	}
}

// advance executes the steps before the given one, except for those of sessions that remain waiting.
func (r *Run) advance(ctx context.Context, end int) error {
	for {
		if err := r.settle(ctx); err != nil {
			return err
		}
		index := r.nextStep(end)
		if index < 0 {
			return nil
		}
		r.sent[index] = true
		r.clock++
		e := &event{step: index, began: r.clock, sent: time.Now()}
		e.reported = r.sessionOf(e).reported
		r.events = append(r.events, e)
		if err := r.dispatch(ctx, e); err != nil {
			return err
		}
	}
}

func (r *Run) nextStep(end int) int {
	for i, st := range r.schedule.steps[:end] {
		if s := r.sessions[st.session]; !r.sent[i] && s.running == nil && s.deferred == nil && !s.omits(st) {
			return i
		}
	}
	return -1
}

func (r *Run) sessionOf(e *event) *session { return r.sessions[r.schedule.steps[e.step].session] }

func (r *Run) start(ctx context.Context, e *event) {
	s := r.sessionOf(e)
	s.running = e
	go func() { r.arrivals <- arrival{r.execute(ctx, s, e), s, time.Now()} }()
}

// send executes a step on the cluster; see probeResult.
func (r *Run) send(ctx context.Context, s *session, e *event) response {
	st := r.schedule.steps[e.step]
	orderly := r.schedule.sessions[st.session].kind == Orderly
	if !orderly || st.sql != "ROLLBACK" || len(s.transaction) == 0 || s.transaction[0].began > r.fault {
		return s.send(ctx, st, e)
	}
	probe := rowsResponse(s.conn.QueryContext(ctx, named("SELECT 1 FROM $_a LIMIT 0", r.name)))
	if probe.code != 0 && !probe.rolledBack() {
		return probe
	}
	result := s.send(ctx, st, e)
	result.probe = probePassed
	if probe.rolledBack() {
		result.probe = probeRefused
	}
	return result
}

func (r *Run) running() (events []*event) {
	for _, s := range r.sessions {
		if s.running != nil {
			events = append(events, s.running)
		}
	}
	return events
}

// settle returns when each running statement waits for a lock. The Performance Schema gives no consistent view, so
// it must show that twice in a row.
func (r *Run) settle(ctx context.Context) error {
	began := time.Now()
	for confirmed := 0; len(r.running()) > 0 && confirmed < 2; {
		delay := min(firstPoll+time.Since(began)/2, lastPoll)
		if confirmed > 0 {
			delay = 0
		}
		select {
		case a := <-r.arrivals:
			r.receive(a)
			confirmed = 0
			continue
		case <-time.After(delay):
		}
		waiters, err := r.waiters(ctx)
		switch {
		case err != nil:
			return err
		case len(waiters) == len(r.running()):
			r.waiting = waiters
			confirmed++
		case time.Since(began) > hangLimit:
			return fmt.Errorf("run %s: a statement neither returns nor waits for a lock", r.name)
		default:
			confirmed = 0
		}
	}
	return nil
}

func (r *Run) receive(a arrival) {
	e := a.session.running
	e.response = a.response
	e.received = a.at
	e.ended = r.clock
	a.session.running = nil
	a.session.record(r.schedule.steps[e.step], e)
}

// dump returns the rows of all tables, including uncommitted changes.
func (r *Run) dump(ctx context.Context) (rows [][]string, err error) {
	tx, err := r.server.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted, ReadOnly: true})
	if err != nil {
		return nil, fmt.Errorf("read the rows: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	for _, table := range r.schedule.tables {
		content := rowsResponse(tx.QueryContext(ctx, named("SELECT * FROM "+qualified(table), r.name)))
		if content.code != 0 {
			return nil, fmt.Errorf("read %s: %s", table, content)
		}
		for _, row := range content.rows {
			rows = append(rows, slices.Insert(row, 0, table))
		}
	}
	return rows, nil
}
