package sessiondiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// Fault is a change of the master.
type Fault struct {
	Name    string
	Planned bool
	// Inject causes the fault, and returns when the cluster is healthy again. Some sessions hold
	// back a command so that the fault can interrupt it. Inject calls release to let those sessions
	// send their commands. The argument of release is the period over which the commands are
	// spread.
	Inject func(ctx context.Context, release func(spread time.Duration)) error
}

// Target is the system under test.
type Target struct {
	// DB has administrative privileges and must remain usable after a fault.
	DB *sql.DB
	// Endpoints returns the addresses of the ports under test, starting with the master's port.
	Endpoints func(context.Context) ([]Endpoint, error)
}

// Tester runs batches of sessions. It records one batch at a time and checks one batch at a time,
// but Check may run concurrently with Record.
type Tester struct {
	Target  Target
	Oracle  Oracle
	lastKey int
}

// Setup creates the schemas and accounts on both the target and the stock server. It omits the
// objects that match the skip pattern.
func (t *Tester) Setup(ctx context.Context, skip *regexp.Regexp) error {
	optional := regexp.MustCompile(`^CREATE (FUNCTION|VIEW|TRIGGER)`)
	for _, s := range slices.Concat(schema, readerSchema, programSchema()) {
		if skip != nil && optional.MatchString(s) && skip.MatchString(s) {
			continue
		}
		if err := t.execOnBoth(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tester) execOnBoth(ctx context.Context, statement string) error {
	return errors.Join(execAll(ctx, t.Target.DB, statement), execAll(ctx, t.Oracle.DB, statement))
}

// exchange holds the response to a command, and the phases of the test in which the command was
// sent and answered. Phase 0 is before the first fault, phase 1 is during that fault, phase 2 is
// after it, and so on.
type exchange struct {
	response
	sent, answered int
}

// Result records how a session ran on the target, and whether it differed from the stock server.
type Result struct {
	session    Session
	faults     []Fault
	key        int
	exchanges  []exchange // only the last exchange can have ended the session
	sent       int        // number of commands sent; exceeds len(exchanges) if a pipeline was interrupted
	data       string
	difference *difference
	exceptions exception.Set // those that the last replay has needed
}

// Run records a batch of sessions and checks it.
func (t *Tester) Run(ctx context.Context, sessions []Session, faults []Fault) ([]*Result, error) {
	results, err := t.Record(ctx, sessions, faults)
	if err != nil {
		return nil, err
	}
	return results, t.Check(ctx, results)
}

// Check replays a recorded batch on the stock server, and stores the differences in the results.
func (t *Tester) Check(ctx context.Context, results []*Result) error {
	if err := execAll(ctx, t.Oracle.DB, initialRows(results[0].key, results[len(results)-1].key)); err != nil {
		return err
	}
	return t.Oracle.checkAll(ctx, results)
}

// Record runs the sessions concurrently on the target while it injects at most two faults.
func (t *Tester) Record(ctx context.Context, sessions []Session, faults []Fault) ([]*Result, error) {
	if len(faults) > len(Session{}.positions) {
		return nil, errors.New("run sessions: more than two faults")
	}
	first := t.lastKey + 1
	t.lastKey += len(sessions)
	if err := execAll(ctx, t.Target.DB, initialRows(first, t.lastKey)); err != nil {
		return nil, err
	}
	endpoints, err := t.Target.Endpoints(ctx)
	if err != nil {
		return nil, err
	}
	b := newBatch(len(sessions), len(faults))
	results := make([]*Result, len(sessions))
	var running sync.WaitGroup
	for i, s := range sessions {
		results[i] = &Result{session: s, faults: faults, key: first + i}
		running.Go(func() { (&client{batch: b, Result: results[i]}).run(endpoints[s.node%len(endpoints)]) })
	}
	err = b.inject(ctx, faults)
	running.Wait()
	if err != nil {
		return nil, err
	}
	data, err := readRows(ctx, t.Target.DB, first, t.lastKey)
	for _, r := range results {
		r.data = data[r.key]
	}
	return results, err
}

// batch synchronizes sessions with faults.
type batch struct {
	phase    atomic.Int32
	barriers []*barrier
	starting chan struct{} // semaphore that limits how many sessions run concurrently before the first fault
}

type barrier struct {
	arrived         sync.WaitGroup
	released, ended chan struct{}
	spread          time.Duration
}

func newBatch(sessions, faults int) *batch {
	b := &batch{starting: make(chan struct{}, 32)}
	for i := range faults {
		b.barriers = append(b.barriers, &barrier{released: make(chan struct{}), ended: make(chan struct{})})
		b.barriers[i].arrived.Add(sessions)
	}
	return b
}

// inject injects the faults in order. Before each fault, it waits until every session has reached
// the command at which that fault is planned.
func (b *batch) inject(ctx context.Context, faults []Fault) (err error) {
	for i, at := range b.barriers {
		var once sync.Once
		release := func(spread time.Duration) { once.Do(func() { at.spread = spread; close(at.released) }) }
		at.arrived.Wait()
		b.phase.Add(1)
		if err == nil {
			if err = faults[i].Inject(ctx, release); err != nil {
				err = fmt.Errorf("inject %s: %w", faults[i].Name, err)
			}
		}
		b.phase.Add(1)
		release(0)
		close(at.ended)
	}
	return err
}

// client runs one session on the target.
type client struct {
	*batch
	*Result
	passed int // number of barriers passed
}

func (c *client) run(e Endpoint) {
	c.starting <- struct{}{}
	started := sync.OnceFunc(func() { <-c.starting })
	defer func() {
		started()
		for _, at := range c.barriers[c.passed:] {
			at.arrived.Done()
		}
	}()
	conn, err := dial(e, c.session.caps, c.key)
	if err != nil {
		c.exchanges = []exchange{{response: response{err: err}}}
		return
	}
	defer conn.close()
	for open := true; open && c.sent < len(c.session.commands); open = c.roundTrip(conn) {
		for c.atBarrier() {
			started()
			c.await()
		}
		text := c.session.commands[c.sent].text
		if c.passed > 0 && (text == stateProbe || text == separateProbes[0]) && c.session.positions[c.passed-1].command < c.sent {
			<-c.barriers[c.passed-1].ended // wait for the fault to end, so that the state probe does not run on the old master
		}
	}
}

func (c *client) atBarrier() bool {
	return c.passed < len(c.barriers) && c.session.positions[c.passed].command <= c.sent
}

func (c *client) await() {
	at := c.barriers[c.passed]
	at.arrived.Done()
	if c.session.positions[c.passed].during {
		<-at.released
		time.Sleep(at.spread * time.Duration(c.key%64) / 64)
	} else {
		<-at.ended
	}
	c.passed++
}

// roundTrip sends the next command and any commands that are pipelined after it. It reads the
// responses, and reports whether the session continues.
func (c *client) roundTrip(conn *conn) bool {
	commands, phase := c.session.commands, int(c.phase.Load())
	for more := true; more; {
		conn.send(commands[c.sent])
		c.sent++
		more = c.sent < len(commands) && commands[c.sent].pipelined && canPipeline(commands[c.sent-1], commands[c.sent]) && !c.atBarrier()
	}
	for _, cmd := range commands[len(c.exchanges):c.sent] {
		r := conn.receive(cmd)
		c.exchanges = append(c.exchanges, exchange{r, phase, int(c.phase.Load())})
		if r.claim().endsSession() {
			return false
		}
	}
	return true
}
