package replaydiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Reference is a stock server with the Performance Schema. It is safe for concurrent use.
type Reference struct {
	Server  *sql.DB
	Connect Connector
	runs    atomic.Int64
	slow    sync.Mutex // held while commits are delayed
}

// variant is what the stock server does at the fault, besides rolling back the transactions that got an error.
type variant struct {
	restart []int // the steps of the waiting statements, in the order in which they begin again
	lost    []int // the undecided sessions whose transactions are rolled back; see losses
	// deferred sends the waiting statements only at the fault. A statement that is merely interrupted keeps the
	// locks that it has got so far, but those do not outlast its master.
	deferred bool
	race     race
	// slowCommit delays each commit, as replication does. Below REPEATABLE READ, InnoDB releases gap locks when it
	// prepares a commit, so a waiter can then read before that commit is visible.
	slowCommit bool
}

const releaseLocks = "DO RELEASE_ALL_LOCKS()"

// imitation is a run on the stock server that tries to reproduce an observed result.
type imitation struct {
	*Run
	variant
	observed    *Result
	victims     map[int]bool     // the sessions whose transactions the fault has ended
	refusals    map[int]response // the accepted responses of the proxy, by step
	connections map[string]int   // the sessions, by connection ID
	faulted     atomic.Bool
}

// imitate runs the schedule of an observed result.
func (ref *Reference) imitate(parent context.Context, observed *Result, v variant) (result *Result, err error) {
	m := &imitation{Run: NewRun(observed.schedule, fmt.Sprint("ref", ref.runs.Add(1))), variant: v, observed: observed}
	l := observed.losses()
	m.victims, m.refusals = l.victims, l.refusals
	for _, session := range v.lost {
		m.victims[session] = true
	}
	m.execute = m.executeStep
	m.dispatch = m.dispatchStep
	ctx, cancel := context.WithCancel(parent)
	defer func() {
		cancel()
		m.Close()
		if dropErr := Drop(parent, ref.Server, m.name); dropErr != nil {
			err = dropErr
		}
	}()
	if v.slowCommit {
		const setDelay = "SET GLOBAL binlog_group_commit_sync_delay = "
		ref.slow.Lock()
		defer ref.slow.Unlock()
		if _, err := ref.Server.ExecContext(ctx, setDelay+"30000"); err != nil {
			return nil, fmt.Errorf("delay commits: %w", err)
		}
		defer func() { _, _ = ref.Server.ExecContext(parent, setDelay+"0") }() // the DROP reports a failed server
	}
	if err := m.begin(ctx, ref); err != nil {
		return nil, err
	}
	if err := m.imitateFault(ctx); err != nil {
		return nil, err
	}
	m.Finish(ctx, ref.Server)
	return &m.Result, nil
}

func (m *imitation) begin(ctx context.Context, ref *Reference) error {
	if err := m.Create(ctx, ref.Server); err != nil {
		return err
	}
	// On one server, SET GLOBAL does not affect open sessions. Runs with different defaults can thus share it.
	if err := m.Login(ctx, ref.Connect, m.schedule.defaults.Statement("SESSION")); err != nil {
		return err
	}
	m.connections = map[string]int{}
	for i, s := range m.sessions {
		var id string
		if err := s.conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
			return fmt.Errorf("read the connection ID: %w", err)
		}
		m.connections[id] = i
	}
	return m.RunToFault(ctx, ref.Server)
}

// executeStep gives each write a time that identifies it, and returns the proxy's errors in place of their steps.
func (m *imitation) executeStep(ctx context.Context, s *session, e *event) response {
	st := m.schedule.steps[e.step]
	refusal, refused := m.refusals[e.step]
	refused = refused && m.faulted.Load()
	if !st.keepsWarnings() {
		s.warnings = nil
	}
	if st.sql == showWarnings && s.warnings != nil && !refused {
		return *s.warnings
	}
	var before []string
	if st.effect == write {
		before = append(before, fmt.Sprint("SET timestamp = ", stepTime(e.step).Unix()))
	}
	if refused && refusal.rolledBack() && st.category() != checkCommand {
		before = append(before, "ROLLBACK")
	}
	if refused && (refusal.lostCache() || m.observed.losesTemporaryTable(st.session)) {
		before = append(before, "ROLLBACK", releaseLocks)
	}
	if err := s.exec(ctx, before...); err != nil {
		return failure(err)
	}
	if refused {
		return refusal
	}
	return m.withholdResult(ctx, s, e.step, s.send(ctx, st, e))
}

// withholdResult replaces the result of a waiting statement that has committed while the master was lost, if the
// proxy has reported only that.
func (m *imitation) withholdResult(ctx context.Context, s *session, step int, result response) response {
	e := m.observed.event(step)
	if e == nil || !e.committedWithoutResult() || e.ended != m.observed.fault || m.schedule.steps[step].transaction != 0 || result.code != 0 {
		return result
	}
	if e.closed() {
		if err := s.exec(ctx, releaseLocks); err != nil {
			return failure(err)
		}
	}
	return e.response
}

func (m *imitation) imitateFault(ctx context.Context) error {
	m.faulted.Store(true)
	warnings := m.saveWarnings(ctx)
	interrupted, err := m.interrupt(ctx, slices.AppendSeq(slices.Clone(m.restart), maps.Keys(m.refusals)))
	if err != nil {
		return err
	}
	for _, s := range m.sessions {
		if s.deferred != nil {
			interrupted = append(interrupted, s.deferred)
			s.deferred = nil
		}
	}
	if err := m.rollBackVictims(ctx); err != nil {
		return err
	}
	for s, saved := range warnings {
		s.warnings = &saved
	}
	return m.resume(ctx, interrupted, m.restart)
}

// saveWarnings returns the warnings of the idle sessions, because the statements that imitate the fault clear them.
func (m *imitation) saveWarnings(ctx context.Context) map[*session]response {
	saved := map[*session]response{}
	for i, s := range m.sessions {
		if s.running == nil && m.schedule.sessions[i].kind != Orderly {
			saved[s] = warningsResponse(s.conn.QueryContext(ctx, showWarnings))
		}
	}
	return saved
}

// resume sends interrupted statements again, one at a time, in the order of the given steps.
func (m *imitation) resume(ctx context.Context, interrupted []*event, order []int) error {
	slices.SortFunc(interrupted, func(a, b *event) int { return slices.Index(order, a.step) - slices.Index(order, b.step) })
	for _, e := range interrupted {
		m.start(ctx, e)
		if err := m.settle(ctx); err != nil {
			return err
		}
	}
	return nil
}

// interrupt kills the waiting statements among the given steps, and returns them.
func (m *imitation) interrupt(ctx context.Context, steps []int) (interrupted []*event, err error) {
	if len(m.running()) == 0 || len(steps) == 0 {
		return nil, nil
	}
	for _, waiter := range m.waiting {
		id, err := m.connectionOf(ctx, waiter)
		if errors.Is(err, sql.ErrNoRows) { // its transaction has ended
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find a waiting connection: %w", err)
		}
		s := m.sessions[m.connections[id]]
		e := s.running
		if e == nil || !slices.Contains(steps, e.step) {
			continue
		}
		if _, err := m.server.ExecContext(ctx, "KILL QUERY "+id); err != nil {
			return nil, fmt.Errorf("interrupt a statement: %w", err)
		}
		a := <-m.arrivals
		for ; a.session != s; a = <-m.arrivals {
			m.receive(a)
		}
		s.running = nil
		interrupted = append(interrupted, e)
		if err := m.rewindBatch(ctx, s, e.step); err != nil {
			return nil, err
		}
	}
	return interrupted, nil
}

// rewindBatch undoes the first statement of an interrupted batch, if the whole batch will be sent again.
func (m *imitation) rewindBatch(ctx context.Context, s *session, step int) error {
	st := m.schedule.steps[step]
	if _, refused := m.refusals[step]; st.before == "" || (refused && m.faulted.Load()) {
		return nil
	}
	return s.exec(ctx, st.count(-1))
}

// rollBackVictims releases the locks of the lost transactions. Until a client is told of the loss, it has an empty
// transaction with the same characteristics and savepoints.
func (m *imitation) rollBackVictims(ctx context.Context) error {
	for i, s := range m.sessions {
		if !m.victims[i] || s.running != nil {
			continue
		}
		statements := []string{"ROLLBACK"}
		if next := m.observed.next(i); next != nil && next.closed() {
			statements = append(statements, releaseLocks)
		} else if len(s.transaction) > 0 {
			statements = m.placeholder(s)
		}
		if err := s.exec(ctx, statements...); err != nil {
			return err
		}
	}
	return nil
}

// placeholder returns the statements that replace a session's transaction by an empty one.
func (m *imitation) placeholder(s *session) []string {
	statements := []string{"ROLLBACK AND CHAIN"}
	for _, e := range s.transaction {
		if st := m.schedule.steps[e.step]; st.usesSavepoint() && e.code == 0 {
			statements = append(statements, st.sql)
		}
	}
	return statements
}
